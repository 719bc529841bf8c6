# shellcheck shell=bash disable=SC2154
# The part `apps` of bench.sh: AppService beside the Rust client's batch calls, in turns, and the cost of idle streams.

# The processor seconds of each node.
seconds_used() {
    for node in 1 2 3; do awk -v hz="$(getconf CLK_TCK)" '{printf "%.2f ", ($14 + $15) / hz}' "/proc/$(cat "$folder/$node.pid")/stat"; done
}

# Prints each node's share of a core during 20 s, and its memory afterwards.
idle_cost() {
    local before; before=$(seconds_used)
    sleep 20
    echo "$before $(seconds_used)" | awk '{printf "%% of a core: %.1f %.1f %.1f; ", 5 * ($4 - $1), 5 * ($5 - $2), 5 * ($6 - $3)}'
    echo "MB: $(memory VmRSS)"
}

# All streams reach the first node, each in a connection of its own.
idle_streams() {
    start
    "$waymark" topic create bench --partitions 12 > /dev/null
    idle_cost | say "no streams:"
    bench apps idle --bootstrap "127.0.0.1:$port" --groups "$1" --secs 30 > "$folder/idle" &
    local holder=$!
    until grep -qs . "$folder/idle"; do sleep 1; done
    sleep 6
    idle_cost | say "1,000 streams in $1 groups:"
    wait $holder || say < "$folder/idle"
    stop
}

apps() {
    start
    bench throughput --secs 5 > /dev/null
    for _ in $(seq "${ROUNDS:-5}"); do
        bench throughput --secs 3 | say
        bench apps publish --secs 3 | say
    done
    for _ in $(seq "${ROUNDS:-5}"); do
        bench read --secs 5 | say
        bench apps subscribe --secs 5 | say
    done
    for _ in $(seq "${ROUNDS:-5}"); do
        bench rate --topic lone --end-to-end --rate 50 --linger 0ms --secs 4 | say
        bench apps lone --topic lone --secs 4 | say
    done
    stop
    idle_streams 100
    idle_streams 1000
}
