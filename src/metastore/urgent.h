// urgent.h - the exception to the order of calls, for a check that must not wait behind the work of clients.
#ifndef METASTORE_URGENT_H
#define METASTORE_URGENT_H

// A flag for a multi whose only step is OX_META_CHECK. PostgreSQL's and ZooKeeper's stores send it before all calls that
// still wait to be sent, so it may not see their writes. The other stores ignore it.
enum { OX_META_URGENT = 1 << 8 };

#endif
