// version.h - the version of this build, and the oldest release that can share a cluster with it.
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

#include <string.h>

#define OX_VERSION "0.7.0"
#define OX_OLDEST_RELEASE "0.6.0"

// True if a registered broker's version, such as "Oxbow 1.2.0", is below OX_OLDEST_RELEASE. False for Pulsar's versions.
static inline bool ox_version_is_too_old(const char *version)
{
    return strncmp(version, "Oxbow", strlen("Oxbow")) == 0 && strverscmp(version, "Oxbow " OX_OLDEST_RELEASE) < 0;
}

#endif
