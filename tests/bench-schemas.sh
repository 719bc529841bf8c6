# shellcheck shell=bash disable=SC2154
# The part `schemas` of bench.sh: lookups and memory with 10,000 schemas, a search of Avro, and the cost of checking ids.

registry=http://127.0.0.1:$((port + 600))

# order NAME: prints an Avro record of about 700 bytes.
order() {
    printf '{"type":"record","name":"%s","fields":[{"name":"id","type":"long"},{"name":"customer","type":"string"}' "$1"
    printf ',{"name":"note_%d","type":["null","string"],"default":null}' {1..10}
    printf ']}'
}

many_schemas() {
    local text before; text=$(order NAME | sed 's/"/\\\\\\"/g'); before=$(memory VmRSS)
    for number in $(seq 10000); do
        printf 'url="%s/subjects/s%d/versions"\ndata="{\\"schema\\":\\"%s\\"}"\nfail\nnext\n' "$registry" "$number" "${text/NAME/R$number}"
    done | sed '$d' | curl --silent --no-progress-meter --parallel --parallel-max 8 --config - > /dev/null
    sleep 10
    echo "$(curl --silent "$registry/subjects" | tr , '\n' | grep -c s) subjects; MB before: $before; after: $(memory VmRSS)" | say "schemas:"
    curl --silent --fail --write-out '%{stderr}%{time_total}\n' "$registry/schemas/ids/[1-10000]" 2>&1 > /dev/null | sort -n |
        awk '{time[NR] = $1 * 1000} END {printf "p50 %.2f, p99 %.2f", time[int(NR / 2)], time[int(NR * 0.99)]}' | say "ms for a lookup by id:"
}

avro_search() {
    order Order > "$folder/order.avsc"
    "$waymark" schema register searched-value "$folder/order.avsc" > /dev/null
    "$waymark" topic create searched --partitions 3 > /dev/null
    awk 'BEGIN {for (i = 0; i < 1000000; i++) printf "{\"id\":%d,\"customer\":\"customer %d\",\"note_1\":\"%060d\",\"note_2\":\"%060d\"}\n", i, i, i, i}' |
        "$waymark" produce searched --schema searched-value 2>&1 | head -n 1 | say "Avro:"
    for _ in 1 2 3; do search "http://127.0.0.1:$((port + 300))" "value.id < 0" | say "search of Avro:"; done
}

# One topic is measured with and without the check, in an order that cancels a drift of the machine's speed.
checked_ids() {
    local id
    id=$("$waymark" schema register bench-value "$folder/order.avsc" | grep -o '[0-9]*$')
    bench throughput --secs 5 > /dev/null
    for checks in false true true false true false false true false true true false; do
        "$waymark" topic alter bench --set confluent.value.schema.validation=$checks > /dev/null
        bench throughput --secs 3 --schema-id "$id" | tr '\n' ' ' | say "checks $checks:"
    done
}

schemas() {
    console_node=1 start
    many_schemas
    avro_search
    checked_ids
}
