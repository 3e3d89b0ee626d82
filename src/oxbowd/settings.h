// settings.h - from configuration keys to the settings of each part.
#ifndef OXBOWD_SETTINGS_H
#define OXBOWD_SETTINGS_H

#include "admin/admin.h"
#include "broker/core/shard.h"
#include "ledger/bookkeeper/bookkeeper.h"
#include "ledger/store/store.h"
#include "move/ownership/ownership.h"
#include "move/storage/storage.h"
#include "oxbowd/config/config.h"
#include "pulsar/pulsar.h"

// Checks what single keys cannot: URLs and lists. Errors: INVALID; `error` names key, value and what is allowed.
enum ox_err settings_check(const struct ox_config *c, struct ox_str *error) OX_CHECKED;
// Fills the settings of the embedded store (directory and name are the caller's).
void settings_store(const struct ox_config *c, struct ox_store_config *ret);
// The settings of the BookKeeper client.
struct ox_bk_config settings_bookkeeper(const struct ox_config *c);
// The URL of the metadata store, to be freed. Without a configured one it is an embedded store in the data directory.
char *settings_metadata_url(const struct ox_config *c, const char *data_dir);
// The URI of the first bookie cluster, to be freed. Without a configured one it is /ledgers of a ZooKeeper metadata
// store, as in Pulsar, or else an embedded store in the data directory.
char *settings_storage_uri(const struct ox_config *c, const char *data_dir);
// Fills the settings of managed ledgers.
void settings_mledger(const struct ox_config *c, struct ox_ml_settings *ret);
// Fills the broker's settings (URLs are the caller's); strings are borrowed from the configuration.
void settings_broker(const struct ox_config *c, struct ox_broker_config *ret);
// Fills the settings of the Pulsar listener; strings are borrowed from the configuration.
// What HTTP clients may take.
void settings_admin(const struct ox_config *c, struct ox_admin_limits *ret);
void settings_pulsar(const struct ox_config *c, struct ox_pulsar_config *ret);
// What the cache of recent entries may hold, in bytes.
uint64_t settings_cache_bytes(const struct ox_config *c);
// Fills the settings of moving storage (broker and default_uri are the caller's); strings are borrowed from the configuration.
void settings_storage(const struct ox_config *c, struct ox_storage_config *ret);
// The time limits of bundle transfers.
struct ox_ownership_settings settings_ownership(const struct ox_config *c);

#endif
