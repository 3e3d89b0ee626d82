// say.c - results, warnings and errors, one line each.
#include <stdarg.h>
#include <stdio.h>

#include "base/log/printable.h"
#include "base/log/redact.h"
#include "base/mem.h"
#include "oxbowctl/output/output.h"

// Messages quote names that clients chose.
__attribute__((format(printf, 3, 0))) static void say(FILE *to, const char *prefix, const char *format, va_list args)
{
    struct ox_str text = {0};
    ox_str_addv(&text, format, args);
    if (to == stderr) // results, such as a new token, are printed whole
        ox_redact(&text);
    char *shown = ox_printable_dup(ox_str_get(&text));
    fprintf(to, "%s%s\n", prefix, shown);
    ox_free(shown);
    ox_str_fini(&text);
}

void ctl_print_line(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(stdout, "", format, args);
    va_end(args);
}

void ctl_note(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(stderr, "oxbowctl: ", format, args);
    va_end(args);
}

void ctl_warn(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(stderr, "oxbowctl: warning: ", format, args);
    va_end(args);
}

int ctl_fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(stderr, "oxbowctl: ", format, args);
    va_end(args);
    return CTL_FAILED;
}

bool ctl_flush(void)
{
    return fflush(stdout) == 0 && !ferror(stdout); // a failed fwrite drops its bytes, and the next fflush knows nothing of it
}

void ctl_synopsis(struct ox_str *out, const struct ctl_noun *noun, const struct ctl_row *row)
{
    ox_str_addf(out, "oxbowctl %s%s%s", noun->noun, *row->verb ? " " : "", row->verb);
    for (size_t i = 0; i < row->word_count; i++) {
        const struct ctl_word *w = &row->words[i];
        OX_CLEANUP(ox_free_ptr)
        char *label = ctl_word_label(w);
        const char *value = w->positional || w->type == CTL_FLAG ? "" : w->name;
        ox_str_addf(out, w->required ? " %s%s%s" : " [%s%s%s]", label, *value ? " " : "", value);
        if (w->many || w->type == CTL_MAP)
            ox_str_adds(out, "...");
    }
}

void ctl_usage_print(const struct ctl *ctl, FILE *to)
{
    struct ox_str line = {0};
    if (ctl->row)
        ctl_synopsis(&line, ctl->noun, ctl->row);
    else if (ctl->noun)
        ox_str_addf(&line, "oxbowctl %s VERB ...; 'oxbowctl %s --help' lists the verbs", ctl->noun->noun, ctl->noun->noun);
    else
        ox_str_adds(&line, "oxbowctl NOUN VERB ...; 'oxbowctl --help' lists the nouns");
    fprintf(to, "usage: %s\n", ox_str_get(&line));
    ox_str_fini(&line);
}

int ctl_misuse(const struct ctl *ctl, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(stderr, "oxbowctl: ", format, args);
    va_end(args);
    ctl_usage_print(ctl, stderr);
    return CTL_USAGE;
}
