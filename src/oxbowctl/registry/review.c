// review.c - what an operator must know before Oxbow replaces another registry.
#include "oxbowctl/registry/client.h"
#include "oxbowctl/registry/registry.h"

static void review_say_level(const json_t *page)
{
    const char *level = ox_json_text_or(page, "compatibilityLevel", "");
    if (ox_json_true(page, "levelIsStored"))
        ctl_note("the schema registry's global compatibility level is %s", level);
    else
        ctl_warn("_schemas has no global compatibility level, so Oxbow assumes %s; if the old registry's GET /config "
                 "shows another, run 'oxbowctl registry set-compatibility' with it once Oxbow is the writer",
                 level);
}

// The first page, with the findings of all pages. NULL after a failure.
static json_t *review_read(struct ctl_registry *r)
{
    json_auto_t *all = ctl_registry_get(r, NULL, "/oxbow/review");
    for (json_int_t next = ox_json_int(all, "next"); next > 0;) {
        json_auto_t *page = ctl_registry_get(r, NULL, "/oxbow/review?offset=%lld", next);
        json_array_extend(json_object_get(all, "findings"), json_object_get(page, "findings"));
        next = ox_json_int(page, "next");
    }
    json_object_del(all, "next");
    return r->why.len ? NULL : json_incref(all);
}

static void review_say_findings(const json_t *review)
{
    OX_JSON_EACH(json_object_get(review, "findings"), f)
        ctl_warn("version %lld of %s (id %lld): %s", ox_json_int(f, "version"), ox_json_text_or(f, "subject", ""),
                 ox_json_int(f, "id"), ox_json_text_or(f, "message", ""));
}

void ctl_registry_warn(const struct ctl *ctl, bool names_level)
{
    OX_CLEANUP(ctl_registry_fini)
    struct ctl_registry r = {.ctl = ctl};
    json_auto_t *review = ctl->print_request ? NULL : review_read(&r);
    if (r.why.len && r.status != 501) // which says that the registry is off
        ctl_warn("the stored schemas were not reviewed: %s", r.why.data);
    if (names_level && ox_json_int(review, "versions") > 0)
        review_say_level(review);
    review_say_findings(review);
}

int ctl_registry_review(struct ctl *ctl)
{
    if (ctl->print_request)
        return ctl_row_ask_and_show(ctl);
    OX_CLEANUP(ctl_registry_fini)
    struct ctl_registry r = {.ctl = ctl};
    json_auto_t *review = review_read(&r);
    if (!review)
        return ctl_fail("%s", r.why.data);
    size_t count = json_array_size(json_object_get(review, "findings"));
    if (ctl->json) {
        ctl_print_json(review);
    } else {
        review_say_findings(review);
        ctl_print_line("versions: %lld, findings: %zu", ox_json_int(review, "versions"), count);
    }
    OX_JSON_EACH(json_object_get(review, "findings"), f)
        if (ox_json_true(f, "needsAction"))
            return CTL_FAILED;
    return CTL_DONE;
}
