/* The owner's row has the number and the outcome of its last batch, so a repeated batch is never executed again, even
 * as a new request. An earlier batch that is repeated has succeeded: the owner sends nothing behind a checked batch
 * before it knows the outcome, and any other error has ended the token.
 *
 * The row also has the *credit*: the room that replies have promised, less the charges since. It is never more than the
 * room has once been, so an owner gets beyond a limit only if that was lowered, or by write-back.
 *
 * The overdraft counts what write-back has added, and not all that exceeds the limit, so a lowered limit leaves it
 * whole. It is stored with the directory's counter, so a new mount gets no new one.
 *
 * A rollback must be able to end, so the directory's limit does not apply to it (V15). */
#include "kv/volume/batch_apply.h"

#include "base/mutant.h"
#include "kv/usage/usage.h"
#include "kv/volume/owner_batches.h"

struct run {
    struct op *o;
    uint64_t volume;
    struct batch_reader batch;
    struct batch_state state;
};

/* Returns the sender's session, or NULL. */
static const struct lock_session *run_begin(struct op *o, struct run *ret_r)
{
    const struct lock_session *owner =
        batch_open(o->q->data, &ret_r->batch) ? volume_owner(o, ret_r->batch.head.token) : NULL;
    if (MUTANT(batch_unfenced) && !owner && (owner = volume_session(o->k, o->q->shard, volume_dir_of_key(o))))
        ret_r->batch.head.number = volume_batches(owner).number + 1;
    if (!owner || volume_dir_of_key(o) != owner->volume.dir)
        return NULL;
    ret_r->o = o;
    ret_r->volume = owner->volume.dir;
    ret_r->state = volume_batches(owner);
    return owner;
}

static uint64_t limit_of(const struct run *r)
{
    return limit_with_credential(ledger_of(r->o), r->volume, r->o->q->max_bytes);
}

static struct usage_counter counter_of(const struct run *r) { return counter_read(ledger_of(r->o), r->volume); }

/* True if the batch belongs to a rollback, which is exempt from the limit. The rollback command has compared the
 * snapshot with the limit before it set the mark. The limit could still stop it, because the usage includes removed
 * files that other mounts keep open, and grows whenever they pin one. A confined owner is not exempt, because it could
 * abuse that. */
static bool is_rolling_back(const struct run *r)
{
    const struct op *o = r->o;
    return o->k->format >= FORMAT_RESTORES && !o->q->within && !o->q->max_bytes &&
           volume_mark_read(o->k, o->q->shard, r->volume).len;
}

/* Nothing is promised while a count changes the counter. */
static uint64_t room_left(const struct run *r)
{
    uint64_t limit = limit_of(r);
    if (!limit || is_rolling_back(r))
        return BATCH_ROOM_BYTES_MAX;
    struct usage_counter counter = counter_of(r);
    return counter.passes ? 0 : MIN(limit - MIN(amount_charge(counter.amount), limit), BATCH_ROOM_BYTES_MAX);
}

static uint64_t overdraft_update(const struct run *r, uint64_t added_bytes)
{
    return counter_overdraw(ledger_of(r->o), r->volume, limit_of(r), added_bytes);
}

static enum rgkv_err run_write_back(struct run *r, const struct change *c)
{
    uint64_t overdrawn = overdraft_update(r, 0), before = counter_of(r).amount.bytes;
    uint64_t credit_bytes = OVERDRAFT_BYTES - MIN(overdrawn, OVERDRAFT_BYTES);
    enum rgkv_err err = change_execute(r->o, r->volume, c, &credit_bytes);
    uint64_t added_bytes = counter_of(r).amount.bytes - before;
    overdraft_update(r, added_bytes);
    r->state.credit_bytes -= MIN(added_bytes, r->state.credit_bytes);
    return err;
}

static enum rgkv_err run_change(struct run *r, const struct change *c)
{
    if (c->flags & CHANGE_WRITES_BACK)
        return run_write_back(r, c);
    bool creates = change_creates(c);
    if (creates && !batch_numbers_have(&r->state.numbers, c->ino))
        return RGKV_INVALID;
    uint64_t unlimited_bytes = UINT64_MAX, *credit_bytes = r->batch.head.checked ? NULL : &r->state.credit_bytes;
    enum rgkv_err err = change_execute(r->o, r->volume, c, is_rolling_back(r) ? &unlimited_bytes : credit_bytes);
    if (!err && creates)
        r->state.numbers.next = c->ino + 1;
    return err;
}

static enum rgkv_err run_changes(struct run *r)
{
    enum rgkv_err err = r->batch.head.withdraws ? RGKV_FULL : RGKV_OK;
    for (struct change c; !err && change_next(&r->batch.changes, &c);)
        err = run_change(r, &c);
    r->o->revision = r->o->shard->revision + 1;
    if (err && r->batch.head.checked)
        recorder_begin_command(r->o->k->recorder); /* A limit may have undone the change. */
    return err;
}

