// cgroup.c - how much memory the process may use: the machine's, or the lowest limit of its cgroup and those above it.
#include <string.h>

#include "base/text.h"
#include "io/disk/whole_file.h"
#include "io/posix/posix_int.h"

#define CGROUP_FILE_BYTES_MAX 65536U

// UINT64_MAX if the file is missing or says "max".
static uint64_t cgroup_read_limit(const char *path)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    if (ox_whole_file_read(path, CGROUP_FILE_BYTES_MAX, &text) != 0)
        return UINT64_MAX;
    ox_str_truncate(&text, strcspn(ox_str_get(&text), "\n"));
    int64_t bytes = 0;
    return ox_parse_i64(ox_str_get(&text), 1, INT64_MAX, &bytes) == OX_OK ? (uint64_t)bytes : UINT64_MAX;
}

// A container may see the host's name for its cgroup, while only that cgroup is mounted. The walk then finds it last.
static uint64_t cgroup_lowest(const char *root, const char *mount, const char *group, const char *file)
{
    uint64_t lowest = UINT64_MAX;
    for (const char *end = group + strlen(group); end; end = memrchr(group, '/', (size_t)(end - group))) {
        char *path = ox_asprintf("%s%s%.*s/%s", root, mount, (int)(end - group), group, file);
        uint64_t limit = cgroup_read_limit(path);
        lowest = OX_MIN(lowest, limit);
        ox_free(path);
    }
    return lowest;
}

// A line is "id:controllers:path", and has no controllers in version 2.
static uint64_t cgroup_line_limit(const char *root, char *line)
{
    char *controllers = strchr(line, ':'), *group = controllers ? strchr(++controllers, ':') : NULL;
    if (!group)
        return UINT64_MAX;
    *group++ = '\0';
    if (strcmp(controllers, "memory") == 0)
        return cgroup_lowest(root, "/sys/fs/cgroup/memory", group, "memory.limit_in_bytes");
    if (*controllers)
        return UINT64_MAX;
    uint64_t max = cgroup_lowest(root, "/sys/fs/cgroup", group, "memory.max");
    uint64_t high = cgroup_lowest(root, "/sys/fs/cgroup", group, "memory.high");
    return OX_MIN(max, high);
}

uint64_t posix_memory_bytes(const char *root)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/proc/self/cgroup", root);
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    uint64_t lowest = uv_get_total_memory();
    if (ox_whole_file_read(path, CGROUP_FILE_BYTES_MAX, &text) != 0)
        return lowest;
    OX_CLEANUP(ox_free_ptr)
    char *lines = ox_strdup(ox_str_get(&text));
    for (char *rest = lines, *line; (line = strsep(&rest, "\n"));) {
        uint64_t limit = cgroup_line_limit(root, line);
        lowest = OX_MIN(lowest, limit);
    }
    return lowest;
}
