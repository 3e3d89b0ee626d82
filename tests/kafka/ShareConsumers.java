import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Share consumers that act only when they are told to. Each consumes the topic that has its group's name.
 *
 * <p>An input line is a consumer's name and then "open KEY=VALUE...", "poll", "acknowledge VALUE TYPE", "commit" or
 * "close". Each is answered with one line: VALUE:DELIVERY_COUNT for each polled record, or the errors of a commit.
 */
public class ShareConsumers {
    KafkaShareConsumer<String, String> consumer;
    final Map<String, ConsumerRecord<String, String>> polled = new HashMap<>();

    public static void main(String[] unused) throws Exception {
        Map<String, ShareConsumers> all = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) {
            List<String> words = List.of(line.split(" "));
            ShareConsumers named = all.computeIfAbsent(words.get(0), name -> new ShareConsumers());
            named.run(words.get(1), words.subList(2, words.size()));
            System.out.println();
        }
    }

    void run(String verb, List<String> words) {
        switch (verb) {
            case "open" -> open(words);
            case "poll" -> consumer.poll(Duration.ofMillis(100)).forEach(record -> {
                polled.put(record.value(), record);
                System.out.print(record.value() + ":" + record.deliveryCount().orElseThrow() + " ");
            });
            case "acknowledge" -> consumer.acknowledge(polled.get(words.get(0)), AcknowledgeType.valueOf(words.get(1)));
            case "commit" -> consumer.commitSync().values().forEach(
                result -> result.ifPresent(error -> System.out.print(error.getClass().getSimpleName() + " ")));
            case "close" -> consumer.close();
            default -> throw new IllegalArgumentException(verb);
        }
    }

    void open(List<String> pairs) {
        Map<String, Object> settings = new HashMap<>();
        pairs.forEach(pair -> settings.put(pair.split("=")[0], pair.split("=")[1]));
        consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of((String) settings.get("group.id")));
    }
}
