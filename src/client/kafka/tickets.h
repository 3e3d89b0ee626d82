// tickets.h - the Kerberos tickets of one identity, one for each broker's host. Private to this folder.
#ifndef CLIENT_KAFKA_TICKETS_H
#define CLIENT_KAFKA_TICKETS_H

#include "base/map.h"
#include "client/kafka/security.h"
#include "io/kerberos/kerberos.h"

// All connections to a cluster share it.
struct kafka_tickets {
    struct ox_kerberos_identity identity;
    struct ox_map hosts; // of struct kafka_host_ticket
};

// The members are read-only. A host has one fetch at a time, however many logins wait for it.
struct kafka_host_ticket {
    struct ox_op fetch;     // pending while the KDC is asked
    struct ox_list waiters; // for OX_PARK: woken when a fetch has ended
    struct ox_str why;      // why the last fetch has failed, or empty. It contains no secret

    // private
    struct ox_map_node node;
    char *host;
    struct ox_kerberos_ticket *current, *next;
    uint64_t due_ns, expiry_ns, fetched_ns; // when to fetch again; when `current` ends; when the last fetch ended
    uint64_t pause_ns;                      // after the last failure
    bool orphaned;                          // it is freed when its fetch ends
};

// Takes over the members of the identity.
struct kafka_tickets *kafka_tickets_new(const struct ox_kerberos_identity *give_identity);
// Abandons the fetches, and frees tickets that nobody waits for. NULL is allowed.
void kafka_tickets_free(struct kafka_tickets *all);
// The entry of a host, which lives as long as `all`. Starts a fetch if one is due.
struct kafka_host_ticket *kafka_tickets_get(struct kafka_tickets *all, const char *host, struct ox_loop *loop,
                                            ox_kafka_detach_fn detach);
// The ticket, borrowed until control returns to the loop. NULL if there is none that has yet to expire.
struct ox_kerberos_ticket *kafka_ticket_find(const struct kafka_host_ticket *t);
// A broker has refused the ticket, perhaps because it has a new key, so the next one is due a second after the last fetch.
void kafka_ticket_refused(struct kafka_host_ticket *t);

#endif
