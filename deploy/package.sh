#!/usr/bin/env bash
# Builds the release files into target/packages: for each architecture a stripped binary, its debug symbols, an archive and a
# Debian package; then the packages for Python and TypeScript, and checksums.
# The binary runs on any distribution with glibc 2.31 or newer, such as Debian 11, Ubuntu 20.04 or RHEL 9.
#
# package.sh [PROFILE [ARCHITECTURE…]]
#   PROFILE        `dist`, the default, gives the fastest binary; `release` builds in a third of the time.
#   ARCHITECTURE   x86_64 (or amd64), aarch64 (or arm64), or both. The default is the architecture of this machine.
#
# Needs Rust, Python 3 with venv, Node.js with npm, binutils and dpkg-deb. Zig, which links for the older glibc, comes from PyPI.
# Another architecture also needs its binutils and its Rust target.
set -euo pipefail
cd "$(dirname "$0")/.."
# The service runs as a user of its own, which must be able to read what the package installs.
umask 022
profile=${1:-dist}
glibc=2.31
native=$(uname -m)
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)
target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
tools=$target/tools
out=$target/packages

fail() { echo "$*" >&2; exit 1; }

# binutils MACHINE TOOL ARGUMENT…: runs the version of a tool that understands the binaries of that machine.
binutils() {
    if [ "$1" = "$native" ]; then "${@:2}"; else "$1-linux-gnu-$2" "${@:3}"; fi
}

# check_binary MACHINE FILE
check_binary() {
    local newest alignment
    newest=$(binutils "$1" objdump --dynamic-syms "$2" | grep -o 'GLIBC_[0-9.]*' | sort --unique --version-sort | tail -n 1)
    if [ "$(printf '%s\n' "GLIBC_$glibc" "$newest" | sort --version-sort | tail -n 1)" != "GLIBC_$glibc" ]; then
        fail "the binary needs $newest"
    fi
    # One planted bug stands for all: they share a switch.
    if grep --quiet --text ack-before-fsync "$2"; then
        fail "the binary contains planted bugs: build it with optimisation and without debug assertions"
    fi
    if [ "$1" = aarch64 ]; then
        for alignment in $(binutils "$1" readelf --program-headers --wide "$2" | awk '$1 == "LOAD" { print $NF }'); do
            ((alignment >= 65536)) || fail "the binary would not start with 64 KiB pages: a segment is aligned to $alignment"
        done
    fi
}

# package MACHINE: adds the binary to the tree, and writes the files of its architecture.
package() {
    local machine=$1 name=waymark-$version-linux-$1 architecture
    local built=$target/$machine-unknown-linux-gnu/$profile/waymark program=$out/tree/usr/bin/waymark
    case $machine in
        x86_64) architecture=amd64 ;;
        aarch64) architecture=arm64 ;;
        *) architecture=$(dpkg --print-architecture) ;;
    esac
    binutils "$machine" objcopy --only-keep-debug "$built" "$out/$name.debug"
    binutils "$machine" strip --strip-all -o "$program" "$built"
    (cd "$out" && binutils "$machine" objcopy --add-gnu-debuglink="$name.debug" tree/usr/bin/waymark)
    check_binary "$machine" "$program"
    deploy/third-party-licenses.sh "$machine-unknown-linux-gnu" >"$out/tree/usr/share/doc/waymark/THIRD-PARTY-LICENSES"
    (cd "$out/tree" && find usr -type f -print0 | sort --zero-terminated | xargs --null md5sum) >"$out/tree/DEBIAN/md5sums"
    cat >"$out/tree/DEBIAN/control" <<CONTROL
Package: waymark
Version: $version
Architecture: $architecture
Maintainer: Waymark <waymark@localhost>
Installed-Size: $(du --summarize --apparent-size --block-size=1K --exclude=DEBIAN "$out/tree" | cut -f 1)
Depends: libc6 (>= $glibc)
Recommends: ca-certificates
Section: database
Priority: optional
Description: Kafka-compatible event streaming server
 Waymark replicates topics with Raft, and acknowledges a record only after a
 majority of its replicas have written it to disk.
