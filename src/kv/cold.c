/* Probes find the rows that a command or a read will need and that are not cached, so that a thread can prefetch them.
 * A probe decides and changes nothing. Without one, the loop waits for the disk. */
#include "rows/cold.h"

#include "base/mutant.h"
#include "kv/cross/cross.h"
#include "kv/damage/search.h"
#include "kv/expiry/lifetimes.h"
#include "kv/fs/file_rights.h"
#include "kv/guard.h"
#include "kv/move/cached.h"
#include "kv/move/move.h"
#include "kv/pin/pins.h"
#include "kv/probe.h"
#include "kv/snapshot/off.h"
#include "kv/snapshot/read.h"
#include "kv/txn/commit.h"
#include "kv/usage/limit_scan.h"
#include "kv/usage/usage.h"
#include "kv/volume/batch_apply.h"
#include "kv/volume/growth.h"
#include "kv/watch/record.h"
#include "rows/extent.h"

static void probe_request(struct kv *k, const struct kv_request *q);

static bool may_replace_chunk(const struct kv_range *r, uint64_t size)
{
    uint64_t end = r->offset + r->len;
    return r->len >= VALUE_CHUNK_BYTES || (end >= size && end - end % VALUE_CHUNK_BYTES >= r->offset);
}

/* A patch reads on only for a chunk that it writes anew. */
static bool is_enough(const struct scan *s, bool replaces)
{
    uint32_t head = row_summary_of(s->key, s->value).head, behind = data_behind(head);
    return data_is_whole(head) || (!replaces && behind && behind + 1 < CHUNK_ROWS_MAX);
}

/* What is older nobody reads: on to the next chunk. False: there is none. */
static bool probe_behind(uint32_t shard, uint64_t generation, struct scan *s, struct bytes to)
{
    struct data_id id = {0};
    bool sound = row_data_id(s->key, &id);
    struct rowkey from = row_data(shard, generation, (uint64_t)id.chunk + 1, UINT64_MAX);
    if (!sound || bytes_cmp(rowkey_bytes(&from), to) >= 0)
        return false;
    scan_seek(s, rowkey_bytes(&from), to);
    return true;
}

/* A range is written into chunks that may have rows already. True: they have some. */
static bool probe_range(struct op *o, const struct kv_range *r, bool replaces, uint64_t generation, uint32_t high)
{
    uint64_t chunk = r->offset / VALUE_CHUNK_BYTES, end = (r->offset + MAX(r->len, 1) - 1) / VALUE_CHUNK_BYTES + 1;
    if (chunk >= high || o->rows->missed)
        return false;
    struct rowkey from = row_data(o->q->shard, generation, chunk, UINT64_MAX);
    struct rowkey to = row_data(o->q->shard, generation, MIN(end, (uint64_t)high), UINT64_MAX);
    struct scan s;
    /* The range of a chunk also has its old versions, and a patch needs none of them. */
    unsigned wanted = end == chunk + 1 ? CHUNK_ROWS_MAX + 1 : COLD_ROWS_MAX;
    scan_open_for(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to), wanted);
    bool some = scan_next(&s), more = some;
    while (more && (!is_enough(&s, replaces) || probe_behind(o->q->shard, generation, &s, rowkey_bytes(&to))))
        more = scan_next(&s);
    scan_close(&s);
    return some;
}

/* True if a range that replaces no chunk only adds a row to its one or two chunks, whose counts are cached.
 * A chunk from `high` on has no rows, but another part of the request may raise `high` before. */
static bool reads_nothing(struct op *o, const struct meta *m, const struct kv_range *r)
{
    uint32_t first = (uint32_t)(r->offset / VALUE_CHUNK_BYTES);
    uint32_t last = (uint32_t)((r->offset + MAX(r->len, 1) - 1) / VALUE_CHUNK_BYTES);
    return last < m->high && chunk_count(o->rows, o->q->shard, m, first) < CHUNK_ROWS_MAX &&
           (last == first || chunk_count(o->rows, o->q->shard, m, last) < CHUNK_ROWS_MAX);
}

/* A patch counts the rows of the value's own generation in every chunk that any generation has. It reads
 * shared rows only if those are too many. Returns the number of those chunks. */
