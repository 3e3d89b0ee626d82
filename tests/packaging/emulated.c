// emulated.c - preloaded into the programs that run under qemu-user 7.2.
#include <dlfcn.h>
#include <stdlib.h>
#include <unistd.h>

#define MAP_BYTES_MAX ((size_t)64 << 20)

// The emulator reserves memory for the whole of a file's mapping, and LMDB's is larger than most machines' memory.
int mdb_env_set_mapsize(void *env, size_t bytes)
{
    int (*real)(void *, size_t) = dlsym(RTLD_NEXT, "mdb_env_set_mapsize");
    return real(env, bytes < MAP_BYTES_MAX ? bytes : MAP_BYTES_MAX);
}

// The page size decides the layout of LMDB's files. With the emulator's own option -p, a mapped file cannot grow.
long sysconf(int name)
{
    long (*real)(int) = dlsym(RTLD_NEXT, "sysconf");
    const char *bytes = getenv("OX_TEST_PAGE_BYTES");
    return name == _SC_PAGESIZE && bytes ? strtol(bytes, NULL, 10) : real(name);
}
