// session_file.h - DATA/zookeeper-session: lets a restarted broker end the metadata session of its dead predecessor.
//
// The broker locks the file for as long as it runs, so whoever gets the lock knows that the writer has died. The record
// names the host and the inode, which makes a copy of the directory harmless. It is stored as it lies in memory and is
// never synced: a record that is lost or not understood only makes the next start wait for the session timeout.
// The file has the same name on PostgreSQL. The calls block, so they are for start-up, shutdown and a move only.
#ifndef OXBOWD_CLUSTER_SESSION_FILE_H
#define OXBOWD_CLUSTER_SESSION_FILE_H

#include "oxbowd/cluster/connect.h"

struct session_record {
    char owner[512];                 // private: format version, device, inode, host and URL
    struct metadata_session session; // public
    uint8_t rejoining;               // public: the broker was serving from this store, and restarted itself
};

struct session_file {
    char *path;                    // read-only; NULL until opened
    bool locked;                   // read-only: the open has succeeded
    uint32_t fingerprint;          // read-only: of the host, the inode and its creation time
    struct session_record record;  // public: what session_file_save writes
    struct session_record *memory; // public, or NULL: is written instead of a file (simulator)

    // private
    int fd;
    size_t url_at;               // in the record's owner
    struct session_record found; // what the predecessor has left
};

// Creates or opens the file, locks it and reads it. Call session_file_close also after an error.
// Errors: LOCKED, ACCESS, NO_SPACE, IO.
enum ox_err session_file_open(struct session_file *file, const char *data_dir) OX_CHECKED;
// Makes the record that of the store at `url`, which must have no password. Its session is the predecessor's if that
// ran here on the same URL, and otherwise zero. `rejoining` is inherited likewise, and is never cleared.
void session_file_select(struct session_file *file, const char *url);
// Writes the record if the file is locked. A failure is only logged.
void session_file_save(const struct session_file *file, struct ox_log *log);
// Releases the lock. Has no effect on a zeroed struct.
void session_file_close(struct session_file *file);

#endif