static uint32_t probe_chunks(struct op *o, const struct meta *m)
{
    uint32_t high = m->high;
    for (uint32_t i = 0; i < m->n_shared; i++)
        high = MAX(high, m->shared[i].high);
    for (unsigned n = 0; n < o->q->n_ranges; n++) {
        const struct kv_range *r = &o->q->ranges[n];
        bool replaces = may_replace_chunk(r, m->attr.size);
        if ((!replaces && reads_nothing(o, m, r)) || !probe_range(o, r, replaces, m->generation, high))
            continue;
        for (uint32_t i = 0; i < m->n_shared; i++)
            probe_range(o, r, replaces, m->shared[i].generation, m->shared[i].high);
    }
    return high;
}

/* Since FORMAT_PAGES a whole row may be gone, because newer rows hide it. The rows of snapshots may follow then. */
static void probe_live_rows(struct kv *k, uint32_t shard, uint64_t generation, uint64_t chunk, bool unresolved)
{
    struct rowkey from = row_data(shard, generation, chunk, UINT64_MAX);
    struct rowkey to = row_data(shard, generation, chunk + 1, UINT64_MAX);
    struct scan s;
    unsigned wanted = CHUNK_ROWS_MAX + (k->format >= FORMAT_PAGES ? VALUE_CHUNK_BYTES / REWRITE_SLICE_BYTES : 1);
    (unresolved ? scan_open_unresolved : scan_open_for)(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), wanted);
    for (unsigned n = 0; n < 2 * wanted && scan_next(&s) && !is_enough(&s, true); n++)
        ;
    scan_close(&s);
}

void probe_whole_chunk(struct op *o, const struct meta *m, uint64_t chunk)
{
    probe_live_rows(o->k, o->q->shard, m->generation, chunk, false);
    for (uint32_t i = 0; i < m->n_shared; i++)
        probe_live_rows(o->k, o->q->shard, m->shared[i].generation, chunk, false);
}

/* For a value that is cut at `end`, or gets zeros from there on. */
static void probe_end_chunk(struct op *o, const struct meta *m, uint64_t end)
{
    if (end % VALUE_CHUNK_BYTES)
        probe_whole_chunk(o, m, end / VALUE_CHUNK_BYTES);
}

static uint64_t truncated_size(const struct meta *m, const struct kv_request *q)
{
    return q->flags & KV_TRUNCATE ? q->new_size : m->attr.size;
}

/* True if the result is all tail. The patch then reads only the bytes that stay. */
static bool patch_is_small(const struct meta *m, const struct kv_request *q)
{
    for (unsigned i = 0; i < q->n_ranges; i++)
        if (q->ranges[i].len && q->ranges[i].offset + q->ranges[i].len > VALUE_INLINE_BYTES)
            return false;
    return truncated_size(m, q) <= VALUE_INLINE_BYTES;
}

static unsigned ranges_in_chunk(const struct kv_range *ranges, unsigned n, uint64_t chunk)
{
    unsigned count = 0;
    for (unsigned i = 0; i < n; i++)
        count += range_touches_chunk(&ranges[i], chunk);
    return count;
}

/* A chunk beyond the end gets a new list. Only chunk 0 may get a row without one. */
static void probe_list(struct op *o, const struct meta *m, uint64_t chunk)
{
    if (o->k->format >= FORMAT_PAGES && chunk < MAX(chunks_of(m->attr.size), 1))
        row_get(o->k, row_list_key(o->q->shard, m->generation, (uint32_t)chunk));
}

/* Since FORMAT_LARGE a new row needs only the chunk's tally and its path in the hole map. The chunk's rows are read if
 * they are too many, or if they are `replaced`. */
static void probe_tally_and_rows(struct op *o, const struct meta *m, uint64_t chunk, bool replaced)
{
    uint32_t rows = tally_rows(o->k, o->q->shard, m->generation, (uint32_t)chunk);
    bool is_hole = chunk_is_hole(o->rows, o->q->shard, m, (uint32_t)chunk);
    if (replaced || (rows >= CHUNK_ROWS_MAX && !is_hole))
        probe_whole_chunk(o, m, chunk);
}

static void probe_new_row(struct op *o, const struct meta *m, uint64_t chunk, bool replaced)
{
    probe_list(o, m, chunk);
    probe_tally_and_rows(o, m, chunk, replaced);
}

