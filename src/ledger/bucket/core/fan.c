// fan.c - runs many operations, a limited number at a time.
#include "ledger/bucket/core/fan.h"

static void fan_advance(struct bp_fan *fan)
{
    while (fan->err == OX_OK && fan->next < fan->count && fan->running < fan->width) {
        fan->running++;
        fan->start(fan, fan->next++);
    }
    if (fan->running == 0)
        ox_op_finish(&fan->op, fan->err);
}

void bp_fan_start(struct bp_fan *fan, size_t count, size_t width, void (*start)(struct bp_fan *fan, size_t item))
{
    OX_ASSERT(width > 0);
    *fan = (struct bp_fan){.op = fan->op, .start = start, .count = count, .width = width};
    ox_op_begin(&fan->op);
    fan_advance(fan);
}

void bp_fan_done(struct bp_fan *fan, enum ox_err err)
{
    OX_ASSERT(fan->running > 0);
    fan->running--;
    if (fan->err == OX_OK)
        fan->err = err;
    fan_advance(fan);
}
