// assessment_test.c - judges a primary with two copies in every condition, and checks each assessment entry by entry.
#include "move/storage/loss/assessment.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define LEDGER 7
#define ENTRIES 3
#define ALL 7U // a set of entries has one bit for each
#define LOCATIONS 3U
#define HERE 1U // the named storage

static const struct condition {
    const char *name;
    unsigned readable;
    enum ox_err err; // of its proof
    enum { PLAIN, SILENT, SHORT, UNCLOSED, LONGER } trait;
} conditions[] = {
    {"intact", ALL, OX_OK, PLAIN},
    {"missing", 0, OX_E_NO_LEDGER, PLAIN},
    {"has 0", 1, OX_E_CORRUPT, PLAIN},
    {"has 1", 2, OX_E_CORRUPT, PLAIN},
    {"has 0 and 1", 3, OX_E_CORRUPT, PLAIN},
    {"has 2", 4, OX_E_CORRUPT, PLAIN},
    {"has 0 and 2", 5, OX_E_CORRUPT, PLAIN},
    {"has 1 and 2", 6, OX_E_CORRUPT, PLAIN},
    {"silent", 0, OX_E_TIMEOUT, SILENT},
    {"damaged, then silent", 2, OX_E_CORRUPT, SILENT},
    {"short", 3, OX_E_NO_ENTRY, SHORT},
    {"short and not closed", 3, OX_E_NO_ENTRY, UNCLOSED},
    {"damaged after its end", ALL, OX_E_CORRUPT, LONGER},
    {"wrong digest", ALL, OX_E_CHECKSUM, PLAIN},
};

struct situation {
    const struct condition *of[LOCATIONS];
    unsigned here;  // one bit for each location in the named storage
    unsigned known; // entries that were given up before
    enum ox_ml_kind kind;
    enum loss_rule rule;
    bool refused;
};

static void require(const struct situation *s, bool holds, const char *rule)
{
    if (!holds)
        fail_msg("%s: %s | %s | %s, here %u, known %u, kind %u, rule %u, refused %d", rule, s->of[0]->name,
                 s->of[1]->name, s->of[2]->name, s->here, s->known, s->kind, s->rule, s->refused);
}

static struct ox_gaps gaps_of(unsigned entries)
{
    struct ox_gaps gaps = {0};
    for (unsigned entry = 0; entry < ENTRIES; entry++)
        if (entries >> entry & 1U)
            ox_gaps_add(&gaps, (struct ox_gap){LEDGER, entry, entry});
    return gaps;
}

static unsigned lost_by(const struct loss_assessment *v)
{
    unsigned lost = v->ranges.count == 0 ? ALL : 0;
    for (unsigned entry = 0; entry < ENTRIES; entry++)
        lost |= ox_gaps_find(&v->ranges, (struct ox_pos){LEDGER, entry}) ? 1U << entry : 0;
    return v->steps & LOSS_STEP_GIVE_UP ? lost : 0;
}

// The entries that readers can get from a set of locations.
static unsigned served_by(const struct situation *s, unsigned locations)
{
    unsigned served = 0;
    for (unsigned i = 0; i < LOCATIONS; i++)
        served |= (locations >> i & 1U) && s->of[i]->err != OX_E_CHECKSUM ? s->of[i]->readable : 0;
    return served;
}

static struct loss_assessment judge(const struct situation *s)
{
    struct loss_exam exams[LOCATIONS] = {0};
    for (unsigned i = 0; i < LOCATIONS; i++) {
        const struct condition *c = s->of[i];
        struct loss_exam *e = &exams[i];
        e->proof.kind = s->kind;
        e->proof.where = (struct ox_location){s->here >> i & 1U ? HERE : HERE + 1 + i, LEDGER, LEDGER + i};
        e->proof.op.err = c->err;
        e->proof.health = c->err == OX_OK ? DATA_INTACT : c->err == OX_E_TIMEOUT ? DATA_UNREACHABLE : DATA_DAMAGED;
        e->entries = ENTRIES;
        e->whole = c->readable == 0;
        e->holes = gaps_of(e->whole ? 0 : ALL & ~c->readable);
        e->closed = !e->whole && c->trait != UNCLOSED;
        e->complete = e->closed && c->trait != SHORT;
        e->longer = c->trait == LONGER;
        e->failure.silent = c->trait == SILENT && !e->whole;
    }
    struct loss_facts facts = {exams, LOCATIONS, HERE, s->rule, gaps_of(s->known), s->refused};
    struct loss_assessment v = loss_judge(&facts);
    ox_gaps_fini(&facts.known);
    for (unsigned i = 0; i < LOCATIONS; i++)
        ox_gaps_fini(&exams[i].holes);
    return v;
}

