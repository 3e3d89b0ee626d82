import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Runs Kafka's perf tools one after another in one JVM, so that their code is compiled only once.
 * Each input line is "producer" or "consumer" and the tool's options. The line "END" follows the tool's output.
 */
public class PerfTools {
    public static void main(String[] unused) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) {
            String[] words = line.split(" "), options = Arrays.copyOfRange(words, 1, words.length);
            if (words[0].equals("producer")) {
                ProducerPerformance.main(options);
            } else {
                ConsumerPerformance.main(options);
            }
            System.out.println("END");
        }
    }
}
