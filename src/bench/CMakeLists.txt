ox_module(NAME bench LEVEL 9
    USES base io io/posix wire wire/kafka wire/records client client/kafka client/options
    SOURCES options.c load.c drain.c kafka.c pauses.c stalls.c null.c null_kafka.c disk.c report.c
    TESTS pauses_test.c stalls_test.c null_test.c
    TEST_USES sim
    MAIN main.c OUTPUT oxbow-bench)
