// pulsar.c - takes namespaces from Pulsar or gives them back, and follows the moves of their bundles.
#include <string.h>

#include "base/encoding/properties.h"
#include "base/mem.h"
#include "base/text.h"
#include "io/disk/whole_file.h"
#include "oxbowctl/verbs/verbs.h"

#define STATUS_PATH "/admin/v2/pulsar/status"
#define MOVES_PATH "/admin/v2/ownership/moves"
#define CONFIG_BYTES_MAX (4U << 20)
#define WAIT_GOES_ON (-1)
#define WAIT_ASK_MS 10000
#define WAIT_SILENCE_SECONDS 120.0 // longer than the session of a dead leader
#define WAIT_LINE_SECONDS 5.0
#define WAIT_RECORD_SECONDS 2.0 // a move is recorded after it has ended
#define WAIT_BUNDLES_A_PAUSE 200U

// The bundles of the namespaces that a command waits for, as of one status. Strings are borrowed from it.
struct tally {
    size_t claimed, held, left, refused;
    size_t listed; // in the whole status
    bool settled;
    const char *changed; // a namespace whose claim is not what the command has made it
    struct trouble {
        const char *ns, *range, *problem;
    } one_refused, one_left; // each prefers a bundle with a problem of its own
};

struct wait {
    struct ctl *ctl;
    bool taking;
    json_t *names; // an object: the namespaces. NULL: all
    json_t *known; // an object: the moves and problems that were printed, or that predate the command
    size_t held_first, left;
    size_t moves;    // completed, and printed
    double pause_ms; // the longest of them
    double moved_at, said_at, silent_since;
};

static bool wait_covers(const struct wait *w, const char *ns)
{
    return !w->names || json_object_get(w->names, ns);
}

// True the first time that a text is seen.
static bool wait_is_news(struct wait *w, char *give_text)
{
    bool news = !json_object_get(w->known, give_text);
    json_object_set_new(w->known, give_text, json_true());
    ox_free(give_text);
    return news;
}

// ---- what a status means

static void tally_add_bundle(struct tally *t, const json_t *bundle, struct trouble trouble)
{
    bool held = ox_json_text_is(bundle, "side", "oxbow"), claimed = ox_json_true(bundle, "claimed");
    t->held += held;
    t->claimed += claimed;
    if (held == claimed && !ox_json_true(bundle, "moving"))
        return;
    t->left++;
    bool is_cause = trouble.problem && !ox_starts_with(trouble.problem, "it waits for ");
    if (ox_json_true(bundle, "refused") && (t->refused++ == 0 || is_cause))
        t->one_refused = trouble;
    if (!t->one_left.ns || (trouble.problem && !t->one_left.problem))
        t->one_left = trouble;
}

static struct tally tally_of(const struct wait *w, const json_t *status)
{
    struct tally t = {.settled = true};
    const json_t *namespaces = json_object_get(status, "namespaces");
    OX_JSON_MEMBERS(namespaces, ns, namespace) {
        const json_t *bundles = json_object_get(namespace, "bundles");
        t.listed += json_object_size(bundles);
        if (!wait_covers(w, ns))
            continue;
        t.settled &= ox_json_true(namespace, "settled");
        if (json_is_null(json_object_get(namespace, "claim")) == w->taking)
            t.changed = ns;
        OX_JSON_MEMBERS(bundles, range, bundle)
            tally_add_bundle(&t, bundle, (struct trouble){ns, range, ox_json_text(bundle, "problem")});
    }
    OX_JSON_MEMBERS(w->names, ns, unused)
        if (w->taking && !json_object_get(namespaces, ns))
            t.changed = ns;
    return t;
}

// ---- printing

static void wait_print_move(struct wait *w, const json_t *move)
{
    const char *bundle = ctl_text_of(move, "bundle");
    bool taken = ox_json_text_is(move, "kind", "take");
    double pause_ms = ox_json_number(move, "pauseMs");
    w->moves++;
    w->pause_ms = OX_MAX(w->pause_ms, taken && ox_json_text(move, "source") ? pause_ms : 0);
    w->said_at = ctl_now_seconds();
    if (taken && !ox_json_text(move, "source"))
        ctl_print_line("%s: taken by %s; it had no owner", bundle, ctl_text_of(move, "destination"));
    else if (taken)
        ctl_print_line("%s: %s -> %s, pause %.0f ms", bundle, ctl_text_of(move, "source"),
                       ctl_text_of(move, "destination"), pause_ms);
    else
        ctl_print_line("%s: released by %s in %.0f ms", bundle, ctl_text_of(move, "source"), ox_json_number(move, "totalMs"));
}

