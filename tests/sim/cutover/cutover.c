// cutover.c - the set-up and the end of every run, and the course of a seed.
#include "cutover.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/encoding/json.h"
#include "cutover_int.h"

#define SEGMENT_BYTES (256U << 10)
#define BOTH_TOPICS "\"topics\":[\"a\",\"b\"]"
#define PATTERN "\"transactionalIds\":[\"t.*\"]"
#define SERVERS "\"bootstrap.servers\":\"source:9092\""
#define ATTEMPTS_MAX 6
#define SEEDS_PER_PLAIN_ONE 5 // which has no tenants
#define SEEDS_PER_PLANNED_ONE 3
#define SEEDS_FOR_ALL_OUTCOMES 20

uint64_t cutover_now(const struct cutover *run)
{
    return ox_sim_now(run->rig->sim);
}

void cutover_count(struct cutover *run, const char *what, int n)
{
    if (run->counts)
        json_object_set_new(run->counts, what, json_integer(ox_json_int(run->counts, what) + n));
}

void cutover_note(struct cutover *run, const char *format, ...)
{
    if (!run->rig->verbose || *run->rig->violation)
        return;
    va_list args;
    va_start(args, format);
    fprintf(stderr, "== %.3f ", (double)cutover_now(run) / 1e9);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
}

// ---- every run

struct cutover *cutover_new(uint64_t seed, size_t brokers, bool verbose)
{
    struct cutover *run = ox_malloc(sizeof *run);
    struct rig *r = run->rig = rig_new(seed, brokers);
    r->verbose = verbose;
    r->segment_bytes = SEGMENT_BYTES;
    run->source = rig_add_standalone(r, "source");
    ox_random_seed(&run->life.random, ~seed);
    run->transactions = true;
    run->n_producers = PRODUCERS;
    run->request_timeout_ns = 3 * OX_SEC;
    rig_set(r, "kafkaServicePort", "9092");
    rig_set(r, "storeReserveMB", "0");
    rig_set(r, "kafkaGroupInitialRebalanceDelayMs", "200");
    return run;
}

static void cutover_fill_source(struct cutover *run)
{
    struct oxk_create_topics_request_topic topics[] = {kafka_topic("a", TOPIC_PARTITIONS, false),
                                                       kafka_topic("b", TOPIC_PARTITIONS, false)};
    struct client admin = {.direct = true};
    client_open(&admin, run);
    while (client_must_ask(&admin, ROLES))
        kafka_create(&admin.kafka, topics, TOPICS);
    client_close(&admin);
    run->direct.client.direct = true;
    producer_start(&run->direct, run, true);
}

static void cutover_stop_direct(struct cutover *run)
{
    run->finishing = true;
    RIG_UNTIL(run->rig, producer_is_idle(&run->direct));
    producer_close(&run->direct);
    run->finishing = false;
}

static void cutover_create_mirror(struct cutover *run)
{
    OX_CLEANUP(ox_free_ptr)
    char *body = ox_asprintf("{\"config\":{" SERVERS "%s%s%s}}", run->life.copied_first ? "," LIVING_INCLUDE : "",
                             run->keeps_ids ? ",\"write.back.keep.producer.ids\":\"true\"" : "",
                             run->delays_commits ? ",\"write.back.commit.interval.ms\":\"150\"" : "");
    operator_insist(run, "PUT", "mirrors/" MIRROR, body);
}

void cutover_forward(struct cutover *run)
{
    struct rig *r = run->rig;
    rig_start(run->source);
    rig_start_all(r);
    RIG_UNTIL(r, rig_serving(run->source));
    faults_start(run);
    cutover_fill_source(run);
    life_start(run);
    cutover_create_mirror(run);
    operator_insist(run, "POST", "mirrors/" MIRROR "/add", "{" BOTH_TOPICS "}");
    rig_run(r, 500 * OX_MS);
    cutover_stop_direct(run);
    operator_insist(run, "POST", "mirrors/" MIRROR "/forward", "{" BOTH_TOPICS "}");
    if (run->transactions) {
        operator_insist(run, "POST", "mirrors/" MIRROR "/forward",
                        run->connects_by_use ? "{\"topics\":[\"a\"]," PATTERN "}" : "{" BOTH_TOPICS "," PATTERN "}");
        bool version_2 = rig_roll(r, 2) && !run->protocol_1;
        transactor_start(&run->transactor, run, version_2, rig_roll(r, 2) ? GROUP : "h");
    }
    for (int i = 0; i < run->n_producers; i++)
        producer_start(&run->producers[i], run, i < run->n_producers - 1);
    for (int i = 0; i < MEMBERS; i++)
        member_start(&run->members[i], run);
    life_forward(run);
    cutover_await_progress(run);
}

