// serial_lookups.c - preloaded before nss_wrapper, so that one thread at a time resolves a name.
//
// nss_wrapper reads its hosts file without a lock. After two threads have read it at once, names stay unknown.
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    __typeof__(getaddrinfo) *next;
    *(void **)&next = dlsym(RTLD_NEXT, "getaddrinfo");
    pthread_mutex_lock(&lock);
    int status = next(name, service, req, pai);
    pthread_mutex_unlock(&lock);
    return status;
}
