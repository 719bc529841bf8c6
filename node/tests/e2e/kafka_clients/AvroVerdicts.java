// AvroVerdicts FILE: each line has a reader's schema, a tab and a writer's schema. Answers each with the rules that the
// pair breaks, which is an empty line if the reader can read the writer.

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Collectors;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

public class AvroVerdicts {
    public static void main(String[] args) throws IOException {
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            String[] pair = line.split("\t");
            System.out.println(verdict(parse(pair[0]), parse(pair[1])));
        }
    }

    // Confluent's registry does not check defaults either.
    private static Schema parse(String text) {
        return new Schema.Parser().setValidateDefaults(false).parse(text);
    }

    private static String verdict(Schema reader, Schema writer) {
        try {
            var result = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult();
            return result.getIncompatibilities().stream().map(flaw -> flaw.getType().name()).collect(Collectors.joining(" "));
        } catch (AvroRuntimeException error) {
            if (!error.getMessage().contains("matches multiple fields")) {
                throw error;
            }
            return "READER_FIELD_AMBIGUOUS";
        }
    }
}
