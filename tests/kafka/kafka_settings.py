"""Why each setting of Kafka's brokers, topics and groups that promote/limits.c does not compare cannot matter.

It would matter if it could make the source accept a request that Oxbow refuses. The keys are words of fnmatch patterns.
"""

REASONS = {
    "It only lets the source refuse more than Oxbow does.": """
        *.policy.class.name delete.topic.enable min.insync.replicas cordoned.log.dirs group.consumer.migration.policy
        max.connection.creation.rate max.connections.per.ip max.connections.per.ip.overrides""",
    "It bounds the configs of groups, whose values are compared, and not what a client asks for.": """
        group.consumer.min.* group.consumer.max.*.ms""",
    "The broker tells the client this pace, or only delays its answer.": """
        group.consumer.heartbeat.interval.ms consumer.heartbeat.interval.ms *consumer.assignment.interval.ms
        group.initial.rebalance.delay.ms add.partitions.to.txn.* offsets.commit.timeout.ms *quota.*""",
    "A share group's configs are copied with their values in effect. The others bound them, or tune the source.": """
        share.* group.share.[!m]* group.share.min.* group.share.max.[!s]* group.share.max.s[!i]*""",
    "Streams groups have their own refusal. Oxbow serves the other protocols.": """
        group.streams.* streams.* group.coordinator.rebalance.protocols""",
    "It limits one response, and the client asks for the rest.": """
        fetch.max.bytes max.request.partition.size.limit max.incremental.fetch.session.cache.slots""",
    "A client connects or logs in again.": "connections.max.* connection.failed.authentication.delay.ms",
    "It sizes one broker, and the clusters have different numbers of them.": "max.connections queued.max.*",
    "Clients log in to Oxbow by its own settings, before anything is forwarded. ACLs are copied.": """
        sasl.* ssl.* security.* listeners listener.* advertised.listeners authorizer.class.name principal.builder.class
        delegation.token.*""",
    "Clients add their partitions to a transaction in any case.": "transaction.partition.verification.enable",
    "Clients send metrics only to a broker that offers the API.": "telemetry.max.bytes",
    "It shapes new topics, and refuses nothing.": "num.partitions default.replication.factor",
    "A topic's value follows the source. It decides how records are stored or when they are deleted.": """
        compression.* *cleanup.policy *message.timestamp.type *retention.bytes *retention.ms log.retention.* log.roll.*
        *compaction.lag.ms min.cleanable.dirty.ratio segment.* log.segment.*""",
    "It concerns the source's own storage and replication.": """
        log.cleaner.* log.dir* log.flush.* log.index.* log.preallocate file.* flush.* index.* preallocate remote.*
        replica.* follower.* leader.* unclean.* auto.leader.rebalance.enable offsets.topic.* offsets.load.*
        transaction.state.log.*""",
    "It concerns the source's own processes, threads and timers.": """
        broker.* node.id process.roles controller.* controlled.* metadata.* initial.* inter.broker.* early.start.*
        config.providers *metric* background.threads num.*.threads* num.replica.fetchers *.purgatory.*
        socket.connection.* socket.listen.* socket.*.buffer.bytes group.coordinator.*.threads group.coordinator.threads
        group.coordinator.append.* request.timeout.ms group.coordinator.cached.*
        *.check.interval.ms *.cleanup.interval.ms""",
}
