// import.c - oxbowctl registry import: passes that each read both registries, copy the difference and verify it.
#include "oxbowctl/registry/import.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "oxbowctl/registry/registry.h"

#define IMPORT_ID_MARGIN 100000 // ids that are left to the source, which may assign more at any time
#define IMPORT_REST_FACTOR 10   // --wait rests this many times as long as a pass took, to spare the source's quota
#define IMPORT_PROGRESS_VERSIONS 1000
#define IMPORT_POLL_US 500000
#define IMPORT_POLLS_MIN 4

struct import {
    const struct ctl *ctl;
    struct ctl_registry source, here;
    bool is_merge, waits, finishes, is_forced, is_dry;
    json_t *said; // the sentences that were printed, as keys
    bool has_reported;
};

struct pass {
    json_t *read; // the source's snapshot
    json_t *ours; // Oxbow's snapshot before the writes
    json_t *ids;  // those of the source, as keys
    struct import_plan plan;
    json_int_t version_count, highest_id;
    bool is_live; // Oxbow has schemas, and is not in IMPORT mode
    bool has_refused_config;
};

static void pass_fini(struct pass *pass)
{
    json_decref(pass->read);
    json_decref(pass->ours);
    json_decref(pass->ids);
    import_plan_fini(&pass->plan);
}

static bool import_is_sound(const struct import *im)
{
    return !im->source.why.len && !im->here.why.len;
}

static void import_say(struct import *im, const json_t *sentences)
{
    OX_JSON_EACH(sentences, sentence) {
        if (!json_object_get(im->said, json_string_value(sentence)))
            ctl_note("%s", json_string_value(sentence));
        json_object_set_new(im->said, json_string_value(sentence), json_true());
    }
}

static size_t import_count_changes(const struct import_plan *plan)
{
    return json_array_size(plan->versions) + json_array_size(plan->configs);
}

// ---- reading

// False if the id was there already.
static bool pass_add_id(struct pass *pass, json_int_t id)
{
    char key[24];
    snprintf(key, sizeof key, "%lld", id);
    return !json_object_get(pass->ids, key) && json_object_set_new(pass->ids, key, json_integer(id)) == 0;
}

// Each context has a highest id of its own.
static void pass_read_ids(struct import *im, struct pass *pass)
{
    json_auto_t *asked = json_object();
    OX_JSON_MEMBERS(pass->read, subject, entry)
        OX_JSON_MEMBERS(json_object_get(entry, "versions"), key, version) {
            json_int_t id = ox_json_int(version, "id");
            size_t context_len = (size_t)import_context_len(subject);
            pass_add_id(pass, id);
            pass->version_count++;
            pass->highest_id = OX_MAX(pass->highest_id, id);
            if (json_object_getn(asked, subject, context_len))
                continue;
            json_object_setn_new(asked, subject, context_len, json_true());
            json_auto_t *answer = ctl_registry_get(&im->source, subject, "/schemas/ids/%lld?fetchMaxId=true%s", id,
                                                   context_len ? "&subject={}" : "");
            pass->highest_id = OX_MAX(pass->highest_id, ox_json_int(answer, "maxId"));
        }
}

static void pass_read(struct import *im, struct pass *pass)
{
    json_auto_t *status = ctl_registry_get(&im->here, NULL, "/oxbow/status");
    if (status && !ox_json_text_is(status, "state", "new") && !ox_json_text_is(status, "state", "writer"))
        ctl_registry_fail(&im->here, "%s", ox_json_text_or(status, "reason", "Oxbow's registry is read-only"));
    if (!import_is_sound(im))
        return;
    pass->read = import_snapshot_read(&im->source, NULL);
    pass->ids = json_object();
    pass_read_ids(im, pass);
    if (!import_is_sound(im))
        return;
    pass->ours = import_snapshot_read(&im->here, pass->read);
    bool is_importing = ox_json_text_is(json_object_get(pass->ours, ""), "mode", "IMPORT");
    OX_JSON_MEMBERS(pass->ours, name, entry)
        pass->is_live |= !is_importing && json_object_get(entry, "versions");
    json_auto_t *wanted = json_deep_copy(pass->read);
    pass->plan = import_plan_new(wanted, pass->ours, im->is_merge);
}

// Most registries lack these routes, and a login that reads schemas need not be allowed to use them.
static void pass_allow_refusal(struct import *im, struct pass *pass)
{
    ctl_registry_allow_absent(&im->source);
    if (!im->source.why.len || im->source.status / 100 != 4 || im->source.status == 429)
        return;
    json_array_append_new(pass->plan.notes, json_sprintf("not checked: %s", im->source.why.data));
    ox_str_truncate(&im->source.why, 0);
}

