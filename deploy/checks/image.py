"""Builds the container file with buildah, and starts a node in the image.

Nothing is pulled or compiled. Both base images are stand-ins made of this machine's files, and the stand-in for cargo hands over
PROGRAM. The script that collects licences has a stand-in too. Every instruction of the container file runs as it is written.
Says so where no builder runs.
The image for the other architecture is built too, with stand-ins for apt, rustup and the cross compiler, but it is not started.

    image.py PROGRAM
"""

import json
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable

import isolation

CONTAINERFILE = pathlib.Path(__file__).resolve().parent.parent / "Containerfile"
PATIENCE = 120
# The commands that the first stage may use.
TOOLS = ["sh", "cp", "chmod", "chown", "install", "mkdir", "rm", "strip", "true"]
# The other architecture, as images and as compilers name it.
OTHER, OTHER_MACHINE = ("amd64", "x86_64") if platform.machine() == "aarch64" else ("arm64", "aarch64")
TRIPLE = f"{OTHER_MACHINE}-unknown-linux-gnu"
# Each stand-in for a cross build fails unless the steps before it have provided what the real command needs.
STAND_INS = {
    "apt-get": 'for word; do : >"/tmp/$word"; done',
    "rustup": ': >"/tmp/$3"',
    "cargo": f"""
        case "$*" in
            *"--target {TRIPLE} --config target.{TRIPLE}.linker='{OTHER_MACHINE}-linux-gnu-gcc'")
                for needed in {TRIPLE} gcc-{OTHER_MACHINE.replace("_", "-")}-linux-gnu libc6-dev-{OTHER}-cross; do
                    [ -e /tmp/$needed ] || {{ echo "$needed is not installed" >&2; exit 1; }}
                done
                mkdir -p target/{TRIPLE}/dist && echo {TRIPLE} >target/{TRIPLE}/dist/waymark ;;
            *) mkdir -p target/dist && cp program target/dist/waymark ;;
        esac""",
    f"{OTHER_MACHINE}-linux-gnu-strip": 'cp "$4" "$3"',
}
# Of what a program may link, the base image has the libraries of C and C++.
BASE_LIBRARIES = ("ld-linux", "libc.", "libm.", "libdl.", "libpthread.", "librt.", "libgcc_s.", "libstdc++.")
BASE_USER = 65532


def words(*arguments: str | pathlib.Path) -> list[str | pathlib.Path]:
    """A command of buildah with a store of its own, which needs nothing of the kernel's."""
    store = pathlib.Path(tempfile.gettempdir())
    return ["buildah", "--root", store / "images", "--runroot", store / "state", "--storage-driver", "vfs", *arguments]


def buildah(*arguments: str | pathlib.Path) -> str:
    return subprocess.run(words(*arguments), text=True, capture_output=True, check=True, timeout=PATIENCE * 2).stdout.strip()


def libraries(program: str | pathlib.Path) -> list[str]:
    return re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", program], text=True, capture_output=True, check=True).stdout)


def new_container(files: Iterable[str]) -> tuple[str, pathlib.Path]:
    """Returns a container with these files of this machine, and its root."""
    container = buildah("from", "scratch")
    root = pathlib.Path(buildah("mount", container))
    for folder in ["bin", "usr/bin", "etc", "tmp"]:
        (root / folder).mkdir(parents=True)
    # The loader needs its cache to find libraries outside of the standard directories, such as those of another compiler.
    for file in [*files, "/etc/ld.so.cache"]:
        target = root / file.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, target)
    buildah("config", "--env", "PATH=/usr/bin:/bin", container)
    return container, root


def make_toolchain(name: str) -> None:
    tools = [f"/bin/{tool}" if tool == "sh" else f"/usr/bin/{tool}" for tool in TOOLS]
    container, root = new_container({*tools, *(library for tool in tools for library in libraries(tool))})
    for command, script in STAND_INS.items():
        (root / "usr/bin" / command).write_text(f"#!/bin/sh\n{script}\n")
        (root / "usr/bin" / command).chmod(0o755)
    buildah("commit", container, name)
    # This shows that the builder runs here, whatever the container file says.
    buildah("run", "--user", "1:1", container, "true")


def make_base(name: str, program: pathlib.Path, *options: str) -> None:
    """As the real one: no shell, and a working directory that only its own user may enter."""
    container, root = new_container(it for it in libraries(program) if os.path.basename(it).startswith(BASE_LIBRARIES))
    (root / "home/nonroot").mkdir(mode=0o700, parents=True)
    os.chown(root / "home/nonroot", BASE_USER, BASE_USER)
    buildah("config", "--user", str(BASE_USER), "--workingdir", "/home/nonroot", *options, container)
    buildah("commit", container, name)


