#include "kv/usage/limits.h"

#include "base/mutant.h"
#include "kv/txn/undo.h"
#include "kv/usage/margin.h"

static bool has_limits(const struct kv *k, const struct kv_request *q)
{
    return q->max_bytes || k->shards[q->shard].has_limits;
}

void limit_check_begin(struct limit_check *c, struct kv *k, const struct kv_request *q, enum limit_reply reply)
{
    *c = (struct limit_check){.k = k, .q = q, .reply = reply};
    k->usage_growth = has_limits(k, q) ? &c->growth : NULL;
}

void limit_check_end(struct limit_check *c)
{
    c->k->usage_growth = NULL;
    buf_release(&c->growth);
}

static enum rgkv_err refusal(const struct limit_check *c)
{
    bool knows_quota = c->q->flags & KV_FOLLOWS_REDIRECTS || c->q->max_bytes || c->q->op == KV_TXN;
    return c->reply == LIMIT_FIRST_REPLY && knows_quota ? RGKV_QUOTA : RGKV_FULL;
}

/* `elsewhere` is growth that the directory's counter does not have yet. */
static enum rgkv_err judge(struct limit_check *c, const struct growth *g, uint64_t limit, int64_t elsewhere)
{
    const struct ledger l = {c->k, c->q->shard};
    if (!limit || (g->charge <= 0 && !g->uploaded) || MUTANT(limit_unenforced))
        return RGKV_OK;
    struct usage_counter now = counter_read(l, g->top);
    uint64_t time_us = kv_shard_time(l.k, &l.k->shards[l.shard]);
    if (c->reply == LIMIT_FIRST_REPLY && now.passes && !g->began_count && time_us - now.since_us < USAGE_WAIT_US)
        return RGKV_MOVING;
    uint64_t used = amount_charge(now.amount) + (uint64_t)MAX(elsewhere, 0) + g->upload_excess;
    bool files_fit = used <= limit || (g->charge <= 0 && !g->upload_excess);
    bool may_overdraw = c->q->acknowledged && !MUTANT(acknowledged_refused);
    if (!files_fit && may_overdraw) /* Accept a piece if its commit would fit. Only the commit is charged. */
        files_fit = MIN(now.overdrawn + (uint64_t)g->charge + g->upload_excess, used - limit) <= OVERDRAFT_BYTES;
    if (!files_fit)
        return refusal(c);
    uint64_t uploading = now.uploading - MIN(now.uploading, may_overdraw ? OVERDRAFT_BYTES : 0);
    if (!g->uploaded || uploading <= limit)
        return RGKV_OK;
    c->crowded_top = g->top;
    c->excess_bytes = uploading - limit;
    return refusal(c);
}

/* All changes of a confined request are in its directory, also those whose owner a pass has yet to change. */
enum rgkv_err limit_check_result(struct limit_check *c)
{
    const struct growth *all = (const void *)c->growth.data;
    struct growth own = {.top = c->q->within};
    int64_t elsewhere = 0;
    for (size_t i = 0; i < c->growth.len / sizeof(*all); i++) {
        const struct growth *g = &all[i];
        enum rgkv_err err = judge(c, g, limit_read((struct ledger){c->k, c->q->shard}, g->top), 0);
        if (err)
            return err;
        if (g->top == own.top)
            own = *g;
        else
            elsewhere += g->charge;
    }
    own.charge += elsewhere;
    return judge(c, &own, c->q->max_bytes, elsewhere);
}

/* Returns the margin that `limit` leaves in a directory, once its open uploads are committed and its files have grown
 * by `name_charge`, which may be negative. A counter is not exact while a pass is running, and then gives no margin. */
static uint64_t margin_below(uint64_t limit, const struct usage_counter *now, int64_t name_charge)
{
    if (!limit)
        return MARGIN_BYTES_MAX;
    uint64_t used = (uint64_t)MAX((int64_t)amount_charge(now->amount) + name_charge, 0) + now->uploading;
    return now->passes ? 0 : margin_of(limit - MIN(used, limit));
}

uint64_t limit_probe_margin(const struct op *o, bool file_exists)
{
    const struct ledger l = ledger_of(o);
    if (!has_limits(o->k, o->q))
        return MARGIN_BYTES_MAX;
    uint64_t top = usage_owner_for_write(o);
    const struct usage_counter now = counter_read(l, top);
    return margin_below(limit_with_credential(l, top, o->q->max_bytes), &now, file_exists ? 0 : USAGE_NAME_BYTES);
}

