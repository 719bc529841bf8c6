#!/usr/bin/env bash
# Runs every test that a plain `cargo test` leaves out, except those that are marked as ignored: the simulation, the clusters of
# real processes and the long sweeps, which need an optimised build, and the unit tests of the test harness.
# cluster.sh [ARGUMENT…]: the arguments go to `cargo test`, for example a filter or --no-run.
set -euo pipefail
cd "$(dirname "$0")/.."

status=0
cargo test --locked --lib -p waymark-harness -p waymark-chaos -p waymark-sim-disk -p waymark-fuzzing "$@" || status=$?
# The tests with real processes start the client's examples, which Cargo does not build for a test that is selected by name.
cargo build --locked --profile cluster --workspace --examples
cargo --locked test-cluster "$@" || status=$?
exit $status
