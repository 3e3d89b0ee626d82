import java.io.IOException;
import java.io.InputStream;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.*;

/** Kafka's LocalTieredStorage, in which each read of a segment takes two seconds. */
public class SlowStorage implements RemoteStorageManager {
    private final RemoteStorageManager storage = new LocalTieredStorage();

    private RemoteStorageManager slowly() throws RemoteStorageException {
        try {
            Thread.sleep(2000);
        } catch (InterruptedException e) {
            throw new RemoteStorageException(e);
        }
        return storage;
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start) throws RemoteStorageException {
        return slowly().fetchLogSegment(segment, start);
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start, int end)
            throws RemoteStorageException {
        return slowly().fetchLogSegment(segment, start, end);
    }

    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        return storage.fetchIndex(segment, type);
    }

    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(
            RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        return storage.copyLogSegmentData(segment, data);
    }

    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) throws RemoteStorageException {
        storage.deleteLogSegmentData(segment);
    }

    public void configure(Map<String, ?> configs) {
        storage.configure(configs);
    }

    public void close() throws IOException {
        storage.close();
    }
}
