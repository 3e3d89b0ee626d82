// secret.c - reads a key from a file or a data URL.
#include "io/posix/secret.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/encoding/base64.h"
#include "base/mem.h"
#include "base/sets/search.h"
#include "io/disk/whole_file.h"

#define SECRET_BYTES_MAX (4U << 20)

// A name that no file has may be the secret itself. It is shown only if it has a key file's ending or begins with a
// directory that exists.
static bool secret_is_path(const char *name)
{
    static const char *const endings[] = {".key",   ".pem", ".der",  ".pub",     ".jwt",
                                          ".token", ".txt", ".conf", ".htpasswd"};
    if (ox_strings_have(endings, OX_COUNT(endings), strrchr(name, '.')))
        return true;
    OX_CLEANUP(ox_free_ptr)
    char *first = ox_strndup(name, strspn(name, "/") + strcspn(name + strspn(name, "/"), "/"));
    return access(first, F_OK) == 0;
}

static bool secret_read_file(const char *path, struct ox_str *out, struct ox_str *error)
{
    int failure = ox_whole_file_read(path, SECRET_BYTES_MAX, out);
    if (failure && secret_is_path(path))
        ox_str_addf(error, "cannot read %s: %s", path, strerror(failure));
    else if (failure)
        ox_str_adds(error, "the value names no file; write an inline key as data:;base64,BYTES");
    return !failure;
}

static bool secret_read_data(const char *url, struct ox_str *out, struct ox_str *error)
{
    const char *comma = strchr(url, ',');
    bool encoded = comma && memmem(url, (size_t)(comma - url), ";base64", 7);
    if (comma && !encoded)
        ox_str_adds(out, comma + 1);
    if (comma && (!encoded || ox_base64_decode(out, comma + 1, strlen(comma + 1))))
        return true;
    ox_str_adds(error, "the value is not of the form data:;base64,BYTES");
    return false;
}

// Many paths are valid base64. The name of a missing file must not become a key that anyone can guess.
static bool secret_may_be_base64(const char *source)
{
    size_t len = strlen(source);
    return len > 0 && (source[len - 1] == '=' || strchr(source, '+') || (len >= 64 && !strchr(source, '/'))) &&
           access(source, F_OK) != 0;
}

const char *ox_posix_secret_find_path(const char *source)
{
    if (strncmp(source, "data:", 5) == 0)
        return NULL;
    if (strncmp(source, "file:", 5) == 0)
        return source + (strncmp(source, "file://", 7) == 0 ? 7 : 5);
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    return secret_may_be_base64(source) && ox_base64_decode(&bytes, source, strlen(source)) ? NULL : source;
}

bool ox_posix_secret_read(const char *source, struct ox_str *out, struct ox_str *error)
{
    const char *path = ox_posix_secret_find_path(source);
    if (path)
        return secret_read_file(path, out, error);
    if (strncmp(source, "data:", 5) == 0)
        return secret_read_data(source, out, error);
    return ox_base64_decode(out, source, strlen(source));
}

int ox_posix_secret_open_copy(const char *text)
{
    int fd = memfd_create("secret", MFD_CLOEXEC);
    if (fd >= 0 && (fchmod(fd, S_IRUSR) != 0 || write(fd, text, strlen(text)) != (ssize_t)strlen(text))) {
        close(fd);
        return -1;
    }
    return fd;
}
