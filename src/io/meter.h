// meter.h - charges the loop's time to those who have caused the work.
//
//     struct ox_payer *previous = ox_meter_switch(meter, client);
//     handle(request);
//     ox_meter_switch(meter, previous);
//
// The client pays for `handle`, for the callbacks of the operations that it finishes, for those that they finish, and so
// on. The chain ends where it waits for I/O, a timer or the end of the loop iteration.
#ifndef IO_METER_H
#define IO_METER_H

#include "io/loop.h"

struct ox_meter;
struct ox_payer;

// A meter that charges nobody.
struct ox_meter *ox_meter_new(struct ox_loop *loop);
// Frees it, at the latest when the loop's ready queue is empty.
void ox_meter_free(struct ox_meter *meter);
// Charges `payer` from now on, or nobody for NULL. Returns the previous payer, to whom the caller must switch back before
// it returns to the loop. The caller's reference to `payer` must last until then.
struct ox_payer *ox_meter_switch(struct ox_meter *meter, struct ox_payer *payer);
// All that a payer has been charged up to this moment.
uint64_t ox_meter_read_ns(struct ox_meter *meter, const struct ox_payer *payer);

// A payer with one reference.
struct ox_payer *ox_payer_new(void);
// Releases a reference. NULL is allowed.
void ox_payer_unref(struct ox_payer *payer);

#endif
