// read.h - how a worker thread reads the ranges of a file: through the page cache, or past it.
#ifndef IO_POSIX_READ_H
#define IO_POSIX_READ_H

#include <linux/aio_abi.h>
#include <stdatomic.h>

#include "io/disk/file.h"

// A kernel queue for direct reads, which one thread uses at a time. Zeroed, it is ready for use.
struct posix_read_queue {
    atomic_bool taken;
    uint8_t *buffer;       // into which the disk reads; NULL until the first read
    size_t bytes;          // its size
    aio_context_t context; // 0 until its first use
};

// The arguments of ox_file_read_ranges.
struct posix_read {
    int fd;
    uint8_t *buf;
    struct ox_file_range *ranges;
    size_t count;
    size_t got; // result: bytes
};

// Reads through the page cache.
enum ox_err posix_read_cached(struct posix_read *r) OX_CHECKED;
// Reads all ranges at once from a descriptor that was opened with O_DIRECT, on the first free queue. False if none is
// free or anything goes wrong. The caller then reads through the page cache, which names the error.
bool posix_read_direct(struct posix_read *r, int direct_fd, struct posix_read_queue *queues, size_t count);
// Frees the kernel's queue and the buffer.
void posix_read_queue_fini(struct posix_read_queue *queue);

#endif
