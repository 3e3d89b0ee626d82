// fan.c - runs an operation for each of many items, a limited number at a time.
#include "io/fan.h"

// Starts items in a loop, so that those which end at once do not deepen the stack.
static void fan_advance(struct ox_fan *fan)
{
    fan->is_starting = true;
    while ((fan->err == OX_OK || fan->rule == OX_FAN_GO_ON) && fan->next < fan->count && fan->running < fan->width) {
        fan->running++;
        fan->start(fan, fan->next++);
    }
    fan->is_starting = false;
    if (fan->running == 0)
        ox_op_finish(&fan->op, fan->err);
}

void ox_fan_start(struct ox_fan *fan, size_t count, size_t width, enum ox_fan_rule rule,
                  void (*start)(struct ox_fan *fan, size_t item))
{
    OX_ASSERT(width > 0);
    *fan = (struct ox_fan){.op = fan->op, .start = start, .count = count, .width = width, .rule = rule};
    ox_op_begin(&fan->op);
    fan_advance(fan);
}

void ox_fan_done(struct ox_fan *fan, enum ox_err err)
{
    OX_ASSERT(fan->running > 0);
    fan->running--;
    if (fan->err == OX_OK)
        fan->err = err;
    if (!fan->is_starting)
        fan_advance(fan);
}