/* For a write of `s` into a chunk with rows and so many `bytes`. It reads those rows to queue unlisted ones, or for a
 * rewrite. That is known only when the list is cached; a guess would make each cold write prefetch its chunk. */
static void probe_overwrite(struct op *o, const struct meta *m, uint64_t chunk, struct chunk_span s, uint32_t bytes)
{
    bool whole = !s.from && s.to >= bytes, missed_before = o->rows->missed;
    struct row_list l;
    if (o->k->format < FORMAT_PAGES || chunk >= m->high) { /* An earlier range may raise `high`. */
        probe_new_row(o, m, chunk, whole);
        return;
    }
    o->rows->missed = false;
    row_list_begin(o->k, o->q->shard, m, (uint32_t)chunk, bytes, &l);
    bool reads = whole ? l.unlisted_revision != 0 : row_list_would_waste(&l, s.from, s.to - s.from, bytes);
    reads &= !o->rows->missed;
    o->rows->missed |= missed_before;
    if (!whole) {
        probe_tally_and_rows(o, m, chunk, reads);
        return;
    }
    tally_rows(o->k, o->q->shard, m->generation, (uint32_t)chunk);
    chunk_is_hole(o->rows, o->q->shard, m, (uint32_t)chunk);
    if (reads)
        probe_live_rows(o->k, o->q->shard, m->generation, chunk, true);
}

/* For a value that ends at `size` before or after the change. Its tail may become rows. */
static void probe_resize(struct op *o, const struct meta *m, uint64_t size, bool rewrites)
{
    if (m->tail_len)
        probe_new_row(o, m, meta_rows_end(m) / VALUE_CHUNK_BYTES, false);
    if (size)
        probe_new_row(o, m, (size - 1) / VALUE_CHUNK_BYTES, rewrites && size % VALUE_CHUNK_BYTES);
    probe_new_row(o, m, size / VALUE_CHUNK_BYTES, false);
}

/* Of a value that ends at `size`, in the chunk that begins at `start`. */
static uint32_t bytes_in_chunk(uint64_t size, uint64_t start)
{
    return (uint32_t)MIN(size - MIN(size, start), VALUE_CHUNK_BYTES);
}

/* Follows patch_in_place() in value/value.c. A chunk has one write per revision, so a second change rewrites it. */
static void probe_large_write(struct op *o, const struct meta *m)
{
    const struct kv_request *q = o->q;
    uint64_t size = truncated_size(m, q), kept = MIN(size, m->attr.size), high = m->high, ranges_end = 0;
    uint64_t changed_from = size != m->attr.size || m->tail_len ? MIN(size, meta_rows_end(m)) : UINT64_MAX;
    for (uint32_t i = 0; i < m->n_shared; i++)
        high = MAX(high, m->shared[i].high);
    if (changed_from != UINT64_MAX)
        probe_resize(o, m, kept, q->n_ranges);
    holes_probe_data(o->rows, q->shard, m, chunks_of(kept), chunks_of(meta_rows_end(m)));
    for (unsigned i = 0; i < q->n_ranges; i++) {
        uint64_t offset = q->ranges[i].offset, end = offset + q->ranges[i].len;
        if (offset == end)
            continue;
        if (offset > size) {
            probe_resize(o, m, size, ranges_end || offset / VALUE_CHUNK_BYTES == size / VALUE_CHUNK_BYTES);
            changed_from = MIN(changed_from, size);
        }
        for (uint64_t chunk = offset / VALUE_CHUNK_BYTES; chunk < chunks_of(end); chunk++) {
            uint64_t start = chunk * VALUE_CHUNK_BYTES;
            struct chunk_span s = {(uint32_t)(MAX(offset, start) - start), bytes_in_chunk(end, start)};
            unsigned earlier = start < ranges_end ? ranges_in_chunk(q->ranges, i, chunk) : 0;
            if (earlier > 1)
                continue; /* The second range has probed the whole chunk. */
            bool again = earlier || (chunk >= changed_from / VALUE_CHUNK_BYTES && start < kept);
            bool has_rows = chunk < high && (start >= kept || !chunk_is_hole(o->rows, q->shard, m, (uint32_t)chunk));
            if (has_rows && !again)
                probe_overwrite(o, m, chunk, s, bytes_in_chunk(MAX(size, offset), start));
            else
                probe_new_row(o, m, chunk, again);
        }
        ranges_end = MAX(ranges_end, end);
        size = MAX(size, end);
    }
}

