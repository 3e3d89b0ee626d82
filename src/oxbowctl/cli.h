// cli.h - reading the command line by the table of verbs, and help.
#ifndef OXBOWCTL_CLI_H
#define OXBOWCTL_CLI_H

#include "oxbowctl/output/output.h"

// ---- args.c

// Reads the words behind the program's name. False: a message is printed, the status is CTL_USAGE. *ctl is to be given to ctl_fini in any case.
bool ctl_parse(struct ctl *ctl, int count, char *const *words);
// Frees what was read.
void ctl_fini(struct ctl *ctl);

// What may follow an unfinished command line.
struct ctl_partial {
    const char *option;              // the last word, if it is an option that lacks its value
    const struct ctl_word *argument; // the verb's next argument, or NULL
    bool is_valid;                   // there was no other mistake, and the connection options are loaded
};
// Like ctl_parse, but reads on after a mistake and stores no values of the verb.
struct ctl_partial ctl_parse_partial(struct ctl *ctl, int count, char *const *words);

// ---- complete.c

#define CTL_COMPLETE_FILES 3 // the exit status that tells the shell to offer file names
// Prints a line "CANDIDATE\tDESCRIPTION" for each completion of the last of at least one word. Returns the exit status.
int ctl_complete(struct ctl *ctl, int count, char *const *words);

// ---- help.c

// Prints help on standard output: of the verb, the noun or the program, as far as they are known.
void ctl_help(const struct ctl *ctl);

// ---- table.c

// All nouns, in the order of the overview.
const struct ctl_noun *ctl_nouns(size_t *ret_count);
// The commands that the program's help lists.
const struct ctl_help_line *ctl_overview(void);
// The options that every verb takes. The one after the last has no names.
const struct ctl_word *ctl_program_options(void);
// The noun of a name or alias, or NULL.
const struct ctl_noun *ctl_noun_find(const char *name);
// A noun's verb of a name or alias, or one of its `also`; or NULL. A verb "" is found by any name.
const struct ctl_row *ctl_row_find(const struct ctl_noun *noun, const char *name);
// True if the noun exists and has that verb.
bool ctl_has_verb(const char *noun_name, const char *verb);

#endif
