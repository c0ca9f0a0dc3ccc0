#include "node/internal.h"
#include "store/wal/places.h"

#define LOG_WAIT_US 1000000u /* After this wait the table stores the rows of the missing entries whole. */

static void collect_entries(const struct node *n, struct replica *r)
{
    struct save_offer *o = &r->save_offer;
    size_t bytes_min = n->options.large_entry_bytes ? n->options.large_entry_bytes : WAL_LARGE_ENTRY_BYTES;
    struct raft_status s;
    raft_status(r->raft, &s);
    for (uint64_t index = MAX(r->save.saved_index + 1, s.first_index); index <= r->save.running_index; index++) {
        const struct raft_entry *e = raft_entry_at(r->raft, index);
        if (!e || blob_bytes(e->payload).len < bytes_min)
            continue;
        ARRAY_RESERVE_ONE(o->entries, o->n, o->cap);
        o->entries[o->n++] = *e;
        blob_ref(e->payload);
    }
}

static bool awaits_log(const struct node *n, const struct replica *r)
{
    const struct save_offer *o = &r->save_offer;
    struct raft_status s;
    if (!o->n || n->now_us >= o->deadline_us || r->state != REPLICA_RUNNING || r->pipeline.disk_full)
        return false;
    raft_status(r->raft, &s);
    return s.persisted < o->entries[o->n - 1].index;
}

void save_offer_due(struct node *n, struct replica *r)
{
    struct save_offer *o = &r->save_offer;
    if (!o->deadline_us || awaits_log(n, r))
        return;
    o->deadline_us = 0;
    out_effect(&n->out,
               &(struct node_effect){
                   .kind = NODE_SAVE, .replica = r->id, .saving = o->saving, .offered = o->entries, .n_offered = o->n});
}

/* No entries are offered if the log is never compacted (snapshot_bytes < 0), since dead extents could never be
 * freed. */
void save_offer_begin(struct node *n, struct replica *r, const struct kv_saving *saving)
{
    if (n->options.snapshot_bytes >= 0)
        collect_entries(n, r);
    r->save_offer.saving = *saving;
    r->save_offer.deadline_us = n->now_us + LOG_WAIT_US;
    save_offer_due(n, r);
}

uint64_t save_offer_deadline_us(const struct node *n, const struct replica *r)
{
    return r->save_offer.deadline_us ? r->save_offer.deadline_us : UINT64_MAX;
}

void save_offer_release(struct replica *r)
{
    ARRAY_FOR_EACH(struct raft_entry, e, r->save_offer.entries, r->save_offer.n)
        blob_unref(e->payload);
    mem_free(r->save_offer.entries);
    r->save_offer = (struct save_offer){0};
}
