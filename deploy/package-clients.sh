#!/usr/bin/env bash
# package-clients.sh [FOLDER]: builds the Python package as waymark-VERSION-py3-none-any.whl, and the TypeScript package as
# waymark-VERSION.tgz. It writes both files to FOLDER, which is target/packages by default.
# Needs Python 3 with venv, and Node.js with npm, but not Rust. The build tools come from PyPI and npm.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
out=${1:-${CARGO_TARGET_DIR:-$root/target}/packages}
mkdir -p "$out"
out=$(cd "$out" && pwd)

# Both builds write beside their sources, so they run in a copy, which also omits the output of earlier builds.
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
tar -c -f - -C "$root" --exclude=node_modules --exclude=dist --exclude=__pycache__ \
    LICENSE package.json client/python client/typescript | tar -x -f - -C "$copy"
cd "$copy"

python3 -m venv tools
tools/bin/pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$out" ./client/python

npm install --loglevel=error --no-audit --no-fund --ignore-scripts --include=dev >&2
# The script `prepare` compiles the package. It is run by name because npm skips it for users who have set `ignore-scripts`.
npm run --silent prepare >&2
npm pkg delete scripts devDependencies
npm pack --loglevel=error --pack-destination "$out" >/dev/null
