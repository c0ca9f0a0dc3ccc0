#include "store/wal/walk.h"

#include "store/wal/internal.h"

struct walker {
    struct wal_walk *walk;
    bool continues;         /* No damage lies between the table's position and here. */
    bool is_after_damage;   /* No record has been read since the last damage. */
    uint64_t next_sequence; /* Of the batch that follows the last one that was read. */
    uint64_t kept_bytes;    /* An upper bound for the surviving entries, which must fit into one batch. */
};

/* Reports one record, or the base of a segment. Damage before an entry that the table has loses nothing, so the log
 * continues again from such an entry. */
static void sight(struct walker *k, const struct wal_record *r, bool is_gap)
{
    struct wal_walk *walk = k->walk;
    struct wal_sighting s = {*r, is_gap, .survives = r->index <= walk->applied};
    k->continues |= s.survives;
    k->kept_bytes = s.survives ? 0 : k->kept_bytes + WAL_RECORD_HEADER_BYTES + r->payload.len + 8;
    s.survives |= !is_gap && k->continues && r->index <= walk->reach.index + 1 && k->kept_bytes <= WAL_BODY_BYTES_MAX;
    k->is_after_damage = false;
    walk->last = (struct raft_entry_id){r->index, r->term};
    if (s.survives)
        walk->reach = walk->last;
    walk->visit(walk->arg, &s);
}

/* Reports the records of one batch, preceded by a gap if the batch follows damage. A leader logs a RAFT_NOOP before any
 * other entry of its term, so a gap that ends at a RAFT_NOOP is reported with the previous term. */
static void walk_batch(struct walker *k, struct wal_found *found)
{
    struct wal_record r;
    bool ok;
    k->walk->term = MAX(k->walk->term, found->hard_state.term);
    while (wal_record_next(&found->body, &r, &ok)) {
        if (k->is_after_damage)
            k->walk->visit(k->walk->arg,
                           &(struct wal_sighting){{r.index - 1, r.term - (r.kind == RAFT_NOOP)}, .is_gap = true});
        sight(k, &r, false);
    }
}

/* Reads the valid batches of one segment. Without its header nothing in the segment can be checked. */
static void walk_segment(struct walker *k, const struct wal *w, uint64_t number, struct bytes file)
{
    struct wal_segment_header h;
    struct wal_scan scan;
    uint64_t seed;
    if (wal_segment_header_decode(file, &h, &seed) || h.number != number || memcmp(&h.id, &w->id, sizeof(h.id)) != 0)
        return;
    k->walk->term = MAX(k->walk->term, h.hard_state.term);
    k->continues &= h.first_sequence == k->next_sequence;
    bool joins = h.base_index == k->walk->last.index && h.base_term == k->walk->last.term;
    if (!joins || h.first_sequence != k->next_sequence || k->is_after_damage)
        sight(k, &(struct wal_record){h.base_index, h.base_term}, true);
    wal_scan_init(&scan, file, seed, &h);
    for (;;) {
        struct wal_found found;
        enum wal_scanned what = wal_scan_next(&scan, &found);
        if (what == WAL_BATCH) {
            walk_batch(k, &found);
        } else if (what == WAL_DAMAGED && wal_scan_skip_damage(&scan)) {
            k->continues = false;
            k->is_after_damage = true;
        } else {
            break;
        }
    }
    k->next_sequence = scan.next.sequence;
}

static enum rgkv_err read_segment(const struct wal *w, uint64_t number, struct buf *file)
{
    const struct vfs_ops *ops = w->vfs->ops;
    struct buf path = {0};
    struct vfs_file *f;
    enum rgkv_err err = ops->open_to_read(w->vfs, wal_segment_path(w, number, &path), &f);
    buf_release(&path);
    if (err)
        return err;
    err = ops->read_uncached(f, 0, ops->size(f), file);
    ops->close(f);
    return err;
}

enum rgkv_err wal_walk(const struct wal *w, const uint64_t *numbers, size_t n, struct wal_walk *walk)
{
    struct walker k = {walk};
    struct buf file = {0};
    enum rgkv_err err = RGKV_OK;
    for (size_t i = 0; i < n && (!err || walk->skips_unreadable); i++) {
        buf_clear(&file);
        if (!(err = read_segment(w, numbers[i], &file)))
            walk_segment(&k, w, numbers[i], buf_bytes(&file));
    }
    buf_release(&file);
    return walk->skips_unreadable ? RGKV_OK : err;
}
