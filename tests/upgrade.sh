#!/bin/bash
# Upgrades a cluster from the program of the first release and back, on this machine: real processes, real disks, under load.
# Then shows with that program faults that were mended since.
# upgrade.sh [FOLDER]: builds that program in FOLDER (about 3 GB; kept if named, so that the next run is short). Needs git.
set -eu
# The release that every later one can follow.
first=4986300
cd "$(dirname "$0")/.."
folder=${1:-$(mktemp -d)}
[ $# -gt 0 ] || trap 'git worktree remove --force "$folder/source"; rm -rf "$folder"' EXIT
[ -d "$folder/source" ] || git worktree add --detach "$folder/source" "$first"
cargo build --locked --manifest-path "$folder/source/Cargo.toml" --target-dir "$folder/target"
program=$(realpath "$folder/target/debug/waymark")
WAYMARK_FIRST_RELEASE=$program cargo test --locked --workspace --test e2e -- --nocapture --ignored one_by_one upgrade::

# Each of these tests has to fail with that program.
for test in $(grep -v '^#' tests/mended.txt); do
    if WAYMARK_TESTED_PROGRAM=$program cargo test --locked --workspace --test e2e -- --exact "$test"; then
        echo "$test holds with the first release, so it shows nothing that was mended" >&2
        exit 1
    fi
done
echo "Upgrades hold, and the first release shows what was mended since."
