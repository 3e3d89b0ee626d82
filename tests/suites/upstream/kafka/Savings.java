package shim;

import java.security.*;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;

/** Saves CPU time in the tests' clients. */
public class Savings {
    static final Set<Thread> ABANDONED = ConcurrentHashMap.newKeySet();
    static final ThreadLocal<Integer> SPINS = ThreadLocal.withInitial(() -> 0);
    static final Map<String, KeyPair> KEYS = new HashMap<>();

    /** A test that fails can leave clients running. They would disturb later classes, which reuse the ports. */
    static void abandonClients() {
        for (Thread thread : Thread.getAllStackTraces().keySet())
            if (thread.getName().matches("kafka-.*|consumer_background_thread|.*StreamThread.*")) ABANDONED.add(thread);
    }

    /** The timeout for a client's poll of its sockets. Many tests poll in a loop, without any. */
    public static long pollTimeout(long ms) {
        while (ABANDONED.contains(Thread.currentThread())) LockSupport.park();
        SPINS.set(ms == 0 ? SPINS.get() + 1 : 0);
        return SPINS.get() > 10 ? 1 : ms;
    }

    public static synchronized KeyPair keyPair(String algorithm) throws NoSuchAlgorithmException {
        if (!KEYS.containsKey(algorithm))
            KEYS.put(algorithm, KeyPairGenerator.getInstance(algorithm).generateKeyPair());
        return KEYS.get(algorithm);
    }
}
