#!/usr/bin/env bash
# record-bucket.sh PROGRAM [DIRECTORY]: lets a released program write a data directory with bundles and a backup in a folder bucket,
# and packs both as with-bucket/VERSION.tar.gz, in DIRECTORY or beside this script.
# node/tests/e2e/earlier_buckets.rs reads and restores each of them, and expects what is written here.
set -euo pipefail
program=$(realpath "$1")
version=$("$program" --version | cut -d' ' -f2)
archive=$(realpath "${2:-$(dirname "$0")}")/with-bucket/$version.tar.gz
folder=$(mktemp -d)
trap 'kill -9 "${node:-}" 2>/dev/null || true; rm -rf "$folder"' EXIT
cd "$folder"
mkdir -p bucket "$(dirname "$archive")"

export WAYMARK_BOOTSTRAP=127.0.0.1:21001
cat >node.toml <<END
node = { id = 1, data = "data-1" }
listen = { client = "$WAYMARK_BOOTSTRAP", peer = "127.0.0.1:21101" }
metrics = { address = "off" }
cluster = { shards_per_node = 1 }
journal = { file_bytes = "1 MiB", flush_bytes = "256 KiB" }
broker = { entry_bytes = "128 KiB", retention_interval = "100 ms" }
bucket = { url = "file://$folder/bucket", chunk_bytes = "128 B", claim_interval = "1 s" }
END
"$program" node --config node.toml 2>node.log &
node=$!
tiered=(--partitions 1 -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.ms=1)
# offload TOPIC END
offload() {
    until "$program" topic describe "$1" --output json | grep -q "\"local_start\":$2\b"; do sleep 0.2; done
}
until "$program" topic create orders "${tiered[@]}" 2>/dev/null; do kill -0 "$node"; sleep 0.2; done

# Three uploads extend one bundle. Each value is its offset.
for first in 0 100 200; do
    seq $first $((first + 99)) | "$program" produce orders -z none
    offload orders $((first + 100))
done
"$program" topic alter orders --set remote.log.copy.disable=true --set local.retention.ms=-1
seq 300 399 | "$program" produce orders -z none

# The erasure rewrites a bundle.
"$program" topic create people "${tiered[@]}" -c cleanup.policy=compact
printf 'a:1\nb:2\n' | "$program" produce people --key-separator :
offload people 2
"$program" topic erase people --key a
offload people 3

"$program" consume orders --group billing -n 150 >/dev/null
"$program" cluster backup --bucket nightly --config node.toml
kill "$node" && wait "$node"

tar --create --gzip --sparse --sort=name --owner=0 --group=0 --numeric-owner --file "$archive" data-1 bucket