// An association names the subject of a topic. Without one, a serializer takes TOPIC-key or TOPIC-value.
static void pass_read_associations(struct import *im, struct pass *pass)
{
    json_auto_t *all = ctl_registry_list(&im->source, NULL, "/associations/resources/-/-?resourceType=topic");
    pass_allow_refusal(im, pass);
    if (json_object_size(all))
        json_array_append_new(pass->plan.notes, json_string("the source's associations are not copied"));
    OX_JSON_MEMBERS(all, key, one) {
        const char *topic = ox_json_text_or(one, "resourceName", ""), *subject = ox_json_text_or(one, "subject", "");
        OX_CLEANUP(ox_free_ptr)
        char *usual = ox_asprintf("%s-%s", topic, ox_json_text_or(one, "associationType", "value"));
        if (strcmp(subject, usual) != 0)
            json_array_append_new(
                im->is_merge ? pass->plan.notes : pass->plan.objections,
                json_sprintf("the source associates the topic %s with %s, but serializers here would use %s", topic,
                             subject, usual));
    }
}

static void pass_read_exporters(struct import *im, struct pass *pass)
{
    json_auto_t *names = ctl_registry_get(&im->source, NULL, "/exporters");
    pass_allow_refusal(im, pass);
    OX_JSON_EACH(names, name)
        if (json_is_string(name))
            json_array_append_new(
                pass->plan.notes,
                json_sprintf("the source's exporter %s is not copied, so its destination gets no schemas from Oxbow",
                             json_string_value(name)));
}

static void pass_check(struct import *im, struct pass *pass)
{
    import_say(im, pass->plan.conflicts);
    if (json_array_size(pass->plan.conflicts))
        ctl_registry_fail(&im->here, "nothing was written, because of these conflicts");
    if (im->is_merge)
        return;
    if (pass->is_live && (import_count_changes(&pass->plan) || json_array_size(pass->plan.objections)))
        ctl_registry_fail(
            &im->here, "Oxbow's registry is in use, so nothing was written; add the missing schemas with --merge, or "
                       "first stop its registrations with 'oxbowctl registry set-mode IMPORT --force'");
    OX_JSON_MEMBERS(pass->ours, name, entry)
        if (*name && strcmp(name, IMPORT_ALL_CONTEXTS) != 0 && ox_json_text_is(entry, "mode", "READWRITE") &&
            json_array_size(pass->plan.objections) && !im->is_forced)
            ctl_registry_fail(&im->here,
                              "%s has the mode READWRITE in Oxbow, so it could take an id that the source assigns "
                              "too; run 'oxbowctl registry remove-mode' on it",
                              name);
}

// ---- writing

static void import_set_mode(struct import *im, const char *name, const char *mode)
{
    json_auto_t *body = json_pack("{s:s}", "mode", mode);
    ctl_registry_write(&im->here, "PUT", name, *name ? "/mode/{}?force=true" : "/mode?force=true", body);
}

// A PUT keeps the members that it does not name. Each is sent alone, so that a refused one does not take others along.
static void pass_write_config(struct import *im, struct pass *pass, const char *name)
{
    const char *path = *name ? "/config/{}" : "/config";
    ctl_registry_write(&im->here, "DELETE", name, path, NULL);
    ctl_registry_allow_absent(&im->here);
    OX_JSON_MEMBERS(json_object_get(json_object_get(pass->read, name), "config"), member, value) {
        if (im->here.why.len)
            return;
        json_auto_t *body = json_pack("{s:O}", member, value);
        ctl_registry_write(&im->here, "PUT", name, path, body);
        if (im->here.status != 422)
            continue;
        json_array_append_new(pass->plan.objections, ox_json_string(im->here.why.data));
        ox_str_truncate(&im->here.why, 0);
        pass->has_refused_config = true;
    }
}

static void pass_write(struct import *im, struct pass *pass)
{
    if (!im->is_merge && !pass->is_live && !im->has_reported) {
        import_set_mode(im, "", "IMPORT");
        import_set_mode(im, IMPORT_ALL_CONTEXTS, "IMPORT");
    }
    json_auto_t *reserved = json_pack("{s:I}", "id", pass->highest_id + IMPORT_ID_MARGIN);
    ctl_registry_write(&im->here, "POST", NULL, "/oxbow/reserve", reserved);
    OX_JSON_EACH(pass->plan.versions, version) {
        ctl_registry_write(&im->here, "POST", ox_json_text(version, "subject"), "/oxbow/import/{}", version);
        if (import_is_sound(im) && (version_index + 1) % IMPORT_PROGRESS_VERSIONS == 0)
            ctl_note("copied %zu of %zu versions", version_index + 1, json_array_size(pass->plan.versions));
    }
    OX_JSON_EACH(pass->plan.configs, name)
        pass_write_config(im, pass, json_string_value(name));
}