// The moves only add to the display, so a failure to read them is not reported.
static void wait_read_moves(struct wait *w, bool print)
{
    struct ctl_answer answer;
    bool answered = ctl_rest_send(w->ctl, &(struct ctl_ask){"GET", MOVES_PATH, .timeout_ms = WAIT_ASK_MS}, &answer);
    json_auto_t *moves = answered ? ctl_answer_json(&answer) : NULL;
    ctl_answer_fini(&answer);
    OX_JSON_EACH(moves, move) {
        const char *bundle = ctl_text_of(move, "bundle"), *slash = strrchr(bundle, '/');
        OX_CLEANUP(ox_free_ptr)
        char *ns = ox_strndup(bundle, slash ? (size_t)(slash - bundle) : 0);
        bool ours = ox_json_text_is(move, "kind", "take") || ox_json_text_is(move, "reason", "GiveBack");
        if (ours && ox_json_text_is(move, "outcome", "completed") &&
            wait_is_news(w, ox_asprintf("%s %lld", bundle, ox_json_int(move, "startedAt"))) && print && wait_covers(w, ns))
            wait_print_move(w, move);
    }
}

static void wait_print_problems(struct wait *w, const json_t *status)
{
    OX_JSON_MEMBERS(json_object_get(status, "namespaces"), ns, namespace) {
        OX_JSON_MEMBERS(json_object_get(namespace, "bundles"), range, bundle) {
            const char *problem = ox_json_text(bundle, "problem");
            if (problem && wait_covers(w, ns) && wait_is_news(w, ox_asprintf("%s/%s: %s", ns, range, problem)))
                ctl_print_line("%s/%s: %s: %s", ns, range,
                               ox_json_true(bundle, "refused") ? "refused" : "will try again", problem);
        }
    }
}

static void wait_print_progress(struct wait *w, const json_t *status, const struct tally *t)
{
    wait_read_moves(w, true);
    wait_print_problems(w, status);
    if (t->left && ctl_now_seconds() - w->said_at >= WAIT_LINE_SECONDS) {
        ctl_print_line("bundles left to move: %zu", t->left);
        w->said_at = ctl_now_seconds();
    }
    ctl_flush();
}

static int wait_print_end(struct wait *w, const json_t *status, const struct tally *t)
{
    if (w->ctl->json) {
        ctl_print_json(status);
        return CTL_DONE;
    }
    size_t moved = t->held > w->held_first ? t->held - w->held_first : w->held_first - t->held;
    for (double end = ctl_now_seconds() + WAIT_RECORD_SECONDS; w->moves < moved && ctl_now_seconds() < end;) {
        ctl_poll_pause();
        wait_read_moves(w, true);
    }
    OX_CLEANUP(ox_free_ptr)
    char *what = ctl_subject(w->ctl);
    if (!w->taking)
        ctl_print_line("%s: done; bundles given back: %zu", what, moved);
    else if (w->pause_ms > 0)
        ctl_print_line("%s: done; bundles on Oxbow: %zu; longest pause: %.0f ms", what, t->held, w->pause_ms);
    else
        ctl_print_line("%s: done; bundles on Oxbow: %zu", what, t->held);
    return CTL_DONE;
}

// ---- waiting

static int wait_fail_stalled(const struct wait *w, const json_t *status, const struct tally *t)
{
    const struct trouble *left = &t->one_left;
    const char *problem = left->problem ? left->problem : ox_json_text(status, "problem");
    OX_CLEANUP(ox_free_ptr)
    char *bundle = left->ns ? ox_asprintf("%s/%s", left->ns, left->range) : ctl_subject(w->ctl);
    return ctl_fail("%s has not moved for %lld s: %s; the guests keep trying, and `oxbowctl pulsar status` shows "
                    "their progress",
                    bundle, (long long)ctl_integer(w->ctl, "--timeout"), problem ? problem : "no error has been reported");
}

