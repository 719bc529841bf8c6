// Makes the calls of a schema registry: Registry ADDRESS NAME. It is driven as steps.rs describes.
// Instances elect a primary in a group of the type "sr". The primary writes to a compacted topic,
// and every instance reads that topic into a map.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Scanner;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.ApiVersions;
import org.apache.kafka.clients.ClientUtils;
import org.apache.kafka.clients.GroupRebalanceConfig;
import org.apache.kafka.clients.Metadata;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.internals.AbstractCoordinator;
import org.apache.kafka.clients.consumer.internals.ConsumerNetworkClient;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.internals.ClusterResourceListeners;
import org.apache.kafka.common.message.JoinGroupRequestData.JoinGroupRequestProtocol;
import org.apache.kafka.common.message.JoinGroupRequestData.JoinGroupRequestProtocolCollection;
import org.apache.kafka.common.message.JoinGroupResponseData.JoinGroupResponseMember;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.LogContext;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Timer;

public class Registry {
    static final String TOPIC = "_schemas";
    static final TopicPartition PARTITION = new TopicPartition(TOPIC, 0);

    // The steps are "primary", "schemas", "register SUBJECT SCHEMA" and "delete SUBJECT".
    public static void main(String[] args) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0]);
        createTopic(settings);
        Election election = Election.join(settings, args[1]);
        Map<String, String> schemas = new TreeMap<>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(PARTITION));
            consumer.seekToBeginning(List.of(PARTITION));
            for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
                String[] words = input.nextLine().split(" ");
                if (words[0].equals("primary")) {
                    System.out.println(election.primary);
                } else if (words[0].equals("schemas")) {
                    catchUp(consumer, schemas);
                    System.out.println(schemas);
                } else {
                    String schema = words[0].equals("register") ? words[2] : null;
                    producer.send(new ProducerRecord<>(TOPIC, 0, words[1], schema)).get();
                    System.out.println("done");
                }
            }
        }
    }

    static void createTopic(Map<String, Object> settings) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            short replicas = (short) admin.describeCluster().nodes().get().size();
            var topic = new NewTopic(TOPIC, 1, replicas).configs(Map.of("cleanup.policy", "compact"));
            try {
                admin.createTopics(List.of(topic)).all().get();
            } catch (ExecutionException refused) {
                if (!(refused.getCause() instanceof TopicExistsException)) {
                    throw refused;
                }
                var resource = new ConfigResource(ConfigResource.Type.TOPIC, TOPIC);
                var policy = admin.describeConfigs(List.of(resource)).all().get().get(resource).get("cleanup.policy");
                if (!policy.value().equals("compact")) {
                    throw new AssertionError(policy);
                }
            }
        }
    }

    // Like Karapace, it waits for the record at the last offset, not for the consumer's position.
    static void catchUp(KafkaConsumer<String, String> consumer, Map<String, String> schemas) {
        long last = consumer.endOffsets(List.of(PARTITION)).get(PARTITION) - 1;
        for (long read = consumer.position(PARTITION) - 1; read < last; ) {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                schemas.compute(record.key(), (subject, older) -> record.value());
                read = record.offset();
            }
        }
    }

    // A member's metadata is its name. The leader tells every member the first of the names.
    static class Election extends AbstractCoordinator {
        final String name;
        volatile String primary = "none";

        Election(ConsumerNetworkClient client, Metrics metrics, String name) {
            super(new GroupRebalanceConfig(6000, 30_000, 500, "schema-registry", Optional.empty(), 100, 1000, true),
                    new LogContext(), client, metrics, name, Time.SYSTEM);
            this.name = name;
        }

        static Election join(Map<String, Object> settings, String name) {
            var config = new AdminClientConfig(settings);
            var log = new LogContext();
            var metrics = new Metrics();
            var metadata = new Metadata(100, 1000, 300_000, log, new ClusterResourceListeners());
            metadata.bootstrap(ClientUtils.parseAndValidateAddresses(config));
            var network = ClientUtils.createNetworkClient(
                    config, metrics, name, log, new ApiVersions(), Time.SYSTEM, 100, metadata, null, null);
            var client = new ConsumerNetworkClient(log, network, metadata, Time.SYSTEM, 100, 30_000, 500);
            Election election = new Election(client, metrics, name);
            Thread member = new Thread(election::run);
            member.setDaemon(true);
            member.start();
            return election;
        }

        void run() {
            while (true) {
                ensureActiveGroup();
                pollHeartbeat(time.milliseconds());
                client.poll(time.timer(100));
            }
        }

        @Override
        protected String protocolType() {
            return "sr";
        }

        @Override
        protected JoinGroupRequestProtocolCollection metadata() {
            var protocol = new JoinGroupRequestProtocol().setName("v0").setMetadata(name.getBytes(UTF_8));
            return new JoinGroupRequestProtocolCollection(List.of(protocol).iterator());
        }

        @Override
        protected boolean onJoinPrepare(Timer timer, int generation, String member) {
            primary = "none";
            return true;
        }

        @Override
        protected Map<String, ByteBuffer> onLeaderElected(
                String leader, String protocol, List<JoinGroupResponseMember> members, boolean skip) {
            String first = members.stream().map(it -> new String(it.metadata(), UTF_8)).sorted().findFirst().get();
            Map<String, ByteBuffer> assignments = new HashMap<>();
            members.forEach(it -> assignments.put(it.memberId(), ByteBuffer.wrap(first.getBytes(UTF_8))));
            return assignments;
        }

        @Override
        protected void onJoinComplete(int generation, String member, String protocol, ByteBuffer assignment) {
            primary = UTF_8.decode(assignment).toString();
        }
    }
}
