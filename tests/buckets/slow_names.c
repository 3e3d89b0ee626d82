// slow_names.c - preloaded into a broker. Names that end in .test are 127.0.0.1, and no name server is asked for them.
// While the file $SLOW_NAMES_FILE exists, their look-up takes 5 s, as it does if the first name server is down.
#include <dlfcn.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
    __typeof__(getaddrinfo) *real = (__typeof__(real))dlsym(RTLD_NEXT, "getaddrinfo");
    const char *file = getenv("SLOW_NAMES_FILE");
    if (!name || !strstr(name, ".test"))
        return real(name, service, req, pai);
    if (file && access(file, F_OK) == 0)
        sleep(5);
    return real("127.0.0.1", service, req, pai);
}
