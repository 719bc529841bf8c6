// Steady load with the library's default settings: Load produce ADDRESS TOPIC RATE, or consume ADDRESS TOPICS GROUP.
// The producer sends numbered values until its input ends, and prints their count. The consumer prints each topic and value.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Load {
    public static void main(String[] args) throws InterruptedException {
        if (args[0].equals("produce")) {
            produce(args[1], args[2], Long.parseLong(args[3]));
        } else {
            consume(args[1], args[2], args[3]);
        }
    }

    static void produce(String address, String topic, long rate) throws InterruptedException {
        Thread input = new Thread(() -> new Scanner(System.in).hasNextLine());
        input.start();
        Map<String, Object> settings = Map.of("bootstrap.servers", address);
        long sent = 0;
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (long began = System.nanoTime(); input.isAlive(); Thread.sleep(10)) {
                for (long due = (System.nanoTime() - began) * rate / 1_000_000_000; sent < due; sent++) {
                    producer.send(new ProducerRecord<>(topic, "k" + sent, String.format("%0100d", sent)), (stored, error) -> {
                        if (error != null) {
                            error.printStackTrace();
                            Runtime.getRuntime().halt(1);
                        }
                    });
                }
            }
        }
        System.out.println(sent);
    }

    static void consume(String address, String topics, String group) {
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "group.id", group, "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topics.split(",")));
            while (true) {
                StringBuilder lines = new StringBuilder();
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    lines.append(record.topic()).append(':').append(record.value()).append('\n');
                }
                System.out.print(lines);
            }
        }
    }
}