/* Follows value_allocate() in value/sparse.c. */
static void probe_allocate(struct op *o, const struct meta *m)
{
    uint64_t from = o->q->span.from, to = MIN(o->q->span.to, m->attr.size);
    bool punches = o->q->flags & KV_PUNCH && from < to;
    if (m->attr.size <= VALUE_INLINE_BYTES && meta_rows_end(m))
        probe_new_row(o, m, 0, true);
    probe_resize(o, m, m->attr.size, false);
    if (o->q->reserves && from < to) {
        chunk_is_hole(o->rows, o->q->shard, m, (uint32_t)(from / VALUE_CHUNK_BYTES));
        chunk_is_hole(o->rows, o->q->shard, m, chunks_of(to) - 1);
    }
    if (!punches)
        return;
    uint64_t first = from / VALUE_CHUNK_BYTES, last = (to - 1) / VALUE_CHUNK_BYTES;
    bool cuts_last = to % VALUE_CHUNK_BYTES && to < m->attr.size;
    probe_new_row(o, m, first, from % VALUE_CHUNK_BYTES || (first == last && cuts_last));
    probe_new_row(o, m, last, cuts_last);
    holes_probe_data(o->rows, o->q->shard, m, (uint32_t)first, (uint32_t)last + 1);
    if (first < last) { /* The hole may begin or end a chunk further in. */
        chunk_is_hole(o->rows, o->q->shard, m, (uint32_t)first + 1);
        chunk_is_hole(o->rows, o->q->shard, m, (uint32_t)last - 1);
    }
}

/* Before FORMAT_LARGE. Follows patch_in_place() in value/value.c. A chunk has one row per revision, so a range rewrites a chunk that the same
 * request has written before: for the tail, for a new size, or for an earlier range. An earlier range beyond all
 * rows also makes the patch count the rows of the chunks in between. */
static void probe_old_write(struct op *o, const struct meta *m)
{
    const struct kv_request *q = o->q;
    uint64_t size = truncated_size(m, q);
    uint64_t probed = probe_chunks(o, m), high = probed, resized_from = UINT64_MAX, ranges_end = 0;
    if (size != m->attr.size)
        probe_end_chunk(o, m, MIN(size, m->attr.size));
    if (size != m->attr.size || m->tail_len)
        resized_from = MIN(size, meta_rows_end(m)) / VALUE_CHUNK_BYTES;
    if (m->tail_len)
        high = MAX(high, chunks_of(m->attr.size));
    for (unsigned i = 0; i < q->n_ranges; i++) {
        uint64_t offset = q->ranges[i].offset, end = offset + q->ranges[i].len;
        if (offset == end)
            continue;
        if (offset > size) {
            probe_end_chunk(o, m, size);
            resized_from = MIN(resized_from, size / VALUE_CHUNK_BYTES);
        }
        for (uint64_t chunk = offset / VALUE_CHUNK_BYTES; chunk < chunks_of(end); chunk++)
            if ((chunk < ranges_end && (chunk >= probed || ranges_in_chunk(q->ranges, i, chunk))) ||
                (chunk >= resized_from && chunk < high))
                probe_whole_chunk(o, m, chunk);
        ranges_end = MAX(ranges_end, chunks_of(end));
        size = MAX(size, end);
    }
}

static bool is_large(const struct op *o) { return o->k->format >= FORMAT_LARGE; }

static void probe_write(struct op *o, const struct meta *m) { (is_large(o) ? probe_large_write : probe_old_write)(o, m); }

static void probe_prefix(const struct op *o, const struct meta *source)
{
    uint32_t end = chunks_of(MIN(o->q->new_size, source->attr.size));
    for (uint32_t chunk = end ? end - 1 : 0; chunk <= end && kv_clones_prefix(o->q); chunk++)
        chunk_is_hole(o->rows, o->q->shard, source, chunk);
}

