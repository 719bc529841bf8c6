// Runs Java's clients on the commands of a chaos run. tests/harness/src/chaos/kafka/library.rs lists them.

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer, a consumer, both, or a share consumer. */
public class RemoteControl {
    /** Three records with this key fill a batch. */
    static final String LONG_KEY = "k".repeat(280);
    static final int BATCH_BYTES = 1024;
    static final Map<String, RemoteControl> CLIENTS = new ConcurrentHashMap<>();
    static String addresses;

    KafkaProducer<String, String> producer;
    KafkaConsumer<String, String> consumer;
    KafkaShareConsumer<String, String> shareConsumer;
    ConsumerRecords<String, String> polled = ConsumerRecords.empty();
    Map<TopicPartition, OffsetAndMetadata> nextOffsets = Map.of();

    public static void main(String[] args) {
        addresses = args[0];
        // The run notices a program that has ended, but would wait for an answer that never comes.
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        var threads = Executors.newCachedThreadPool();
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = List.of(input.nextLine().split(" "));
            threads.execute(() -> System.out.println(words.get(0) + " " + answer(words)));
        }
        Runtime.getRuntime().halt(0);
    }

    static String answer(List<String> words) {
        String name = words.get(0);
        String command = words.get(1);
        if (List.of("produce", "assign", "join", "share").contains(command)) {
            CLIENTS.put(name, new RemoteControl());
        }
        try {
            RemoteControl client = command.equals("close") ? CLIENTS.remove(name) : CLIENTS.get(name);
            return "done " + String.join(" ", client.obey(command, words.subList(2, words.size())));
        } catch (InterruptedException | RuntimeException error) {
            error.printStackTrace();
            return "failed " + error.toString().replace('\n', ' ');
        }
    }

    List<String> obey(String command, List<String> arguments) throws InterruptedException {
        switch (command) {
            case "send" -> {
                return send(arguments);
            }
            case "poll" -> {
                return poll();
            }
            case "acknowledge" -> {
                return acknowledge(arguments);
            }
            case "produce" -> produce(arguments.isEmpty() ? null : arguments.get(0));
            case "assign" -> assign(arguments.get(0), arguments.subList(1, arguments.size()));
            case "join" -> join(arguments.get(0), arguments.get(1), arguments.size() > 2 ? arguments.get(2) : null);
            case "share" -> share(arguments.get(0), arguments.get(1));
            case "begin" -> producer.beginTransaction();
            case "commit" -> commit();
            case "abort" -> abort();
            case "close" -> close();
            default -> throw new IllegalArgumentException(command);
        }
        return List.of();
    }

    void produce(String transactionalId) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", addresses));
        if (consumer == null) {
            settings.put("batch.size", BATCH_BYTES);
        }
        if (transactionalId != null) {
            settings.putAll(Map.of("transactional.id", transactionalId, "transaction.timeout.ms", 30_000));
        }
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        if (transactionalId != null) {
            producer.initTransactions();
        }
    }

    void consume(Map<String, Object> more) {
        var settings = new HashMap<>(more);
        settings.putAll(Map.of("bootstrap.servers", addresses, "enable.auto.commit", false));
        settings.putAll(Map.of("auto.offset.reset", "earliest", "isolation.level", "read_committed"));
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    void assign(String rack, List<String> starts) {
        consume(Map.of("client.rack", rack));
        var offsets = new HashMap<TopicPartition, Long>();
        for (String start : starts) {
            String[] fields = start.split(":");
            offsets.put(new TopicPartition(fields[0], Integer.parseInt(fields[1])), Long.parseLong(fields[2]));
        }
        consumer.assign(offsets.keySet());
        offsets.forEach(consumer::seek);
    }

    void join(String group, String topic, String transactionalId) {
        consume(Map.of("group.id", group, "session.timeout.ms", 10_000, "heartbeat.interval.ms", 1000));
        if (transactionalId != null) {
            produce(transactionalId);
        }
        consumer.subscribe(List.of(topic));
    }

    void share(String group, String topic) {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", addresses, "group.id", group, "share.acknowledgement.mode", "explicit");
        shareConsumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        shareConsumer.subscribe(List.of(topic));
    }

    List<String> send(List<String> records) throws InterruptedException {
        String key = consumer == null ? LONG_KEY : null;
        var pending = new ArrayList<Future<RecordMetadata>>();
        for (String record : records) {
            String[] fields = record.split(":");
            pending.add(producer.send(new ProducerRecord<>(fields[0], Integer.parseInt(fields[1]), key, fields[2])));
        }
        var outcomes = new ArrayList<String>();
        for (var stored : pending) {
            try {
                outcomes.add(Long.toString(stored.get().offset()));
            } catch (ExecutionException error) {
                System.err.println(error);
                outcomes.add("failed");
            }
        }
        return outcomes;
    }

    List<String> poll() {
        var brief = Duration.ofMillis(500);
        polled = shareConsumer == null ? consumer.poll(brief) : shareConsumer.poll(brief);
        nextOffsets = polled.nextOffsets();
        var words = new ArrayList<String>();
        for (var record : polled) {
            words.add(record.topic() + ":" + record.partition() + ":" + record.offset() + ":" + record.value());
        }
        return words;
    }

    List<String> acknowledge(List<String> types) {
        var type = types.iterator();
        for (ConsumerRecord<String, String> record : polled) {
            shareConsumer.acknowledge(record, AcknowledgeType.valueOf(type.next()));
        }
        var confirmed = new ArrayList<String>();
        shareConsumer.commitSync().forEach((partition, error) -> error.ifPresentOrElse(
                cause -> System.err.println(partition + ": " + cause),
                () -> confirmed.add(partition.topic() + ":" + partition.partition())));
        return confirmed;
    }

    void commit() {
        if (producer == null) {
            consumer.commitSync(nextOffsets);
            return;
        }
        if (consumer != null) {
            producer.sendOffsetsToTransaction(nextOffsets, consumer.groupMetadata());
        }
        producer.commitTransaction();
    }

    void abort() {
        producer.abortTransaction();
        if (consumer != null) {
            var committed = consumer.committed(nextOffsets.keySet());
            for (TopicPartition partition : nextOffsets.keySet()) {
                OffsetAndMetadata offset = committed.get(partition);
                consumer.seek(partition, offset == null ? 0 : offset.offset());
            }
        }
    }

    void close() {
        if (producer != null) {
            producer.close(Duration.ZERO);
        }
        if (consumer != null) {
            consumer.close();
        }
        if (shareConsumer != null) {
            shareConsumer.close();
        }
    }
}
