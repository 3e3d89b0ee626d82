// help.c - the help of the program, of a noun and of a verb.
#include <stdio.h>

#include "oxbowctl/cli.h"

// "-t, --time TIME", or "TOPIC (or --name)".
static void word_names(struct ox_str *out, const struct ctl_word *w)
{
    if (w->positional)
        ox_str_adds(out, w->name);
    if (w->positional && w->names)
        ox_str_adds(out, ", or ");
    for (const char *at = w->names; at && *at; at++)
        ox_str_addf(out, *at == ' ' ? ", " : "%c", *at);
    if (!w->positional && w->type != CTL_FLAG && *w->name && w->type != CTL_ENUM)
        ox_str_addf(out, " %s", w->name);
}

static void word_help(struct ctl_table *t, const struct ctl_word *w)
{
    struct ox_str names = {0}, help = {0};
    word_names(&names, w);
    ox_str_adds(&help, w->help);
    if (w->values)
        for (const char *at = w->values; *at; at++)
            ox_str_addf(&help, at == w->values ? " (%c" : *at == '|' ? ", " : "%c", *at);
    if (w->values)
        ox_str_adds(&help, ")");
    if (w->standard && w->type != CTL_FLAG)
        ox_str_addf(&help, " (default %s)", w->standard);
    if (w->required && !w->positional)
        ox_str_adds(&help, "; required");
    ctl_table_add(t, "%s", "");
    ctl_table_take(t, &names);
    ctl_table_take(t, &help);
}

static void row_help(const struct ctl *ctl)
{
    const struct ctl_row *row = ctl->row;
    struct ctl_table t = {.columns = 3};
    ctl_usage_print(ctl, stdout);
    printf("\n%s\n", row->summary);
    if (row->help)
        printf("%s\n", row->help);
    if (row->word_count)
        printf("\n");
    for (size_t i = 0; i < row->word_count; i++)
        word_help(&t, &row->words[i]);
    ctl_table_print(&t, stdout);
    if (row->aliases)
        printf("\naliases: %s\n", row->aliases);
    if (row->route_count) {
        printf("\nREST:");
        for (size_t i = 0; i < row->route_count; i++)
            printf("%s%s %s\n", i ? "      " : " ", row->routes[i].method, row->routes[i].path);
    }
    printf("\nexample: %s\n", row->example);
}

static void overview_print(const struct ctl_help_line *line)
{
    while (line->name) {
        struct ctl_table t = {.columns = 3};
        printf("\n");
        if (line->heading)
            printf("%s:\n", line->heading);
        do {
            ctl_table_add(&t, "%s", "");
            ctl_table_add(&t, "%s", line->name);
            ctl_table_add(&t, "%s", line->summary);
            line++;
        } while (line->name && !line->heading);
        ctl_table_print(&t, stdout);
    }
}

static void noun_help(const struct ctl *ctl)
{
    printf("usage: oxbowctl %s VERB ...\n\n%s\n", ctl->noun->noun, ctl->noun->about);
    overview_print(ctl->noun->overview);
    if (ctl->noun->also)
        printf("\nThe verbs of %s are also available under %s.\n", ctl->noun->also, ctl->noun->noun);
    printf("\n'oxbowctl %s VERB --help' shows the options and an example.\n", ctl->noun->noun);
}

static void program_help(void)
{
    printf("usage: oxbowctl [OPTION]... NOUN [VERB] ...\n");
    overview_print(ctl_overview());
    fputs("\nOptions:\n"
          "  --url, --admin-url URL     HTTP URL of the broker (default: OXBOWCTL_URL, or http://127.0.0.1:8080)\n"
          "  --service-url URL          broker service URL for produce and consume\n"
          "                             (default: discovered through --url, or pulsar://127.0.0.1:6650)\n"
          "  -o, --output FORMAT        table (default) or json\n"
          "  --request-timeout SECONDS  how long to wait for a response (default: 60)\n"
          "  --print-request            print the HTTP request instead of sending it\n"
          "  --version, -h, --help\n"
          "\n",
          stdout);
    ox_client_options_print(stdout);
    fputs("\n"
          "'oxbowctl NOUN --help' lists the verbs. 'oxbowctl NOUN VERB --help' shows the options and an example.\n"
          "Example: oxbowctl topics stats persistent://public/default/orders\n"
          "Exit status: 0 success, 1 failure, 2 usage error.\n",
          stdout);
}

void ctl_help(const struct ctl *ctl)
{
    if (ctl->row)
        row_help(ctl);
    else if (ctl->noun)
        noun_help(ctl);
    else
        program_help();
}
