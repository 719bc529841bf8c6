#!/usr/bin/env bash
# Installs Waymark as people do, and uses it outside of this checkout: from the Debian package, with `cargo install --git`, and
# from a program of its own that depends on the client by a git address. Takes what is committed.
# installation.sh [FOLDER]: builds there (some GB; kept if named). Needs git and what deploy/package.sh needs.
set -euo pipefail
cd "$(dirname "$0")/.."
checkout=$PWD
folder=$(realpath "${1:-$(mktemp --directory)}")
[ $# -gt 0 ] || trap 'rm -rf "$folder"' EXIT
mkdir -p "$folder/elsewhere"

# The demonstration, then a development cluster that the commands of its first lines use, and whatever else is named.
try() {
    local program=$1 port=$2
    shift 2
    cd "$folder/elsewhere"
    rm -rf waymark-data
    "$program" demo </dev/null >"$folder/demo.log"
    "$program" dev --base-port "$port" >"$folder/dev.log" &
    local cluster=$!
    until grep --quiet Ready "$folder/dev.log"; do
        kill -0 "$cluster" || { cat "$folder/dev.log"; exit 1; }
        sleep 0.1
    done
    export WAYMARK_BOOTSTRAP=127.0.0.1:$port
    "$program" topic create greetings --partitions 3
    seq 100 | "$program" produce greetings
    [ "$("$program" consume greetings --from beginning -e | wc -l)" = 100 ]
    "$@"
    kill -TERM "$cluster"
    wait "$cluster"
    cd "$checkout"
    echo "$program: the demonstration and a development cluster run."
}

deploy/package.sh
for ending in .deb -py3-none-any.whl .tgz; do
    grep --quiet -- "$ending\$" "${CARGO_TARGET_DIR:-target}/packages/SHA256SUMS" || { echo "The release has no *$ending." >&2; exit 1; }
done
# Into a folder of its own, as whoever runs this.
in_package() {
    dpkg --root="$folder/package" --force-not-root --force-depends --force-script-chrootless --log=/dev/null "$@"
}
mkdir -p "$folder/package/var/lib/dpkg/"{info,updates}
touch "$folder/package/var/lib/dpkg/status"
in_package --install "${CARGO_TARGET_DIR:-target}"/packages/waymark_*.deb
try "$folder/package/usr/bin/waymark" 17001 true
grep --quiet '^==== zstd-sys ' "$folder/package/usr/share/doc/waymark/THIRD-PARTY-LICENSES"
(cd "$folder/package" && md5sum --check --quiet var/lib/dpkg/info/waymark.md5sums)
in_package --purge waymark
[ ! -e "$folder/package/etc/waymark" ]

git clone --quiet --no-local . "$folder/clone" 2>/dev/null || git -C "$folder/clone" pull --quiet
CARGO_TARGET_DIR=$folder/target cargo install --quiet --git "file://$folder/clone" --locked --force --root "$folder/installed" \
    waymark-node
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check "git+file://$folder/clone#subdirectory=client/python"
"$folder/python/bin/python" -I -c 'import waymark; waymark.connect'
echo "pip installs the Python package by a git address."

# Its first program is the shortest example of the client.
mkdir -p "$folder/program/src"
cp client/examples/produce.rs "$folder/program/src/main.rs"
cat >"$folder/program/Cargo.toml" <<PROGRAM
[package]
name = "program"
edition = "2024"
[dependencies]
waymark-client = { git = "file://$folder/clone" }
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
[workspace]
PROGRAM
cargo build --quiet --manifest-path "$folder/program/Cargo.toml" --target-dir "$folder/target"
write() { echo hello | "$folder/target/debug/program"; }
try "$folder/installed/bin/waymark" 7001 write
echo "A program depends on the client by a git address, and writes."