// Returns an exit status, or WAIT_GOES_ON.
static int wait_judge(struct wait *w, const json_t *status, const struct tally *t)
{
    int64_t timeout_s = ctl_integer(w->ctl, "--timeout");
    if (!ox_json_text_is(status, "phase", "guest"))
        return ctl_fail("guest mode has ended, so Oxbow serves every namespace");
    if (t->changed)
        return ctl_fail("%s was %s while this command waited", t->changed,
                        w->taking ? "given back or deleted" : "claimed again");
    if (t->settled)
        return wait_print_end(w, status, t);
    if (t->refused && t->refused == t->left)
        return ctl_fail("%s/%s stays on Pulsar: %s; refused bundles: %zu of %zu; remove the cause and take the "
                        "namespace again, or give it back",
                        t->one_refused.ns, t->one_refused.range,
                        t->one_refused.problem ? t->one_refused.problem : "it is refused", t->refused, t->claimed);
    if (t->left < w->left) { // the lowest count so far, because a bundle that keeps failing may go back and forth
        w->left = t->left;
        w->moved_at = ctl_now_seconds();
    }
    bool stalled = timeout_s >= 0 && ctl_now_seconds() - w->moved_at >= (double)timeout_s;
    return stalled ? wait_fail_stalled(w, status, t) : WAIT_GOES_ON;
}

// The leader, or the guest that redirects to it, may be restarting. Returns an exit status, or WAIT_GOES_ON.
static int wait_endure(struct wait *w, const struct ctl_answer *answer)
{
    double now = ctl_now_seconds();
    bool passing = answer->trouble || answer->status / 100 == 5;
    if (!passing || (w->silent_since > 0 && now - w->silent_since > WAIT_SILENCE_SECONDS))
        return ctl_answer_failed(w->ctl, answer, "the status of guest mode");
    if (w->silent_since <= 0) {
        json_auto_t *body = ctl_answer_json(answer);
        ctl_warn("%s; retrying for %.0f s",
                 answer->trouble ? answer->trouble : ox_json_text_or(body, "reason", "the broker is not ready"),
                 WAIT_SILENCE_SECONDS);
        w->silent_since = now;
    }
    w->moved_at = now;
    return WAIT_GOES_ON;
}

static int wait_look(struct wait *w, size_t *ret_listed)
{
    struct ctl_answer answer;
    bool answered = ctl_rest_send(w->ctl, &(struct ctl_ask){"GET", STATUS_PATH, .timeout_ms = WAIT_ASK_MS}, &answer);
    json_auto_t *status = answered && answer.status == 200 ? ctl_answer_json(&answer) : NULL;
    int exit_status = status ? WAIT_GOES_ON : wait_endure(w, &answer);
    ctl_answer_fini(&answer);
    if (!status)
        return exit_status;
    struct tally t = tally_of(w, status);
    *ret_listed = t.listed;
    w->silent_since = 0;
    if (!w->ctl->json)
        wait_print_progress(w, status, &t);
    return wait_judge(w, status, &t);
}

// `names` is an array, or NULL for all. `before` is the status before the request.
static int wait_run(struct wait *w, const json_t *names, const json_t *before)
{
    w->names = names ? json_object() : NULL;
    OX_JSON_EACH(names, name)
        json_object_set_new(w->names, json_string_value(name), json_true());
    w->held_first = tally_of(w, before).held;
    w->left = SIZE_MAX;
    w->moved_at = w->said_at = ctl_now_seconds();
    size_t listed = 0;
    int status;
    while ((status = wait_look(w, &listed)) == WAIT_GOES_ON)
        for (size_t i = 0; i <= listed / WAIT_BUNDLES_A_PAUSE; i++) // a long status costs the leader more
            ctl_poll_pause();
    json_decref(w->names);
    return status;
}

// ---- the verbs

static int take_print_answer(const struct ctl *ctl, const json_t *answer, bool waits)
{
    const json_t *claimed = json_object_get(answer, "claimed");
    if (ctl->json)
        ctl_print_json(answer);
    OX_JSON_MEMBERS(json_object_get(answer, "skipped"), ns, reason)
        ctl_warn("%s stays on Pulsar: %s", ns, json_string_value(reason));
    if (json_array_size(claimed) == 0)
        return ctl_fail("no namespace can move; `oxbowctl pulsar check` lists the remedies");
    OX_JSON_EACH(ctl->json ? NULL : claimed, ns)
        ctl_print_line("%s: claimed%s", json_string_value(ns), waits ? "" : "; `oxbowctl pulsar status` shows the moves");
    ctl_flush();
    return CTL_DONE;
}

