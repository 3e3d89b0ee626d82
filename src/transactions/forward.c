// forward.c - passes a request to the broker that runs its coordinator, and serves such requests.
#include "base/encoding/json.h"
#include "transactions/transactions_int.h"

static const char *const verbs[] = {[OX_TXN_CONNECT] = "connect",
                                    [OX_TXN_BEGIN] = "begin",
                                    [OX_TXN_ADD] = "add",
                                    [OX_TXN_COMMIT] = "commit",
                                    [OX_TXN_ABORT] = "abort"};

// Sets a member unless `text` is NULL. False if the text is not UTF-8.
static bool forward_set(json_t *object, const char *name, const char *text)
{
    return !text || json_object_set_new(object, name, json_string(text)) == 0;
}

void txn_forward(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *host,
                 const struct ox_txn_request *request)
{
    json_t *participants = json_array();
    json_auto_t *args =
        json_pack("{s:s, s:I, s:I, s:b, s:I, s:o}", "verb", verbs[request->verb], "most", (json_int_t)request->id.most,
                  "least", (json_int_t)request->id.least, "superuser", request->is_superuser, "timeoutMs",
                  (json_int_t)request->timeout_ms, "participants", participants);
    bool is_whole = forward_set(args, "role", request->role);
    for (size_t i = 0; is_whole && i < request->participant_count; i++) {
        const struct ox_txn_participant *p = &request->participants[i];
        json_t *item = json_object();
        is_whole = forward_set(item, "topic", p->topic) && forward_set(item, "subscription", p->subscription);
        json_array_append_new(participants, item);
    }
    if (is_whole)
        ox_peer_call_service(sh, call, host, &ox_txn_peer_service, sh, json_incref(args));
    else
        ox_op_complete(&call->op, OX_E_INVALID);
}

struct served {
    struct ox_peer_request *peer;
    struct ox_txn_request request;
    struct ox_txn_participant participants[];
};

static void forward_served(struct ox_op *op)
{
    struct served *s = CONTAINER_OF(op, struct served, request.op);
    s->peer->result = op->err ? NULL : json_integer(s->request.id.least);
    ox_op_finish(&s->peer->op, op->err == OX_E_NO_COORDINATOR ? OX_E_NOT_OWNER : op->err);
    ox_free(s);
}

// The other broker repeats a request whose answer was lost, so each counts as coming from a new connection.
static void forward_serve(void *context, struct ox_peer_request *peer, const json_t *args)
{
    struct ox_shard *sh = context;
    enum ox_txn_verb verb = OX_TXN_CONNECT;
    while (verb <= OX_TXN_ABORT && !ox_json_text_is(args, "verb", verbs[verb]))
        verb++;
    if (verb > OX_TXN_ABORT) {
        ox_op_finish(&peer->op, OX_E_INVALID);
        return;
    }
    const json_t *participants = json_object_get(args, "participants");
    struct served *s = ox_malloc(sizeof *s + json_array_size(participants) * sizeof *s->participants);
    s->peer = peer;
    s->request = (struct ox_txn_request){.verb = verb,
                                         .id = {ox_json_int(args, "most"), ox_json_int(args, "least")},
                                         .role = ox_json_text(args, "role"),
                                         .is_superuser = ox_json_true(args, "superuser"),
                                         .connection = ox_loop_random(sh->loop) | 1U,
                                         .timeout_ms = (uint64_t)ox_json_int(args, "timeoutMs"),
                                         .participants = s->participants,
                                         .participant_count = json_array_size(participants)};
    OX_JSON_EACH(participants, item)
        s->participants[item_index] = (struct ox_txn_participant){(char *)ox_json_text_or(item, "topic", ""),
                                                                  (char *)ox_json_text(item, "subscription")};
    ox_op_init(&s->request.op, sh->loop, forward_served, "transaction.serve");
    ox_txn_request(sh, &s->request);
}

const struct ox_peer_service ox_txn_peer_service = {"transaction", forward_serve};
