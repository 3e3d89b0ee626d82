ox_module(NAME io/posix LEVEL 1 USES base io
    SOURCES log.c lanes.c loop.c file.c read.c stream.c net.c resolve.c notify.c crash.c usage.c secret.c
    TESTS loop_test.c file_test.c net_test.c crash_test.c
    PACKAGES libuv threads)
