# The ports alone: what tests of any level may link. Whole brokers in the simulator live in tests/sim.
ox_module(NAME sim LEVEL 9 USES base io
    SOURCES sim.c node.c inode.c names.c disk.c net.c pages.c
    TESTS sim_test.c disk_test.c net_test.c)
