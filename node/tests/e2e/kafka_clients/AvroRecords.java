// AvroRecords SCHEMA write COUNT: prints random records, each as hex, a tab and Avro's own JSON.
// AvroRecords SCHEMA read FILE: prints Avro's own JSON, which names every branch, for each line of hex.

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.avro.util.RandomData;

public class AvroRecords {
    public static void main(String[] args) throws IOException {
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        Schema schema = new Schema.Parser().parse(args[0]);
        if (args[1].equals("read")) {
            for (String hex : Files.readAllLines(Path.of(args[2]))) {
                out.println(json(schema, hex));
            }
            return;
        }
        for (Object record : new RandomData(schema, Integer.parseInt(args[2]), 1L)) {
            var bytes = new ByteArrayOutputStream();
            new GenericDatumWriter<>(schema).write(record, EncoderFactory.get().directBinaryEncoder(bytes, null));
            String hex = HexFormat.of().formatHex(bytes.toByteArray());
            out.println(hex + "\t" + json(schema, hex));
        }
    }

    private static String json(Schema schema, String hex) throws IOException {
        var decoder = DecoderFactory.get().binaryDecoder(HexFormat.of().parseHex(hex), null);
        var text = new ByteArrayOutputStream();
        var encoder = EncoderFactory.get().jsonEncoder(schema, text);
        new GenericDatumWriter<>(schema).write(new GenericDatumReader<>(schema).read(null, decoder), encoder);
        encoder.flush();
        return text.toString(StandardCharsets.UTF_8);
    }
}
