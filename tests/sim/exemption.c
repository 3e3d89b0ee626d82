// exemption.c - keeps the counts in memory that all jobs of a run share.
#include "exemption.h"

#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>

#include "base/assert.h"

static const struct {
    enum oracle oracle;
    const char *name, *text;
} exemption_table[EXEMPTION_COUNT] = {
#define X(oracle, name, text, ...) {ORACLE_##oracle, #name, text},
#include "exemptions.def"
#undef X
};

static atomic_ulong *exemption_uses; // NULL in a program that prints no counts
static bool exemption_paused;

bool exempt(enum exemption which, bool applies)
{
    if (applies && exemption_uses && !exemption_paused)
        atomic_fetch_add(&exemption_uses[which], 1);
    return applies;
}

void exemptions_start(void)
{
    OX_ASSERT(!exemption_uses);
    exemption_uses =
        mmap(NULL, EXEMPTION_COUNT * sizeof *exemption_uses, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    OX_ASSERT(exemption_uses != MAP_FAILED);
}

void exemptions_pause(bool paused)
{
    exemption_paused = paused;
}

void exemptions_print(unsigned oracles)
{
    puts("uses of each exemption:");
    for (size_t i = 0; i < EXEMPTION_COUNT; i++)
        if (exemption_table[i].oracle & oracles)
            printf("%8lu %-17s %s\n", atomic_load(&exemption_uses[i]), exemption_table[i].name, exemption_table[i].text);
}