static void probe_second_key(struct op *o, struct meta *m)
{
    const struct kv_request *q = o->q;
    struct bytes dentry = o->at2.key;
    uint8_t room[KEY_BYTES_MAX];
    redirect_shard(o, q->key2);
    if (kv_op_renames(q->op))
        lock_probe_local_rename(o);
    if (!op_find(o, dentry, m) || !link_follow(o, room, &dentry, m))
        return;
    if (q->op == KV_RENAME && m->attr.type == KV_DIR)
        op_dir_empty(o, dentry, m);
    for (uint32_t i = 0; q->flags & KV_CLONE && i < m->n_shared; i++)
        hold_sharer_probe(o->k, q->shard, m->shared[i].generation);
    probe_prefix(o, m);
}

/* The rows that a change of the name copies for a snapshot. */
static void probe_old_rows(struct op *o, const struct dentry *p)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct meta m;
    if (!shard_has_snapshots(o->k, o->q->shard))
        return;
    old_row_probe(o->k, o->q->shard, p->key);
    old_row_probe(o->k, o->q->shard, p->parent);
    if (op_find(o, p->key, &m) && (m.attr.alias || o->q->op == KV_HARD_LINK))
        old_row_probe(o->k, o->q->shard, shared_dentry(m.attr.ino, room));
}

/* Whether the clone replaces the owner of its source is not known here, so the probe covers both cases. */
static void probe_restore(const struct op *o, struct meta *source)
{
    struct op copy = *o;
    if (restore_find(&copy, NULL, source))
        return;
    for (uint32_t i = 0; i < source->n_shared; i++)
        hold_sharer_probe(o->k, o->q->shard, source->shared[i].generation);
    probe_prefix(o, source);
}

static void probe_usage(struct op *o, struct bytes dentry)
{
    bool xattr = o->q->op == KV_XATTR_SET || o->q->op == KV_XATTR_REMOVE;
    if (xattr ? op_is_about_usage(o) : kv_op_info(o->q->op)->quota != KV_QUOTA_NONE)
        usage_probe(o, dentry);
}

static void probe_expiring_name(struct op *o, struct reader *names)
{
    struct meta *m = &o->k->import_scratch;
    if (!expire_next_name(o, names, m))
        return;
    link_attr(o, m);
    watch_probe(o, o->at.key);
    guard_probe(o);
    redirect_shard(o, o->at.key);
    op_find(o, o->at.parent, m);
    removed_keep_probe(o, o->at.key);
    probe_old_rows(o, &o->at);
    usage_probe(o, o->at.key);
}

/* Reads the parent, whose times change with its names. The lookup of a key that is only a number has not read it. */
static void probe_parent(struct op *o, const struct dentry *p)
{
    if (kv_op_does(o->q->op, KV_DOES_REMOVE) || kv_op_renames(o->q->op))
        op_find(o, p->parent, &o->k->import_scratch);
}

/* The rows that each change of a client reads before its own work. */
static void probe_keys(struct op *o)
{
    const struct kv_request *q = o->q;
    if (!MUTANT(session_unprobed))
        row_get(o->k, row_session(q->shard, q->client));
    enum rgkv_err elsewhere = redirect_check(o, q->key);
    (void)elsewhere;
    op_lookup(o);
    probe_parent(o, &o->at);
    probe_parent(o, &o->at2);
    probe_old_rows(o, &o->at);
    probe_old_rows(o, &o->at2);
    probe_usage(o, o->at.key);
    probe_usage(o, o->at2.key);
    watch_probe_request(o);
    numbers_prefetch(o);
    if (q->op == KV_DELETE || q->op == KV_RENAME)
        removed_keep_probe(o, q->op == KV_DELETE ? o->at.key : o->at2.key);
    if (q->op == KV_TMPFILE)
        file_rights_probe(o, NULL);
    guard_probe(o);
    if (q->fs_snapshot)
        probe_restore(o, &o->k->import_scratch);
    else if (kv_has_key2(q))
        probe_second_key(o, &o->k->import_scratch);
}

/* ---- the probes of ops.h. They leave out the rows that node/disk/prefetch.c lists. ---- */

