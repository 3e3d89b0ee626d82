import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java consumer of test_mirror_positions.py. It commits nothing, and polls only during the command "read". */
public class Reader {
    static final TopicPartition PARTITION = new TopicPartition("t", 0);
    static KafkaConsumer<String, String> consumer;

    public static void main(String[] arguments) throws Exception {
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null;) {
            String[] words = line.split(" ");
            switch (words[0]) {
                case "open" -> open(words[1], words[2]);
                case "seek" -> consumer.seek(PARTITION, Long.parseLong(words[1]));
                case "read" -> System.out.println(read(words[1], Long.parseLong(words[2])));
                default -> consumer.close();
            }
        }
    }

    static void open(String bootstrap, String reset) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", reset,
            "fetch.max.wait.ms", 20);
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(List.of(PARTITION));
    }

    static String read(String last, long seconds) {
        List<String> values = new ArrayList<>();
        long end = System.nanoTime() + Duration.ofSeconds(seconds).toNanos();
        try {
            while (!values.contains(last) && System.nanoTime() < end) {
                consumer.poll(Duration.ofMillis(50)).forEach(record -> values.add(record.value()));
            }
        } catch (KafkaException failure) {
            values.add("error");
        }
        return String.join(" ", values);
    }
}
