// Confluent's Java client, with the framing of Flink's serializer. ../applications.py describes the requests.
import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.SchemaBuilder;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumReader;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumWriter;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecordBuilder;
import org.apache.flink.avro.shaded.org.apache.avro.io.DecoderFactory;
import org.apache.flink.avro.shaded.org.apache.avro.io.EncoderFactory;
import org.apache.flink.formats.avro.registry.confluent.ConfluentSchemaRegistryCoder;

public class Serializer {
    static CachedSchemaRegistryClient client;

    static String encode(ConfluentSchemaRegistryCoder coder, String field, String value) throws Exception {
        boolean number = value.matches("\\d+");
        var type = SchemaBuilder.record("Order").namespace("shop").fields().name(field);
        Schema schema = type.type(number ? "int" : "string").noDefault().endRecord();
        var record = new GenericRecordBuilder(schema).set(field, number ? Integer.valueOf(value) : value).build();
        var out = new ByteArrayOutputStream();
        coder.writeSchema(schema, out);
        new GenericDatumWriter<>(schema).write(record, EncoderFactory.get().directBinaryEncoder(out, null));
        return HexFormat.of().formatHex(out.toByteArray());
    }

    static String decode(ConfluentSchemaRegistryCoder coder, String field, String hex) throws Exception {
        var in = new ByteArrayInputStream(HexFormat.of().parseHex(hex));
        var reader = new GenericDatumReader<GenericRecord>(coder.readSchema(in));
        return reader.read(null, DecoderFactory.get().binaryDecoder(in, null)).get(field).toString();
    }

    static String answer(String[] words) throws Exception {
        if (words[0].equals("connect")) {
            client = new CachedSchemaRegistryClient(words[1], 1000);
            return "ok";
        }
        String subject = words[2] + "-value";
        var coder = new ConfluentSchemaRegistryCoder(subject, client);
        switch (words[0]) {
            case "encode":
                return encode(coder, words[3], words[4]);
            case "decode":
                return decode(coder, words[3], words[4]);
            case "level":
                client.updateCompatibility(subject, words[3]);
                return client.getCompatibility(subject);
            default:
                return String.valueOf(client.deleteSubject(subject, words[3].equals("permanent")).size());
        }
    }

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null;) {
            try {
                System.out.println(answer(line.split("\t")));
            } catch (Exception error) {
                Throwable cause = error.getCause() == null ? error : error.getCause();
                if (!(cause instanceof RestClientException refusal)) {
                    throw error;
                }
                System.out.println("refused " + refusal.getStatus());
            }
        }
    }
}
