# shellcheck shell=bash disable=SC2154
# The part `standby` of bench.sh: a pair and a plain mirror take turns to copy one cluster into another.

WEST_BACKLOG=${WEST_BACKLOG:-1000000}

# at_west COMMAND…: runs a function or a program against the second cluster.
at_west() {
    local port=$((port + 10)) folder=$folder/west
    WAYMARK_BOOTSTRAP=127.0.0.1:$port "$@"
}

start_both() {
    has_kafka=true start
    has_kafka=true at_west start
    local name first=$port
    for name in east west; do
        echo "bootstrap.servers=127.0.0.1:$first" > "$folder/$name.grpc"
        echo "bootstrap.servers=127.0.0.1:$((first + 400))" > "$folder/$name.kafka"
        printf '[standby.%s]\nprofile = "%s.grpc"\nkafka_profile = "%s.kafka"\n' $name $name $name >> "$folder/pair.toml"
        first=$((first + 10))
    done
}

stop_both() {
    cat "$folder"/west/?.pid 2> /dev/null | xargs --no-run-if-empty kill
    stop
}

# start_copy_to_west pair|plain
start_copy_to_west() {
    if [ "$1" = pair ]; then
        "$waymark" standby pair --config "$folder/pair.toml" --main east > /dev/null
        "$waymark" mirror run --config "$folder/pair.toml" 2> "$folder/copy.log" &
    else
        WAYMARK_BOOTSTRAP=127.0.0.1:$((port + 10)) "$waymark" mirror run --from 127.0.0.1:$((port + 400)) 2> "$folder/copy.log" &
    fi
    echo $! > "$folder/watch.pid"
}

# Prints the sum of the second cluster's high watermarks.
copied_to_west() {
    curl --silent "127.0.0.1:["$((port + 210))-$((port + 212))"]/metrics" | awk '/^waymark_partition_high_watermark/ {sum += $2} END {printf "%d", sum}'
}

await_cut() { until "$waymark" standby check --config "$folder/pair.toml" > /dev/null; do sleep 1; done; }

backlog_to_west() {
    local began
    "$waymark" topic create backlog --partitions 12 > /dev/null
    seq --format '%01024.0f' "$WEST_BACKLOG" | "$waymark" produce backlog > /dev/null
    start_copy_to_west "$1"
    until [ "$(copied_to_west)" -gt 0 ]; do sleep 0.1; done
    began=$(now_ms)
    until [ "$(copied_to_west)" -ge "$WEST_BACKLOG" ]; do sleep 0.25; done
    echo "$((WEST_BACKLOG * 1024 / 1000 / ($(now_ms) - began))) MB/s" | say "$1, backlog:"
}

offsets_under_load() {
    "$waymark" topic create live --partitions 12 > /dev/null
    start_copy_to_west pair
    await_cut
    "$waymark" consume live --group billing > /dev/null 2>&1 &
    local consumer=$! load
    bench rate --topic live --rate 10000 --linger 5ms --secs 40 | say "the main cluster's producer:" &
    load=$!
    for _ in $(seq 80); do
        at_west "$waymark" mirror status --output json | grep --only-matching '"offsets_age_ms":[0-9]*' | cut -d : -f 2
        sleep 0.4
    done | sort -n | awk '{age[NR] = $1} END {printf "p50 %d, at most %d", age[int(NR / 2)], age[NR]}' | say "ms of the offsets' age at 10k/s:"
    wait $load
    kill $consumer
}

# The time ends when the new main cluster has acknowledged records for all partitions.
fail_over() {
    local topic began
    for topic in $(seq 10); do "$waymark" topic create "many-$topic" --partitions 100 > /dev/null; done
    start_copy_to_west pair
    await_cut
    cat "$folder"/[123].pid | xargs kill -9
    began=$(now_ms)
    "$waymark" standby failover --config "$folder/pair.toml" --accept-loss > /dev/null
    printf '%d ms; ' $(($(now_ms) - began)) > "$folder/times"
    for topic in $(seq 10); do seq --format '%g:x' 2000 | at_west "$waymark" produce "many-$topic" --key-separator : > /dev/null; done
    echo "$(cat "$folder/times")with writes $(($(now_ms) - began)) ms" | say "failover of 1,000 partitions:"
}

standby() {
    trap stop_both EXIT
    for measure in "backlog_to_west "{plain,pair,plain,pair,plain,pair} offsets_under_load fail_over; do
        start_both
        $measure
        stop_both
    done
}