/* For a write that has passed: records its use of the overdraft, and lowers the reply's margin to fit the limits. A
 * write within its limit must not update `overdrawn`, because the update would reset the overdraft of a credential with
 * a lower limit. */
static void settle_margin(struct op *o, const struct limit_check *c)
{
    const struct ledger l = ledger_of(o);
    for (size_t i = 0; i < c->growth.len / sizeof(struct growth); i++) {
        const struct growth g = ((const struct growth *)c->growth.data)[i];
        uint64_t limit = limit_with_credential(l, g.top, o->q->max_bytes);
        struct usage_counter now = counter_read(l, g.top);
        uint64_t used = amount_charge(now.amount);
        o->margin_bytes = MIN(o->margin_bytes, margin_below(limit, &now, g.upload_name_charge));
        if (limit && used > limit && o->q->acknowledged && g.charge > 0)
            counter_overdraw(l, g.top, limit, (uint64_t)g.charge);
    }
}

static bool may_grow(enum kv_op op)
{
    enum kv_quota rule = kv_op_info(op)->quota;
    return (rule != KV_QUOTA_NONE && rule != KV_QUOTA_FREES) || kv_op_renames(op);
}

/* Makes a refused piece wait if the uploads of silent mounts have taken its space (kv/open_uploads.h). */
static bool wait_for_uploads(struct op *o, const struct limit_check *c)
{
    if (o->k->format < FORMAT_ABSENCES || !c->crowded_top ||
        !open_uploads_may_free(o->k, o->q, c->crowded_top, c->excess_bytes))
        return false;
    upload_touch(o);
    open_uploads_note_wait(o->k, o->q, c->crowded_top, c->excess_bytes);
    return true;
}

enum rgkv_err limit_execute(struct op *o, enum rgkv_err (*work)(struct op *), enum limit_reply reply)
{
    struct txn_undo undo;
    struct limit_check check;
    o->margin_bytes = o->q->asks_margin ? MARGIN_BYTES_MAX : 0;
    if (o->prepaid || !has_limits(o->k, o->q) || !may_grow(o->q->op))
        return work(o);
    txn_undo_begin(&undo, o->k, o->q);
    txn_undo_note_line(&undo, o);
    limit_check_begin(&check, o->k, o->q, reply);
    enum rgkv_err err = work(o), refused = err ? RGKV_OK : limit_check_result(&check);
    if (!err && !refused && (o->q->asks_margin || o->q->acknowledged))
        settle_margin(o, &check);
    limit_check_end(&check);
    if (!refused) {
        txn_undo_release(&undo, o->k);
        return err;
    }
    txn_undo_rollback(&undo, o->k);
    upload_reload(o);
    if (!o->batched) /* The earlier changes of a batch keep their facts. */
        recorder_begin_command(o->k->recorder);
    o->attr = (struct kv_attr){0};
    o->base_before = 0;
    return wait_for_uploads(o, &check) ? RGKV_MOVING : refused;
}

enum rgkv_err limit_check_name(struct op *o, struct bytes dentry)
{
    if (o->prepaid)
        return RGKV_OK;
    uint64_t owner = owner_of(ledger_of(o), dentry);
    struct limit_check check;
    limit_check_begin(&check, o->k, o->q, LIMIT_FIRST_REPLY);
    counter_add(ledger_of(o), owner, (struct amount){.files = 1});
    enum rgkv_err err = limit_check_result(&check);
    counter_add(ledger_of(o), owner, (struct amount){.files = UINT64_MAX});
    limit_check_end(&check);
    return err;
}

bool limit_admits_arrival(struct op *o, const struct meta *file, const struct meta *replaced)
{
    const struct ledger l = ledger_of(o);
    if (!o->shard->has_limits)
        return true;
    uint64_t top = owner_of(l, o->at.key), limit = limit_read(l, top);
    uint64_t adds = amount_charge(amount_of(o->at.key, file));
    uint64_t frees = replaced ? amount_charge(amount_of(o->at.key, replaced)) : 0;
    return !limit || adds <= frees || amount_charge(counter_read(l, top).amount) + adds - frees <= limit;
}
