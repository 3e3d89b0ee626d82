// complete.c - the candidates for the word that a shell completes. The scripts in packaging/completion quote them.
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/log/printable.h"
#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/cli.h"
#include "oxbowctl/requests/requests.h"

#define COMPLETE_SECONDS 2u
#define PERSISTENT "persistent://"

struct completion {
    struct ctl *ctl;
    const char *word;  // as typed so far
    const char *stem;  // the end of it that candidates must begin with
    struct ox_str out; // printed only when it is whole, because a shell inserts what all candidates have in common
};

static void complete_offer(struct completion *c, const char *text, const char *description)
{
    if (ox_starts_with(text, c->stem))
        ox_str_addf(&c->out, "%.*s%s\t%s\n", (int)(c->stem - c->word), c->word, text, description);
}

static void complete_offer_each(struct completion *c, const char *list, const char *description)
{
    for (struct ox_word w = {.at = list}; ox_word_next(&w, " |");) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_strndup(w.at, w.len);
        complete_offer(c, text, description);
    }
}

// ---- names from the broker

// Clients choose these names. None may control the terminal or become an option.
static void names_offer(struct completion *c, const char *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *shown = ox_printable_dup(name);
    if (*name && strcmp(shown, name) == 0 && (*name != '-' || *c->word))
        complete_offer(c, name, "");
}

// Offers the `member` of each row in the `list` of a search route. Its `after` is a name preceded by `scope`.
static bool names_search(struct completion *c, const char *route, const char *scope, const char *list, const char *member)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str path = {0};
    ox_str_addf(&path, "%s&search=", route);
    ox_percent_encode(&path, c->stem);
    for (size_t fixed = path.len;;) {
        json_auto_t *page = NULL;
        if (ctl_get(c->ctl, path.data, list, &page) != CTL_DONE)
            return false;
        const char *name = NULL;
        json_int_t left = ox_json_int(page, "total") - ox_json_int(page, "offset");
        OX_JSON_EACH(json_object_get(page, list), row) {
            name = ox_json_text_or(row, member, "");
            names_offer(c, name);
            left--;
        }
        if (!name || left <= 0 || strncmp(name, c->stem, strlen(c->stem)) > 0)
            return true;
        ox_str_truncate(&path, fixed);
        ox_str_adds(&path, "&after=");
        ox_percent_encode(&path, scope);
        ox_percent_encode(&path, name);
    }
}

static bool names_of_namespaces(struct completion *c, const char *suffix)
{
    json_auto_t *rows = NULL;
    int status = ctl_get(c->ctl, "/admin/v2/auth/namespaces", "namespaces", &rows);
    OX_JSON_EACH(rows, row) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("%s%s", ox_json_text_or(row, "name", ""), suffix);
        names_offer(c, name);
    }
    return status == CTL_DONE;
}

static bool names_in_namespace(struct completion *c, const char *namespace)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str route = {0}, scope = {0};
    ox_str_adds(&route, "/admin/v2/topic-search?limit=500&namespace=");
    ox_percent_encode(&route, namespace);
    ox_str_addf(&scope, "%s/", namespace);
    return names_search(c, route.data, scope.data, "topics", "name");
}

// A word that begins no topic of public/default may begin a namespace.
static bool names_of_topics(struct completion *c)
{
    if (!strchr(c->stem, '/') && !names_in_namespace(c, "public/default"))
        return false;
    c->stem = ox_skip_prefix(c->stem, PERSISTENT);
    const char *first = strchr(c->stem, '/'), *second = first ? strchr(first + 1, '/') : NULL;
    if (!second)
        return c->out.len > 0 || names_of_namespaces(c, "/");
    OX_CLEANUP(ox_free_ptr)
    char *namespace = ox_strndup(c->stem, (size_t)(second - c->stem));
    c->stem = second + 1;
    return names_in_namespace(c, namespace);
}

// ---- words from the table

