package shim;

import java.util.*;
import java.util.concurrent.*;
import java.util.regex.*;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.impl.*;

/** What the patches add to Pulsar's clients. */
public class Clients {
    static final Pattern OLD_STYLE = Pattern.compile("(?<=persistent://)[\\w-]+/(use|cluster|tp1)/[\\w-]+/");
    public static final Set<AutoCloseable> OPEN = ConcurrentHashMap.newKeySet();
    public static final Set<MultiTopicsConsumerImpl<?>> SEEKING = ConcurrentHashMap.newKeySet();

    /** Many tests of other things happen to use an old-style name. They run in public/default, and count as altered. */
    public static String renamed(String topic) {
        if (topic == null || !OLD_STYLE.matcher(topic).find()) return topic;
        Results.drop("old-style-names");
        return OLD_STYLE.matcher(topic).replaceFirst("public/default/");
    }

    public static List<String> allRenamed(List<String> topics) {
        return topics == null ? null : topics.stream().map(Clients::renamed).toList();
    }

    /** True if the consumer must not send these permits yet. It then gets them back a little later. */
    public static boolean delays(ConsumerImpl<?> consumer, int permits) {
        if (SEEKING.stream().noneMatch(each -> each.getConsumers().contains(consumer))) return false;
        Executor later = CompletableFuture.delayedExecutor(10, TimeUnit.MILLISECONDS);
        later.execute(() -> consumer.increaseAvailablePermits(permits));
        return true;
    }

    /** A client that a class has left open would keep reconnecting, in the end to the broker of another class. */
    static void closeAll() {
        for (AutoCloseable each : OPEN) {
            Oxbowd.daemon("close", () -> {
                if (each instanceof PulsarClient client)
                    client.shutdown();
                else
                    each.close();
                return null;
            });
        }
        OPEN.clear();
        SEEKING.clear();
    }
}
