package shim;

import java.util.*;
import kafka.cluster.Partition;
import org.apache.kafka.common.*;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.record.internal.*;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.storage.internals.log.*;
import scala.Option;

/** A broker's LogManager and ReplicaManager, asked over the wire. Each broker that runs leads every partition. */
public record Logs(KafkaShim.Broker broker) {
    public Object logManager() throws Exception { return broker.logManager(); }
    public Object liveLogDirs() { return scala.collection.immutable.Nil$.MODULE$; }
    public boolean getLog$default$2() { return false; }
    public Object getLog(TopicPartition at, boolean future) throws Exception { return localLog(at); }
    public Object localLogOrException(TopicPartition at) throws Exception { return localLog(at).get(); }
    public boolean getOrCreateLog$default$2() { return false; }
    public boolean getOrCreateLog$default$3() { return false; }
    public Object getOrCreateLog$default$5() { return Option.empty(); }

    public Object getOrCreateLog(TopicPartition at, boolean isNew, boolean future, Object id, Object folder)
            throws Exception {
        return localLogOrException(at);
    }

    public Option<UnifiedLog> localLog(TopicPartition at) throws Exception { return find(UnifiedLog.class, at); }

    public Option<Partition> onlinePartition(TopicPartition at) throws Exception {
        return broker.isShutdown() ? Option.empty() : find(Partition.class, at);
    }

    <T> Option<T> find(Class<T> type, TopicPartition at) throws Exception {
        boolean exists = new KafkaShim.Metadata(broker.site).contains(at);
        return Option.apply(exists ? StandIn.of(type, new Log(broker, at)) : null);
    }

    /** It answers for a Partition, its UnifiedLog and its ProducerStateManager. */
    public record Log(KafkaShim.Broker broker, TopicPartition at) {
        public Object leaderIdIfLocal() { return Option.apply(broker.config.brokerId()); }
        public Object leaderLogIfLocal() throws Exception { return new Logs(broker).localLog(at); }
        public long logStartOffset() throws Exception { return search(ListOffsetsRequest.EARLIEST_TIMESTAMP).offset(); }
        public long logEndOffset() throws Exception { return search(ListOffsetsRequest.LATEST_TIMESTAMP).offset(); }
        public long highWatermark() throws Exception { return logEndOffset(); }
        public Object producerStateManager() throws Exception { return StandIn.of(ProducerStateManager.class, this); }

        // Oxbow does these by itself.
        public void flush(boolean force) {}
        public long updateHighWatermark(long offset) throws Exception { return highWatermark(); }
        public int deleteOldSegments() { return 0; }

        ListOffsetsResponseData.ListOffsetsPartitionResponse search(long time) throws Exception {
            var wanted = new ListOffsetsRequestData.ListOffsetsPartition()
                                 .setPartitionIndex(at.partition())
                                 .setTimestamp(time);
            ListOffsetsResponse reply = broker.site.call(
                    ListOffsetsRequest.Builder.forConsumer(true, IsolationLevel.READ_UNCOMMITTED)
                            .setTargetTimes(ListOffsetsRequest.toListOffsetsTopics(Map.of(at, wanted))));
            return reply.topics().get(0).partitions().get(0);
        }

        public Object fetchOffsetByTimestamp(long time, Object remote) throws Exception {
            var found = search(time);
            Errors.forCode(found.errorCode()).maybeThrow();
            if (found.offset() < 0) return new OffsetResultHolder(Optional.empty());
            return new OffsetResultHolder(new FileRecords.TimestampAndOffset(
                    found.timestamp(), found.offset(), Optional.of(found.leaderEpoch())));
        }

        public Object appendAsLeader(MemoryRecords records, int epoch) throws Exception {
            var request = new ProduceRequestData().setAcks((short) -1).setTimeoutMs(60_000);
            var data = new ProduceRequestData.PartitionProduceData().setIndex(at.partition()).setRecords(records);
            request.topicData().add(
                    new ProduceRequestData.TopicProduceData().setName(at.topic()).setPartitionData(List.of(data)));
            change(new ProduceRequest.Builder((short) 12, (short) 12, request));
            return null;
        }

        public boolean maybeIncrementLogStartOffset(long offset, Object reason) throws Exception {
            var request = new DeleteRecordsRequestData().setTimeoutMs(60_000);
            var data = new DeleteRecordsRequestData.DeleteRecordsPartition()
                               .setPartitionIndex(at.partition())
                               .setOffset(offset);
            request.topics().add(
                    new DeleteRecordsRequestData.DeleteRecordsTopic().setName(at.topic()).setPartitions(List.of(data)));
            change(new DeleteRecordsRequest.Builder(request));
            return true;
        }

        void change(AbstractRequest.Builder<?> request) throws Exception {
            broker.site.call(request).errorCounts().keySet().forEach(Errors::maybeThrow);
        }

        public Object activeProducers() throws Exception {
            var request = new DescribeProducersRequest.Builder(new DescribeProducersRequestData());
            request.addTopic(at.topic()).partitionIndexes().add(at.partition());
            DescribeProducersResponse reply = broker.site.call(request);
            Map<Long, ProducerStateEntry> all = new HashMap<>();
            for (var p : reply.data().topics().get(0).partitions().get(0).activeProducers())
                all.put(p.producerId(),
                        StandIn.of(ProducerStateEntry.class,
                                new Producer(p.producerId(), (short) p.producerEpoch(), p.lastSequence())));
            return all;
        }
    }

    public record Producer(long producerId, short producerEpoch, int lastSeq) {}
}
