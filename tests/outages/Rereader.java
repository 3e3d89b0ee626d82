import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Like `reread` in rereaders.py. The arguments are the bootstrap servers, the topic and the group protocol. */
public class Rereader implements ConsumerRebalanceListener {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", "java-" + arguments[2],
            "group.protocol", arguments[2], "auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(arguments[1]), new Rereader());
        while (true) {
            for (TopicPartition partition : consumer.poll(Duration.ofMillis(200)).partitions()) {
                System.out.println(partition.partition());
                consumer.seek(partition, 0);
            }
            Thread.sleep(200);
        }
    }

    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        System.out.println("revoked");
    }
}