static bool status_has_claim(const json_t *status, const json_t *names)
{
    OX_JSON_MEMBERS(json_object_get(status, "namespaces"), ns, namespace)
        if ((!names || ox_json_index(names, ns) >= 0) && !json_is_null(json_object_get(namespace, "claim")))
            return true;
    return false;
}

static int claims_change(struct ctl *ctl, bool taking)
{
    if (ctl->print_request)
        return ctl_row_ask_and_show(ctl);
    json_auto_t *known = json_object(), *before = NULL, *answer = NULL;
    struct wait w = {.ctl = ctl, .taking = taking, .known = known};
    bool waits = ctl_flag(ctl, "--wait");
    int status = ctl_get(ctl, STATUS_PATH, "the status of guest mode", &before);
    if (status == CTL_DONE && waits)
        wait_read_moves(&w, false);
    if (status == CTL_DONE)
        status = ctl_row_ask(ctl, &answer);
    if (status == CTL_DONE && taking)
        status = take_print_answer(ctl, answer, waits);
    if (status != CTL_DONE)
        return status;
    const json_t *names = taking ? json_object_get(answer, "claimed") : ctl_value(ctl, "NAMESPACE");
    if (!taking && !waits && !ctl->json && status_has_claim(before, names))
        puts("the bundles are returning to Pulsar; `oxbowctl pulsar status` shows the moves");
    return waits ? wait_run(&w, names, before) : CTL_DONE;
}

// An option that names a settings file of Pulsar's.
struct config {
    const char *option;
    const char *prefixes;  // of the settings to send; the others may hold secrets
    const char *complaint; // about a file that has none of them
};

static bool config_sends(const struct config *config, const char *key)
{
    for (struct ox_word w = {.at = config->prefixes}; ox_word_next(&w, " ");)
        if (strncmp(key, w.at, w.len) == 0)
            return true;
    return false;
}

// Replaces the option's path with the settings from that file.
static int config_load(const struct ctl *ctl, const struct config *config)
{
    json_t *option = ctl_value(ctl, config->option);
    if (!option)
        return CTL_DONE;
    const char *path = json_string_value(option);
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0}, why = {0};
    if (!ox_text_file_read(path, CONFIG_BYTES_MAX, OX_LATIN1, &text, &why))
        return ctl_fail("cannot read %s: %s", path, why.data);
    json_auto_t *settings = json_object();
    for (struct ox_properties p = {.text = ox_str_get(&text)}; ox_properties_next(&p);)
        if (p.value && config_sends(config, p.key))
            json_object_set_new(settings, p.key, ox_json_string(p.value));
    if (!json_object_size(settings))
        return ctl_fail("%s %s", path, config->complaint);
    OX_CLEANUP(ox_free_ptr)
    char *json = ctl_value_text(settings);
    json_string_set(option, json);
    return CTL_DONE;
}

// servicePort only tells a proxy's file with default lists from a wrong file.
static int configs_load(const struct ctl *ctl)
{
    static const struct config broker = {
        "--pulsar-config", "openID", "has no openID setting; --pulsar-config is needed only if Pulsar uses OpenID Connect"};
    static const struct config proxy = {
        "--proxy-config", "brokerProxyAllowed checkActiveBrokers tlsEnabledWithBroker servicePort",
        "has no servicePort or brokerProxyAllowed setting; --proxy-config needs the proxy's proxy.conf"};
    int status = config_load(ctl, &broker);
    return status == CTL_DONE ? config_load(ctl, &proxy) : status;
}

int ctl_pulsar_check(struct ctl *ctl)
{
    int status = configs_load(ctl);
    return status == CTL_DONE ? ctl_row_ask_and_show(ctl) : status;
}

int ctl_pulsar_take(struct ctl *ctl)
{
    int status = configs_load(ctl);
    return status == CTL_DONE ? claims_change(ctl, true) : status;
}

int ctl_pulsar_give_back(struct ctl *ctl)
{
    return claims_change(ctl, false);
}
