// checksum.c - computes record checksums and locates a damaged byte from a mismatch.
#include "io/lmdb/checksum.h"

#include "base/bytes.h"
#include "base/encoding/crc32c.h"

#define CRC32C_POLYNOMIAL 0x82f63b78U
// The largest records in which one bit, and one byte, is corrected. At these sizes other damage is mistaken for it in 1
// of 32,768 cases, and less often in smaller records.
#define CORRECT_BIT_BYTES_MAX 16384U
#define CORRECT_BYTE_BYTES_MAX 512U

static uint32_t checksum_compute(MDB_val key, MDB_val value)
{
    const uint8_t *rest = (const uint8_t *)value.mv_data + OX_LMDB_CHECKSUM_BYTES;
    return ox_crc32c(ox_crc32c(0, key.mv_data, key.mv_size), rest, value.mv_size - OX_LMDB_CHECKSUM_BYTES);
}

void ox_lmdb_seal(MDB_val key, MDB_val value)
{
    ox_put_be32(value.mv_data, checksum_compute(key, value));
}

bool ox_lmdb_intact(MDB_val key, MDB_val value)
{
    return value.mv_size >= OX_LMDB_CHECKSUM_BYTES && ox_get_be32(value.mv_data) == checksum_compute(key, value);
}

// Undoes the step that a CRC takes for a zero byte.
static uint32_t checksum_rewind(uint32_t crc)
{
    for (int bit = 0; bit < 8; bit++)
        crc = crc >> 31 ? (crc ^ CRC32C_POLYNOMIAL) << 1 | 1 : crc << 1;
    return crc;
}

// A CRC is linear: rewinding the difference to the position of a damaged byte yields the bits that flipped in it.
bool ox_lmdb_correct(MDB_val key, MDB_val value)
{
    if (value.mv_size < OX_LMDB_CHECKSUM_BYTES || value.mv_size > CORRECT_BIT_BYTES_MAX)
        return false;
    uint32_t difference = ox_get_be32(value.mv_data) ^ checksum_compute(key, value);
    for (uint32_t mask = 0xff; mask != 0; mask <<= 8) {
        if ((difference & ~mask) == 0) {
            ox_lmdb_seal(key, value); // the byte is in the checksum itself
            return true;
        }
    }
    uint8_t *rest = (uint8_t *)value.mv_data + OX_LMDB_CHECKSUM_BYTES;
    size_t bytes = key.mv_size + value.mv_size - OX_LMDB_CHECKSUM_BYTES;
    for (size_t at = bytes; at-- > 0;) {
        difference = checksum_rewind(difference);
        if (difference <= 0xff && (bytes <= CORRECT_BYTE_BYTES_MAX || (difference & (difference - 1)) == 0)) {
            uint8_t *byte = at < key.mv_size ? (uint8_t *)key.mv_data + at : rest + (at - key.mv_size);
            *byte ^= (uint8_t)difference;
            return true;
        }
    }
    return false;
}
