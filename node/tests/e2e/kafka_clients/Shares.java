// Share consumers of Kafka's Java library, in situations that each check themselves: Shares ADDRESS [poison].
// Each situation has a topic and a group of its own name, and they all run at once.

import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RENEW;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Shares {
    static final Duration PATIENCE = Duration.ofSeconds(120);
    static final String LOCK = "share.record.lock.duration.ms";
    static final String LETTERS = "errors.deadletterqueue.topic.name";
    static String address;
    static Admin admin;
    static int partitions;

    interface Situation {
        void play(Shares queue) throws Exception;
    }

    final String name;

    Shares(String name) throws Exception {
        this.name = name;
        createTopic(name, partitions, Map.of());
        set("share.auto.offset.reset", "earliest");
        set(LOCK, "600000");
    }

    public static void main(String[] args) throws InterruptedException {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
        address = args[0];
        admin = Admin.create(settings(Map.of()));
        boolean isPoison = args.length > 1;
        partitions = isPoison ? 6 : 1;
        Map<String, Situation> all = isPoison ? Map.of("poison", Shares::poison) : Map.of(
                "outcomes", Shares::outcomes, "renewal", Shares::renewal, "expiry", Shares::expiry,
                "modes", Shares::modes, "committed", Shares::committed, "backoff", Shares::backoff,
                "order", Shares::order, "letters", Shares::letters, "mistakes", Shares::mistakes);
        List<Thread> threads = new ArrayList<>();
        all.forEach((name, situation) -> threads.add(new Thread(() -> {
            try {
                situation.play(new Shares(name));
            } catch (Exception | AssertionError error) {
                error.printStackTrace();
                System.exit(1);
            }
        }, name)));
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join(2 * PATIENCE.toMillis());
            if (thread.isAlive()) {
                System.err.println(thread.getName() + " never ends");
                System.exit(1);
            }
        }
        System.exit(0);
    }

    // Only a released record returns, and so does one that a closed consumer has held.
    void outcomes() throws Exception {
        send("a", "b", "c");
        Worker first = new Worker(Map.of());
        first.gets("a:1 b:1 c:1").commits(ACCEPT, RELEASE, REJECT).gets("b:2").consumer.close();
        // An implicit acknowledgement travels with the next fetch.
        Worker second = new Worker(Map.of("share.acknowledgement.mode", "implicit")).gets("b:3");
        send("d");
        second.gets("d:1").commits();
        awaitNoLag();
    }

    void renewal() throws Exception {
        send("a", "b");
        Worker worker = new Worker(Map.of()).gets("a:1 b:1").commits(RENEW, ACCEPT).gets("a:1");
        expect(Optional.of(600000), worker.consumer.acquisitionLockTimeoutMs());
        worker.says(RENEW).gets("a:1").commits(ACCEPT);
        awaitNoLag();
    }

    // The library sometimes fetches once more than it is polled, so the slow worker may lock the record twice.
    void expiry() throws Exception {
        set(LOCK, "1000");
        set("share.delivery.count.limit", "3");
        send("a");
        Worker slow = new Worker(Map.of()).gets("a:1");
        Worker other = new Worker(Map.of("share.acknowledgement.mode", "implicit")).gets("a:[23]");
        while (hasLag()) {
            other.consumer.poll(Duration.ofMillis(200));
        }
        expect("InvalidRecordStateException", refusal(() -> slow.commits(ACCEPT)));
    }

    void modes() throws Exception {
        send("a", "b", "c", "d", "e");
        Worker strict = new Worker(Map.of("max.poll.records", 3, "share.acquire.mode", "record_limit"));
        strict.gets("a:1 b:1 c:1").commits(ACCEPT, ACCEPT, ACCEPT).gets("d:1 e:1");
        Shares whole = new Shares("batches");
        whole.send("a", "b", "c", "d", "e");
        whole.new Worker(Map.of("max.poll.records", 3)).gets("a:1 b:1 c:1 d:1 e:1");
    }

    void committed() throws Exception {
        set("share.isolation.level", "read_committed");
        try (var producer = producer(Map.of("transactional.id", name))) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(name, "aborted")).get();
            producer.abortTransaction();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(name, "kept")).get();
            producer.commitTransaction();
        }
        Worker worker = new Worker(Map.of()).gets("kept:1").commits(ACCEPT);
        send("plain");
        worker.gets("plain:1").commits(ACCEPT);
        awaitNoLag();
    }

    // A record returns after a short wait, and is overtaken during a long one.
    void backoff() throws Exception {
        set("share.retry.backoff.ms", "200");
        send("a");
        Worker worker = new Worker(Map.of()).gets("a:1").commits(RELEASE).gets("a:2").commits(ACCEPT);
        set("share.retry.backoff.ms", "600000");
        send("b");
        worker.gets("b:1").commits(RELEASE);
        send("c");
        worker.gets("c:1");
    }

    void order() throws Exception {
        set("share.order", "key");
        send("a1", "a2", "b1", "b2");
        Worker worker = new Worker(Map.of()).gets("a1:1 b1:1").commits(RELEASE, ACCEPT);
        worker.gets("a1:2 b2:1").commits(ACCEPT, ACCEPT).gets("a2:1").commits(ACCEPT);
        awaitNoLag();
    }

    // A rejected record and one at the limit each become one letter.
    void letters() throws Exception {
        wantLetters();
        set("share.delivery.count.limit", "2");
        send("a", "b", "c");
        Worker worker = new Worker(Map.of()).gets("a:1 b:1 c:1").commits(REJECT, RELEASE, ACCEPT);
        worker.gets("b:2").commits(RELEASE);
        awaitNoLag();
        expect(List.of("a letters 0 1", "b letters 1 2"), readLetters());
    }

    // With defaults, a worker holds jobs of several nodes when one kills it. Closing acknowledges none of
    // them, and ends its sessions as a crash does, but its successor need not wait for its expulsion.
    void poison() throws Exception {
        wantLetters();
        set(LOCK, "30000");
        send(IntStream.range(0, 90).mapToObj(job -> "" + job).toArray(String[]::new));
        List<String> poisonous = List.of("17", "44", "71");
        var done = new HashSet<String>();
        while (done.isEmpty() || hasLag()) {
            try (var consumer = new Worker(Map.of("share.acknowledgement.mode", "implicit")).consumer) {
                life:
                while (done.isEmpty() || hasLag()) {
                    for (var job : consumer.poll(Duration.ofMillis(200))) {
                        if (poisonous.contains(job.value())) {
                            break life;
                        }
                        done.add(job.value());
                    }
                }
            }
        }
        expect(poisonous, readLetters().stream().map(letter -> letter.split(" ")[0]).sorted().toList());
        expect(87, done.size());
    }

    void wantLetters() throws Exception {
        createTopic("dead", 1, Map.of("errors.deadletterqueue.group.enable", "true"));
        set(LETTERS, "dead");
        set("errors.deadletterqueue.copy.record.enable", "true");
    }

    static List<String> readLetters() {
        List<String> letters = new ArrayList<>();
        try (var reader = reader(Map.of("auto.offset.reset", "earliest"))) {
            TopicPartition dead = new TopicPartition("dead", 0);
            reader.assign(List.of(dead));
            for (long end = reader.endOffsets(List.of(dead)).get(dead); reader.position(dead) < end; ) {
                reader.poll(PATIENCE).forEach(letter -> letters.add(String.join(
                        " ", letter.value(), header(letter, "group"), header(letter, "offset"), header(letter, "delivery.count"))));
            }
        }
        return letters;
    }

    void mistakes() throws Exception {
        expect("InvalidConfigurationException", refusal(() -> set(LOCK, "1")));
        expect("InvalidConfigurationException", refusal(() -> set(LETTERS, "missing")));
        TopicPartition partition = new TopicPartition(name, 0);
        admin.alterConsumerGroupOffsets("consumers", Map.of(partition, new OffsetAndMetadata(0))).all().get();
        expect("GroupIdNotFoundException", refusal(() -> new Worker(Map.of("group.id", "consumers")).gets("")));
        send("a");
        Worker worker = new Worker(Map.of()).gets("a:1");
        expect("GroupNotEmptyException", refusal(() -> admin.alterShareGroupOffsets(name, Map.of(partition, 1L)).all().get()));
        var reader = reader(Map.of("group.id", name));
        reader.subscribe(List.of(name));
        expect("InconsistentGroupProtocolException", refusal(() -> reader.poll(PATIENCE)));
        worker.commits(ACCEPT);
    }

    // A share consumer with the records of its last poll.
    class Worker {
        final KafkaShareConsumer<String, String> consumer;
        final List<ConsumerRecord<String, String>> held = new ArrayList<>();

        Worker(Map<String, Object> own) {
            var all = settings(Map.of("group.id", name, "share.acknowledgement.mode", "explicit"));
            all.putAll(own);
            consumer = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of(name));
        }

        // Expects values with their delivery counts, as a regular expression.
        Worker gets(String expected) {
            held.clear();
            for (long end = System.nanoTime() + PATIENCE.toNanos(); held.isEmpty() && System.nanoTime() < end; ) {
                consumer.poll(Duration.ofMillis(200)).forEach(held::add);
            }
            var found = held.stream().map(record -> record.value() + ":" + record.deliveryCount().orElseThrow());
            String text = String.join(" ", found.toList());
            expect(expected, text.matches(expected) ? expected : text);
            return this;
        }

        Worker says(AcknowledgeType... types) {
            for (int index = 0; index < types.length; index++) {
                consumer.acknowledge(held.get(index), types[index]);
            }
            return this;
        }

        Worker commits(AcknowledgeType... types) {
            for (Optional<KafkaException> error : says(types).consumer.commitSync(PATIENCE).values()) {
                if (error.isPresent()) {
                    throw error.get();
                }
            }
            return this;
        }
    }

    Void set(String key, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        var group = new ConfigResource(ConfigResource.Type.GROUP, name);
        return admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all().get();
    }

    // Sends one batch. The first letter of a value is its key.
    void send(String... values) {
        try (var producer = producer(Map.of("linger.ms", 60000))) {
            for (String value : values) {
                producer.send(new ProducerRecord<>(name, value.substring(0, 1), value));
            }
            producer.flush();
        }
    }

    boolean hasLag() throws Exception {
        var offsets = admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).all().get();
        return offsets.get(name).values().stream().filter(start -> start != null && start.lag().equals(Optional.of(0L))).count() < partitions;
    }

    void awaitNoLag() throws Exception {
        while (hasLag()) {
            Thread.sleep(100);
        }
    }

    static void createTopic(String topic, int count, Map<String, String> configs) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, Optional.of(count), Optional.empty()).configs(configs))).all().get();
    }

    static Map<String, Object> settings(Map<String, Object> own) {
        Map<String, Object> all = new HashMap<>(own);
        all.put("bootstrap.servers", address);
        return all;
    }

    static KafkaProducer<String, String> producer(Map<String, Object> own) {
        return new KafkaProducer<>(settings(own), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> reader(Map<String, Object> own) {
        return new KafkaConsumer<>(settings(own), new StringDeserializer(), new StringDeserializer());
    }

    static String header(ConsumerRecord<String, String> letter, String key) {
        return new String(letter.headers().lastHeader("__dlq.errors." + key).value(), StandardCharsets.UTF_8);
    }

    // Returns the class of the exception with which a call fails.
    static String refusal(Callable<?> call) throws Exception {
        try {
            return "no refusal, but " + call.call();
        } catch (ExecutionException error) {
            return error.getCause().getClass().getSimpleName();
        } catch (KafkaException error) {
            return error.getClass().getSimpleName();
        }
    }

    static void expect(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", but found " + found);
        }
    }
}
