// throttle.c - the accounts of clients. An account is the time at which its quota will have paid for all bytes so far.
#include "kafka/quotas/throttle.h"

#include "auth/auth.h"
#include "base/encoding/digest.h"
#include "kafka/acl/acl.h"
#include "kafka/quotas/quotas_int.h"

#define CREDIT_NS ((int64_t)OX_SEC)                 // what a client can save up
#define MUTATION_CREDIT_NS ((int64_t)(11 * OX_SEC)) // as in Kafka: applications create their topics in one burst
#define DEBT_NS_MAX ((int64_t)(3600 * OX_SEC))      // more is forgiven
#define FETCH_AHEAD_NS ((int64_t)(100 * OX_MS))     // how far a response may overdraw, unless one batch is larger
#define TIME_DEBT_NS_MAX ((int64_t)(10 * OX_SEC))
#define TIME_WAIT_MS_MAX 1000    // heartbeats wait too, and must stay within their sessions
#define PERCENT_NS 1e7           // of each second
#define BROKERS_ADD_PARTITIONS 4 // the first version of that API that only brokers send
#define LOG_NS (60 * OX_SEC)

struct quota_use {
    uint64_t seed;         // of the ids of its accounts; a new one abandons them
    uint64_t log_after_ns; // 0 until it has throttled a client, which registers the metrics
    struct ox_metric requests, time_ms;
};

struct account {
    struct ox_map_node node;
    struct ox_link age;
    char id[OX_DIGEST_TEXT_BYTES]; // a digest, because a client id may have 32 KiB
    int64_t paid_ns;
    int64_t full_ns; // from then on it has its full credit
};

// What applies to one request.
struct charge {
    struct ox_kafka_request *r;
    struct ox_kafka_quotas *all;
    const char *user; // the one of the client's names that the quota has, or else its first
    const struct oxk_quota_record_quota *quota;
    struct quota_use *use;
    char id[OX_DIGEST_TEXT_BYTES];
    struct account *account; // NULL if the client has its full credit
    int64_t now_ns;
    int64_t debt_ns; // negative: credit
};

// ---- accounts

static struct account *account_oldest(struct ox_kafka_quotas *all)
{
    return CONTAINER_OR_NULL(ox_list_first(&all->by_age), struct account, age);
}

static void account_free(struct ox_kafka_quotas *all, struct account *a)
{
    ox_map_remove(&all->accounts, &a->node);
    ox_list_remove(&all->by_age, &a->age);
    ox_free(a);
}

// An account with its full credit says nothing. Each new one frees up to two of those, so that they do not pile up.
static struct account *account_new(const struct charge *c)
{
    struct ox_kafka_quotas *all = c->all;
    for (int i = 0; i < 2 && all->by_age.count && account_oldest(all)->full_ns <= c->now_ns; i++)
        account_free(all, account_oldest(all));
    if (all->by_age.count == OX_QUOTA_ACCOUNTS_MAX) {
        if (account_oldest(all)->paid_ns > c->now_ns)
            ox_log_limit(c->r->loop->log, "kafkaQuotaAccounts", OX_QUOTA_ACCOUNTS_MAX, "peer=%s", c->r->peer);
        account_free(all, account_oldest(all));
    }
    struct account *a = ox_malloc(sizeof *a);
    memcpy(a->id, c->id, sizeof a->id);
    ox_map_put_str(&all->accounts, &a->node, a->id);
    return a;
}

// ---- uses

static void label_add(struct ox_str *labels, const char *label, const char *name)
{
    ox_str_addf(labels, ",%s=\"", label);
    ox_metric_escape(labels, !name ? "" : *name ? name : "<default>");
    ox_str_adds(labels, "\"");
}

static void use_register(const struct charge *c)
{
    struct ox_metrics *metrics = c->r->server->shard->metrics;
    OX_CLEANUP(ox_str_fini)
    struct ox_str labels = {0};
    ox_str_addf(&labels, "quota=\"%s\"", ox_quota_key_names[c->quota->key]);
    label_add(&labels, "user", c->quota->user);
    label_add(&labels, "client_id", c->quota->client_id);
    ox_metric_init(&c->use->requests, metrics, OX_METRIC_COUNTER, "oxbow_kafka_throttled_requests_total",
                   "Kafka requests that a client quota has throttled.", labels.data);
    ox_metric_init(&c->use->time_ms, metrics, OX_METRIC_COUNTER, "oxbow_kafka_throttle_time_ms_total",
                   "Milliseconds that a client quota has told clients to wait.", labels.data);
}

// The metrics name only the quota, which may be a default.
static void use_log(const struct charge *c, int32_t wait_ms)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str user = {0}, client_id = {0};
    ox_log_quote(&user, ox_kafka_printf(c->r, "%.200s", c->user));
    ox_log_quote(&client_id, ox_kafka_printf(c->r, "%.200s", c->r->client_id));
    ox_info(c->r->loop->log, "kafka.quota.throttled", "quota=%s rate=%.15g wait_ms=%d peer=%s user=%s client_id=%s",
            ox_quota_key_names[c->quota->key], c->quota->rate, wait_ms, c->r->peer, user.data, client_id.data);
    c->use->log_after_ns = (uint64_t)c->now_ns + LOG_NS;
}

