// A Flink job with an exactly-once sink, which begins at its newest checkpoint. exactly_once.rs describes its arguments.

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public class FlinkCopy {
    static Optional<Path> newestCheckpoint(Path folder) throws IOException {
        try (var files = Files.walk(folder)) {
            return files.filter(file -> file.endsWith("_metadata")).max(Comparator.comparingLong(file -> file.toFile().lastModified()));
        }
    }

    public static void main(String[] args) throws Exception {
        Path checkpoints = Files.createDirectories(Path.of(System.getProperty("java.io.tmpdir"), args[4]));
        Configuration settings = Configuration.fromMap(Map.of(
                "execution.checkpointing.interval", "500 ms",
                "execution.checkpointing.dir", checkpoints.toUri().toString(),
                "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
                "restart-strategy.type", System.getenv().getOrDefault("RESTARTS", "exponential-delay"),
                "rest.bind-address", "127.0.0.1"));
        newestCheckpoint(checkpoints).ifPresent(file -> settings.setString("execution.state-recovery.path", file.toUri().toString()));
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(2, settings);
        KafkaSource<String> source = KafkaSource.<String>builder()
                .setBootstrapServers(args[1])
                .setTopics(args[2])
                .setProperty("isolation.level", "read_committed")
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
                .setBootstrapServers(args[1])
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix(args[4])
                .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(System.getenv("NAMING")))
                .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                        .setTopic(args[3])
                        .setValueSerializationSchema(new SimpleStringSchema())
                        .build())
                .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "inputs").uid("source").sinkTo(sink).uid("sink");
        flink.execute(args[4]);
    }
}
