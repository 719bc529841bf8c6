// Members of groups on Kafka's Java library, each on a thread: Members ADDRESS. Each line of the input is a step:
//   start NAME GROUP TOPIC HABITS [KEY=VALUE...]   the key "file" names a file of settings
//   stop NAME
//   notes NAME                                     what the member has met since the last such step, joined by ";"
// Habits: "slow" takes a second to give partitions up, "describes" describes its group when it is assigned, "hoards"
// commits all offsets that it has ever read, and "seeks" goes to offset 0 when it is assigned.

import java.io.FileReader;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Members {
    public static void main(String[] args) throws InterruptedException, IOException {
        Map<String, Member> members = new HashMap<>();
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            String answer = "done";
            if (words[0].equals("start")) {
                members.put(words[1], new Member(settings(args[0], words), words[3], words[4]));
                members.get(words[1]).start();
            } else if (words[0].equals("stop")) {
                members.get(words[1]).leaving = true;
                members.get(words[1]).join();
            } else {
                List<String> notes = new ArrayList<>();
                members.get(words[1]).notes.drainTo(notes);
                answer = String.join(";", notes);
            }
            System.out.println(answer);
        }
    }

    static Properties settings(String address, String[] words) throws IOException {
        Properties settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", address, "client.id", words[1], "group.id", words[2]));
        settings.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        for (String word : List.of(words).subList(5, words.length)) {
            String[] setting = word.split("=", 2);
            if (setting[0].equals("file")) {
                try (FileReader file = new FileReader(setting[1])) {
                    settings.load(file);
                }
            } else {
                settings.put(setting[0], setting[1]);
            }
        }
        if (!settings.containsKey("group.protocol")) {
            settings.put("heartbeat.interval.ms", "500");
        }
        return settings;
    }

    static final class Member extends Thread implements ConsumerRebalanceListener {
        final LinkedBlockingQueue<String> notes = new LinkedBlockingQueue<>();
        final Map<TopicPartition, OffsetAndMetadata> everRead = new HashMap<>();
        final KafkaConsumer<String, String> consumer;
        final Admin admin;
        final String topic;
        final String habits;
        volatile boolean leaving;

        Member(Properties settings, String topic, String habits) {
            this.consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            this.admin = habits.contains("describes") ? Admin.create(settings) : null;
            this.topic = topic;
            this.habits = habits;
            setDaemon(true);
        }

        @Override
        public void run() {
            consumer.subscribe(List.of(topic), this);
            while (!leaving) {
                try {
                    poll();
                } catch (KafkaException error) {
                    notes.add(error.getClass().getSimpleName() + ": " + error.getMessage());
                    LockSupport.parkNanos(Duration.ofMillis(200).toNanos());
                }
            }
            consumer.close();
        }

        void poll() {
            for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                notes.add("read " + record.value());
                everRead.put(new TopicPartition(topic, record.partition()), new OffsetAndMetadata(record.offset() + 1));
            }
            if (habits.contains("hoards")) {
                consumer.commitSync(everRead);
            }
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            if (habits.contains("slow")) {
                LockSupport.parkNanos(Duration.ofSeconds(1).toNanos());
            }
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            if (habits.contains("seeks")) {
                partitions.forEach(partition -> consumer.seek(partition, 0));
            }
            if (admin == null) {
                notes.add("assigned " + partitions);
                return;
            }
            String group = consumer.groupMetadata().groupId();
            var described = admin.describeConsumerGroups(List.of(group)).all().toCompletionStage().toCompletableFuture();
            notes.add(partitions.size() + " " + described.join().get(group).groupState());
        }
    }
}