static enum rgkv_err reply(const struct run *r, uint64_t room_bytes, enum rgkv_err outcome)
{
    const struct batch_reply b = {.room_bytes = room_bytes, .numbers_from = r->state.numbers.newest_from};
    r->o->attr = batch_reply_attr(&b, r->o->revision);
    return outcome;
}

/* The owner has no change under way behind a checked batch, so no older promise counts then. */
static enum rgkv_err run_end(struct run *r, const struct lock_session *owner, enum rgkv_err outcome)
{
    uint64_t room_bytes = room_left(r);
    overdraft_update(r, 0);
    r->state.number = r->batch.head.number;
    r->state.outcome = outcome;
    r->state.limit_changed &= !r->batch.head.checked;
    r->state.credit_bytes = r->batch.head.checked ? room_bytes : MAX(r->state.credit_bytes, room_bytes);
    if (batch_numbers_are_short(&r->state.numbers))
        batch_numbers_add(&r->state.numbers, numbers_take(r->o, BATCH_NUMBERS));
    volume_store_batches(r->o, owner, &r->state);
    op_advance(r->o);
    return reply(r, room_bytes, outcome);
}

enum rgkv_err batch_execute(struct op *o)
{
    struct run r;
    const struct lock_session *owner = run_begin(o, &r);
    if (!owner)
        return RGKV_DISOWNED;
    const struct batch_head *head = &r.batch.head;
    if (head->number <= r.state.number && !MUTANT(batch_repeated))
        return reply(&r, MIN(room_left(&r), r.state.credit_bytes),
                     head->number == r.state.number ? (enum rgkv_err)r.state.outcome : RGKV_OK);
    if (head->number > r.state.number + 1 && !MUTANT(batch_reordered))
        return RGKV_VERSION;
    enum rgkv_err err = run_changes(&r);
    if (err == RGKV_MOVING && head->checked)
        return err;
    if (!err || head->checked || head->withdraws)
        return run_end(&r, owner, err);
    volume_session_end(o, owner);
    op_advance(o);
    return reply(&r, 0, err == RGKV_MOVING ? RGKV_QUOTA : err);
}

/* ---- probes ---- */

uint64_t batch_distance(struct op *o, struct batch_reader *ret_batch, struct batch_numbers *ret_unused)
{
    struct run r;
    if (!run_begin(o, &r) || !batch_request_valid(o->q))
        return 0;
    *ret_batch = r.batch;
    *ret_unused = r.state.numbers;
    return r.batch.head.number - MIN(r.batch.head.number, r.state.number);
}

static bool is_new(const struct run *r, uint64_t ino) { return batch_numbers_have(&r->state.numbers, ino); }

/* The path to a name in a new directory cannot be followed yet, but the prefix of that directory is its number. */
static void probe_new_name(const struct run *r, uint64_t dir, struct bytes name)
{
    uint8_t key[KEY_NUMBER_BYTES + 1 + KEY_COMPONENT_BYTES_MAX];
    if (!is_new(r, dir) || !name.len)
        return;
    key_for_ino(dir, key);
    key[KEY_NUMBER_BYTES] = '/';
    memcpy(key + KEY_NUMBER_BYTES + 1, name.data, name.len);
    row_get(r->o->k, row_meta(r->o->q->shard, bytes_of(key, KEY_NUMBER_BYTES + 1 + name.len)));
}

static void probe_held(struct op *o, uint64_t ino)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct bytes dentry = shared_dentry(ino, room);
    row_get(o->k, row_meta(o->q->shard, dentry));
    if (shard_has_snapshots(o->k, o->q->shard))
        old_row_probe(o->k, o->q->shard, dentry);
}

void batch_probe(struct op *o, void (*probe)(struct kv *, const struct kv_request *))
{
    struct run r;
    if (!run_begin(o, &r) || !batch_request_valid(o->q))
        return;
    usage_probe_top(ledger_of(o), r.volume);
    is_rolling_back(&r);
    for (struct change c; change_next(&r.batch.changes, &c);) {
        probe_new_name(&r, c.dir, c.name);
        probe_new_name(&r, c.to_dir, c.to_name);
        if (c.flags & CHANGE_HOLDS || c.kind == CHANGE_TMPFILE)
            probe_held(o, c.ino);
        if (change_creates(&c) && is_new(&r, c.dir))
            number_is_taken(o, c.ino);
        else if (c.dir || !is_new(&r, c.ino))
            change_probe(o, r.volume, &c, probe);
    }
}
