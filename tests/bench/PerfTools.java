import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;
import org.apache.kafka.tools.ShareConsumerPerformance;

/**
 * Runs Kafka's perf tools one after another in one JVM, so that their code is compiled only once.
 * Each input line is a tool's name and its options. The line "END" follows the tool's output.
 */
public class PerfTools {
    public static void main(String[] unused) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) {
            String[] words = line.split(" "), options = Arrays.copyOfRange(words, 1, words.length);
            switch (words[0]) {
                case "producer" -> ProducerPerformance.main(options);
                case "consumer" -> ConsumerPerformance.main(options);
                case "share-consumer" -> ShareConsumerPerformance.main(options);
                case "share-latency" -> ShareLatency.run(Arrays.asList(options));
                default -> throw new IllegalArgumentException(words[0]);
            }
            System.out.println("END");
        }
    }
}
