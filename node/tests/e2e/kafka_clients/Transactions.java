// One transactional producer of Kafka's Java library in situations that a test sets up: Transactions ADDRESS.
// Each line of standard input is a step, and the program answers with one line: a result, or the class of an exception.

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Transactions {
    static final String ID = "job";
    static final int ATTEMPTS = 5;
    static String address;
    static KafkaProducer<String, String> producer;

    public static void main(String[] args) throws InterruptedException {
        address = args[0];
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            try {
                System.out.println(step(input.nextLine().split(" ")));
            } catch (KafkaException | ExecutionException error) {
                error.printStackTrace();
                System.out.println(error.getClass().getSimpleName());
            }
        }
    }

    static Object step(String[] words) throws ExecutionException, InterruptedException {
        switch (words[0]) {
            case "start" -> start(words[1]);
            case "open" -> open(words[1], words[2]);
            case "commit" -> producer.commitTransaction();
            case "fence" -> fence();
            case "insist" -> insist(words[1]);
            case "offset" -> {
                return commitOffset(words[1], words[2], Map.of(words[3], words[4]));
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "done";
    }

    static Map<String, Object> settings(Map<String, Object> own) {
        Map<String, Object> all = new HashMap<>(own);
        all.put("bootstrap.servers", address);
        return all;
    }

    // The earlier producer is left as it is, like a process that has died.
    static void start(String timeoutMs) {
        var own = settings(Map.of("transactional.id", ID, "transaction.timeout.ms", timeoutMs, "linger.ms", 0));
        producer = new KafkaProducer<>(own, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
    }

    static void open(String topic, String value) throws ExecutionException, InterruptedException {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, value)).get();
    }

    static void fence() throws ExecutionException, InterruptedException {
        try (Admin admin = Admin.create(settings(Map.of()))) {
            admin.fenceProducers(List.of(ID)).all().get();
        }
    }

    // Goes on with the open transaction, and after each failure aborts and tries again.
    static void insist(String topic) throws InterruptedException {
        for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
            try {
                producer.send(new ProducerRecord<>(topic, "insisted")).get();
                producer.commitTransaction();
                return;
            } catch (ExecutionException error) {
                producer.abortTransaction();
                producer.beginTransaction();
            }
        }
    }

    // Commits an offset for a consumer that has chosen its partition itself, and returns what the group has then.
    static long commitOffset(String topic, String group, Map<String, Object> own) {
        Map<String, Object> all = settings(own);
        all.putAll(Map.of("group.id", group, "enable.auto.commit", false));
        try (var consumer = new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer())) {
            TopicPartition partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            consumer.position(partition);
            producer.beginTransaction();
            producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(7)), consumer.groupMetadata());
            producer.commitTransaction();
            return consumer.committed(consumer.assignment()).get(partition).offset();
        }
    }
}