/* Returns the request's file, or NULL. */
static struct meta *probe_file(struct op *o)
{
    struct meta *m = &o->k->import_scratch;
    bool found = op_find_file(o, m);
    if (o->q->flags & KV_IF_INO)
        probe_usage(o, o->at.key);
    if (found || kv_op_does(o->q->op, KV_DOES_WRITE) || kv_op_does(o->q->op, KV_DOES_CREATE))
        file_rights_probe(o, found ? &m->attr : NULL);
    if (!found)
        return NULL;
    if (o->q->flags & KV_IF_INO)
        probe_old_rows(o, &o->at);
    sharers_include_writer(o->k, o->q->shard, m);
    return m;
}

static void probe_upload(struct op *o)
{
    const struct kv_request *q = o->q;
    struct upload_row s;
    bool found = (q->op != KV_PUT || q->flags & KV_UPLOADED) && row_get(o->k, row_upload(q->shard, q->upload.id));
    found = found && upload_row_decode(buf_bytes(&o->k->row), &s);
    if (found)
        usage_upload_probe(o);
    if (found && q->op == KV_UPLOAD_WRITE)
        probe_write(o, &s.meta);
    else if (found && q->op == KV_PUT && q->upload.length > s.meta.attr.size && is_large(o))
        probe_resize(o, &s.meta, s.meta.attr.size, false);
    else if (found && q->op == KV_PUT && q->upload.length > s.meta.attr.size)
        probe_end_chunk(o, &s.meta, s.meta.attr.size);
    probe_file(o);
}

static void probe_patch(struct op *o)
{
    const struct meta *m = probe_file(o);
    if (!m)
        return;
    if (kv_allocates(o->q)) {
        probe_allocate(o, m);
    } else if (!patch_is_small(m, o->q)) {
        probe_write(o, m);
    } else if (meta_rows_end(m) && truncated_size(m, o->q)) {
        if (!chunk_is_hole(o->rows, o->q->shard, m, 0))
            probe_whole_chunk(o, m, 0);
    }
}

static void probe_append(struct op *o)
{
    const struct meta *m = probe_file(o);
    if (!m || !is_large(o) || (m->tail_len + o->q->data.len <= VALUE_INLINE_BYTES && !meta_ends_in_hole(m)))
        return;
    uint32_t first = (uint32_t)(meta_rows_end(m) / VALUE_CHUNK_BYTES);
    uint32_t end = MIN(chunks_of(m->attr.size + o->q->data.len), m->high);
    if (meta_ends_in_hole(m))
        chunk_is_hole(o->rows, o->q->shard, m, first);
    if (meta_rows_end(m) % VALUE_CHUNK_BYTES)
        probe_list(o, m, first);
    for (uint32_t chunk = first; chunk < end; chunk++)
        tally_rows(o->k, o->q->shard, m->generation, chunk);
}

static void probe_rmdir(struct op *o)
{
    const struct meta *m = probe_file(o);
    if (m && m->attr.type == KV_DIR)
        op_dir_empty(o, o->at.key, m);
}

static void probe_xattr(struct op *o)
{
    const struct meta *m = probe_file(o);
    if (m && o->q->op == KV_XATTR_SET && op_is_about_lifetime(o))
        lifetime_request_check(o, &m->attr);
    else if (m && m->attr.xattrs)
        row_get(o->k, row_xattr(o->q->shard, m->attr.ino));
}

static void probe_link(struct op *o)
{
    const struct meta *m = probe_file(o);
    if (m && !o->at2.err)
        link_probe(o, m);
}

static void probe_lock(struct op *o)
{
    if (o->q->key.len)
        bar_read(o->k, o->q->shard, o->q->client);
    const struct meta *m = probe_file(o);
    if (!m) {
        lock_probe_removed(o);
        return;
    }
    location_top(o, m);
    location_parent(o, m);
    if (!o->nameless)
        location_probe_index(o, m);
}

static void probe_txn(struct op *o)
{
    struct kv_request txn;
    struct txn_line l;
    if (!txn_probe(o->k, o->q, &txn))
        return;
    for (struct txn t = txn_of(txn.data); txn_next(&t.lines, &l);) {
        struct kv_request line = txn_line_request(&txn, &l);
        if (l.shard == o->q->shard)
            probe_request(o->k, &line);
    }
}

static void probe_batch(struct op *o) { batch_probe(o, probe_request); }

static void probe_rename_target(struct op *o)
{
    if (!o->q->fence.len)
        return;
    op_lookup(o);
    fencing_check_names(o);
}

