/* Every change of a file or a name passes guard_change. A rule about who may change what, and when, belongs here. */
#ifndef RGKV_KV_GUARD_H
#define RGKV_KV_GUARD_H

#include "kv/fs/fs.h"
#include "kv/volume/owners.h"

enum change_origin {
    CHANGE_REQUEST, /* A client's request. */
    CHANGE_LINE,    /* A line of a transaction. The caller has routed it, and checks its reservations and file token. */
    CHANGE_ARRIVAL, /* A KV_RENAME_TARGET that brings a file. */
    CHANGE_OWN,     /* The shard itself changes a name that it has: a file expires, or a rename begins again. */
};

/* Follows op_lookup. OK sets o->guarded, without which op_store and op_remove fail an ASSERT. MOVING: a rename under
 * way or a transaction holds a name. Other errors are those of redirect_check, confine_check, volume_guard and
 * fencing_check. The changes in a batch need no guard: the token of their volume excludes all of this. */
MUST_USE enum rgkv_err guard_change(struct op *o, enum change_origin from);
void guard_probe(struct op *o); /* Only reads the rows for that (cold.c). */

#endif
