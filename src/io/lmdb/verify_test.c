// verify_test.c - healthy LMDB files always pass, and a damaged file that passes is safe to use.
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/encoding/crc32c.h"
#include "base/mem.h"
#include "io/lmdb/checksum.h"
#include "io/lmdb/verify.h"

// An LMDB file in memory.
struct file {
    int fd;
    char path[40];
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi table;
};

static void file_init(struct file *f)
{
    f->fd = memfd_create("lmdb", 0);
    (void)snprintf(f->path, sizeof f->path, "/proc/self/fd/%d", f->fd);
}

static int file_begin(struct file *f, unsigned flags)
{
    assert_int_equal(mdb_env_create(&f->env), 0);
    assert_int_equal(mdb_env_set_maxdbs(f->env, 1), 0);
    assert_int_equal(mdb_env_set_mapsize(f->env, 1U << 30), 0);
    assert_int_equal(mdb_env_open(f->env, f->path, MDB_NOSUBDIR | MDB_NOLOCK, 0600), 0);
    assert_int_equal(mdb_txn_begin(f->env, NULL, 0, &f->txn), 0);
    return mdb_dbi_open(f->txn, "rows", flags, &f->table);
}

static void file_commit(struct file *f)
{
    assert_int_equal(mdb_txn_commit(f->txn), 0);
    mdb_env_close(f->env);
}

// Deletes the record if bytes is 0.
static void file_put(struct file *f, uint32_t number, size_t bytes)
{
    char name[64];
    MDB_val key = {(size_t)snprintf(name, sizeof name, "%u-%*s", number, (int)(number % 40), ""), name};
    MDB_val value = {OX_LMDB_CHECKSUM_BYTES + bytes, NULL};
    if (bytes == 0) {
        (void)mdb_del(f->txn, f->table, &key, NULL);
        return;
    }
    assert_int_equal(mdb_put(f->txn, f->table, &key, &value, MDB_RESERVE), 0);
    memset(value.mv_data, 0, value.mv_size);
    ox_lmdb_seal(key, value);
}

// A digest of all records, each of which must also be found by its key.
static uint32_t file_digest(const struct file *f)
{
    MDB_cursor *cursor = NULL;
    MDB_val key;
    MDB_val value;
    uint32_t digest = 0;
    assert_int_equal(mdb_cursor_open(f->txn, f->table, &cursor), 0);
    while (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0) {
        assert_int_equal(mdb_get(f->txn, f->table, &key, &value), 0);
        digest = ox_crc32c(ox_crc32c(digest, key.mv_data, key.mv_size), value.mv_data, value.mv_size);
    }
    mdb_cursor_close(cursor);
    return digest;
}

static void test_healthy_files_pass_after_every_commit(void **state)
{
    (void)state;
    struct file f;
    struct ox_lmdb_report report;
    uint32_t draw = 1;
    file_init(&f);
    for (unsigned commit = 0; commit < 300; commit++) {
        bool shrinks = commit / 50 % 2 == 1;
        assert_int_equal(file_begin(&f, MDB_CREATE), 0);
        for (unsigned i = commit % 7 == 0 ? 4000 : commit % 5; i > 0; i--) {
            draw = ox_crc32c(draw, &i, sizeof i);
            file_put(&f, draw % 3001, shrinks || draw % 5 == 0 ? 0 : (draw >> 12) % (draw % 53 == 0 ? 30000 : 400));
        }
        file_commit(&f);
        assert_int_equal(ox_lmdb_verify(f.path, "rows", false, &report), OX_OK);
        assert_int_equal(report.repaired + report.damaged, 0);
    }
    close(f.fd);
}

// Returns the number of repairs.
static uint64_t file_is_refused_or_whole(struct file *f, uint32_t digest)
{
    struct ox_lmdb_report report;
    if (ox_lmdb_verify(f->path, "rows", false, &report) != OX_OK || report.damaged > 0) {
        assert_non_null(strstr(report.why, "offset"));
        return 0;
    }
    if (file_begin(f, 0) == 0) { // otherwise the table's name is damaged, which the caller notices
        assert_int_equal(file_digest(f), digest);
        file_put(f, 1000, 9000);
        file_put(f, 1000, 0);
        assert_int_equal(file_digest(f), digest);
    }
    file_commit(f);
    return report.repaired;
}

static void file_replace(const struct file *f, const uint8_t *bytes, size_t size)
{
    assert_int_equal(ftruncate(f->fd, (off_t)size), 0);
    assert_int_equal(pwrite(f->fd, bytes, size, 0), size);
}

static void test_damaged_files_are_refused_or_whole(void **state)
{
    (void)state;
    struct file f;
    uint32_t digest = 0;
    uint64_t repaired = 0;
    file_init(&f);
    for (uint32_t i = 0; i < 10; i++) {
        assert_int_equal(file_begin(&f, MDB_CREATE), 0);
        file_put(&f, i, i == 3 ? 5000 : 700);
        digest = file_digest(&f);
        file_commit(&f);
    }
    size_t size = (size_t)lseek(f.fd, 0, SEEK_END);
    uint8_t *bytes = ox_malloc(size);
    assert_int_equal(pread(f.fd, bytes, size, 0), size);
    for (size_t at = 8; at < size; at++) {
        bool filler = memcmp(bytes + at - 7, (uint8_t[8]){0}, 8) == 0;
        for (size_t bit = bytes[at] ? 0 : at % 8; bit < 8 && !filler; bit += bytes[at] ? 1 : 8) {
            bytes[at] ^= (uint8_t)(1U << bit);
            file_replace(&f, bytes, size);
            bytes[at] ^= (uint8_t)(1U << bit);
            repaired += file_is_refused_or_whole(&f, digest);
        }
    }
    assert_true(repaired > 500);
    for (size_t cut = 1024; cut < size; cut += 1024) {
        file_replace(&f, bytes, cut);
        assert_int_equal(file_is_refused_or_whole(&f, digest), 0);
    }
    ox_free(bytes);
    close(f.fd);
}

static void test_one_byte_is_corrected_and_two_are_not(void **state)
{
    (void)state;
    uint8_t bytes[64] = {0};
    MDB_val key = {8, bytes};
    MDB_val value = {56, bytes + 8};
    ox_lmdb_seal(key, value);
    for (size_t i = 1; i < sizeof bytes; i++) {
        bytes[i] ^= (uint8_t)(i * 37);
        bytes[0] ^= 1;
        assert_false(ox_lmdb_correct(key, value));
        bytes[0] ^= 1;
        assert_true(ox_lmdb_correct(key, value));
        assert_true(ox_lmdb_intact(key, value));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_healthy_files_pass_after_every_commit),
        cmocka_unit_test(test_damaged_files_are_refused_or_whole),
        cmocka_unit_test(test_one_byte_is_corrected_and_two_are_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