static void probe_bar(struct op *o)
{
    struct lock_target target;
    if (lock_target_parse(o->q->data, &target))
        bar_read(o->k, o->q->shard, target.client);
}

static void probe_expire(struct op *o)
{
    struct buf list = {0};
    expire_list_names(o, &list);
    for (struct reader names = reader_of(buf_bytes(&list)); names.rest.len;)
        probe_expiring_name(o, &names);
    buf_release(&list);
}

static void no_probe(struct op *o) {}

static void probe_request(struct kv *k, const struct kv_request *q)
{
    struct op o = {.k = k, .rows = &k->rows, .q = q};
    if (q->shard >= k->nshards || kv_serving(&k->shards[q->shard]))
        return;
    if (!kv_op_is_step(q->op) && !kv_op_is_on(q->op, KV_ON_TXN))
        probe_keys(&o);
    if (q->flags & KV_NAMELESS && q->op != KV_PIN)
        probe_pin(&o);
#define X(op, check, work, probe) case KV_##op: probe(&o); break;
    switch (q->op) {
        KV_CHANGE_FUNCTIONS(X) KV_STEP_FUNCTIONS(X)
    default: /* A condition of a transaction. */
        probe_file(&o);
    }
#undef X
}

void probe_begin(struct kv *k, struct buf *cold)
{
    k->rows.cold = cold;
    k->rows.cold_before = cold ? cold->len : 0;
    k->rows.missed = k->rows.scanned = false;
    k->watches->levels_walked = 0;
}

bool probe_end(struct kv *k)
{
    k->rows.cold = NULL;
    k->rows.scans_cached = k->rows.uses_fetched = false;
    return !k->rows.missed;
}

/* The probe runs at the command's time, because that decides which queue rows are due. If the probe meets an error,
 * applying the command meets it again. */
bool kv_is_cached(struct kv *k, const struct kv_command *c, unsigned attempts, struct buf *cold)
{
    enum rgkv_err before = k->rows.err;
    uint64_t applied_us = k->time_us;
    k->time_us = MAX(applied_us, c->time_us);
    probe_begin(k, cold);
    if (c->kind == KV_REQUEST)
        probe_request(k, &c->request);
    else if (c->kind == KV_CLOCK)
        gc_probe(k, c, attempts == 0);
    else if (c->kind == KV_CHUNK)
        shard_probe_chunk(k, c);
    else if (c->kind == KV_EVICT && c->shard < k->nshards)
        upload_evict_probe(k, c->shard, c->revision);
    for (uint32_t shard = 0; c->cover == KV_COVER_SCHEDULED && shard < k->nshards; shard++)
        shard_is_off(k, shard);
    k->time_us = applied_us;
    k->rows.err = before;
    return probe_end(k);
}

struct fetched *kv_fetched(struct kv *k) { return &k->rows.fetched; }

/* A read finds its cache misses by a dry run. A dry scan of the table may return deleted rows, so a read that made one
 * runs again, with exact scans over the rows that the first run found in memory. Fetched rows are exact at once. */
enum rgkv_err kv_read_now(struct kv *k, const struct kv_request *q, struct buf *out, struct kv_reply *ret_r, struct buf *cold)
{
    size_t before = out->len;
    probe_begin(k, cold);
    k->rows.uses_fetched = true;
    enum rgkv_err err = kv_read(k, q, out, ret_r);
    if (k->rows.scanned && !k->rows.missed) {
        out->len = before;
        k->rows.scans_cached = true;
        err = kv_read(k, q, out, ret_r);
    }
    if (probe_end(k) || MUTANT(read_what_is_at_hand))
        return err;
    out->len = before;
    return RGKV_PENDING;
}

enum rgkv_err kv_batch_growth(struct kv *k, const struct kv_request *q, struct batch_growth *ret_g, struct buf *misses)
{
    probe_begin(k, misses);
    *ret_g = batch_growth_read(k, q);
    enum rgkv_err err = kv_take_read_error(k);
    return probe_end(k) ? err : RGKV_PENDING;
}

enum rgkv_err kv_limit_page(struct kv *k, struct limit_cursor from, struct limit_page *ret_page, struct buf *misses)
{
    probe_begin(k, misses);
    limit_page_read(k, from, ret_page);
    enum rgkv_err err = kv_take_read_error(k);
    return probe_end(k) ? err : RGKV_PENDING;
}

