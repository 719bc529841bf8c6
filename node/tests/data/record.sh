#!/usr/bin/env bash
# record.sh PROGRAM [DIRECTORY]: lets a released program write a small data directory, and packs it as VERSION.tar.gz, in
# DIRECTORY or beside this script.
# node/tests/e2e/earlier_releases.rs opens each of them, and expects what is written here. Run it once for each release.
set -euo pipefail
program=$(realpath "$1")
version=$("$program" --version | cut -d' ' -f2)
archive=$(realpath "${2:-$(dirname "$0")}")/$version.tar.gz
folder=$(mktemp -d)
trap 'kill -9 "${node:-}" 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"

export WAYMARK_BOOTSTRAP=127.0.0.1:27001
cat >node.toml <<END
node = { id = 1, data = "data" }
listen = { client = "$WAYMARK_BOOTSTRAP", peer = "127.0.0.1:27101" }
metrics = { address = "off" }
cluster = { shards_per_node = 1 }
journal = { file_bytes = "1 MiB", flush_bytes = "256 KiB" }
broker = { entry_bytes = "128 KiB" }
END
# The low limits make a node write references to journal files and row files even for so little data, if its release has them.
case $version in
    0.1.0) ;;
    0.[2-5].0) echo 'store = { refer_bytes = "4 KiB" }' >>node.toml ;;
    *) echo 'store = { refer_bytes = "4 KiB", row_file_bytes = "0 B" }' >>node.toml ;;
esac
start() {
    "$program" node --config node.toml 2>>node.log &
    node=$!
    until "$program" cluster health >/dev/null 2>&1; do sleep 0.2; done
}

# A node that stops in order leaves all of this in checkpoints and segments.
start
"$program" topic create orders --partitions 2 -c retention.ms=-1 -c max.message.bytes=500000
"$program" topic create gone
seq 1 3000 | "$program" produce orders -p 0
seq 1 10 | "$program" produce gone
"$program" topic delete gone
"$program" consume orders --group billing -n 1000 >/dev/null
kill "$node" && wait "$node"

# A node that is killed leaves this in its journal alone.
start
seq 3001 3100 | "$program" produce orders -p 0
printf 'a:first\nb:second\n' | "$program" produce orders -p 1 --key-separator :
"$program" consume orders -p 1 --group audit --from beginning --commit -e >/dev/null
kill -9 "$node"
wait "$node" || true

tar --create --gzip --sparse --sort=name --owner=0 --group=0 --numeric-owner --file "$archive" data
