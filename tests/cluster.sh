#!/usr/bin/env bash
# Runs the tests that a plain `cargo test` leaves out: the simulation, the clusters of real processes and the long sweeps, which
# need an optimised build, and the slow unit tests of the broker and of the test harness. `.ci/run` runs the other ignored tests.
# cluster.sh [ARGUMENT…]: the arguments go to `cargo test`, for example a filter or --no-run.
set -euo pipefail
cd "$(dirname "$0")/.."

status=0
cargo test --locked --lib -p waymark-harness -p waymark-chaos -p waymark-sim-disk -p waymark-fuzzing "$@" || status=$?
# The broker's slow tests need its private items. Optimising the crate a second time would take longer than running them without.
case " $* " in
    *"-ignored "*) only_ignored=() ;;
    *" -- "*) only_ignored=(--ignored) ;;
    *) only_ignored=(-- --ignored) ;;
esac
cargo test --locked --lib -p waymark-node-broker "$@" "${only_ignored[@]}" || status=$?
# The tests with real processes start the client's examples, which Cargo does not build for a test that is selected by name.
cargo build --locked --profile cluster --workspace --examples
cargo --locked test-cluster "$@" || status=$?
exit $status
