ox_module(NAME io/kerberos LEVEL 1 USES base io FOLDERS .)
target_include_directories(ox_io_kerberos SYSTEM PRIVATE ${ox_pc_krb5_INCLUDE_DIRS}) # library.c loads it at run time