static void use_free(struct quota_use *use)
{
    if (use && use->log_after_ns) {
        ox_metric_fini(&use->requests);
        ox_metric_fini(&use->time_ms);
    }
    ox_free(use);
}

void quotas_set_record(struct ox_kafka_quotas *all, struct oxk_quota_record record)
{
    struct quota_use **uses = ox_calloc(record.n_quotas, sizeof(struct quota_use *));
    for (size_t i = 0; i < all->record.n_quotas; i++) {
        if (!all->uses[i])
            continue;
        const struct oxk_quota_record_quota *old = &all->record.quotas[i], *new = ox_quotas_find(&record, old);
        if (!new) {
            use_free(all->uses[i]);
            continue;
        }
        all->uses[i]->seed += !ox_quota_rates_equal(new, old);
        uses[new - record.quotas] = all->uses[i];
    }
    ox_free(all->uses);
    all->uses = uses;
    all->record = record;
    ox_kafka_unmute_all(&all->mutes); // a client whose quota is the same keeps its debt
}

void quotas_free_accounts(struct ox_kafka_quotas *all)
{
    for (size_t i = 0; i < all->record.n_quotas; i++)
        use_free(all->uses[i]);
    ox_free(all->uses);
    while (all->by_age.count)
        account_free(all, account_oldest(all));
}

// ---- charging

static int64_t charge_credit_ns(const struct charge *c)
{
    return c->quota->key == OX_QUOTA_MUTATION ? MUTATION_CREDIT_NS : CREDIT_NS;
}

// Clients share an account if they are alike in the parts that the quota's entity has.
static void charge_find_account(struct charge *c)
{
    struct ox_digest digest;
    ox_digest_init(&digest);
    ox_digest_add(&digest, &c->use->seed, sizeof c->use->seed);
    if (c->quota->user)
        ox_digest_add(&digest, c->user, strlen(c->user) + 1);
    if (c->quota->client_id)
        ox_digest_add(&digest, c->r->client_id, strlen(c->r->client_id));
    ox_digest_text(&digest, c->id);
    ox_digest_fini(&digest);
    c->account = CONTAINER_OR_NULL(ox_map_find_str(&c->all->accounts, c->id), struct account, node);
    c->now_ns = (int64_t)ox_now_ns(c->r->loop);
    c->debt_ns = c->account && c->account->full_ns > c->now_ns ? c->account->paid_ns - c->now_ns : -charge_credit_ns(c);
}

static struct ox_names request_names(const struct ox_kafka_request *r)
{
    return ox_names_of(r->server->shard->auth, r->who->role ? r->who->role : OX_ACL_ANONYMOUS, &r->who->certificate);
}

// False if no quota applies.
static bool charge_init(struct charge *c, struct ox_kafka_request *r, enum ox_quota_key key)
{
    struct ox_kafka_quotas *all = r->server->quotas;
    if (all->record.n_quotas == 0)
        return false;
    const struct ox_names names = request_names(r);
    *c = (struct charge){r, all, .quota = ox_quotas_resolve(&all->record, key, &names, r->client_id)};
    if (!c->quota)
        return false;
    c->user = c->quota->user && *c->quota->user ? c->quota->user : names.items[0];
    struct quota_use **use = &all->uses[c->quota - all->record.quotas];
    if (!*use) {
        *use = ox_malloc(sizeof **use);
        (*use)->seed = ox_loop_random(r->loop);
    }
    c->use = *use;
    charge_find_account(c);
    return true;
}

// The amount is in the unit of the rate, times a second.
static void charge_add(struct charge *c, double amount)
{
    double debt_ns = (double)c->debt_ns + amount * (double)OX_SEC / c->quota->rate;
    c->debt_ns = (int64_t)OX_MIN(debt_ns, (double)(c->quota->key == OX_QUOTA_TIME ? TIME_DEBT_NS_MAX : DEBT_NS_MAX));
    if (c->account)
        ox_list_remove(&c->all->by_age, &c->account->age);
    else
        c->account = account_new(c);
    ox_list_push_back(&c->all->by_age, &c->account->age);
    c->account->paid_ns = c->now_ns + c->debt_ns;
    c->account->full_ns = c->account->paid_ns + charge_credit_ns(c);
}

// Less than a millisecond stays on the account.
static int32_t charge_wait_ms(const struct charge *c)
{
    int32_t wait_ms = (int32_t)(OX_MAX(c->debt_ns, 0) / (int64_t)OX_MS);
    return c->quota->key == OX_QUOTA_TIME ? OX_MIN(wait_ms, TIME_WAIT_MS_MAX) : wait_ms;
}