CONTROL
    dpkg-deb --root-owner-group --build "$out/tree" "$out/waymark_${version}_$architecture.deb" >/dev/null
    tar --create --gzip --file "$out/$name.tar.gz" --owner 0 --group 0 --transform "s,^,$name/," \
        --directory "$out/tree/usr/bin" waymark \
        --directory "$out/tree/usr/lib/systemd/system" waymark.service waymark-mirror@.service \
        --directory "$out/tree/usr/share/doc/waymark" LICENSE THIRD-PARTY-LICENSES
    mv "$program" "$out/$name"
}

# A missing tool is reported before the build, which takes many minutes.
machines=()
[ $# -gt 1 ] || set -- "$profile" "$native"
for machine in "${@:2}"; do
    case $machine in
        x86_64 | amd64) machine=x86_64 ;;
        aarch64 | arm64) machine=aarch64 ;;
        "$native") ;;
        *) fail "unknown architecture '$machine': use x86_64 or aarch64" ;;
    esac
    if [ "$machine" != "$native" ]; then
        command -v "$machine-linux-gnu-objcopy" >/dev/null ||
            fail "the binutils for $machine are missing: run 'apt install binutils-${machine/_/-}-linux-gnu'"
        [ -d "$(rustc --print target-libdir --target "$machine-unknown-linux-gnu")" ] ||
            fail "Rust's standard library for $machine is missing: run 'rustup target add $machine-unknown-linux-gnu'"
    fi
    machines+=("$machine")
done

[ -x "$tools/bin/cargo-zigbuild" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet ziglang==0.17.1 cargo-zigbuild==0.25.1
# Without this, the linker takes the symbols of a program that has no debug information.
export "CARGO_PROFILE_${profile^^}_STRIP=none"
for machine in "${machines[@]}"; do
    PATH=$tools/bin:$PATH \
        cargo zigbuild --locked --profile "$profile" --package waymark-node --target "$machine-unknown-linux-gnu.$glibc"
done

rm -rf "$out"
mkdir -p "$out/tree/usr/bin" "$out/tree/usr/lib/systemd/system" "$out/tree/etc/waymark" "$out/tree/usr/share/doc/waymark" \
    "$out/tree/etc/needrestart/conf.d" "$out/tree/DEBIAN"
install --mode 644 deploy/waymark.service deploy/waymark-mirror@.service "$out/tree/usr/lib/systemd/system/"
install --mode 644 -D deploy/debian/tls.conf "$out/tree/usr/lib/systemd/system/waymark.service.d/tls.conf"
install --mode 644 -D deploy/debian/sysusers.conf "$out/tree/usr/lib/sysusers.d/waymark.conf"
install --mode 644 -D deploy/debian/tmpfiles.conf "$out/tree/usr/lib/tmpfiles.d/waymark.conf"
install --mode 644 deploy/debian/node.toml "$out/tree/etc/waymark/"
install --mode 644 deploy/debian/needrestart.conf "$out/tree/etc/needrestart/conf.d/waymark.conf"
install --mode 644 LICENSE "$out/tree/usr/share/doc/waymark/copyright"
# The manual and the files that it links to, laid out as in the repository, so that its links work.
find docs ./*.md LICENSE deploy client/{examples,go/main.go} proto/proto tests/{EVIDENCE.md,regressions.txt,libraries/pins.txt} \
    node/tests/{differential/known.txt,e2e/python_client.py} -type f ! -name '*.pyc' \
    -exec install --mode 644 -D {} "$out/tree/usr/share/doc/waymark/{}" ';'
install --mode 755 deploy/debian/postinst deploy/debian/prerm deploy/debian/postrm "$out/tree/DEBIAN/"
printf '%s\n' /etc/waymark/node.toml /etc/needrestart/conf.d/waymark.conf >"$out/tree/DEBIAN/conffiles"

for machine in "${machines[@]}"; do package "$machine"; done
rm -r "$out/tree"
deploy/package-clients.sh "$out"
(cd "$out" && sha256sum -- * >SHA256SUMS && cat SHA256SUMS)
