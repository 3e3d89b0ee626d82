// lifecycle.c - our objects have no tags, and any size. So a filter on tags excludes them, and one on sizes does not.
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "bucket/s3/s3.h"

// Google's lists of prefixes and suffixes, of which one entry must match.
struct alternatives {
    bool listed, matched;
};

struct rule {
    char id[OX_BUCKET_RULE_BYTES];
    bool enabled, expires, archives, prunes;
    bool foreign; // it matches none of our objects
    bool partial; // it spares some of our objects or versions
    struct alternatives prefixes, suffixes;
};

struct lifecycle {
    const char *prefix, *beginnings;
    struct rule rule;
    struct ox_bucket_signs signs;
};

// With the prefix "oxbow/" and the beginning "c/", the filters "oxbow/c" and "oxbow/c/1" both match some keys.
static bool lifecycle_matches_some(const struct lifecycle *l, const char *filter)
{
    if (!ox_starts_with(filter, l->prefix))
        return false;
    const char *rest = filter + strlen(l->prefix);
    for (struct ox_word word = {.at = l->beginnings}; ox_word_next(&word, " ");)
        if (strncmp(rest, word.at, OX_MIN(word.len, strlen(rest))) == 0)
            return true;
    return false;
}

// Google's rules have another form, also in its S3 API. Our objects are live, and have no custom time.
static void lifecycle_visit_google(struct lifecycle *l, const char *path, const char *text)
{
    struct rule *rule = &l->rule;
    if (ox_ends_with(path, "/Action/Delete"))
        rule->enabled = rule->expires = true;
    if (ox_ends_with(path, "/Condition"))
        rule->foreign |= rule->prefixes.listed != rule->prefixes.matched || rule->suffixes.listed != rule->suffixes.matched;
    if (!text[strspn(text, " \t\r\n")])
        return;
    rule->foreign |= strstr(path, "NoncurrentTime") || strstr(path, "CustomTime") ||
                     (ox_ends_with(path, "/IsLive") && strcasecmp(text, "false") == 0) ||
                     (ox_ends_with(path, "/NumberOfNewerVersions") && strcmp(text, "0") != 0);
    if (strstr(path, "/MatchesPrefix")) {
        rule->prefixes.listed = true;
        rule->prefixes.matched |= ox_starts_with(l->prefix, text) || lifecycle_matches_some(l, text);
    } else if (strstr(path, "/MatchesSuffix")) {
        rule->suffixes.listed = true;
        rule->suffixes.matched |= ox_bucket_key_valid(ox_skip_prefix(text, "/"));
    }
}

static void lifecycle_visit(void *ctx, const char *path, const char *text)
{
    struct lifecycle *l = ctx;
    struct rule *rule = &l->rule;
    bool is_set = *text && strcmp(text, "0") != 0;
    if (strstr(path, "/Rule/Action") || strstr(path, "/Rule/Condition")) {
        lifecycle_visit_google(l, path, text);
        return;
    }
    l->signs.rules_known = strcmp(path, "/LifecycleConfiguration") == 0;
    for (size_t i = 0; ox_ends_with(path, "/Rule/ID") && text[i] && i < sizeof rule->id - 1; i++)
        rule->id[i] = (char)(text[i] >= ' ' && text[i] <= '~' ? text[i] : '?');
    rule->enabled |= ox_ends_with(path, "/Rule/Status") && strcmp(text, "Enabled") == 0;
    rule->expires |= is_set && (ox_ends_with(path, "/Expiration/Days") || ox_ends_with(path, "/Expiration/Date"));
    rule->archives |= ox_ends_with(path, "/Transition/StorageClass") &&
                      (strcmp(text, "GLACIER") == 0 || strcmp(text, "DEEP_ARCHIVE") == 0);
    rule->prunes |= ox_ends_with(path, "/NoncurrentVersionExpiration/NoncurrentDays");
    rule->foreign |= *text && ox_ends_with(path, "/Tag/Key");
    rule->partial |=
        is_set && (strstr(path, "/ObjectSize") || ox_ends_with(path, "Expiration/NewerNoncurrentVersions"));
    if (ox_ends_with(path, "/Prefix") && !ox_starts_with(l->prefix, text)) {
        rule->partial = true;
        rule->foreign |= !lifecycle_matches_some(l, text);
    }
    if (!ox_ends_with(path, "/Rule"))
        return;
    if (rule->enabled && !rule->foreign) {
        if (rule->expires)
            memcpy(l->signs.rule, rule->id, sizeof rule->id);
        l->signs.expires |= rule->expires;
        l->signs.archives |= rule->archives;
        l->signs.prunes_versions |= rule->prunes && !rule->partial;
    }
    *rule = (struct rule){0};
}

struct ox_bucket_signs s3_lifecycle_read(struct ox_buf document, const char *prefix, const char *beginnings)
{
    struct lifecycle l = {.prefix = prefix, .beginnings = beginnings};
    return cloud_xml_walk(document, lifecycle_visit, &l) && l.signs.rules_known ? l.signs : (struct ox_bucket_signs){0};
}
