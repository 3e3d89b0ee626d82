// connect.h - opens a shared metadata store of either kind with the broker's settings.
#ifndef OXBOWD_CLUSTER_CONNECT_H
#define OXBOWD_CLUSTER_CONNECT_H

#include "metastore/metastore.h"
#include "oxbowd/config/config.h"

// What another process needs to take a session over. session_file.h stores it as it lies in memory.
struct metadata_session {
    uint64_t id;          // 0: none
    uint8_t password[16]; // only on ZooKeeper
};

// Says at each reconnection to PostgreSQL whether the storage would show lost commits. Zeroed memory says no.
struct metadata_evidence {
    bool (*exists)(void *ctx);
    void *ctx; // borrowed until the store is closed
};

// The struct is borrowed for the call. `why` and `canceled` are borrowed until the operation is done.
struct metadata_connect {
    const struct ox_config *config;
    const char *url;
    struct ox_str *why;   // receives the cause of a failure
    const bool *canceled; // NULL, or once true ends the open after the current attempt
    bool patient;         // it waits for slow or silent servers for ox_config_session_ms(config, NULL)
    bool restoring;       // it accepts a store that may have lost commits
    bool recovering;      // likewise, for an automatic restore (ox_meta_pg_config)
    struct metadata_evidence evidence;
    struct metadata_session resume; // a predecessor's session: ZooKeeper takes it over, and PostgreSQL ends it
};

// Connects on op's loop, which must come from ox_posix_loop_new. *ret is set before op finishes with OK.
// Errors: INVALID (the URL), and those of ox_meta_zk_open and ox_meta_pg_open.
void metadata_connect(struct ox_op *op, const struct metadata_connect *c, struct ox_meta **ret);
// Returns the current session of a store that metadata_connect has opened with this URL.
struct metadata_session metadata_session_of(struct ox_meta *store, const char *url);

#endif
