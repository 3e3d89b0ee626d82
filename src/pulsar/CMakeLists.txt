ox_module(NAME pulsar LEVEL 7 USES base io wire metastore mledger broker
    SOURCES address.c server.c session.c session_read.c session_write.c session_clients.c request.c errors.c dispatch.c handle_connect.c handle_ping.c
            handle_partition_metadata.c handle_lookup.c handle_producer.c handle_send.c handle_close_producer.c handle_subscribe.c
            handle_flow.c handle_ack.c handle_redeliver.c handle_seek.c handle_get_last_message_id.c handle_unsubscribe.c
            handle_close_consumer.c handle_consumer_stats.c handle_get_topics.c handle_watch_topics.c handle_schema.c handle_transactions.c
    TESTS session_test.c commands_test.c topics_test.c bad_input_test.c errors_test.c
    TEST_SOURCES fixture.c ../broker/fixture.c
    TEST_USES sim sim/place)
ox_fuzz(NAME session SOURCE session_fuzz.c USES pulsar sim sim/place)
