/* Replaces a damaged log by one new segment, on an administrator's order (P119). That segment gets the entries that
 * follow the table's position, up to the first damage. The seal records that the later entries are lost. */
#include "store/wal/internal.h"

struct salvage {
    uint64_t applied;          /* The table has the entries up to here. */
    struct raft_entry_id base; /* The entry before those of the batch. */
    struct wal_batch batch;
    uint64_t batch_bytes;   /* An upper bound. */
    uint64_t next_sequence; /* Of the batch that continues the salvaged ones. */
    uint64_t term;          /* The highest one in the readable parts of the log. */
};

static void begin_after(struct salvage *s, uint64_t index, uint64_t term)
{
    wal_batch_release(&s->batch);
    s->batch_bytes = 0;
    s->base = (struct raft_entry_id){index, term};
}

static void take_record(struct salvage *s, const struct wal_record *r)
{
    if (r->index <= s->applied) {
        begin_after(s, r->index, r->term);
        return;
    }
    struct raft_entry e = {r->index, r->term, r->kind, r->kind == RAFT_NOOP ? NULL : blob_new(r->payload)};
    s->batch_bytes += wal_record_bytes(&e);
    if (r->index <= s->base.index + s->batch.n_entries + 1 && s->batch_bytes <= WAL_BODY_BYTES_MAX)
        wal_batch_add(&s->batch, &e, 1, NULL, true);
    blob_unref(e.payload);
}

static void take_segment(struct salvage *s, const struct wal *w, uint64_t number, struct bytes file)
{
    struct wal_segment_header h;
    struct wal_scan scan;
    struct wal_record record;
    uint64_t seed;
    bool ok;
    if (wal_segment_header_decode(file, &h, &seed) || h.number != number || memcmp(&h.id, &w->id, sizeof(h.id)) != 0)
        return;
    s->term = MAX(s->term, h.hard_state.term);
    if (h.base_index <= s->applied) /* The table has all entries before this segment, so earlier damage loses none. */
        begin_after(s, h.base_index, h.base_term);
    bool continues = h.base_index <= s->applied || h.first_sequence == s->next_sequence;
    wal_scan_init(&scan, file, seed, &h);
    for (struct wal_found found; wal_scan_next(&scan, &found) == WAL_BATCH;) {
        s->term = MAX(s->term, found.hard_state.term);
        while (continues && wal_record_next(&found.body, &record, &ok))
            take_record(s, &record);
    }
    s->next_sequence = continues ? scan.next.sequence : 0;
}

static enum rgkv_err read_segment(struct salvage *s, const struct wal *w, uint64_t number)
{
    const struct vfs_ops *ops = w->vfs->ops;
    struct buf path = {0}, file = {0};
    struct vfs_file *f;
    enum rgkv_err err = ops->open_to_read(w->vfs, wal_segment_path(w, number, &path), &f);
    buf_release(&path);
    if (err)
        return err;
    err = ops->read_uncached(f, 0, ops->size(f), &file);
    ops->close(f);
    take_segment(s, w, number, buf_bytes(&file));
    buf_release(&file);
    return err;
}

/* Without a seal the extent of the loss is unknown. So `lost` gets a term above all that the member may have had, and
 * the member votes only for a candidate whose log reaches that term. */
static struct seal_record seal_after(const struct wal *w, const struct salvage *s, uint64_t newest_number)
{
    const struct seal_record *old = &w->seal.newer;
    uint64_t term_max = MAX(old->term_max, s->term + RAFT_TERM_MARGIN);
    return (struct seal_record){.segment = MAX(old->segment, newest_number) + 1,
                                .term_max = term_max + 1,
                                .lost = w->seal.file ? raft_later_entry(old->last, old->lost)
                                                     : (struct raft_entry_id){.term = term_max + 1}};
}

/* The seal names the new segment before that exists. So after a crash in between, the log is still damaged. */
enum rgkv_err wal_salvage(struct wal *w, const uint64_t *numbers, size_t n, uint64_t applied, struct buf *why)
{
    struct salvage s = {.applied = applied};
    enum rgkv_err err = RGKV_OK;
    for (size_t i = 0; !err && i < n; i++)
        err = read_segment(&s, w, numbers[i]);
    const struct seal_record record = seal_after(w, &s, numbers[n - 1]);
    err = vfs_explain(w->vfs, err ? err : seal_create(&w->seal, w->vfs, w->dir, &w->id, &record), why);
    w->hard_state = (struct raft_hard_state){.term = record.term_max};
    if (!err && (err = wal_rewrite(w, record.segment, s.base, &s.batch)))
        buf_printf(why, "%s", wal_error(w));
    wal_batch_release(&s.batch);
    return err;
}
