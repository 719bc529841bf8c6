# shellcheck shell=bash disable=SC2154
# The part `mirror` of bench.sh: `waymark mirror run` and MirrorMaker 2 take turns to copy one Kafka node into a new cluster.

BACKLOG=${BACKLOG:-2000000}
kafka=127.0.0.1:$((port + 500))

# java_of LIBRARY CLASS ARGUMENT…: becomes the program.
java_of() { exec java -Xmx1g -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$(tests/libraries/install.sh "$1")/lib/*" "${@:2}"; }

start_kafka() {
    source_folder=$(mktemp -d "$folder.XXXX")
    cat > "$source_folder/settings" <<SETTINGS
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://$kafka,CONTROLLER://127.0.0.1:$((port + 501))
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:$((port + 501))
log.dirs=$source_folder/data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
SETTINGS
    (java_of kafka-server kafka.tools.StorageTool format -t 4L6g3nShT-eMCtK--X86sw -c "$source_folder/settings") > /dev/null
    # No job of this shell, because `stop` waits for those.
    kafka_pid=$(java_of kafka-server kafka.Kafka "$source_folder/settings" > "$source_folder/log" 2>&1 & echo $!)
    trap 'stop_kafka; stop' EXIT
}

stop_kafka() {
    kill -9 "$kafka_pid"
    rm -rf "$source_folder"
}

# at_kafka TOPIC PARTITIONS
at_kafka() { (java_of kafka-tools org.apache.kafka.tools.TopicCommand --bootstrap-server "$kafka" --create --topic "$1" --partitions "$2") > /dev/null; }

# to_kafka TOPIC RECORDS RATE: prints the rate that was reached.
to_kafka() {
    (java_of kafka-tools org.apache.kafka.tools.ProducerPerformance --topic "$1" --num-records "$2" --throughput "$3" --record-size 1024 \
        --bootstrap-server "$kafka" --command-property batch.size=65536) | tail -n 1
}

# start_copy TOOL TOPIC
start_copy() {
    if [ "$1" = mirror ]; then
        "$waymark" mirror run --from "$kafka" --topics "$2" 2> "$folder/copy.log" &
    else
        # Its producer gets larger batches than by default, and a copy keeps its name.
        cat > "$folder/mm2.properties" <<SETTINGS
clusters=kafka,waymark
kafka.bootstrap.servers=$kafka
waymark.bootstrap.servers=127.0.0.1:$((port + 400))
kafka->waymark.enabled=true
waymark->kafka.emit.heartbeats.enabled=false
topics=$2
tasks.max=2
plugin.discovery=service_load
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
waymark.producer.batch.size=262144
$(printf '%sreplication.factor=-1\n' '' {checkpoints,heartbeats,offset-syncs}.topic. {config,offset,status}.storage.)
SETTINGS
        java_of connect-mirror org.apache.kafka.connect.mirror.MirrorMaker "$folder/mm2.properties" > "$folder/copy.log" 2>&1 &
    fi
    echo $! > "$folder/watch.pid"
}

# Prints the sum of a topic's high watermarks.
copied() {
    curl --silent "127.0.0.1:["$((port + 200))-$((port + 202))"]/metrics" |
        awk -v topic="topic=\"$1\"" '/^waymark_partition_high_watermark/ && index($1, topic) {sum += $2} END {printf "%d", sum}'
}

now_ms() { date +%s%3N; }
copy_time_ms() { awk -v hz="$(getconf CLK_TCK)" '{printf "%d", ($14 + $15) * 1000 / hz}' "/proc/$(cat "$folder/watch.pid")/stat"; }

# The time counts from the first record, so that a JVM's start does not.
copy_backlog() {
    local began
    start_copy "$1" backlog
    until [ "$(copied backlog)" -gt 0 ]; do sleep 0.1; done
    began=$(now_ms)
    until [ "$(copied backlog)" -ge "$BACKLOG" ]; do sleep 0.25; done
    printf '%d MB/s; processor %d ms; at most %d MB\n' $((BACKLOG * 1024 / 1000 / ($(now_ms) - began))) "$(copy_time_ms)" \
        "$(awk '$1 == "VmHWM:" {print $2 / 1024}' "/proc/$(cat "$folder/watch.pid")/status" | cut -d . -f 1)" | say "$1, backlog:"
}

# A consumer of the copy notes the age of every hundredth record. The first 10 s warm the producer up.
lag_under_load() {
    at_kafka live 12
    start_copy mirror live
    "$waymark" mirror status --wait 1m > /dev/null
    "$waymark" consume live --from beginning -n 400000 -f '%o %T\n' | grep --line-buffered '00 ' |
        while read -r _ sent; do echo $((${EPOCHREALTIME/./} / 1000 - sent)); done > "$folder/ages" &
    to_kafka live 400000 10000 | say "the source's producer:"
    wait $!
    tail -n 3000 "$folder/ages" | sort -n | awk '{age[NR] = $1} END {printf "p50 %d, p99 %d, at most %d", age[int(NR / 2)], age[int(NR * 0.99)], age[NR]}' |
        say "ms from the source's producer to a reader of the copy, at 10k/s:"
}

idle_partitions() {
    local before
    at_kafka idle 1000
    start_copy mirror idle
    "$waymark" mirror status --wait 2m > /dev/null
    before=$(copy_time_ms)
    sleep 60
    echo $(($(copy_time_ms) - before)) | say "ms of processor time in a minute with 1,000 idle partitions:"
}

mirror() {
    start_kafka
    at_kafka backlog 12
    to_kafka backlog "$BACKLOG" -1 > /dev/null
    for _ in 1 2 3; do
        for tool in mirror mirrormaker; do
            has_kafka=true start
            copy_backlog $tool
            stop
        done
    done
    for measure in lag_under_load idle_partitions; do
        start
        $measure
        stop
    done
    # Later parts must not share the cores with Kafka.
    trap stop EXIT
    stop_kafka
}
