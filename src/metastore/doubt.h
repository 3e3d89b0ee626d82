// doubt.h - asks a server whether it may lack commits, and acts on that doubt.
#ifndef METASTORE_DOUBT_H
#define METASTORE_DOUBT_H

#include "metastore/metastore.h"

// Why the server may lack commits. If several apply, the last one is reported. postgres/routines.sql has the numbers too.
enum ox_doubt {
    OX_DOUBT_NONE,
    OX_DOUBT_PROMOTED, // the server was promoted, and neither synchronous replication nor the sessions vouch for it
    OX_DOUBT_LOST,     // a broker has flagged the server, and no restore has followed
    OX_DOUBT_DUMP,     // the nodes were loaded from a dump
};

enum ox_recover_action {
    OX_RECOVER_INSPECT, // changes nothing
    OX_RECOVER_TRUST,   // clears PROMOTED only; a store that misses a commit from before it then goes STALE alone
    OX_RECOVER_EXCLUDE, // flags the server, and ends every session that is neither recovering nor restoring
};

struct ox_meta_recovery {
    struct ox_op op;
    enum ox_recover_action action;
    enum ox_doubt doubt; // result: after the action; LOST after an error
};

// Takes the action in call order. After a lost connection the action may be repeated. A store
// whose server keeps no doubt, such as ZooKeeper, does nothing and reports NONE.
// Errors: those of a get, and UNSUPPORTED (PostgreSQL with the first edition of the routines).
void ox_meta_recover(struct ox_meta *meta, struct ox_meta_recovery *recovery);

#endif