def serve(title: str, program: pathlib.Path, *options: str) -> None:
    """Starts the image's command in a new container, and writes and reads a record from outside."""
    config = json.loads(buildah("inspect", "--type", "image", "waymark"))["OCIv1"]["config"]
    assert config["User"].split(":")[0] not in ["", "0", "root"], "the image runs as root"
    container = buildah("from", "--pull-never", "waymark")
    # By default a node advertises its host's name, which this network does not resolve.
    run = words("run", "--env", "WAYMARK_ADVERTISE_CLIENT=127.0.0.1:7001", *options, container, "--")
    with tempfile.NamedTemporaryFile("r") as log:
        # Its own namespace of processes ends the node with buildah, and frees the ports.
        own = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"]
        node = subprocess.Popen([*own, *run, *config["Entrypoint"], *config["Cmd"]], stdout=log, stderr=log)
        end = time.monotonic() + PATIENCE
        while subprocess.run([program, "probe", "ready"], capture_output=True).returncode != 0:
            if node.poll() is not None or time.monotonic() > end:
                sys.exit(f"Containerfile: no node starts {title}: {pathlib.Path(log.name).read_text()[-2000:]}")
            time.sleep(0.2)

    def said(*command: str) -> str:
        return subprocess.run([program, *command], input="a\n", text=True, capture_output=True, check=True).stdout

    said("topic", "create", "t")
    said("produce", "t")
    assert said("consume", "t", "--from", "beginning", "-e") == "a\n"
    node.kill()
    while subprocess.run([program, "probe", "live"], capture_output=True).returncode == 0:
        assert time.monotonic() < end + PATIENCE, "the node outlives its container"
        time.sleep(0.2)
    # Some runtimes enter the working directory as the container's user, and refuse to start if that fails.
    working_directory = pathlib.Path(buildah("mount", container)) / config["WorkingDir"].lstrip("/")
    assert working_directory.stat().st_mode & 0o001, f"not every user may enter {config['WorkingDir']}"
    print(f"Containerfile: a node starts and serves {title}")


def cross_build(context: pathlib.Path) -> None:
    """The toolchain exists only for this machine, so the build fails if the first stage asks for the other architecture."""
    buildah("build", "--pull-never", "--platform", f"linux/{OTHER}", "--file", CONTAINERFILE, "--tag", "other", context)
    assert json.loads(buildah("inspect", "--type", "image", "other"))["OCIv1"]["architecture"] == OTHER
    root = pathlib.Path(buildah("mount", buildah("from", "--pull-never", "--arch", OTHER, "other")))
    assert (root / "usr/bin/waymark").read_bytes() == f"{TRIPLE}\n".encode(), f"the image for {OTHER} has another binary"
    assert (root / "usr/share/doc/waymark/THIRD-PARTY-LICENSES").read_text() == f"notices for {TRIPLE}\n"
    print(f"Containerfile: the image for {OTHER} gets the cross-compiled binary")


def build_and_start(program: pathlib.Path) -> None:
    os.umask(0o022)
    # This needs no container runtime and no control groups.
    os.environ["BUILDAH_ISOLATION"] = "chroot"
    toolchain, base = re.findall(r"^FROM (?:--platform=\S+ )?(\S+)", CONTAINERFILE.read_text(), re.MULTILINE)
    try:
        make_toolchain(toolchain)
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"Skipped: the image is not built, because no builder runs here: {getattr(error, 'stderr', error)}")
        return
    context = pathlib.Path(tempfile.mkdtemp())
    shutil.copy(program, context / "program")
    shutil.copy(CONTAINERFILE.parent.parent / "LICENSE", context)
    notices = context / "deploy/third-party-licenses.sh"
    notices.parent.mkdir()
    notices.write_text('#!/bin/sh\necho "notices for $1"\n')
    notices.chmod(0o755)
    try:
        make_base(base, program)
        buildah("build", "--pull-never", "--file", CONTAINERFILE, "--tag", "waymark", context)
        serve("as the image's user", program)
        serve("as any other user", program, "--user", "54321:54321")
        make_base(base, program, "--arch", OTHER)
        cross_build(context)
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error}\n{error.stdout}{error.stderr}")


if __name__ == "__main__":
    isolation.run_each("the image's build and start", [build_and_start], pathlib.Path(sys.argv[1]).resolve())