// The subjects' modes come last, because one that is READWRITE assigns ids. Contexts were READONLY for the cut-over.
static void pass_finish(struct import *im, const struct pass *pass)
{
    OX_JSON_MEMBERS(pass->read, name, entry) {
        const char *mode = name[import_context_len(name)] ? ox_json_text(entry, "mode") : NULL;
        if (mode)
            import_set_mode(im, name, mode);
        if (mode && strcmp(mode, "READWRITE") != 0)
            ctl_note("%s keeps its mode %s; 'oxbowctl registry remove-mode' ends that", name, mode);
    }
    ctl_registry_write(&im->here, "DELETE", IMPORT_ALL_CONTEXTS, "/mode/{}", NULL);
    import_set_mode(im, "", "READWRITE");
}

// ---- verifying

// Reads Oxbow again, and also fetches each id as a consumer does.
static void pass_verify(struct import *im, struct pass *pass)
{
    json_auto_t *ours = import_snapshot_read(&im->here, pass->read), *wanted = json_deep_copy(pass->read);
    OX_CLEANUP(import_plan_fini)
    struct import_plan left = import_plan_new(wanted, ours, im->is_merge);
    const char *config = pass->has_refused_config ? NULL : json_string_value(json_array_get(left.configs, 0));
    const char *name = ox_json_text_or(json_array_get(left.versions, 0), "subject", config);
    if (name)
        ctl_registry_fail(&im->here, "%s still differs from the source after the copy", *name ? name : "the global config");
    if (json_array_size(left.conflicts))
        ctl_registry_fail(&im->here, "%s", json_string_value(json_array_get(left.conflicts, 0)));
    OX_JSON_MEMBERS(wanted, subject, entry)
        OX_JSON_MEMBERS(json_object_get(entry, "versions"), key, version) {
            json_int_t id = ox_json_int(version, "id");
            json_auto_t *answer = ctl_registry_get(&im->here, subject, "/schemas/ids/%lld?subject={}", id);
            json_auto_t *content = import_content_new(answer);
            const char *guid = ox_json_text(version, "guid");
            if (!json_equal(content, json_object_get(version, "content")) || (guid && !ox_json_text_is(answer, "guid", guid)))
                ctl_registry_fail(&im->here, "id %lld (%s version %s) differs from the source after the copy", id,
                                  subject, key);
        }
}

static void pass_probe_id(struct import *im, struct pass *pass, json_int_t id)
{
    if (id < 1 || id > INT32_MAX || !pass_add_id(pass, id))
        return;
    json_auto_t *answer = ctl_registry_get(&im->source, NULL, "/schemas/ids/%lld", id);
    ctl_registry_allow_absent(&im->source);
    if (!answer && im->source.status != 403)
        return;
    ox_str_truncate(&im->source.why, 0);
    json_array_append_new(pass->plan.objections,
                          json_sprintf("the source may have id %lld, but lists no subject for it; "
                                       "use a login that may read all subjects",
                                       id));
}

// A source lists only the subjects that the login may read, so both ends of each gap in the ids are requested.
static void pass_confirm(struct import *im, struct pass *pass)
{
    json_auto_t *listed = json_copy(pass->ids);
    pass_probe_id(im, pass, 1);
    pass_probe_id(im, pass, pass->highest_id);
    OX_JSON_MEMBERS(listed, key, id) {
        pass_probe_id(im, pass, json_integer_value(id) - 1);
        pass_probe_id(im, pass, json_integer_value(id) + 1);
    }
    if (!pass->version_count)
        json_array_append_new(pass->plan.objections,
                              json_string("the source lists no schemas; check its address and login"));
    json_auto_t *again = import_snapshot_read(&im->source, NULL);
    if (!json_equal(again, pass->read))
        ctl_registry_fail(&im->source, "the source has changed during the comparison; repeat the command");
}

// ---- the command

static const char *pass_verdict(const struct import *im, bool is_complete, bool is_finished)
{
    if (im->is_dry)
        return "Nothing was written.";
    if (im->is_merge)
        return is_complete ? "The merge is complete: Oxbow serves every id of the source."
                           : "Oxbow serves every id that the source lists.";
    if (is_finished)
        return is_complete ? "The import is complete, and Oxbow assigns the ids now."
                           : "Oxbow assigns the ids now, despite the objections.";
    return is_complete ? "The copy is complete. Repeat the command with --finish to let Oxbow assign ids."
                       : "Oxbow stays in IMPORT mode, and assigns no ids until --finish succeeds.";
}