static void client_await_progress(struct client *c, unsigned from)
{
    RIG_UNTIL(c->run->rig, c->progress >= from + 2);
}

void cutover_await_progress(struct cutover *run)
{
    unsigned transactions = run->transactor.producer.client.progress, commits[MEMBERS];
    for (int i = 0; i < MEMBERS; i++)
        commits[i] = run->members[i].client.progress;
    const struct batch *batch = &run->batches[run->n_batches];
    for (unsigned written = 0; written != (1U << PARTITIONS) - 1 && !*run->rig->violation; batch++) {
        RIG_UNTIL(run->rig, batch->acknowledged_ns || (batch->producer && batch->transaction >= 0))
        {
        }
        written |= (unsigned)(batch->transaction < 0) << batch->partition;
    }
    run->transactor.producer.client.is_hurried = true; // at its usual pace, this wait is a fifth of a run
    if (run->transactions)
        client_await_progress(&run->transactor.producer.client, transactions);
    run->transactor.producer.client.is_hurried = false;
    for (int i = 0; i < MEMBERS; i++)
        client_await_progress(&run->members[i].client, commits[i]);
}

// Once everything is promoted, the clients must not need the source. The last transaction is sometimes left open.
void cutover_finish(struct cutover *run)
{
    struct rig *r = run->rig;
    faults_heal(run);
    life_finish(run);
    if (!run->removed && !run->demotes)
        operator_await_homes(run);
    if (run->promoted_ns[0] && run->promoted_ns[1] && !run->source_lost && rig_roll(r, 2))
        faults_lose_source(run);
    cutover_await_progress(run);
    run->finishing = true;
    bool abandons = !run->transactions || rig_roll(r, 8) == 0;
    RIG_UNTIL(r, abandons || run->transactor.step == TXN_BEGIN);
    producer_close(&run->transactor.producer);
    for (int i = 0; i < run->n_producers; i++) {
        RIG_UNTIL(r, producer_is_idle(&run->producers[i]) && !run->producers[i].error)
        {
        }
        producer_close(&run->producers[i]);
    }
    for (int i = 0; i < MEMBERS; i++)
        client_close(&run->members[i].client);
    if (run->in_doubt && !run->removed && !run->demotes && !(run->promoted_ns[0] && run->promoted_ns[1])) {
        rig_run(r, LATE_CALL_NS); // the description does not show a promotion that is still in its checks
        operator_await_homes(run);
    }
    if (!*r->violation)
        oracle_check(run);
}

bool cutover_free(struct cutover *run)
{
    run->rig->tick = NULL;
    if (*run->rig->violation || !rig_stop_all(run->rig))
        return false;
    ox_storage_call_fini(&run->storage);
    ox_http_call_fini(&run->rest);
    rig_free(run->rig);
    ox_free(run);
    return true;
}

// ---- a seed

void cutover_strike(struct cutover *run)
{
    struct rig *r = run->rig;
    int role = (int)rig_roll(r, ROLES + 3);
    enum fault fault = (enum fault)rig_roll(r, rig_roll(r, 2) ? FAULT_RESTART : FAULTS);
    uint64_t ns = faults_roll_time(run);
    if (role < ROLE_DRIVER && rig_roll(r, 6) == 0)
        faults_transfer(run, role);
    else
        faults_strike(run, faults_find(run, role < ROLES ? role : ROLE_DRIVER + role % 2), fault, ns);
}

// The fault comes before the promotion, at one of its crash points, or a moment after one.
static void seed_promote(struct cutover *run, bool loses_source)
{
    static const unsigned timeouts_ms[] = {100, 1000, 5000, 8000};
    struct rig *r = run->rig;
    int topic = (int)rig_roll(r, TOPICS);
    uint32_t plan = rig_roll(r, 8);
    const char *point = promotion_points[rig_roll(r, PROMOTION_POINTS)];
    topic = run->promoted_ns[topic] ? 1 - topic : topic;
    life_prepare_promotion(run);
    if (plan == 0) {
        cutover_strike(run);
        rig_run(r, faults_roll_time(run));
    }
    bool passed = operator_promote(run, topic, timeouts_ms[rig_roll(r, OX_COUNT(timeouts_ms))], point,
                                   plan <= 2 && plan ? OX_SIM_CRASH_MACHINE : OX_SIM_CRASH_NONE);
    if (plan >= 6)
        rig_run(r, rig_roll(r, 10 * OX_MS));
    if (loses_source)
        faults_lose_source(run);
    else if (passed && plan > 2)
        cutover_strike(run);
    if (operator_await(run, topic) != 200 && (loses_source || rig_roll(r, 2)))
        operator_await_homes(run);
}

