"""Builds and runs programs on the installed packages, and reads the manual's examples."""

import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from pathlib import Path

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
LANGUAGES = ("python", "typescript")
PATIENCE_SECONDS = 120
Command = Sequence[str | Path]
# The functions that the manual's examples leave to the reader.
# Handlers run in threads, so each prints its line with a single write.
OWN_FUNCTIONS = {
    "python": """
def bill(value): print(f"billed {value.decode()}\\n", end="")
def run(value): print(f"ran {value.decode()}\\n", end=""); return value != b"fail"
def invoice(order): return b"invoice for " + order.value
""",
    "typescript": """
const bill = async (value: Buffer | null) => console.log(`billed ${value}`);
const run = async (value: Buffer | null) => (console.log(`ran ${value}`), `${value}` !== 'fail');
const invoice = (order: { value: Buffer | null }) => `invoice for ${order.value}`;
""",
}


def examples(language: str, kind: str) -> dict[str, str]:
    """Returns the last block of this kind under each heading of a language's page."""
    page = (ROOT / "docs/develop" / f"{language}.md").read_text()
    sections = (section.partition("\n") for section in re.split(r"^#+ ", page, flags=re.MULTILINE))
    found = ((heading, re.findall(f"```{kind}\n(.*?)```", text, re.DOTALL)) for heading, _, text in sections)
    return {heading: blocks[-1] for heading, blocks in found if blocks}


def example_programs(language: str) -> dict[str, str]:
    """Completes each example. Only the address differs from the manual."""
    blocks = examples(language, language)
    address = "os.environ['ADDRESS']" if language == "python" else "process.env.ADDRESS"
    start = re.sub(".localhost:7001.", address, blocks.pop("Connect")) + OWN_FUNCTIONS[language]
    imports = "import os\n" if language == "python" else ""
    return {heading: imports + start + block for heading, block in blocks.items()}


@cache
def compiled_typescript() -> Path:
    """Compiles the package's tests, the shop and the manual's examples strictly, against the installed package."""
    folder = Path(os.environ["INSTALLED_PACKAGES"]) / "typescript"
    shutil.copytree(ROOT / "client/typescript", folder, dirs_exist_ok=True)
    for name in ("shop.ts", "rates.ts"):
        shutil.copy(HERE / name, folder / "tests")
    for heading, program in example_programs("typescript").items():
        (folder / "tests" / f"{heading}.ts").write_text(program)
    (folder / "tsconfig.tests.json").write_text('{ "extends": "./tsconfig.json", "include": ["tests"] }')
    run([folder / "node_modules/.bin/tsc", "--project", folder / "tsconfig.tests.json", "--rootDir", folder])
    return folder / "dist/tests"


def example(language: str, heading: str) -> Command:
    if language == "python":
        return [sys.executable, "-u", "-c", example_programs(language)[heading]]
    return ["node", compiled_typescript() / f"{heading}.js"]


def shop(language: str) -> Command:
    return [sys.executable, HERE / "shop.py"] if language == "python" else ["node", compiled_typescript() / "shop.js"]


def run(command: Command, variables: Mapping[str, str] | None = None) -> str:
    ran = subprocess.run(command, env={**os.environ, **(variables or {})}, capture_output=True, text=True, timeout=900)
    assert ran.returncode == 0, f"{command} has failed: {ran.stdout}{ran.stderr}"
    return ran.stdout


@contextmanager
def running(command: Command, output: Path, variables: Mapping[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    environment = {**os.environ, **variables}
    with (
        output.open("w") as file,
        subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=file) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.2)
