// egress.h - one budget for the memory of all messages on their way to consumers, whatever their protocol.
//
// A reader reserves memory before it reads, and an outlet counts what a connection has not sent yet. When memory runs
// short, reservations are small. When it is used up, they wait in turn, and connections that take nothing are closed.
//
// A read may hang, so the readers that wait for one store get at most half of what the other stores leave. A further one
// gives its memory back and waits in that store's queue, where it delays no reader of another store or of the cache.
#ifndef IO_NET_EGRESS_H
#define IO_NET_EGRESS_H

#include "io/net/stream.h"

#define OX_EGRESS_STORES 16U
#define OX_EGRESS_ANY_STORE 0U      // for a wait for another job, which may read from any store
#define OX_OUTLET_BYTES (64U << 10) // so many unsent bytes of a connection are not counted

struct ox_egress {
    uint64_t bytes_max;                          // public
    uint64_t bytes;                              // read-only: of all reservations and outlets
    size_t waiting;                              // read-only: reservations in the queues
    uint64_t unsent_bytes;                       // private: of the outlets
    uint64_t reading_bytes;                      // private: of the reservations that count against any store
    uint64_t store_bytes[OX_EGRESS_STORES];      // private: of those that count against each
    struct ox_list queues[OX_EGRESS_STORES + 1]; // private: one for each store, and the last for memory alone
    uint64_t turns;                              // private: the last reservation's `turn`
    struct ox_list outlets;                      // private: those that have bytes
    struct ox_timer check;                       // private: runs while memory is used up
};

// The memory for messages on their way to consumers. A budget gets three quarters, and the rest is for reading ahead.
// It may read small files.
uint64_t ox_egress_memory(struct ox_loop *loop);
// Prepares a budget.
void ox_egress_init(struct ox_egress *e, struct ox_loop *loop);
// Ends a budget. All reservations and outlets must have been released (asserted).
void ox_egress_fini(struct ox_egress *e);
// The last third is for small reservations, so that a few slow clients make nobody wait.
static inline uint64_t ox_egress_ample_bytes(const struct ox_egress *e)
{
    return e->bytes_max / 3 * 2;
}
// True while connections should queue no more than OX_OUTLET_BYTES.
static inline bool ox_egress_is_short(const struct ox_egress *e)
{
    return e->unsent_bytes + e->reading_bytes >= ox_egress_ample_bytes(e);
}
// The number of the store for a ledger's place. Only a broker with very many places gives some the same number.
static inline unsigned ox_egress_store(uint32_t place)
{
    return 1 + place % (OX_EGRESS_STORES - 1);
}

// The memory of one reader, who may run several reads within it. Zero it and set `granted`.
struct ox_reservation {
    // public: the wait is over. It is called inside other calls of this header, so it may only start asynchronous work.
    void (*granted)(struct ox_reservation *r);
    size_t bytes;                    // read-only: what it has reserved
    bool refused;                    // read-only: a check or an enter has failed since it got them
    uint8_t queue;                   // private: the one that it is in, or will be in after a refusal
    uint16_t stores;                 // private: a bit for each that it counts against
    uint8_t reads[OX_EGRESS_STORES]; // private: running at each store
    struct ox_egress *egress;        // private
    size_t least, wanted;            // private
    uint64_t turn;                   // private: orders the reservations of all queues
    struct ox_link link;             // private
};

// Reserves between `least` and `wanted` bytes; `r` must have none. If it returns false, `granted` is called instead,
// possibly at once.
bool ox_reservation_take(struct ox_reservation *r, struct ox_egress *e, size_t least, size_t wanted);
// Gives its bytes back, or ends its wait. No effect if it has neither. It must have left all stores (asserted).
void ox_reservation_release(struct ox_reservation *r);
// Gives a refused reservation's bytes back, and waits for `granted` likewise. A store that refused it then admits it.
void ox_reservation_retry(struct ox_reservation *r);
// True between a failed ox_reservation_take or an ox_reservation_retry, and `granted`.
static inline bool ox_reservation_waits(const struct ox_reservation *r)
{
    return ox_link_linked(&r->link);
}

// Call before each read. If it returns false, others have taken far more than they reserved, and the read must end with
// BUSY. NULL always passes.
bool ox_reservation_check(struct ox_reservation *r);
// Call with the size of a read's result, whose last entry may exceed any limit. The reservation grows to that size. NULL is
// allowed.
void ox_reservation_cover(struct ox_reservation *r, size_t bytes);
// True if ox_reservation_enter would succeed.
bool ox_reservation_may_enter(const struct ox_reservation *r, unsigned store);
// Call before a read waits for a store. If it returns false, the read must end with BUSY. NULL always enters.
bool ox_reservation_enter(struct ox_reservation *r, unsigned store);
// Call after that wait. NULL is allowed.
void ox_reservation_leave(struct ox_reservation *r, unsigned store);

// The unsent bytes of a connection.
struct ox_outlet {
    struct ox_egress *egress; // read-only
    struct ox_stream *stream; // private: NULL once it has closed
    size_t bytes;             // read-only: as last counted
    size_t queued_bytes;      // private: those of them that were in the stream
    size_t kernel_bytes;      // private: at the last check for stalled clients
    uint64_t sent_ns;         // private: when the client last took some
    struct ox_link link;      // private
};

// Prepares an outlet, and sets the stream's marks so that `writable` reports when nothing is left to count.
void ox_outlet_init(struct ox_outlet *o, struct ox_egress *e, struct ox_stream *stream);
// Call when the stream has closed. Later counts have no effect.
void ox_outlet_fini(struct ox_outlet *o);
// Call after a write and on `writable`. `gathered_bytes` are not in the stream yet, but will be in this loop iteration.
void ox_outlet_count(struct ox_outlet *o, size_t gathered_bytes);

#endif
