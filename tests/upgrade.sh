#!/bin/bash
# Upgrades a cluster from the program of each release and back, on this machine: real processes, real disks, under load.
# Then shows with the first release faults that were mended since.
# upgrade.sh [--last] [FOLDER]: builds those programs in FOLDER, with 5 GB of room. A named folder keeps them, so that the next
# run is short. With --last, only the upgrade from the last release runs. Needs git, with the history.
set -eu
cd "$(dirname "$0")/.."
mapfile -t releases < <(grep -v '^#' tests/releases.txt | cut -d ' ' -f 1)
if [ "${1:-}" = --last ]; then releases=("${releases[@]: -1}") && shift; fi
folder=${1:-$(mktemp -d)}
[ $# -gt 0 ] || trap 'rm -rf "$folder"' EXIT
mkdir -p "$folder"
folder=$(realpath "$folder")

for release in "${releases[@]}"; do
    program=$folder/waymark-$release
    if [ ! -x "$program" ]; then
        mkdir -p "$folder/$release"
        git archive "$release" | tar -x -C "$folder/$release"
        # The load needs an optimised binary. Before there was the profile `cluster`, `dev` built one.
        profile=dev output=debug
        if grep --quiet '^\[profile.cluster\]' "$folder/$release/Cargo.toml"; then profile=cluster output=cluster; fi
        cargo build --locked --profile $profile --manifest-path "$folder/$release/Cargo.toml" --target-dir "$folder/$release/target"
        cp "$folder/$release/target/$output/waymark" "$program"
        rm -r "${folder:?}/$release"
    fi
    WAYMARK_RELEASED_PROGRAM=$program cargo test --locked --profile cluster --workspace --test e2e -- --nocapture --ignored one_by_one upgrade::
done
if [ ${#releases[@]} = 1 ]; then echo "The upgrade from the last release holds." && exit; fi

# Each of these tests has to fail with the first release.
mended=$(grep -v '^#' tests/mended.txt)
for test in $mended; do
    if WAYMARK_TESTED_PROGRAM=$folder/waymark-${releases[0]} cargo test --locked --profile cluster --workspace --test e2e -- --exact "$test"; then
        echo "$test holds with the first release, so it shows nothing that was mended" >&2
        exit 1
    fi
done
echo "Upgrades hold, and the first release shows what was mended since."
