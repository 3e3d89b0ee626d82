// connect.c - turns the broker's settings into those of a ZooKeeper or PostgreSQL store.
#include "oxbowd/cluster/connect.h"

#include <string.h>

#include "metastore/postgres/postgres.h"
#include "metastore/url/metadata_url.h"
#include "metastore/zookeeper/zookeeper.h"

static void connect_zookeeper(struct ox_op *op, const struct metadata_connect *c, struct ox_meta **ret)
{
    struct ox_meta_zk_config config = {.url = c->url,
                                       .session_timeout_ms = ox_config_session_ms(c->config, NULL),
                                       .packet_bytes_max = (uint32_t)c->config->metadataStoreMaxPacketBytes,
                                       .create_chroot = true,
                                       .patient = c->patient,
                                       .canceled = c->canceled,
                                       .resume.id = c->resume.id,
                                       .why = c->why};
    memcpy(config.resume.password, c->resume.password, sizeof config.resume.password);
    ox_meta_zk_open(op->loop, op, &config, ret);
}

static void connect_postgres(struct ox_op *op, const struct metadata_connect *c, struct ox_meta **ret)
{
    struct ox_meta_pg_config config = {.url = c->url,
                                       .session_timeout_ms = ox_config_session_ms(c->config, c->restoring ? NULL : c->url),
                                       .open_ms = c->patient ? ox_config_session_ms(c->config, NULL) : 0,
                                       .restoring = c->restoring,
                                       .recovering = c->recovering,
                                       .has_evidence = c->evidence.exists,
                                       .ctx = c->evidence.ctx,
                                       .canceled = c->canceled,
                                       .predecessor = c->resume.id,
                                       .why = c->why};
    ox_meta_pg_open(op->loop, op, &config, ret);
}

void metadata_connect(struct ox_op *op, const struct metadata_connect *c, struct ox_meta **ret)
{
    if (!metadata_url_check_shared(c->url, c->why))
        ox_op_complete(op, OX_E_INVALID);
    else if (metadata_url_kind(c->url) == METADATA_POSTGRES)
        connect_postgres(op, c, ret);
    else
        connect_zookeeper(op, c, ret);
}

struct metadata_session metadata_session_of(struct ox_meta *store, const char *url)
{
    struct metadata_session session = {.id = store->session_id};
    if (metadata_url_kind(url) == METADATA_ZOOKEEPER) {
        struct ox_meta_zk_session zk = ox_meta_zk_session(store);
        memcpy(session.password, zk.password, sizeof session.password);
    }
    return session;
}
