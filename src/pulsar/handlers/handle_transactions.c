// handle_transactions.c - the commands that clients send to a coordinator, and that a coordinator sends to participants.
#include <string.h>

#include "base/encoding/crc32c.h"
#include "pulsar/handlers/handlers.h"
#include "transactions/transactions.h"

#define TYPE(name) OXPB__BASE_COMMAND__TYPE__##name
#define ID_OF(command) ((struct ox_txn_id){(int64_t)(command)->txnid_most_bits, (int64_t)(command)->txnid_least_bits})
#define TEXT_BYTES 512
#define PARTICIPANTS_MAX 1000U // in one command; clients send one

struct txn_command {
    struct request request;
    Oxpb__BaseCommand__Type response;
    struct ox_txn_request txn; // only its `op` and `id` are used for a participant
    char *role;
    struct ox_txn_participant *participants;
    size_t participant_cap;
};

// `text` is NULL for a success. Clients do not notice a plain ERROR in place of these responses.
static void command_respond(const struct txn_command *c, Oxpb__ServerError error, const char *text)
{
    if (c->response == TYPE(TC_CLIENT_CONNECT_RESPONSE)) {
        Oxpb__CommandTcClientConnectResponse a = OXPB__COMMAND_TC_CLIENT_CONNECT_RESPONSE__INIT;
        a.request_id = c->request.id;
        a.has_error = text != NULL;
        a.error = error;
        a.message = (char *)text;
        session_command(c->request.session, c->response, &a.base);
        return;
    }
    Oxpb__CommandEndTxnResponse a = OXPB__COMMAND_END_TXN_RESPONSE__INIT; // all the others have its fields
    a.request_id = c->request.id;
    a.has_txnid_most_bits = a.has_txnid_least_bits = true;
    a.txnid_most_bits = (uint64_t)c->txn.id.most;
    a.txnid_least_bits = (uint64_t)c->txn.id.least;
    a.has_error = text != NULL;
    a.error = error;
    a.message = (char *)text;
    session_command(c->request.session, c->response, &a.base);
}

static void command_finish(struct txn_command *c, Oxpb__ServerError error, const char *text)
{
    if (session_alive(c->request.session))
        command_respond(c, error, text);
    for (size_t i = 0; i < c->txn.participant_count; i++) {
        ox_free(c->participants[i].topic);
        ox_free(c->participants[i].subscription);
    }
    ox_free(c->participants);
    ox_free(c->role);
    request_free(&c->request);
}

static bool command_is_for_participant(const struct txn_command *c)
{
    return c->response == TYPE(END_TXN_ON_PARTITION_RESPONSE) || c->response == TYPE(END_TXN_ON_SUBSCRIPTION_RESPONSE);
}

// Pulsar's coordinator gives a transaction up after most errors of a participant, but retries a PersistenceError.
static void command_done(struct ox_op *op)
{
    struct txn_command *c = CONTAINER_OF(op, struct txn_command, txn.op);
    char text[TEXT_BYTES];
    if (op->err)
        error_text(text, sizeof text, op->err, NULL, c->txn.why);
    command_finish(c, command_is_for_participant(c) ? OXPB__SERVER_ERROR__PersistenceError : server_error(op->err),
                   op->err ? text : NULL);
}

// Returns NULL, after refusing the command, if it lacks a field, or needs a coordinator while transactions are off.
static struct txn_command *command_new(struct session *s, uint64_t request_id, Oxpb__BaseCommand__Type response,
                                       struct ox_txn_id id, bool is_whole)
{
    struct ox_shard *sh = s->server->shard;
    struct txn_command *c = request_new(s, sizeof *c, request_id);
    c->response = response;
    c->txn.id = id;
    ox_op_init(&c->txn.op, sh->loop, command_done, "transaction.command");
    bool is_served = sh->config.transactions || command_is_for_participant(c);
    if (is_served && is_whole)
        return c;
    command_finish(c, OXPB__SERVER_ERROR__NotAllowedError,
                   is_served ? "the command lacks its topic, or an action that is COMMIT or ABORT" : OX_TXN_DISABLED_TEXT);
    return NULL;
}

// The Go client looks a coordinator up again only after losing its connection, which also fails its requests in flight.
// Its requests therefore follow a coordinator that has moved.
static enum ox_err command_submit(struct txn_command *c, enum ox_txn_verb verb)
{
    if (!c)
        return OX_OK;
    const struct session *s = c->request.session;
    const struct ox_principal *who = &s->login.principal;
    c->txn.verb = verb;
    c->txn.role = c->role = who->role ? ox_strdup(who->role) : NULL;
    c->txn.is_superuser =
        ox_auth_decide(s->server->shard->auth, who, &(struct ox_auth_request){.action = OX_AUTH_SUPERUSER}, NULL);
    c->txn.connection = (uint64_t)ox_crc32c(0, s->peer, strlen(s->peer)) + 1;
    c->txn.forwards = s->size.library == LIBRARY_GO;
    c->txn.participants = c->participants;
    ox_txn_request(s->server->shard, &c->txn);
    return OX_OK;
}

