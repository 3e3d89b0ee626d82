// link.c - the old owner's connection to the new owner.
#include <string.h>

#include "pulsar/transfer/transfer_int.h"

static void link_ignore(struct conn_peer *peer, uint32_t type, struct ox_buf sub, struct ox_buf body)
{
    (void)peer, (void)type, (void)sub, (void)body;
}

static void link_lost(struct conn_peer *peer, enum ox_err err)
{
    (void)err;
    transfer_wake(CONTAINER_OF(peer, struct transfer, link.watch));
}

static void link_changed(struct ox_op *op)
{
    struct transfer *x = CONTAINER_OF(op, struct transfer, link.op);
    x->link.watch = (struct conn_peer){.consumer = true, .command = link_ignore, .lost = link_lost};
    if (link_conn(x))
        ox_client_conn_add_peer(link_conn(x), &x->link.watch, 0);
    transfer_wake(x);
}

static char *destination_dup_url(const struct transfer *x)
{
    bool secure = ox_credentials_secure(x->server->shard->owners.credentials);
    return ox_broker_dup_service_url(&x->handover->destination, NULL, secure);
}

static enum ox_err destination_address(const struct transfer *x, char **ret_host, uint16_t *ret_port)
{
    OX_CLEANUP(ox_free_ptr)
    char *url = destination_dup_url(x);
    return url ? ox_client_parse_url(url, ret_host, ret_port) : OX_E_INVALID;
}

void link_open(struct transfer *x)
{
    struct link *l = &x->link;
    OX_CLEANUP(ox_free_ptr)
    char *url = destination_dup_url(x);
    struct ox_client_config config = {
        .net = x->server->net, .service_url = url, .credentials = x->server->shard->owners.credentials};
    ox_op_init(&l->op, x->loop, link_changed, "transfer.link");
    if (destination_address(x, &l->host, &l->port) == OX_OK && ox_client_new(&config, &l->client) == OX_OK)
        ox_client_conn_get(l->client, &l->op, l->host, l->port);
}

struct conn *link_conn(const struct transfer *x)
{
    return x->link.client ? ox_client_conn_find(x->link.client, x->link.host, x->link.port) : NULL;
}

bool link_is_current(const struct transfer *x)
{
    OX_CLEANUP(ox_free_ptr)
    char *host = NULL;
    uint16_t port;
    return x->link.host && destination_address(x, &host, &port) == OX_OK && port == x->link.port &&
           strcmp(host, x->link.host) == 0;
}

bool link_close(struct transfer *x)
{
    struct link *l = &x->link;
    if (l->client && ox_op_pending(&l->op)) {
        ox_client_break(l->client);
        return false;
    }
    ox_client_conn_remove_peer(&l->watch);
    if (l->client)
        ox_client_close(l->client, &l->op);
    ox_free_ptr(&l->host);
    l->client = NULL;
    return !ox_op_pending(&l->op);
}

void link_request(struct transfer *x, struct client_request *r, Oxpb__BaseCommand__Type type,
                  const ProtobufCMessage *command, uint64_t *request_id)
{
    *request_id = ox_client_next_id(x->link.client);
    ox_client_conn_request(link_conn(x), r, *request_id, ox_command_pack_sub(type, command));
}

Oxpb__CommandOxbowTransfer link_command(struct group *g, Oxpb__CommandOxbowTransfer__Action action)
{
    Oxpb__CommandOxbowTransfer command = OXPB__COMMAND_OXBOW_TRANSFER__INIT;
    command.action = action;
    command.topics = &g->topic.full;
    command.n_topics = 1;
    command.name = g->subscription;
    return command;
}

void link_ask(struct transfer *x, struct client_request *r, Oxpb__CommandOxbowTransfer *command)
{
    link_request(x, r, TYPE(OXBOW_TRANSFER), &command->base, &command->request_id);
}
