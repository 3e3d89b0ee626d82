// session_file.c - locks, reads and writes the record of the broker's metadata session.
#include "oxbowd/cluster/session_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/encoding/crc32c.h"
#include "base/mem.h"

enum ox_err session_file_open(struct session_file *file, const char *data_dir)
{
    struct stat inode;
    struct utsname machine;
    memset(file, 0, sizeof *file);
    file->path = ox_asprintf("%s/zookeeper-session", data_dir);
    file->fd = open(file->path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file->fd < 0 || fstat(file->fd, &inode) != 0 || uname(&machine) != 0)
        return ox_err_from_errno(errno);
    if (lockf(file->fd, F_TLOCK, 0) != 0)
        return errno == EAGAIN || errno == EACCES ? OX_E_LOCKED : ox_err_from_errno(errno);
    file->locked = true;
    file->url_at = (size_t)snprintf(file->record.owner, sizeof file->record.owner, "1 %ju %ju %s ",
                                    (uintmax_t)inode.st_dev, (uintmax_t)inode.st_ino, machine.nodename);
    struct statx birth = {0}; // stays 0 where the file system does not know it
    (void)statx(file->fd, "", AT_EMPTY_PATH, STATX_BTIME, &birth);
    file->fingerprint = ox_crc32c(birth.stx_btime.tv_nsec, file->record.owner, file->url_at);
    if (pread(file->fd, &file->found, sizeof file->found, 0) != (ssize_t)sizeof file->found)
        file->found = (struct session_record){0};
    return OX_OK;
}

void session_file_select(struct session_file *file, const char *url)
{
    struct session_record *record = &file->record;
    size_t room = sizeof record->owner - file->url_at;
    memset(record->owner + file->url_at, 0, room);
    snprintf(record->owner + file->url_at, room, "%.300s", url);
    bool inherits = memcmp(file->found.owner, record->owner, sizeof record->owner) == 0;
    record->session = inherits ? file->found.session : (struct metadata_session){0};
    record->rejoining |= inherits && file->found.rejoining;
}

void session_file_save(const struct session_file *file, struct ox_log *log)
{
    if (file->memory)
        *file->memory = file->record;
    else if (file->locked && pwrite(file->fd, &file->record, sizeof file->record, 0) != (ssize_t)sizeof file->record)
        ox_warn(log, "oxbowd.session.unsaved", "file=%s error=" OX_LOG_Q " hint=" OX_LOG_Q, file->path, strerror(errno),
                "after a crash, the next start waits for the metadata session to time out");
}

void session_file_close(struct session_file *file)
{
    if (file->path && file->fd >= 0)
        close(file->fd);
    ox_free(file->path);
    file->path = NULL;
    file->locked = false;
}