static void pass_report(struct import *im, const struct pass *pass, bool is_complete, bool is_finished)
{
    json_int_t changes = (json_int_t)import_count_changes(&pass->plan);
    import_say(im, pass->plan.notes);
    import_say(im, pass->plan.objections);
    if (im->has_reported && !changes && !is_complete)
        return;
    im->has_reported = true;
    if (!im->is_dry)
        ctl_registry_warn(im->ctl, false);
    json_auto_t *report = json_pack("{s:I, s:I, s:I, s:b, s:b, s:O}", "versions", pass->version_count, "changes",
                                    changes, "highestId", pass->highest_id, "complete", is_complete, "finished",
                                    is_finished, "objections", pass->plan.objections);
    if (im->ctl->json)
        ctl_print_json(report);
    else
        ctl_print_line("Versions at the source: %lld, highest id: %lld, changes: %lld. %s", pass->version_count,
                       pass->highest_id, changes, pass_verdict(im, is_complete, is_finished));
    ctl_flush();
}

// Returns true if nothing is left to wait for.
static bool pass_run(struct import *im, struct pass *pass)
{
    static void (*const steps[])(struct import *, struct pass *) = {
        pass_read, pass_read_associations, pass_read_exporters, pass_check, pass_write, pass_verify};
    for (size_t i = 0; i < OX_COUNT(steps) && import_is_sound(im) && !(im->is_dry && steps[i] == pass_write); i++)
        steps[i](im, pass);
    if (import_is_sound(im) && !im->is_dry && (im->is_forced || !json_array_size(pass->plan.objections)))
        pass_confirm(im, pass);
    bool is_complete = !im->is_dry && !json_array_size(pass->plan.objections);
    bool finishes = im->finishes && (is_complete || im->is_forced);
    bool was_finished = pass->is_live && ox_json_text_is(json_object_get(pass->ours, ""), "mode", "READWRITE");
    if (import_is_sound(im) && finishes && !was_finished)
        pass_finish(im, pass);
    if (import_is_sound(im))
        pass_report(im, pass, is_complete, finishes || was_finished);
    return import_is_sound(im) && (is_complete || finishes);
}

// Registrations are down from the moment at which the source becomes READONLY, so a new mode ends the rest.
static void import_rest(struct import *im, const char *mode, time_t seconds)
{
    time_t end = time(NULL) + seconds;
    for (int polls = 0; polls < IMPORT_POLLS_MIN || time(NULL) < end; polls++) {
        usleep(IMPORT_POLL_US);
        json_auto_t *answer = ctl_registry_get(&im->source, NULL, "/mode?defaultToGlobal=true");
        if (!ox_json_text_is(answer, "mode", mode))
            return;
    }
}

static int import_run(struct import *im)
{
    for (;;) {
        time_t start = time(NULL);
        OX_CLEANUP(pass_fini)
        struct pass pass = {0};
        if (pass_run(im, &pass))
            return CTL_DONE;
        const char *mode = ox_json_text(json_object_get(pass.read, ""), "mode");
        if (im->waits && mode && !import_mode_is_read_only(mode) && im->source.why.len && im->source.status == 404) {
            ctl_warn("%s; it may just have been deleted, so the source is read again", im->source.why.data);
            ox_str_truncate(&im->source.why, 0);
        }
        if (!import_is_sound(im))
            return ctl_fail("%s", im->source.why.len ? im->source.why.data : im->here.why.data);
        if (!im->waits && !im->finishes)
            return im->is_merge && !im->is_dry ? CTL_FAILED : CTL_DONE;
        if (!im->waits || !mode || import_mode_is_read_only(mode))
            return ctl_fail("Oxbow cannot replace the source yet; resolve the objections above, or override them with "
                            "--finish --force");
        import_rest(im, mode, IMPORT_REST_FACTOR * (time(NULL) - start));
    }
}

static const char *import_mistake(const struct import *im)
{
    if ((im->is_merge || im->is_dry) && (im->waits || im->finishes))
        return "--merge and --dry-run make one pass, so they exclude --wait and --finish";
    if (im->is_forced && (!im->finishes || im->waits))
        return "--force needs --finish, and excludes --wait";
    return im->ctl->print_request ? "an import sends many requests; use --dry-run instead of --print-request" : NULL;
}

int ctl_registry_import(struct ctl *ctl)
{
    OX_CLEANUP(import_source_fini)
    struct import_source source = {0};
    json_auto_t *said = json_object();
    struct import im = {.ctl = ctl,
                        .source = {.ctl = &source.ctl, .is_source = true},
                        .here = {.ctl = ctl},
                        .is_merge = ctl_flag(ctl, "--merge"),
                        .waits = ctl_flag(ctl, "--wait"),
                        .finishes = ctl_flag(ctl, "--finish"),
                        .is_forced = ctl_flag(ctl, "--force"),
                        .is_dry = ctl_flag(ctl, "--dry-run"),
                        .said = said};
    const char *mistake = import_mistake(&im);
    int status = mistake ? ctl_misuse(ctl, "%s", mistake) : import_source_init(&source, ctl);
    if (status == CTL_DONE)
        status = import_run(&im);
    ctl_registry_fini(&im.source);
    ctl_registry_fini(&im.here);
    return status;
}
