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
for test in \
    hung_checkpoint::a_topic_that_comes_and_goes_during_one_checkpoint_stops_no_node \
    replaced::consumers_leave_a_leader_that_is_cut_off_from_the_other_nodes \
    replaced::a_replaced_leader_refuses_reads_that_have_to_be_newer_than_it_is \
    handoffs::a_reset_gives_no_partition_away_at_which_its_owner_is_at_work \
    handoffs::a_member_whose_answer_was_lost_is_told_again_what_was_done; do
    if WAYMARK_TESTED_PROGRAM=$program cargo test --locked --workspace --test e2e -- --exact "$test"; then
        echo "$test holds with the first release, so it shows nothing that was mended" >&2
        exit 1
    fi
done
echo "Upgrades hold, and the first release shows what was mended since."
