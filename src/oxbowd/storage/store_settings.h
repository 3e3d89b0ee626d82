// store_settings.h - the settings that say where metadata and ledgers are stored, and how.
#ifndef OXBOWD_STORAGE_STORE_SETTINGS_H
#define OXBOWD_STORAGE_STORE_SETTINGS_H

#include "bucket/cloud.h"
#include "ledger/bookkeeper/bookkeeper.h"
#include "ledger/bucket/bucket_place.h"
#include "ledger/store/store.h"
#include "oxbowd/config/config.h"

// Fills the settings of the embedded store (directory and name are the caller's).
void settings_store(const struct ox_config *c, struct ox_store_config *ret);
// The settings of the BookKeeper client.
struct ox_bk_config settings_bookkeeper(const struct ox_config *c);
// The settings of a place in a bucket.
struct ox_bucket_place_config settings_bucket(const struct ox_config *c);
// Where the S3 client finds its credentials and authorities. The texts are borrowed from `c`.
struct ox_s3_options settings_cloud(const struct ox_config *c);
// The URL of the metadata store without its password, to be freed. The default is an embedded store in the data directory.
char *settings_metadata_url(const struct ox_config *c, const char *data_dir);
// The URI of the first storage, to be freed. Without a configured one it is /ledgers of a ZooKeeper metadata
// store, as in Pulsar, or else an embedded store in the data directory.
char *settings_storage_uri(const struct ox_config *c, const char *data_dir);
// The name of the setting that gives that URI, or NULL if it is a default.
const char *settings_storage_key(const struct ox_config *c);

#endif
