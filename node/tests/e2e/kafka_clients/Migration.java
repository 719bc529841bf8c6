// The source of a move, on Kafka's Java library. Each command takes an address:
//   prepare ADDRESS     creates the topics and the ACLs
//   load ADDRESS        produces until SIGTERM, with aborted transactions and tombstones
//   truncate ADDRESS    deletes the first records of the topic logs
//   grant ADDRESS       lets the mirror read the topic payments, which prepare has denied
//   dump ADDRESS TOPIC  prints all that a consumer of committed records reads
//   words ADDRESS       writes each of ten words once

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Migration {
    static volatile boolean leaving;

    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[1]);
        switch (args[0]) {
            case "prepare" -> prepare(settings);
            case "load" -> load(settings);
            case "truncate" -> truncate(settings);
            case "grant" -> grant(settings);
            case "words" -> words(settings);
            default -> dump(settings, args[2]);
        }
    }

    static AclBinding allow(String user, AclOperation operation, ResourceType type, String name) {
        var entry = new AccessControlEntry("User:" + user, "*", operation, AclPermissionType.ALLOW);
        return new AclBinding(new ResourcePattern(type, name, PatternType.LITERAL), entry);
    }

    static final AclBinding DENIAL = new AclBinding(
            new ResourcePattern(ResourceType.TOPIC, "payments", PatternType.LITERAL),
            new AccessControlEntry("User:mirror", "*", AclOperation.READ, AclPermissionType.DENY));

    static void grant(Properties settings) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            admin.deleteAcls(List.of(DENIAL.toFilter())).all().get();
        }
    }

    static void prepare(Properties settings) throws Exception {
        var compacted = Map.of("cleanup.policy", "compact", "segment.ms", "500", "min.cleanable.dirty.ratio", "0.01");
        List<NewTopic> topics = new ArrayList<>(List.of(new NewTopic("prices", 1, (short) 1).configs(compacted)));
        for (String name : List.of("orders", "payments", "logs", "words", "counts", "scratch-1")) {
            topics.add(new NewTopic(name, name.equals("orders") ? 3 : 1, (short) 1));
        }
        try (Admin admin = Admin.create(settings)) {
            admin.createTopics(topics).all().get();
            admin.createAcls(List.of(
                    DENIAL,
                    allow("mirror", AclOperation.READ, ResourceType.TOPIC, "*"),
                    allow("mirror", AclOperation.DESCRIBE_CONFIGS, ResourceType.TOPIC, "*"),
                    allow("mirror", AclOperation.DESCRIBE, ResourceType.GROUP, "*"),
                    allow("mirror", AclOperation.DESCRIBE, ResourceType.CLUSTER, "kafka-cluster"),
                    allow("billing", AclOperation.READ, ResourceType.TOPIC, "orders"))).all().get();
        }
    }

    static void truncate(Properties settings) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            admin.deleteRecords(Map.of(new TopicPartition("logs", 0), RecordsToDelete.beforeOffset(25))).all().get();
        }
    }

    static KafkaProducer<String, String> producer(Properties settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static void words(Properties settings) throws Exception {
        try (var producer = producer(settings)) {
            for (int number = 0; number < 10; number++) {
                producer.send(new ProducerRecord<>("words", "word" + number, "word" + number)).get();
            }
        }
    }

    static void load(Properties settings) throws InterruptedException {
        Thread writer = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            leaving = true;
            try {
                writer.join();
            } catch (InterruptedException ended) {
                Thread.currentThread().interrupt();
            }
        }));
        Properties transactional = (Properties) settings.clone();
        transactional.put("transactional.id", "payments");
        settings.put("compression.type", "gzip");
        try (var plain = producer(settings); var paying = producer(transactional)) {
            paying.initTransactions();
            for (int round = 0; !leaving; round++) {
                for (int number = round * 10; number < round * 10 + 10; number++) {
                    plain.send(new ProducerRecord<>("logs", "line " + number));
                    plain.send(new ProducerRecord<>("prices", "k" + number % 37, number % 11 == 0 ? null : "v" + number));
                }
                var order = new ProducerRecord<>("orders", "k" + round, "v" + round);
                order.headers().add("round", ("r" + round).getBytes(StandardCharsets.UTF_8)).add("empty", null);
                plain.send(order);
                pay(paying, round);
                System.err.println("round " + round + " is sent");
                Thread.sleep(50);
            }
        }
    }

    static void pay(KafkaProducer<String, String> producer, int round) {
        boolean aborts = round % 3 == 1;
        producer.beginTransaction();
        try {
            for (int number = 0; number < 3; number++) {
                producer.send(new ProducerRecord<>("payments", "k" + round, aborts ? "aborted" : "paid"));
            }
            producer.flush();
            if (!aborts) {
                producer.commitTransaction();
                return;
            }
        } catch (KafkaException error) {
            System.err.println(error);
        }
        producer.abortTransaction();
    }

    static void dump(Properties settings, String topic) {
        settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            for (int number = 0; number < consumer.partitionsFor(topic).size(); number++) {
                var at = new TopicPartition(topic, number);
                consumer.assign(List.of(at));
                for (long end = consumer.endOffsets(List.of(at)).get(at); consumer.position(at) < end; ) {
                    for (var record : consumer.poll(Duration.ofMillis(100))) {
                        System.out.println(record.key() + " " + record.value() + " " + at + " " + record.offset() + " "
                                + record.timestamp() + " " + List.of(record.headers().toArray()));
                    }
                }
            }
        }
    }
}