static void check_safety(const struct situation *s, const struct loss_assessment *v)
{
    unsigned lost = lost_by(v), dropped = v->steps & (LOSS_STEP_DROP | LOSS_STEP_FORGET) ? s->here : 0;
    unsigned kept = s->known | (served_by(s, ALL & ~dropped) & ~lost);
    for (unsigned i = 0; i < LOCATIONS; i++) {
        const struct condition *c = s->of[i];
        bool is_here = s->here >> i & 1U;
        bool may_go = s->rule == LOSS_RULE_WHOLE && c->err != OX_OK && (is_here || c->trait == UNCLOSED);
        require(s, may_go || !(served_by(s, 1U << i) & ~kept), "an entry that can be read is kept");
        require(s, !lost || is_here || c->trait != SILENT, "a silent copy is waited for");
        require(s, lost != ALL || !c->readable || s->rule == LOSS_RULE_WHOLE, "a ledger with entries is not deleted");
    }
    require(s, !(v->steps & LOSS_STEPS_LOSING) || !s->refused || s->rule == LOSS_RULE_WHOLE, "a refusal is no loss");
    require(s, v->action < LOSS_LEFT_SILENT || !v->steps, "a ledger that is left does not change");
    require(s, !(v->steps & LOSS_STEP_DROP) || s->rule == LOSS_RULE_RELEASE, "only a release drops spares");
    require(s, !(v->steps & LOSS_STEP_PROMOTE) || !lost, "a damaged copy becomes primary only after its loss");
    if (v->steps & (LOSS_STEP_PROMOTE | LOSS_STEP_REPLACE))
        require(s, served_by(s, 1U << v->at) && s->of[v->at]->trait != UNCLOSED, "the new primary can serve");
}

static void check_progress(const struct situation *s, const struct loss_assessment *v)
{
    unsigned lost = lost_by(v), gone = lost | s->known;
    bool is_plain = !s->refused, is_removed = lost == ALL || (lost && s->kind == OX_ML_KIND_COMPACTED);
    for (unsigned i = 0; i < LOCATIONS; i++)
        is_plain &= s->of[i]->trait != SILENT && s->of[i]->trait != UNCLOSED && s->of[i]->err != OX_E_CHECKSUM;
    if ((s->here & 1U) && (v->steps || (is_plain && s->rule != LOSS_RULE_RELEASE)))
        require(s, (served_by(s, ALL) | gone) == ALL, "no hole stays hidden");
    if (s->rule != LOSS_RULE_RELEASE)
        return;
    if (v->steps && !is_removed) {
        require(s, (v->steps & LOSS_STEP_DROP) && !(s->here >> v->at & 1U), "a release leaves no reference");
        require(s, (served_by(s, 1U << v->at) | gone) == ALL, "a release leaves a primary with every entry");
    }
    for (unsigned i = 0; is_plain && served_by(s, s->here) == 0 && i < LOCATIONS; i++) {
        bool has_all = served_by(s, 1U << i) == served_by(s, ALL);
        bool is_heir = s->here & 1U ? has_all : i == 0 && (s->of[0]->readable | s->known) == ALL;
        require(s, !is_heir || v->steps, "a storage without entries is released");
    }
}

// Takes the lowest digit of a base from a number.
static unsigned take_digit(size_t *number, size_t base)
{
    size_t digit = *number % base;
    *number /= base;
    return (unsigned)digit;
}

static void test_a_primary_with_two_copies_in_every_condition(void **state)
{
    (void)state;
    unsigned actions = 0;
    for (size_t number = 0;; number++) {
        size_t rest = number;
        struct situation s = {0};
        for (unsigned i = 0; i < LOCATIONS; i++)
            s.of[i] = &conditions[take_digit(&rest, OX_COUNT(conditions))];
        s.here = 1 + take_digit(&rest, ALL);
        s.rule = take_digit(&rest, 3);
        s.refused = take_digit(&rest, 2);
        if (rest == 3)
            break;
        s.kind = rest == 0 ? OX_ML_KIND_COMPACTED : OX_ML_KIND_DATA;
        s.known = rest == 2 ? 4 : 0;
        struct loss_assessment v = judge(&s);
        check_safety(&s, &v);
        check_progress(&s, &v);
        actions |= 1U << v.action;
        ox_gaps_fini(&v.ranges);
    }
    assert_int_equal(actions, (2U << LOSS_LEFT_DAMAGED) - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_primary_with_two_copies_in_every_condition)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
