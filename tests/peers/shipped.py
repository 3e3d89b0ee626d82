"""How the servers ship: the JVM flags of their start scripts, and their configuration files. Benchmarks use these.

Maven has the jars but neither scripts nor files, so the values are copied here. A file's settings are listed only if
they differ from the server's built-in defaults and bear on speed. GC logs and the JMX agent are left off.
"""

# Kafka's bin/kafka-run-class.sh, and the heaps of kafka-server-start.sh, connect-mirror-maker.sh and the perf tools.
# Its config/server.properties repeats the built-in numbers of threads and sizes of socket buffers.
_KAFKA_JVM = (
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
)
KAFKA_JVM = ("-Xms1G", "-Xmx1G", *_KAFKA_JVM)
KAFKA_TOOL_JVM = ("-Xmx512M", *_KAFKA_JVM)
MIRROR_MAKER_JVM = ("-Xms256M", "-Xmx2G", *_KAFKA_JVM)
KAFKA: dict[str, object] = {
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
}

# Pulsar's conf/pulsar_env.sh. On Java 25, bin/pulsar also allows sun.misc.Unsafe, which jvm.py does for all.
PULSAR_JVM = (
    "-Xms2g",
    "-Xmx2g",
    "-XX:MaxDirectMemorySize=4g",
    "-XX:+UseZGC",
    "-XX:+PerfDisableSharedMem",
    "-XX:+AlwaysPreTouch",
    "-Dpulsar.allocator.exit_on_oom=true",
    "-Dio.netty.recycler.maxCapacityPerThread=4096",
)

# BookKeeper's own bin/common.sh, with the conf/bookkeeper.conf that Pulsar ships for its bookies.
BOOKIE_JVM = (
    "-Xms1g",
    "-Xmx1g",
    "-XX:MaxDirectMemorySize=2g",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=10",
    "-XX:+ParallelRefProcEnabled",
    "-XX:+DisableExplicitGC",
    "-Dio.netty.leakDetectionLevel=disabled",
)
STORAGE: dict[str, object] = {
    "ledgerStorageClass": "org.apache.bookkeeper.bookie.storage.ldb.DbLedgerStorage",
    "nettyMaxFrameSizeBytes": 5253120,
    "journalMaxGroupWaitMSec": 1,
}
BOOKIE = STORAGE | {
    "flushInterval": 60000,
    "gcWaitTime": 900000,
    "numAddWorkerThreads": 0,
    "readBufferSizeBytes": 4096,
    "flushEntrylogBytes": 32 << 20,
    "journalFormatVersionToWrite": 5,
    "journalAlignmentSize": 4096,
    "fileInfoFormatVersionToWrite": 0,
    "zkTimeout": 30000,
}

# Pulsar's conf/standalone.conf.
STANDALONE = STORAGE | {
    "loadManagerClassName": "org.apache.pulsar.broker.loadbalance.NoopLoadManager",
    "loadBalancerEnabled": False,
    "managedLedgerDefaultEnsembleSize": 1,
    "managedLedgerDefaultWriteQuorum": 1,
    "managedLedgerDefaultAckQuorum": 1,
    "bookkeeperNumberOfChannelsPerBookie": 1,
    "dbStorage_readAheadCacheBatchSize": 1000,
    "flushInterval": 60000,
    "gcWaitTime": 300000,
    "journalSyncData": False,
}

# ZooKeeper's bin/zkEnv.sh. G1 is the JVM's own choice on a server.
ZOOKEEPER_JVM = ("-Xmx1000m", "-XX:+UseG1GC")