/* Like kv_read_now, it runs again after a scan. */
enum rgkv_err kv_off_conflict(struct kv *k, uint32_t shard, struct off_conflict *ret_c, struct buf *misses)
{
    probe_begin(k, misses);
    off_conflict_read(k, shard, ret_c);
    if (misses && k->rows.scanned && !k->rows.missed) {
        k->rows.scans_cached = true;
        off_conflict_read(k, shard, ret_c);
    }
    enum rgkv_err err = kv_take_read_error(k);
    return probe_end(k) ? err : RGKV_PENDING;
}

static enum rgkv_err lock_path_read(struct op *o, uint64_t ino, struct buf *out)
{
    bool found = location_path(o, ino, out);
    enum rgkv_err err = kv_take_read_error(o->k);
    return err || found ? err : RGKV_NOT_FOUND;
}

/* Like kv_read_now, it runs again after a scan. */
enum rgkv_err kv_lock_path(struct kv *k, uint32_t shard, uint64_t ino, uint64_t within, struct buf *out,
                           struct buf *cold)
{
    struct op o = {.k = k, .rows = &k->rows, .q = &(struct kv_request){.shard = shard, .within = within}};
    size_t before = out->len;
    ASSERT(k->finished && shard < k->nshards);
    probe_begin(k, cold);
    enum rgkv_err err = lock_path_read(&o, ino, out);
    if (cold && k->rows.scanned && !k->rows.missed) {
        out->len = before;
        k->rows.scans_cached = true;
        err = lock_path_read(&o, ino, out);
    }
    if (!probe_end(k))
        err = RGKV_PENDING;
    if (err)
        out->len = before;
    return err;
}

/* ---- moves ---- */

/* True if a dry run has scanned the table without a miss. The caller then runs again, with exact scans. */
static bool exact_run_begins(struct kv *k)
{
    k->rows.scans_cached = k->rows.cold && k->rows.scanned && !k->rows.missed;
    return k->rows.scans_cached;
}

enum rgkv_err kv_pull_now(struct kv *k, const struct kv_pull *q, struct buf *out, struct kv_pulled *ret_p,
                          struct buf *misses)
{
    size_t before = out->len;
    probe_begin(k, misses);
    enum rgkv_err err = kv_pull(k, q, out, ret_p);
    if (exact_run_begins(k)) {
        out->len = before;
        err = kv_pull(k, q, out, ret_p);
    }
    if (probe_end(k))
        return err;
    out->len = before;
    return RGKV_PENDING;
}

enum rgkv_err kv_copy_next_now(struct kv *k, const struct kv_pull *q, struct kv_command *ret_c, uint64_t *ret_steps,
                               struct buf *misses)
{
    probe_begin(k, misses);
    bool is_due = kv_copy_next(k, q, ret_c, ret_steps);
    if (exact_run_begins(k))
        is_due = kv_copy_next(k, q, ret_c, ret_steps);
    return !probe_end(k) ? RGKV_PENDING : is_due ? RGKV_OK : RGKV_NOT_FOUND;
}

enum rgkv_err kv_save_probe(struct kv *k, struct buf *misses)
{
    enum rgkv_err before = k->rows.err;
    if (!misses || k->rows.frozen)
        return RGKV_OK;
    probe_begin(k, misses);
    copy_probe_record(k);
    k->rows.err = before;
    return probe_end(k) ? RGKV_OK : RGKV_PENDING;
}

/* ---- lost rows ---- */

enum rgkv_err kv_damage_list(struct kv *k, const struct kv_request *q, struct lost_rows lost, struct buf *out,
                             struct kv_reply *ret_r, struct buf *misses)
{
    size_t before = out->len;
    enum rgkv_err err = kv_read(k, q, out, ret_r);
    if (err || ret_r->err)
        return err;
    probe_begin(k, misses);
    damage_page_read(k, q, lost, out);
    if (exact_run_begins(k)) {
        out->len = before;
        damage_page_read(k, q, lost, out);
    }
    err = kv_take_read_error(k);
    if (!probe_end(k))
        err = RGKV_PENDING;
    if (err)
        out->len = before;
    ret_r->data = bytes_from(buf_bytes(out), before);
    return err;
}
