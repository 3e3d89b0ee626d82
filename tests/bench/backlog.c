// backlog.c - the least CPU time for serving a backlog of 1 KiB records from a journal that partitions share.
//
//     oxbow-bench-backlog NEW_FILE MEGABYTES PARTITIONS
//
// One thread does only what each line of the output names, for 1 MiB of one partition at a time. Another process
// receives the bytes over loopback, and its time is not counted. The last line is what Kafka does.
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/encoding/crc32c.h"
#include "base/mem.h"
#include "io/disk/direct.h"

#define BATCH_RECORDS 15U
#define BATCH_BYTES 15650U // with the headers of the batch and of the journal
#define WAVE_BATCHES 64U
#define WAVE_BYTES ((size_t)WAVE_BATCHES * BATCH_BYTES)
#define ROUNDS 3

enum work { READ = 1, VERIFY = 2, SEND = 4, SENDFILE = 8 };

struct journal {
    int direct, cached, socket;
    size_t partitions;
    size_t waves; // a multiple of that
    aio_context_t context;
    uint8_t *buffer; // in a huge page
};

static double cpu_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

// Returns the number of ranges. The batches of a single partition are one range.
static size_t wave_read(const struct journal *j, size_t wave, struct iovec *ret_ranges)
{
    struct iocb requests[WAVE_BATCHES], *list[WAVE_BATCHES];
    struct io_event events[WAVE_BATCHES];
    size_t count = j->partitions == 1 ? 1 : WAVE_BATCHES, len = WAVE_BYTES / count;
    uint8_t *to = j->buffer;
    for (size_t i = 0; i < count; i++) {
        size_t offset = ((wave / j->partitions * count + i) * j->partitions + wave % j->partitions) * len;
        size_t skip = offset % OX_DIRECT_ALIGN;
        size_t blocks = (skip + len + OX_DIRECT_ALIGN - 1) / OX_DIRECT_ALIGN * OX_DIRECT_ALIGN;
        requests[i] = (struct iocb){.aio_lio_opcode = IOCB_CMD_PREAD,
                                    .aio_fildes = (uint32_t)j->direct,
                                    .aio_buf = (uintptr_t)to,
                                    .aio_nbytes = blocks,
                                    .aio_offset = (int64_t)(offset - skip)};
        list[i] = &requests[i];
        ret_ranges[i] = (struct iovec){to + skip, len};
        to += blocks;
    }
    OX_ASSERT(syscall(SYS_io_submit, j->context, count, list) == (long)count);
    OX_ASSERT(syscall(SYS_io_getevents, j->context, count, count, events, NULL) == (long)count);
    for (size_t i = 0; i < count; i++)
        OX_ASSERT(events[i].res >= (int64_t)len);
    return count;
}

static void wave_serve(const struct journal *j, size_t wave, unsigned work)
{
    struct iovec ranges[WAVE_BATCHES];
    if (work & SENDFILE) {
        OX_ASSERT(sendfile(j->socket, j->cached, &(off_t){(off_t)(wave * WAVE_BYTES)}, WAVE_BYTES) == WAVE_BYTES);
        return;
    }
    size_t count = wave_read(j, wave, ranges);
    for (size_t i = 0; work & VERIFY && i < count; i++)
        (void)ox_crc32c(0, ranges[i].iov_base, ranges[i].iov_len);
    if (work & SEND)
        OX_ASSERT(writev(j->socket, ranges, (int)count) == WAVE_BYTES);
}

// The least of the rounds, so the first may fill the page cache.
static void journal_measure(const struct journal *j, const char *what, unsigned work)
{
    double least_us = 0;
    for (int round = 0; round < ROUNDS; round++) {
        double began_us = cpu_us();
        for (size_t wave = 0; wave < j->waves; wave++)
            wave_serve(j, wave, work);
        double us = cpu_us() - began_us;
        least_us = round ? OX_MIN(least_us, us) : us;
    }
    printf("%-30s %.2f us/record\n", what, least_us / (double)(j->waves * WAVE_BATCHES * BATCH_RECORDS));
}

// Returns a connection to a child process that drops what it receives.
static int receiver_start(uint8_t *buffer)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *any = (struct sockaddr *)&address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    OX_ASSERT(listener >= 0 && bind(listener, any, sizeof address) == 0 && listen(listener, 1) == 0);
    OX_ASSERT(getsockname(listener, any, &(socklen_t){sizeof address}) == 0);
    if (fork() == 0) {
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        OX_ASSERT(fd >= 0 && connect(fd, any, sizeof address) == 0);
        while (read(fd, buffer, WAVE_BYTES) > 0) {}
        _exit(0);
    }
    int fd = accept(listener, NULL, NULL);
    OX_ASSERT(fd >= 0);
    close(listener);
    return fd;
}

int main(int argc, char **argv)
{
    size_t bytes, partitions = argc == 4 ? strtoul(argv[3], NULL, 10) : 0;
    struct journal j = {.partitions = partitions, .buffer = ox_direct_alloc(OX_DIRECT_PAGE, &bytes)};
    j.waves = partitions ? strtoul(argv[2], NULL, 10) / partitions * partitions : 0;
    j.direct = j.waves ? open(argv[1], O_RDWR | O_CREAT | O_EXCL | O_DIRECT, 0600) : -1;
    if (j.direct < 0) {
        fputs("usage: oxbow-bench-backlog NEW_FILE MEGABYTES PARTITIONS, on a disk with direct I/O\n", stderr);
        return 2;
    }
    j.cached = open(argv[1], O_RDONLY);
    OX_ASSERT(j.cached >= 0 && unlink(argv[1]) == 0);
    j.socket = receiver_start(j.buffer);
    OX_ASSERT(syscall(SYS_io_setup, WAVE_BATCHES, &j.context) == 0);
    memset(j.buffer, 'x', bytes);
    for (size_t written = 0; written < j.waves * WAVE_BYTES; written += bytes)
        OX_ASSERT(write(j.direct, j.buffer, bytes) == (ssize_t)bytes);
    journal_measure(&j, "read", READ);
    journal_measure(&j, "read, verify", READ | VERIFY);
    journal_measure(&j, "read, send", READ | SEND);
    journal_measure(&j, "read, verify, send", READ | VERIFY | SEND);
    journal_measure(&j, "sendfile from the page cache", SENDFILE);
    close(j.socket);
    return wait(NULL) < 0;
}
