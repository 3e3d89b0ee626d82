// settle.h - writes that find out for themselves whether they took effect after their answer was lost.
//
// Each call behaves like its namesake in metastore.h. After UNKNOWN_OUTCOME it sends the write again. If the store
// rejects the repetition and every node is as the write would have left it, the first attempt succeeded. The caller
// sees UNKNOWN_OUTCOME only if the store stays unreachable.
//
// A write without an expected version, and a sequential put, may take effect twice. An identical write by another
// caller is taken for one's own. The store must stay open until the call is done.
#ifndef METASTORE_SETTLE_H
#define METASTORE_SETTLE_H

#include "metastore/metastore.h"

// Like ox_meta_put.
void ox_meta_put_settled(struct ox_meta *meta, struct ox_meta_put *op, const char *path, struct ox_buf value,
                         int64_t expected, int flags);
// Like ox_meta_del.
void ox_meta_del_settled(struct ox_meta *meta, struct ox_meta_del *op, const char *path, int64_t expected);
// The same with a purpose from enum ox_meta_flags, or 0.
void ox_meta_del_settled_for(struct ox_meta *meta, struct ox_meta_del *op, const char *path, int64_t expected, int purpose);
// Like ox_meta_multi. No two steps may write the same node.
void ox_meta_multi_settled(struct ox_meta *meta, struct ox_meta_multi *op);

#endif
