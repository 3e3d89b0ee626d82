// op.h - an operation that a handler starts for a request, and that is freed after its completion.
#ifndef ADMIN_REST_OP_H
#define ADMIN_REST_OP_H

#include "admin/rest/request.h"
#include "broker/catalog/partitions.h"

// Answers the request or starts its next operation. It releases the results in `op`, which is freed when it returns.
typedef void (*admin_op_fn)(struct admin_request *r, struct ox_op *op);

// A zeroed typed operation whose first member, `op`, is prepared. The caller must start it. `name` is static.
#define ADMIN_OP_NEW(r, type, done, name) ((type *)admin_op_new((r), sizeof(type), offsetof(type, op), (done), (name)))
// For the macro, and for a plain struct ox_op. The offset must be 0 (asserted).
void *admin_op_new(struct admin_request *r, size_t size, size_t op_offset, admin_op_fn done, const char *name);

// For a change of several steps: stores its intent (broker/catalog/intent.h), and then finishes `op` with OK.
void admin_intent_begin(struct admin_request *r, struct ox_op *op);
// Likewise, but then calls `next`.
void admin_with_intent(struct admin_request *r, void (*next)(struct admin_request *r));
// Ends the intent of an answered request, if it has one.
void admin_intent_end(struct admin_request *r);

// Looks a topic up without creating it. The operation is a struct ox_partitions_get.
void admin_partitions_get(struct admin_request *r, const struct ox_topic_name *name, admin_op_fn done);
// The result of that operation: 0 if the topic is not partitioned, or if the lookup has failed.
uint32_t admin_partitions_count(const struct ox_op *op);

#endif