// The coordinator will reach the participant as a superuser, so the client needs the permission to use it.
// Returns `c`, or NULL after refusing the command.
static struct txn_command *command_add(struct txn_command *c, const char *topic, const char *subscription)
{
    const struct session *s = c->request.session;
    if (c->txn.participant_count == PARTICIPANTS_MAX) {
        command_finish(c, OXPB__SERVER_ERROR__NotAllowedError, "one command may add at most 1,000 topics or subscriptions");
        return NULL;
    }
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    if (ox_topic_name_parse(&name, topic) != OX_OK || (subscription && strlen(subscription) > OX_CLIENT_NAME_BYTES_MAX)) {
        command_finish(c, OXPB__SERVER_ERROR__InvalidTopicName, "the name of the topic or the subscription is not valid");
        return NULL;
    }
    struct ox_auth_request use = {.action = subscription ? OX_AUTH_CONSUME : OX_AUTH_PRODUCE,
                                  .ns = name.ns,
                                  .topic = name.full,
                                  .subscription = subscription};
    if (!ox_auth_check(s->server->shard->auth, &s->login.principal, &use,
                       subscription ? "ADD_SUBSCRIPTION_TO_TXN" : "ADD_PARTITION_TO_TXN")) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_auth_refusal_dup(s->server->shard->auth, &s->login.principal, &use);
        command_finish(c, OXPB__SERVER_ERROR__AuthorizationError, text);
        return NULL;
    }
    struct ox_txn_participant added = {ox_strdup(topic), subscription ? ox_strdup(subscription) : NULL};
    *OX_APPEND(c->participants, c->txn.participant_count, c->participant_cap) = added;
    return c;
}

// One connection carries all decisions of a broker, so a topic that waits for its storage must not throttle it.
static enum ox_err command_apply(struct txn_command *c, struct ox_txn_participant participant, Oxpb__TxnAction action,
                                 int64_t low_water_mark)
{
    struct ox_txn_outcome outcome = {c->txn.id, action == OXPB__TXN_ACTION__COMMIT, low_water_mark};
    request_set_idle(&c->request);
    ox_txn_apply(c->request.session->server->shard, &c->txn.op, &participant, &outcome);
    return OX_OK;
}

// A missing action would read as COMMIT.
#define HAS_ACTION(m) \
    ((m)->has_txn_action && ((m)->txn_action == OXPB__TXN_ACTION__COMMIT || (m)->txn_action == OXPB__TXN_ACTION__ABORT))
#define LOW_WATER_MARK_OF(m) \
    ((m)->has_txnid_least_bits_of_low_watermark ? (int64_t)(m)->txnid_least_bits_of_low_watermark : -1)

enum ox_err handle_tc_client_connect(struct session *s, const void *command)
{
    const Oxpb__CommandTcClientConnectRequest *m = command;
    struct ox_txn_id id = {.most = (int64_t)m->tc_id};
    return command_submit(command_new(s, m->request_id, TYPE(TC_CLIENT_CONNECT_RESPONSE), id, true), OX_TXN_CONNECT);
}

enum ox_err handle_new_txn(struct session *s, const void *command)
{
    const Oxpb__CommandNewTxn *m = command;
    struct ox_txn_id id = {.most = (int64_t)m->tc_id};
    struct txn_command *c = command_new(s, m->request_id, TYPE(NEW_TXN_RESPONSE), id, true);
    if (c)
        c->txn.timeout_ms = field_at_least_zero(m->txn_ttl_seconds); // clients send milliseconds, despite the name
    return command_submit(c, OX_TXN_BEGIN);
}

enum ox_err handle_add_partition_to_txn(struct session *s, const void *command)
{
    const Oxpb__CommandAddPartitionToTxn *m = command;
    struct txn_command *c = command_new(s, m->request_id, TYPE(ADD_PARTITION_TO_TXN_RESPONSE), ID_OF(m), true);
    for (size_t i = 0; c && i < m->n_partitions; i++)
        c = command_add(c, m->partitions[i], NULL);
    return command_submit(c, OX_TXN_ADD);
}

enum ox_err handle_add_subscription_to_txn(struct session *s, const void *command)
{
    const Oxpb__CommandAddSubscriptionToTxn *m = command;
    struct txn_command *c = command_new(s, m->request_id, TYPE(ADD_SUBSCRIPTION_TO_TXN_RESPONSE), ID_OF(m), true);
    for (size_t i = 0; c && i < m->n_subscription; i++)
        c = command_add(c, m->subscription[i]->topic, m->subscription[i]->subscription);
    return command_submit(c, OX_TXN_ADD);
}

enum ox_err handle_end_txn(struct session *s, const void *command)
{
    const Oxpb__CommandEndTxn *m = command;
    struct txn_command *c = command_new(s, m->request_id, TYPE(END_TXN_RESPONSE), ID_OF(m), HAS_ACTION(m));
    return command_submit(c, m->txn_action == OXPB__TXN_ACTION__COMMIT ? OX_TXN_COMMIT : OX_TXN_ABORT);
}

enum ox_err handle_end_txn_on_partition(struct session *s, const void *command)
{
    const Oxpb__CommandEndTxnOnPartition *m = command;
    struct txn_command *c =
        command_new(s, m->request_id, TYPE(END_TXN_ON_PARTITION_RESPONSE), ID_OF(m), HAS_ACTION(m) && m->topic);
    if (!c)
        return OX_OK;
    return command_apply(c, (struct ox_txn_participant){.topic = m->topic}, m->txn_action, LOW_WATER_MARK_OF(m));
}

enum ox_err handle_end_txn_on_subscription(struct session *s, const void *command)
{
    const Oxpb__CommandEndTxnOnSubscription *m = command;
    struct txn_command *c =
        command_new(s, m->request_id, TYPE(END_TXN_ON_SUBSCRIPTION_RESPONSE), ID_OF(m), HAS_ACTION(m) && m->subscription);
    if (!c)
        return OX_OK;
    struct ox_txn_participant participant = {m->subscription->topic, m->subscription->subscription};
    return command_apply(c, participant, m->txn_action, LOW_WATER_MARK_OF(m));
}
