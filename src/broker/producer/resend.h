// resend.h - what a producer that comes back may send again: a table of the newest stored entries by who sent them and what they are.
//
// An entry is told from others by producer name, sequence id, length and CRC-32C of its bytes behind the checksum. A client that sends again after a
// broken connection sends the very same bytes (its name, the sequence id and the publish time are inside), so it gets the receipt of the stored entry.
#ifndef BROKER_PRODUCER_RESEND_H
#define BROKER_PRODUCER_RESEND_H

#include "broker/core/topic.h"
#include "mledger/scan.h"

#define OX_RESEND_ENTRIES_MIN 4096u  // entries read back whatever their publish times say: producers' clocks differ
#define OX_RESEND_ENTRIES_MAX 65536u // entries read back from a log's end
#define OX_RESEND_BYTES_MAX (16u * 1024 * 1024) // bytes read back
#define OX_RESEND_WINDOW_MS \
    60000u // publish time: what is older than the newest entry by this has its receipt long since
#define OX_RESEND_TOTAL_BYTES_MAX \
    (64u * 1024 * 1024) // memory of all tables of a process; beyond it the log's end is not read, with a warning
#define OX_RESEND_REPEAT_MS 1000u // a slower repeat is taken for a restarted producer

// Who sent what. The name is borrowed.
struct ox_resend_key {
    const void *name;
    size_t name_len;
    uint64_t sequence_id;
    uint32_t crc;     // of the plain entry: from the metadata's size on
    size_t len;       // its bytes
    uint32_t content; // CRC-32C of the payload, seeded with the chunk id
    uint64_t publish_ms;
};
// The key of an entry, whose checksum has been verified if it has one. False if the entry cannot be parsed.
bool ox_resend_key_of(struct ox_buf entry, struct ox_resend_key *ret);

// A new, empty table.
struct ox_resend *ox_resend_new(void);
// Frees it; NULL is allowed.
void ox_resend_free(struct ox_resend *r);
// Notes a stored entry.
void ox_resend_add(struct ox_resend *r, const struct ox_resend_key *key, struct ox_pos pos);
// True if it was stored, with its position. False in doubt too: a producer that sent this id and payload twice within
// OX_RESEND_REPEAT_MS may send different messages with identical bytes.
bool ox_resend_find(const struct ox_resend *r, const struct ox_resend_key *key, struct ox_pos *ret_pos);
// How many entries are noted.
size_t ox_resend_count(const struct ox_resend *r);
// Bytes of memory.
uint64_t ox_resend_bytes(const struct ox_resend *r);

// Reads the end of a topic's log into topic->producer.resend, or what has come since it was read last: from the newest entry back, until what was published
// OX_RESEND_WINDOW_MS before the newest one (at least OX_RESEND_ENTRIES_MIN entries), or a limit. While there is a table the log keeps what is consumed: what a
// crash left without a receipt must be
// found after a second crash too. Finishes with OK also where entries are damaged (they are passed, with a warning). Errors: TOPIC_FENCED, SHUTDOWN, those of the log.
struct ox_resend_scan {
    struct ox_op op;
    const char *producer;         // in: the one that may resend, or NULL for any
    bool returning;               // in: it has reconnected, so its sequence ids and its clock go on
    struct ox_topic *topic;       // private
    struct ox_ml_scan chunk;      // private
    struct ox_pos end, stop;      // private: the newest entry to look at; the newest one not to look at
    int64_t ledger, first;        // private: where the chunk begins
    uint64_t newest_ms, chunk_ms; // private: publish times, of all and of the entries being read
    uint64_t entries, bytes;      // private: read so far
    uint64_t damaged;             // private
    uint64_t oldest_ms;           // private: publish time
    bool brief, inherited;        // private: only the last seconds; now reading from before the load
    struct ox_list followers;     // private: scans that wait for this one
};
void ox_resend_scan(struct ox_topic *t, struct ox_resend_scan *op);
// Replaces the scan at the load of a topic that was handed over. The previous owner's entries are read only if a
// producer attaches that it did not vouch for.
void ox_resend_postpone(struct ox_topic *t);
// Replaces the scan at a load in a cluster, where a takeover would flood the bookies with reads. It reads the last few
// seconds, which is enough for a busy producer that returns. Any other causes the rest to be read when it attaches.
void ox_resend_scan_briefly(struct ox_topic *t, struct ox_resend_scan *op);
// False if the send may be stored in entries that the brief scan has not read. The producer must then attach again.
bool ox_resend_covers(struct ox_topic *t, const struct ox_resend_key *key);
// The previous owner has seen this producer receive all its receipts, so it will not resend any of those entries.
void ox_resend_vouch(struct ox_topic *t, const char *producer);
// Drops a table that is too old to be of use, or else the entries that it has had for a whole window, which the log
// may then trim. Called now and then.
void ox_resend_expire(struct ox_topic *t);
// Somebody may come back and send again: from now on the log keeps what is consumed, until a scan or the time is over.
void ox_resend_expect(struct ox_topic *t);
// Drops the table.
void ox_resend_drop(struct ox_topic *t);

#endif
