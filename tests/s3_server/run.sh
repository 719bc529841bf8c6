#!/usr/bin/env bash
# Becomes an S3 server on loopback: SeaweedFS, at the version of tests/libraries/pins.txt.
# run.sh FOLDER PORT…: eight free ports, of which the first speaks S3. With the same arguments, it finds its objects again.
#
# The key AKIAWAYMARKTESTKEY may do everything, and AKIAWAYMARKREADER may only read and list. Their secret is $S3_SECRET.
set -euo pipefail
[ $# = 9 ] || { echo "usage: run.sh FOLDER PORT…, with eight ports" >&2; exit 2; }
weed=$("$(dirname "$0")/../libraries/install.sh" seaweedfs)/env/bin/weed
mkdir -p "$1"
cd "$1"
identity() { echo "{\"name\":\"$1\",\"credentials\":[{\"accessKey\":\"$1\",\"secretKey\":\"${S3_SECRET:?}\"}],\"actions\":[$2]}"; }
echo "{\"identities\":[$(identity AKIAWAYMARKTESTKEY '"Admin"'),$(identity AKIAWAYMARKREADER '"Read","List"')]}" >keys.json
# It would take keys from the caller's variables too.
exec env -i HOME="$PWD" "$weed" server -dir=. -ip=127.0.0.1 -master.telemetry=false \
    -s3 -s3.config=keys.json -s3.port="$2" -s3.port.grpc="$3" -s3.port.iceberg=0 -s3.localSocket=s3.sock \
    -master.port="$4" -master.port.grpc="$5" -master.volumeSizeLimitMB=1024 -master.electionTimeout=1s \
    -volume.port="$6" -volume.port.grpc="$7" -volume.max=100 -volume.minFreeSpace=64MiB -volume.preStopSeconds=0 \
    -filer.port="$8" -filer.port.grpc="$9" -filer.localSocket=filer.sock
