import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.Base64;
import org.apache.kafka.common.errors.UnsupportedVersionException;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.ObjectSerializationCache;

/** Does what transcode.c does, with Kafka's own codecs. */
public class Transcode {
    static String transcode(String[] words) throws Exception {
        String name = "org.apache.kafka.common.message." + words[0];
        Class<?> type = Class.forName(name.matches(".*(Request|Response|Header)") ? name + "Data" : name);
        Message message = (Message) type.getConstructor().newInstance();
        ByteBuffer input = ByteBuffer.wrap(Base64.getDecoder().decode(words[3]));
        message.read(new ByteBufferAccessor(input), Short.parseShort(words[1]));
        short version = Short.parseShort(words[2]);
        try {
            ObjectSerializationCache cache = new ObjectSerializationCache();
            ByteBuffer output = ByteBuffer.allocate(message.size(cache, version));
            message.write(new ByteBufferAccessor(output), cache, version);
            return input.hasRemaining() ? "invalid" : Base64.getEncoder().encodeToString(output.array());
        } catch (UnsupportedVersionException e) {
            return "lost field";
        } catch (NullPointerException e) {
            return "not nullable";
        }
    }

    public static void main(String[] args) throws Exception {
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = lines.readLine()) != null; ) {
            System.out.println(transcode(line.split(" ", 4)));
        }
    }
}
