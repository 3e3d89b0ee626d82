// read.c - reads of many ranges of a file, which the disk serves in parallel.
#include "io/posix/read.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "io/disk/direct.h"

#define READ_GAP (32U << 10)    // reading a gap up to this size costs a disk less than another request
#define READ_AHEAD (128U << 10) // the kernel may cut longer announcements short
#define READ_QUEUE_DEPTH 64U

// False if the file ends within the range, or after an error.
static bool read_range(struct posix_read *r, struct ox_file_range range, enum ox_err *err)
{
    for (size_t done = 0; done < range.len;) {
        ssize_t n = pread(r->fd, r->buf + r->got, range.len - done, (off_t)(range.offset + done));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            *err = ox_err_from_errno(errno);
        if (n <= 0)
            return false;
        done += (size_t)n;
        r->got += (size_t)n;
    }
    return true;
}

static bool read_range_if_cached(struct posix_read *r, struct ox_file_range range)
{
    struct iovec part = {r->buf + r->got, range.len};
    bool whole = preadv2(r->fd, &part, 1, (off_t)range.offset, RWF_NOWAIT) == (ssize_t)range.len;
    r->got += whole ? range.len : 0;
    return whole;
}

// Starts the disk on all remaining ranges, so that it does not serve them one at a time.
static void read_announce(const struct posix_read *read, size_t from)
{
    const struct ox_file_range *r = read->ranges;
    for (size_t first = from, last = from; first < read->count; first = ++last) {
        while (last + 1 < read->count && r[last + 1].offset - r[last].offset - r[last].len <= READ_GAP &&
               r[last].offset - r[first].offset < READ_AHEAD)
            last++;
        (void)posix_fadvise(read->fd, (off_t)r[first].offset, (off_t)(r[last].offset + r[last].len - r[first].offset),
                            POSIX_FADV_WILLNEED);
    }
}

enum ox_err posix_read_cached(struct posix_read *r)
{
    enum ox_err err = OX_OK;
    size_t i = 0;
    r->got = 0;
    while (i + 1 < r->count && read_range_if_cached(r, r->ranges[i]))
        i++;
    if (i + 1 < r->count)
        read_announce(r, i);
    while (i < r->count && read_range(r, r->ranges[i], &err))
        i++;
    return err;
}

// The requests that the disk gets at once. They fill the queue's buffer with whole blocks.
struct wave {
    struct iocb requests[READ_QUEUE_DEPTH];
    struct iovec wanted[READ_QUEUE_DEPTH]; // the bytes of each that were asked for
    size_t count;
    size_t range, done; // the next wave starts after so many bytes of this range
};

static void wave_plan(struct wave *w, const struct posix_read *r, int fd, const struct posix_read_queue *queue)
{
    size_t used = 0;
    for (w->count = 0; w->count < READ_QUEUE_DEPTH && w->range < r->count && used < queue->bytes; w->count++) {
        struct ox_file_range range = r->ranges[w->range];
        size_t skip = (range.offset + w->done) % OX_DIRECT_ALIGN;
        size_t len = OX_MIN(range.len - w->done, queue->bytes - used - skip);
        size_t blocks = (skip + len + OX_DIRECT_ALIGN - 1) / OX_DIRECT_ALIGN * OX_DIRECT_ALIGN;
        w->requests[w->count] = (struct iocb){.aio_data = skip + len,
                                              .aio_lio_opcode = IOCB_CMD_PREAD,
                                              .aio_fildes = (uint32_t)fd,
                                              .aio_buf = (uintptr_t)(queue->buffer + used),
                                              .aio_nbytes = blocks,
                                              .aio_offset = (int64_t)(range.offset + w->done - skip)};
        w->wanted[w->count] = (struct iovec){queue->buffer + used + skip, len};
        used += blocks;
        w->done += len;
        if (w->done == range.len) {
            w->range++;
            w->done = 0;
        }
    }
}

// Returns only when the kernel has finished with the buffer. True if all wanted bytes were read.
static bool wave_run(struct wave *w, aio_context_t context)
{
    struct iocb *list[READ_QUEUE_DEPTH];
    struct io_event events[READ_QUEUE_DEPTH];
    for (size_t i = 0; i < w->count; i++)
        list[i] = &w->requests[i];
    long pending = syscall(SYS_io_submit, context, w->count, list);
    bool whole = pending == (long)w->count;
    while (pending > 0) {
        long done = syscall(SYS_io_getevents, context, pending, pending, events, NULL);
        OX_ASSERT(done >= 0 || errno == EINTR);
        for (long i = 0; i < done; i++, pending--)
            whole &= events[i].res >= (int64_t)events[i].data;
    }
    return whole;
}

// A virtual disk fills one huge page about twice as fast as the scattered pages of the heap, which pays for the copy.
static bool read_through(struct posix_read *r, int fd, struct posix_read_queue *queue)
{
    if (!queue->context && syscall(SYS_io_setup, READ_QUEUE_DEPTH, &queue->context) != 0)
        return false;
    if (!queue->buffer)
        queue->buffer = ox_direct_alloc(OX_DIRECT_LARGE, &queue->bytes);
    r->got = 0;
    for (struct wave w = {0}; w.range < r->count;) {
        wave_plan(&w, r, fd, queue);
        if (!wave_run(&w, queue->context))
            return false;
        for (size_t i = 0; i < w.count; r->got += w.wanted[i++].iov_len)
            memcpy(r->buf + r->got, w.wanted[i].iov_base, w.wanted[i].iov_len);
    }
    return true;
}

bool posix_read_direct(struct posix_read *r, int direct_fd, struct posix_read_queue *queues, size_t count)
{
    struct posix_read_queue *queue = queues;
    while (queue < queues + count && atomic_exchange(&queue->taken, true))
        queue++;
    if (queue == queues + count)
        return false;
    bool whole = read_through(r, direct_fd, queue);
    atomic_store(&queue->taken, false);
    return whole;
}

void posix_read_queue_fini(struct posix_read_queue *queue)
{
    if (queue->context)
        (void)syscall(SYS_io_destroy, queue->context);
    ox_direct_free(queue->buffer, queue->bytes);
}