// A topic whose promotion was committed before the source died needs no `remove`. A failover may lose what the tenant at
// the source has done, so the tenants end first.
static void seed_remove(struct cutover *run)
{
    if (run->life.active) {
        faults_heal(run);
        life_finish(run);
    }
    if (rig_roll(run->rig, 2))
        seed_promote(run, true);
    else
        faults_lose_source(run);
    rig_run(run->rig, faults_roll_time(run));
    operator_await_homes(run);
    run->removed = !run->promoted_ns[0] || !run->promoted_ns[1];
    if (run->removed)
        operator_insist(run, "POST", "mirrors/" MIRROR "/remove", "{\"allTopics\":true}");
    cutover_count(run, "removals", run->removed);
}

static bool seed_is_open(const struct cutover *run)
{
    return !(run->promoted_ns[0] && run->promoted_ns[1]) && !*run->rig->violation;
}

static void seed_run(struct cutover *run)
{
    struct rig *r = run->rig;
    run->transactions = rig_roll(r, 4);
    run->connects_by_use = rig_roll(r, 2);
    run->request_timeout_ns = (rig_roll(r, 2) ? 2 : 8) * OX_SEC;
    cutover_forward(run);
    run->actions = rig_roll(r, 1U << ACTIONS);
    r->meta_fault_rate = rig_roll(r, 4) ? 0 : 20;
    if (run->demotes) {
        demotion_seed(run);
        return;
    }
    bool removes = rig_roll(r, 6) == 0;
    for (uint32_t n = rig_roll(r, removes ? 2 : ATTEMPTS_MAX) + !removes; n > 0 && seed_is_open(run); n--) {
        rig_run(r, rig_roll(r, 4000) * OX_MS);
        seed_promote(run, false);
    }
    rig_run(r, rig_roll(r, 3000) * OX_MS);
    if (removes && seed_is_open(run)) {
        seed_remove(run);
    } else if (rig_roll(r, 4)) {
        faults_heal(run);
        life_settle(run);
        operator_promote_all(run);
        rig_run(r, run->life.active ? 2 * OX_SEC : 0);
    }
    cutover_finish(run);
}

static void seed_draw(struct cutover *run, uint64_t seed)
{
    struct rig *r = run->rig;
    rig_use_variant(r, variant_draw(seed, VARIANT_ALL | VARIANT_DELAY, 0));
    rig_set(r, "defaultNumberOfNamespaceBundles", rig_roll(r, 2) ? "4" : "16");
    unsigned delay_ms = variant_delay(r->variant, r->sim, run->source->node);
    run->n_producers += (int)rig_roll(r, PRODUCERS_MAX - PRODUCERS + 1);
    run->renews_producers = true;
    run->keeps_ids = run->writes_back && rig_roll(r, 5) == 0;
    run->delays_commits = run->writes_back && rig_roll(r, 4) == 0;
    cutover_note(run, "%d producers, and %u ms to the source", run->n_producers, delay_ms);
}

bool cutover_run(uint64_t seed, enum cutover_mode mode, bool verbose, json_t *counts, uint64_t *ret_hash)
{
    struct cutover *run = cutover_new(seed, 2 + seed % 2, verbose);
    run->counts = counts;
    run->writes_back = mode != MODE_PROMOTION;
    run->demotes = mode == MODE_DEMOTION;
    run->is_planned = (seed + mode) % SEEDS_PER_PLANNED_ONE == 0; // the modes would otherwise repeat each other
    seed_draw(run, seed);
    run->life.active = !run->writes_back && !run->is_planned && seed % SEEDS_PER_PLAIN_ONE != 0;
    run->life.copied_first = run->life.active && ox_random_below(&run->life.random, 2);
    cutover_count(run, mode == MODE_WRITE_BACK ? "seeds with write-back" : "seeds", 1);
    if (run->is_planned)
        planned_seed(run);
    else if (mode == MODE_WRITE_BACK)
        write_back_seed(run);
    else
        seed_run(run);
    *ret_hash = ox_sim_hash(run->rig->sim);
    if (cutover_free(run))
        return true;
    printf("seed %" PRIu64 ": %s\n", seed, run->rig->violation);
    return false;
}

bool cutover_report(json_t *counts, enum cutover_mode mode)
{
    static const char *const kinds[][3] = {{"promotions done", "promotions refused", "promotions interrupted"},
                                           {"demotions done", "demotions refused", "demotions interrupted"}};
    const char *const *outcomes = kinds[mode == MODE_DEMOTION];
    bool complete = true;
    json_dumpf(counts, stdout, JSON_SORT_KEYS | JSON_INDENT(2));
    putchar('\n');
    for (size_t i = 0; i < OX_COUNT(*kinds) && ox_json_int(counts, "seeds") >= SEEDS_FOR_ALL_OUTCOMES; i++) {
        if (!ox_json_int(counts, outcomes[i])) {
            printf("these seeds have no %s\n", outcomes[i]);
            complete = false;
        }
    }
    return complete;
}
