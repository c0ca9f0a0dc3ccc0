#include "kv/guard.h"

#include "base/mutant.h"
#include "kv/cross/cross.h"
#include "kv/txn/reserve.h"

/* A file may come back before its rename away from here is settled, which would take its rows along. A rename that
 * holds the name itself makes the arrival fail instead (target.c), because two renames could wait for each other. */
static bool rename_blocks(struct op *o, enum change_origin from)
{
    const struct kv_target *file = &o->q->target;
    return from == CHANGE_ARRIVAL ? file->type != KV_DIR && intent_locks_file(o, file->ino) : intent_locks_out(o);
}

static enum rgkv_err file_check(struct op *o, enum change_origin from)
{
    enum rgkv_err err = from == CHANGE_REQUEST || from == CHANGE_ARRIVAL ? redirect_check(o, o->q->key) : RGKV_OK;
    if (!err)
        err = confine_check(o);
    if (!err)
        err = volume_guard(o, from == CHANGE_LINE);
    if (!err)
        err = rolled_back_guard(o);
    if (err || (from == CHANGE_ARRIVAL && MUTANT(target_unfenced)))
        return err;
    return from == CHANGE_REQUEST ? fencing_check(o) : fencing_check_names(o);
}

/* A mount that takes a volume bars new transactions before it waits for the open ones (volume/take.c). */
static bool may_wait(enum kv_op op) { return !kv_op_is_on(op, KV_ON_UPLOAD) && !kv_op_is_volume(op); }

enum rgkv_err guard_change(struct op *o, enum change_origin from)
{
    enum kv_op op = o->q->op;
    if (may_wait(op) && (rename_blocks(o, from) || (from != CHANGE_LINE && txn_blocks_change(o))))
        return RGKV_MOVING;
    bool names_no_file = !o->q->key.len && (kv_op_is_lock(op) || kv_op_is_watch(op) || kv_op_is_pin(op));
    enum rgkv_err err = names_no_file ? RGKV_OK : file_check(o, from);
    o->guarded = !err;
    return err;
}

void guard_probe(struct op *o)
{
    if (may_wait(o->q->op)) {
        intent_locks_out(o);
        txn_blocks_change(o);
    }
    enum rgkv_err refusal = volume_guard(o, false);
    if (!refusal)
        refusal = rolled_back_guard(o);
    (void)refusal;
    if (!o->q->fence.len && o->q->op != KV_VOLUME_BATCH)
        return;
    struct op copy = *o; /* The check may note that the file has moved, which must not steer the rest of the probe. */
    fencing_check(&copy);
    if (o->q->op == KV_VOLUME_BATCH)
        volume_batch_waits(&copy);
}
