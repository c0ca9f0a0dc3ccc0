/* The machine into its table: all that was applied at once, and beside the loop, for it takes some milliseconds. Meanwhile entries are
 * applied, until as much has come together again; then they wait, and when too many do, no more are taken (apply_overflows).
 *
 *     applied ──▶ in memory, over the table ──enough, or somebody needs it there──▶ NODE_SAVE ──▶ NODE_SAVED
 *                                                                                    ▲ again ◀── the table refused it
 *
 * The loop never writes the table of a shard group. A controller's machine is small: the loop writes what it applied at once. */
#include "base/mutant.h"
#include "kv/move/cached.h"
#include "node/internal.h"

#define FULL_AGAIN_US 500000u

/* What is applied stays in memory until there is space; what can be kept there is bounded. Others lead meanwhile. */
static void table_is_full(struct node *n, struct replica *r)
{
    if (!r->save.table_full)
        node_event(n, "group %llu: the table's disk is full: writes are refused until there is space", (unsigned long long)r->desc.gid);
    r->save.table_full = true;
}

void save_failed(struct node *n, struct replica *r, enum rgkv_err err)
{
    r->save.retry_us = n->now_us + (err == RGKV_PENDING ? TABLE_AGAIN_US : FULL_AGAIN_US);
    if (err == RGKV_NO_SPACE)
        table_is_full(n, r);
    else if (err != RGKV_PENDING)
        halt_replica(n, r, err, "the table cannot be written: %s (%s)", rgkv_err_sentence(err), strerror(rgkv_err_errno(err)));
}

static void ended(struct node *n, struct replica *r, enum rgkv_err err)
{
    if (err)
        save_failed(n, r, err);
    else
        r->save.table_full = false;
}

static enum rgkv_err probe_old_rows(void *kv, struct buf *misses) { return kv_save_probe(kv, misses); }

static void begin(struct node *n, struct replica *r)
{
    struct kv_saving saving = {0};
    if (r->save.running || n->now_us < r->save.retry_us)
        return;
    r->save.retry_us = 0;
    if (r->ctrl) {
        ended(n, r, ctrl_finish(r->ctrl, buf_bytes(&r->applied.row)));
        return;
    }
    if (prefetch_run(n, r, probe_old_rows, r->kv, &r->save.old_rows))
        return;
    enum rgkv_err err = kv_save_begin(r->kv, &saving);
    r->save.entry_waits &= !err && saving.again;
    r->save.running = !err;
    if (err) {
        ended(n, r, err == RGKV_NOT_FOUND ? RGKV_OK : err);
        return;
    }
    if (!saving.again)
        r->save.running_index = r->applied.index;
    save_offer_begin(n, r, &saving);
}

/* Up to here the table has what was applied; maybe more. */
uint64_t save_index(const struct replica *r)
{
    if (MUTANT(saved_early) && r->save.running)
        return r->save.running_index;
    bool unsaved = r->kv ? kv_unsaved(r->kv) : r->save.retry_us != 0;
    return unsaved ? r->save.saved_index : r->applied.index;
}

bool save_reaches(struct node *n, struct replica *r, uint64_t *target)
{
    if (!*target)
        *target = r->applied.index;
    if (save_index(r) < *target)
        begin(n, r);
    if (save_index(r) < *target)
        return false;
    *target = 0;
    return true;
}

bool save_must_precede(struct replica *r, const struct kv_command *c)
{
    r->save.entry_waits = kv_waits(r->kv, c);
    return r->save.entry_waits;
}

void save_due(struct node *n, struct replica *r)
{
    save_offer_due(n, r);
    if (n->failed || r->state != REPLICA_RUNNING)
        return;
    if (r->save.retry_us || (r->kv && (r->save.entry_waits || kv_full(r->kv))))
        begin(n, r);
}

void save_prefetched(struct node *n, struct replica *r, uint64_t job)
{
    if (r->save.old_rows.job != job)
        return;
    prefetch_wake(&r->save.old_rows, job);
    if (r->state == REPLICA_RUNNING)
        begin(n, r);
}

void save_forget(struct replica *r) { r->save = (struct save){0}; }

uint64_t save_deadline_us(const struct node *n, const struct replica *r) { return r->save.retry_us ? r->save.retry_us : UINT64_MAX; }

void save_ended(struct node *n, struct replica *r, enum rgkv_err err)
{
    r->save.running = false;
    save_offer_release(r);
    err = kv_save_end(r->kv, err);
    if (!err)
        r->save.saved_index = r->save.running_index;
    ended(n, r, err);
    r->dirty = true; /* who waits for it asks again */
}
