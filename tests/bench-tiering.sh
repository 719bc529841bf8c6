# shellcheck shell=bash disable=SC2154
# The part `tiering` of bench.sh: an S3 server on this machine is the bucket, with 50 ms added to each request.
# TIERED_MIB is the size of the topics together. The disk needs five times as much, and must stay below 85 % full, or nodes offload early.

TIERED_MIB=${TIERED_MIB:-1536}
# Each topic has a quarter of the bytes, and the number of partitions that its name ends with.
cold_topics=(a-1 b-12 c-3 d-3)

now_ms() { echo $(($(date +%s%N) / 1000000)); }

start_bucket() {
    local s3_port=$((port + 700))
    mkdir -p "$folder"
    tests/libraries/install.sh seaweedfs > /dev/null
    # shellcheck disable=SC2046
    S3_SECRET=$AWS_SECRET_ACCESS_KEY tests/s3_server/run.sh "$folder/s3" $(seq $s3_port $((s3_port + 7))) 2> "$folder/s3.log" &
    echo $! > "$folder/s3.pid"
    python3 tests/s3_server/delay.py $((port + 710)) $s3_port 50 &
    echo $! > "$folder/delay.pid"
    curl --silent --fail --noproxy '*' --retry 30 --retry-delay 1 --retry-all-errors --request PUT --aws-sigv4 aws:amz:us-east-1:s3 \
        --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "http://127.0.0.1:$s3_port/waymark"
}

# tier_bytes local|offloaded: prints the bytes of all topics in that tier.
tier_bytes() {
    "$waymark" topic describe "${cold_topics[@]}" --output json | grep -o "\"$1_bytes\":[0-9]*" | awk -F : '{sum += $2} END {printf "%.0f", sum}'
}

# await_local_bytes MOST
await_local_bytes() {
    local deadline=$((SECONDS + 60 + TIERED_MIB / 8))
    until [ "$(tier_bytes local)" -le "$1" ]; do
        [ $SECONDS -lt $deadline ] || { "$waymark" cluster health; echo "segments do not leave" >&2; exit 1; }
        sleep 0.5
    done
}

# replace_node OLD NEW CASE: prints the time that it takes, at the default rate of moves.
replace_node() {
    local began
    WAYMARK_NODE_ID=$2 WAYMARK_NODE_DATA=$folder/data-$2 WAYMARK_CLUSTER_SEEDS=127.0.0.1:$((port + 100)) \
        WAYMARK_LISTEN_CLIENT=127.0.0.1:$((port + $2 - 1)) WAYMARK_LISTEN_PEER=127.0.0.1:$((port + $2 + 99)) \
        WAYMARK_METRICS_ADDRESS=off WAYMARK_CONSOLE_ADDRESS=off "$waymark" node > /dev/null 2> "$folder/$2.log" &
    echo $! > "$folder/$2.pid"
    until "$waymark" cluster replace "$1" --with "$2" --dry-run > /dev/null 2>&1; do kill -0 $!; sleep 0.2; done
    "$waymark" cluster balance --pause --wait 1m > /dev/null
    began=$(now_ms)
    "$waymark" cluster replace "$1" --with "$2" --wait 30m > /dev/null 2> "$folder/moves" || { tail -n 3 "$folder/moves" >&2; exit 1; }
    echo "$(($(now_ms) - began)) ms; the new node has $(du -sm "$folder/data-$2/shards" | cut -f 1) MiB" | say "replace a node, $3:"
    kill "$(cat "$folder/$1.pid")"
}

replacements() {
    local topic began all bytes=$((TIERED_MIB << 18))
    for topic in "${cold_topics[@]}"; do
        "$waymark" topic create "$topic" --partitions "${topic#*-}" -c "segment.bytes=$((bytes / ${topic#*-} / 40 + 65536))" > /dev/null
        # With its warm-up, this takes six seconds.
        bench rate --topic "$topic" --partitions "${topic#*-}" --rate $((bytes / 1024 / 6)) --secs 3 > /dev/null
    done
    replace_node 3 4 "nothing offloaded"
    began=$(now_ms)
    for topic in "${cold_topics[@]}"; do
        # Up to one more segment stays, which makes a tenth on average.
        "$waymark" topic alter "$topic" --set remote.storage.enable=true --set "local.retention.bytes=$((bytes * 7 / 80 / ${topic#*-}))" > /dev/null
    done
    all=$(($(tier_bytes local) + $(tier_bytes offloaded)))
    await_local_bytes $((all / 9 + (2 << 20)))
    echo "$(($(tier_bytes offloaded) >> 20)) of $((all >> 20)) MiB in $(($(now_ms) - began)) ms" | say "offloaded:"
    replace_node 4 5 "nine tenths offloaded"
}

cold_readers() {
    local topic began readers=()
    for topic in "${cold_topics[@]}"; do "$waymark" topic alter "$topic" --set local.retention.ms=1 > /dev/null; done
    await_local_bytes 0
    for topic in c-3 d-3; do
        began=$(now_ms)
        "$waymark" consume "$topic" --from beginning -n 1 > /dev/null
        echo "$(($(now_ms) - began)) ms, with the start of the command" | say "first cold record:"
    done
    for topic in a-1 b-12; do bench read --topic "$topic" | say "cold reader of $((TIERED_MIB * 256)) records in ${topic#*-} partitions:"; done
    bench rate --rate 10000 --secs 10 | say "10k/s alone"
    touch "$folder/reading"
    for topic in "${cold_topics[@]}"; do
        while [ -e "$folder/reading" ]; do bench read --topic "$topic" --secs 14 | say "cold reader of $topic beside 10k/s:"; done &
        readers+=($!)
    done
    bench rate --rate 10000 --secs 10 | say "10k/s beside four cold readers"
    rm "$folder/reading"
    wait "${readers[@]}"
}

tiering() {
    local -x AWS_ACCESS_KEY_ID=AKIAWAYMARKTESTKEY AWS_SECRET_ACCESS_KEY=benchmark AWS_SESSION_TOKEN=
    local -x WAYMARK_BUCKET_URL=s3://waymark WAYMARK_BUCKET_ENDPOINT=http://127.0.0.1:$((port + 710))
    local -x WAYMARK_BROKER_RETENTION_INTERVAL="1 s" WAYMARK_CLUSTER_SETTLE_TIME="1 s"
    # Node 3 leaves.
    local -x WAYMARK_BOOTSTRAP=127.0.0.1:$port,127.0.0.1:$((port + 1))
    start_bucket
    start
    "$waymark" cluster balance --pause > /dev/null
    replacements
    cold_readers
}
