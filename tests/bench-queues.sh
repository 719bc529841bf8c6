#!/usr/bin/env bash
# Measures share groups on any cluster of three nodes or more that speaks Kafka's protocol: one round of each load. Needs Go.
# bench-queues.sh ADDRESSES [OPTION…]: prints a line for each load; -help lists the options. LOADS=jobs runs only that one.
# The first round writes two topics, bench-queues-*, of about 300 MB each. They stay, as does each round's group.
set -euo pipefail
bootstrap=${1:?name the addresses of a Kafka listener}
cd "$(dirname "$0")/.."
source=$PWD/tests/bench_queues/bench_queues.go
library=$(tests/libraries/install.sh franz-go)
folder=${CARGO_TARGET_DIR:-target}/bench-queues
mkdir -p "$folder"
cd "$folder"
if [ "$source" -nt bench ] || [ "$library/go.mod" -nt bench ]; then
    cp "$library"/go.{mod,sum} "$source" .
    go mod tidy
    CGO_ENABLED=0 go build -buildvcs=false -o bench .
fi

for load in ${LOADS:-bulk jobs}; do
    case $load in
        bulk) options=(-records 3000000 -value-bytes 100) ;;
        jobs) options=(-records 300000 -value-bytes 1024 -per-fetch 10) ;;
        *) echo "no load $load; there are bulk and jobs" >&2; exit 2 ;;
    esac
    result=$(./bench -bootstrap "$bootstrap" "${options[@]}" "${@:2}")
    echo "$load $result"
done