static int complete_value(struct completion *c, const struct ctl_word *w, bool may_ask)
{
    bool good = true;
    if (w->values || w->type == CTL_BOOL)
        complete_offer_each(c, w->values ? w->values : "true false", "");
    else if (w->type == CTL_TOPIC || w->type == CTL_PLACE || ox_starts_with(w->name, "TOPIC"))
        good = may_ask && names_of_topics(c);
    else if (w->type == CTL_NAMESPACE)
        good = may_ask && names_of_namespaces(c, "");
    else if (strcmp(w->name, "GROUP") == 0 && w->names && strstr(w->names, "--group"))
        good = may_ask && names_search(c, "/admin/v2/kafka/group-search?limit=200", "", "groups", "group");
    else
        return CTL_COMPLETE_FILES;
    return good ? CTL_DONE : CTL_FAILED;
}

static void complete_option(struct completion *c)
{
    const struct ctl_row *row = c->ctl->row;
    for (size_t i = 0; row && i < row->word_count; i++)
        complete_offer_each(c, row->words[i].names, row->words[i].help);
    for (const struct ctl_word *w = ctl_program_options(); *c->word && w->names; w++)
        complete_offer_each(c, w->names, w->help);
}

static void complete_command(struct completion *c)
{
    size_t count;
    const struct ctl_noun *nouns = ctl_nouns(&count), *noun = c->ctl->noun;
    for (size_t i = 0; !noun && i < count; i++)
        complete_offer(c, nouns[i].noun, nouns[i].about);
    for (const struct ctl_noun *n = noun; n; n = n->also ? ctl_noun_find(n->also) : NULL)
        for (size_t i = 0; i < n->row_count; i++)
            if (ctl_row_find(noun, n->rows[i].verb) == &n->rows[i])
                complete_offer(c, n->rows[i].verb, n->rows[i].summary);
}

// The option that a word such as "--group" or "--group=a" names, if it takes a value.
static const struct ctl_word *complete_find_option(const struct ctl_row *row, const char *word)
{
    size_t len = strcspn(word, "=");
    for (size_t i = 0; row && i < row->word_count; i++)
        if (ox_words_have(row->words[i].names, " ", word, len))
            return row->words[i].type == CTL_FLAG ? NULL : &row->words[i];
    for (const struct ctl_word *w = ctl_program_options(); w->names; w++)
        if (w->type != CTL_FLAG && ox_words_have(w->names, " ", word, len))
            return w;
    return NULL;
}

static int complete_word(struct completion *c, const struct ctl_partial *line)
{
    const struct ctl_word *w = line->argument;
    if (line->option) {
        w = complete_find_option(c->ctl->row, line->option);
    } else if (*c->word == '-') {
        const char *equals = strchr(c->word, '=');
        w = equals ? complete_find_option(c->ctl->row, c->word) : NULL;
        c->stem = w ? equals + 1 : c->word;
    }
    if (w)
        return complete_value(c, w, line->is_valid && !c->ctl->only_service_url);
    if (c->ctl->row || *c->word == '-')
        complete_option(c);
    else
        complete_command(c);
    return CTL_DONE;
}

static void complete_give_up(int signo)
{
    (void)signo;
    _exit(CTL_FAILED);
}

// One alarm covers everything that can block: files with credentials, name resolution, redirects and all pages.
int ctl_complete(struct ctl *ctl, int count, char *const *words)
{
    signal(SIGALRM, complete_give_up);
    alarm(COMPLETE_SECONDS);
    struct ctl_partial line = ctl_parse_partial(ctl, count - 1, words);
    if (ctl->timeout_ms)
        alarm((unsigned)(ctl->timeout_ms / 1000));
    ctl->print_request = false;
    struct completion c = {.ctl = ctl, .word = words[count - 1], .stem = words[count - 1]};
    int status = complete_word(&c, &line);
    alarm(0);
    if (status == CTL_DONE)
        fputs(ox_str_get(&c.out), stdout);
    ox_str_fini(&c.out);
    return status;
}
