/* Replaces a damaged log by one new segment, on an administrator's order (P119). That segment gets the entries that
 * follow the table's position, up to the first damage among them. The seal records that the later entries are lost. */
#include "store/wal/internal.h"
#include "store/wal/walk.h"

struct salvage {
    struct wal_walk walk;
    struct raft_entry_id base; /* The entry before those of the batch. */
    struct wal_batch batch;
};

static void take_record(void *arg, const struct wal_sighting *sighting)
{
    struct salvage *s = arg;
    const struct wal_record *r = &sighting->record;
    if (!sighting->survives)
        return;
    if (r->index <= s->walk.applied) {
        wal_batch_release(&s->batch);
        s->base = (struct raft_entry_id){r->index, r->term};
        return;
    }
    struct raft_entry e = {r->index, r->term, r->kind, r->kind == RAFT_NOOP ? NULL : blob_new(r->payload)};
    wal_batch_add(&s->batch, &e, 1, NULL, true);
    blob_unref(e.payload);
}

/* Without a seal the extent of the loss is unknown. So `lost` gets a term above all that the member may have had, and
 * the member votes only for a candidate whose log reaches that term. */
static struct seal_record seal_after(const struct wal *w, const struct salvage *s, uint64_t newest_number)
{
    const struct seal_record *old = &w->seal.newer;
    uint64_t term_max = MAX(old->term_max, s->walk.term + RAFT_TERM_MARGIN);
    return (struct seal_record){.segment = MAX(old->segment, newest_number) + 1,
                                .term_max = term_max + 1,
                                .lost = w->seal.file ? raft_later_entry(old->last, old->lost)
                                                     : (struct raft_entry_id){.term = term_max + 1}};
}

/* The seal names the new segment before that exists. So after a crash in between, the log is still damaged. */
enum rgkv_err wal_salvage(struct wal *w, const uint64_t *numbers, size_t n, uint64_t applied, struct buf *why)
{
    struct salvage s = {.walk = {.applied = applied, .visit = take_record, .arg = &s}};
    enum rgkv_err err = wal_walk(w, numbers, n, &s.walk);
    const struct seal_record record = seal_after(w, &s, n ? numbers[n - 1] : 0);
    err = vfs_explain(w->vfs, err ? err : seal_create(&w->seal, w->vfs, w->dir, &w->id, &record), why);
    w->hard_state = (struct raft_hard_state){.term = record.term_max};
    if (!err && (err = wal_rewrite(w, record.segment, s.base, &s.batch)))
        buf_printf(why, "%s", wal_error(w));
    wal_batch_release(&s.batch);
    return err;
}
