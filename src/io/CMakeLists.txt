ox_module(NAME io LEVEL 1 USES base
    SOURCES op.c deadline.c seq.c loop.c age.c direct.c file.c whole_file.c stream.c outq.c egress.c gate.c meter.c
    TESTS direct_test.c op_test.c seq_test.c loop_test.c outq_test.c sharing_test.c)