// `told_ms` is the wait that has been counted for the same request, or 0.
static void charge_count(const struct charge *c, int32_t wait_ms, int32_t told_ms)
{
    if (!c->use->log_after_ns)
        use_register(c);
    if (c->use->log_after_ns <= (uint64_t)c->now_ns)
        use_log(c, wait_ms);
    c->use->requests.value += told_ms == 0;
    c->use->time_ms.value += wait_ms - told_ms;
}

static int32_t charge_enforce(const struct charge *c)
{
    int32_t wait_ms = charge_wait_ms(c);
    if (wait_ms == 0)
        return 0;
    ox_kafka_mute(&c->all->mutes, c->r, (uint64_t)wait_ms * OX_MS);
    if (c->quota->key == OX_QUOTA_FETCH)
        ox_kafka_grant_turn(c->r);
    charge_count(c, wait_ms, 0);
    return wait_ms;
}

int32_t ox_throttle_produce(struct ox_kafka_request *r)
{
    struct charge c;
    if (!charge_init(&c, r, OX_QUOTA_PRODUCE))
        return 0;
    charge_add(&c, (double)ox_kafka_request_bytes(r));
    return charge_enforce(&c);
}

// A consumer that has waited is served even if others have drawn on its account since. Else the fastest would get all.
int32_t ox_throttle_fetch(struct ox_kafka_request *r, size_t *ret_bytes_max)
{
    struct charge c;
    bool has_waited = ox_kafka_take_turn(r);
    if (!charge_init(&c, r, OX_QUOTA_FETCH)) {
        *ret_bytes_max = SIZE_MAX;
        return 0;
    }
    if (!has_waited && charge_wait_ms(&c))
        return charge_enforce(&c);
    double bytes = (double)(FETCH_AHEAD_NS - OX_MIN(c.debt_ns, 0)) / (double)OX_SEC * c.quota->rate;
    *ret_bytes_max = (size_t)OX_MIN(bytes + 1, (double)INT32_MAX);
    return 0;
}

bool ox_throttle_fetched(struct ox_kafka_request *r)
{
    struct charge c;
    if (!charge_init(&c, r, OX_QUOTA_FETCH))
        return false;
    charge_add(&c, (double)ox_kafka_response_bytes(r));
    return charge_wait_ms(&c) > 0;
}

// True if the client knows THROTTLING_QUOTA_EXCEEDED.
static bool request_can_be_refused(const struct ox_kafka_request *r)
{
    enum ox_kafka_api_key key = (enum ox_kafka_api_key)r->api->key;
    return r->version >= (key == OX_KAFKA_API_CREATE_TOPICS ? 6 : key == OX_KAFKA_API_DELETE_TOPICS ? 5 : 3);
}

// The topic that overdraws an account is served, or one with more partitions than the credit could never be.
bool ox_throttle_mutation(struct ox_kafka_request *r, uint32_t partitions, int32_t *wait_ms)
{
    struct charge c;
    if (!charge_init(&c, r, OX_QUOTA_MUTATION))
        return true;
    bool is_strict = request_can_be_refused(r), is_refused = is_strict && charge_wait_ms(&c);
    if (!is_refused)
        charge_add(&c, partitions);
    if (is_strict && !is_refused)
        return true;
    if (charge_wait_ms(&c) > *wait_ms) {
        charge_count(&c, charge_wait_ms(&c), *wait_ms);
        *wait_ms = charge_wait_ms(&c);
        if (!r->answered)
            ox_kafka_mute(&c.all->mutes, r, (uint64_t)*wait_ms * OX_MS);
    }
    return !is_refused;
}

bool ox_throttle_automatic_creation(struct ox_kafka_request *r, uint32_t partitions)
{
    struct charge c;
    if (!charge_init(&c, r, OX_QUOTA_MUTATION))
        return true;
    int32_t wait_ms = charge_wait_ms(&c);
    if (wait_ms)
        charge_count(&c, wait_ms, 0);
    else
        charge_add(&c, partitions);
    return wait_ms == 0;
}

// A login must end in time, and brokers call each other for the transactions of all users.
static bool request_is_exempt(const struct ox_kafka_request *r)
{
    enum ox_kafka_api_key key = (enum ox_kafka_api_key)r->api->key;
    return key == OX_KAFKA_API_API_VERSIONS || key == OX_KAFKA_API_SASL_HANDSHAKE ||
           key == OX_KAFKA_API_SASL_AUTHENTICATE || key == OX_KAFKA_API_WRITE_TXN_MARKERS ||
           (key == OX_KAFKA_API_ADD_PARTITIONS_TO_TXN && r->version >= BROKERS_ADD_PARTITIONS);
}

int32_t quotas_charge_time(struct ox_kafka_request *r, uint64_t time_ns)
{
    struct charge c;
    usage_add(&r->server->quotas->usage, ox_now_ns(r->loop), request_names(r).items[0], r->client_id,
              (struct usage_cost){time_ns, r->written_bytes, r->read_bytes});
    if (request_is_exempt(r) || !charge_init(&c, r, OX_QUOTA_TIME))
        return 0;
    charge_add(&c, (double)time_ns / PERCENT_NS);
    return charge_enforce(&c);
}
