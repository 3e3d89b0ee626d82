// anchor.c - writes and parses lists of anchors.
#include "mledger/anchor.h"

#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "mledger/format/chain.h"

struct ox_anchor ox_anchor_find(const char *list, int64_t upto)
{
    struct ox_anchor found = {0}, a;
    for (const char *at = list; at; at = *at ? at + 1 : NULL) {
        OX_CLEANUP(ox_free_ptr)
        char *pair = ox_strndup(at, strcspn(at, ","));
        if (ox_chain_parse_pair(pair, &a.ledger, &a.offset) && a.ledger > 0 && a.ledger <= upto && a.offset >= 0)
            found = a;
        at += strlen(pair);
    }
    return found;
}

char *ox_anchor_text(struct ox_anchor a)
{
    return ox_asprintf("%lld:%lld", (long long)a.ledger, (long long)a.offset);
}

struct ox_anchor ox_record_anchor(const struct ox_record *r)
{
    return ox_anchor_find(ox_record_find_property(r, OX_PROPERTY_ANCHORS), INT64_MAX);
}

void ox_record_add_anchor(struct ox_record *r, struct ox_anchor a)
{
    if (a.ledger == 0 || a.ledger <= ox_record_anchor(r).ledger)
        return;
    const char *older = ox_record_find_property(r, OX_PROPERTY_ANCHORS);
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_anchor_text(a), *list = older ? ox_asprintf("%s,%s", older, text) : NULL;
    ox_record_set_property(r, OX_PROPERTY_ANCHORS, list ? list : text);
}
