// Sends the requests of the web consoles kafbat UI and AKHQ. Usage: Console ADDRESS TOPIC, where TOPIC also names a group.

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.SecurityDisabledException;

public class Console {
    static void check(boolean holds, Object seen) {
        if (!holds) {
            throw new AssertionError(String.valueOf(seen));
        }
    }

    // The consoles still call alterConfigs.
    @SuppressWarnings("deprecation")
    public static void main(String[] args) throws Exception {
        String topic = args[1];
        String group = topic;
        TopicPartition first = new TopicPartition(topic, 0);
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
            var nodes = admin.describeCluster().nodes().get();
            check(nodes.size() == 3, nodes);
            var node = new ConfigResource(ConfigResource.Type.BROKER, nodes.iterator().next().idString());
            var settings = admin.describeConfigs(List.of(node)).all().get().get(node);
            check(!settings.entries().isEmpty(), settings);
            var documenting = new org.apache.kafka.clients.admin.DescribeConfigsOptions().includeDocumentation(true);
            for (var entry : admin.describeConfigs(List.of(node), documenting).all().get().get(node).entries()) {
                check(entry.documentation() != null, entry);
            }

            Set<String> topics = admin.listTopics().names().get();
            check(topics.contains(topic), topics);
            var described = admin.describeTopics(topics).allTopicNames().get().get(topic);
            check(described.partitions().get(0).leader() != null, described);
            var folders = admin.describeLogDirs(nodes.stream().map(it -> it.id()).toList()).allDescriptions().get();
            var sizes = folders.values().stream().flatMap(it -> it.values().stream()).toList();
            check(sizes.stream().anyMatch(it -> it.replicaInfos().containsKey(first)), sizes);
            for (String name : topics) {
                var partition = new TopicPartition(name, 0);
                var replicas = sizes.stream().map(it -> it.replicaInfos().get(partition)).filter(it -> it != null);
                check(!name.startsWith("compressed-") || replicas.allMatch(it -> it.size() < 20_000), name);
            }
            long end = admin.listOffsets(Map.of(first, OffsetSpec.latest())).partitionResult(first).get().offset();
            check(end >= 0, end);
            check(admin.listPartitionReassignments().reassignments().get().isEmpty(), "moves");
            admin.describeProducers(List.of(first)).all().get();

            var groups = admin.listConsumerGroups().all().get();
            check(groups.stream().anyMatch(it -> it.groupId().equals(group)), groups);
            var members = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
            check(members.members().isEmpty(), members);
            var offsets = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
            check(!offsets.isEmpty(), offsets);
            try {
                admin.describeAcls(AclBindingFilter.ANY).values().get();
                check(false, "there are no access lists");
            } catch (ExecutionException refused) {
                check(refused.getCause() instanceof SecurityDisabledException, refused);
            }

            var of = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            var hour = new Config(List.of(new ConfigEntry("retention.ms", "3600000")));
            admin.alterConfigs(Map.of(of, hour)).all().get();
            String now = admin.describeConfigs(List.of(of)).all().get().get(of).get("retention.ms").value();
            check(now.equals("3600000"), now);
            admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(end))).all().get();
            long start = admin.listOffsets(Map.of(first, OffsetSpec.earliest())).partitionResult(first).get().offset();
            check(start == end, start);
        }
    }
}
