// metadata_file.c - asks the real file system, because LMDB does not use the file port.
#include "oxbowd/storage/metadata_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/encoding/crc32c.h"
#include "base/mem.h"
#include "base/text.h"
#include "io/loop.h"
#include "recovery/safety/home.h"

#define INITIALIZED_FILE "initialized" // an empty file in the data directory

bool metadata_file_missing(const char *data_dir, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *marker = ox_asprintf("%s/" INITIALIZED_FILE, data_dir);
    OX_CLEANUP(ox_free_ptr)
    char *file = ox_asprintf("%s/metadata/data.mdb", data_dir);
    struct stat status;
    if (access(marker, F_OK) != 0 || (stat(file, &status) == 0 ? status.st_size > 0 : errno != ENOENT))
        return false;
    ox_str_addf(
        why,
        "the metadata is missing: %s is absent or empty, but %s has been in use; put it back, or " HOME_METADATA_REMEDY
        ", or use an empty data directory to start empty",
        file, data_dir);
    return true;
}

// A failure is harmless: the owner files of the stores reveal missing metadata too, and the next start tries again.
void metadata_file_opened(const char *data_dir)
{
    OX_CLEANUP(ox_free_ptr)
    char *marker = ox_asprintf("%s/" INITIALIZED_FILE, data_dir);
    int fd = open(marker, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        (void)close(fd);
}

// The device and the host are left out, because they change whenever a container is created again.
uint32_t metadata_file_id(const char *url, uint64_t *ret_born_ms)
{
    *ret_born_ms = 0;
    if (!ox_starts_with(url, "lmdb:"))
        return 0;
    OX_CLEANUP(ox_free_ptr)
    char *file = ox_asprintf("%s/data.mdb", url + strlen("lmdb:"));
    struct stat status;
    struct statx birth = {0}; // stays 0 where the file system does not know it
    if (stat(file, &status) != 0)
        return 0;
    (void)statx(AT_FDCWD, file, 0, STATX_BTIME, &birth);
    *ret_born_ms = (uint64_t)birth.stx_btime.tv_sec * 1000 + birth.stx_btime.tv_nsec / OX_MS;
    const uint64_t identity[] = {status.st_ino, *ret_born_ms};
    return ox_crc32c(0, identity, sizeof identity) | 1;
}

void metadata_file_times(const char *url, uint64_t *ret_written_ms, uint64_t *ret_changed_ms)
{
    OX_CLEANUP(ox_free_ptr)
    char *file = ox_asprintf("%s/data.mdb", ox_skip_prefix(url, "lmdb:"));
    struct stat status;
    if (!ox_starts_with(url, "lmdb:") || stat(file, &status) != 0)
        return;
    *ret_written_ms = (uint64_t)status.st_mtim.tv_sec * 1000 + (uint64_t)status.st_mtim.tv_nsec / OX_MS;
    *ret_changed_ms = (uint64_t)status.st_ctim.tv_sec * 1000 + (uint64_t)status.st_ctim.tv_nsec / OX_MS;
}
