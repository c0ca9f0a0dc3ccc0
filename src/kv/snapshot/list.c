/* A directory in a snapshot: the merge of its live rows and its old rows.
 *
 * The cells of an indexed snapshot name its old rows. A snapshot from before FORMAT_LARGE scans those of all snapshots,
 * and jumps to the row of each name that matters. Many names may be newer than the snapshot or belong only to others,
 * so these count against the page as well. */
#include "kv/snapshot/cells.h"
#include "kv/snapshot/read.h"

#define PAGE_NAMES 1024u
#define ABSENT_PER_MARK 1024u /* After so many names of other snapshots the page gets an entry without a file. */
#define MARKS_MAX 4u
#define STEPS_MAX 3u /* A seek costs as much as some rows. */
#define OLD_ROWS_WANTED 256u

struct merge {
    const struct snapshot_view *view;
    struct rowkey dir; /* Of live rows. */
    struct listing live;
    struct cell_scan cells; /* Only if `scans_cells` is set. */
    struct listing old;     /* Only if `scans_old` is set. */
    bool scans_cells, scans_old;
    bool has_live, has_old; /* `has_old` is for either scan. */
    struct buf name;        /* The current one. */
};

static struct rowkey name_key(const struct merge *m, struct bytes name)
{
    struct rowkey key = m->dir;
    if (name.len)
        memcpy(key.data + key.len, name.data, name.len);
    key.len += name.len;
    return key;
}

/* ---- the old rows ---- */

static struct bytes old_name(const struct merge *m)
{
    if (m->scans_cells)
        return m->cells.name;
    struct bytes rest = m->old.name;
    return bytes_first(rest, rest.len - MIN(rest.len, OLD_SUFFIX_BYTES));
}

/* Goes to the first old row of the current name that ended at or after the revision, or beyond the name. */
static void old_advance(struct merge *m, uint64_t ended)
{
    const struct overlay *rows = &m->view->k->rows;
    struct rowkey target = row_old(name_key(m, buf_bytes(&m->name)), ended);
    for (unsigned steps = 0; m->has_old && steps < STEPS_MAX; steps++) {
        if (bytes_cmp(m->old.key, rowkey_bytes(&target)) >= 0)
            return;
        m->has_old = listing_next(&m->old);
    }
    /* After a miss the scan has ended early. The seek then puts this name on the miss list too. */
    bool missed = m->scans_old && rows->cold && rows->missed && ended != UINT64_MAX;
    if (m->has_old ? bytes_cmp(m->old.key, rowkey_bytes(&target)) >= 0 : !missed)
        return;
    listing_seek(&m->old, rowkey_bytes(&target));
    m->has_old = listing_next(&m->old);
}

/* ---- the merge ---- */

static void merge_open(struct merge *m, const struct snapshot_view *v, struct bytes prefix, struct bytes after)
{
    struct overlay *rows = &v->k->rows;
    *m = (struct merge){.view = v, .dir = row_children(v->shard, prefix)};
    struct rowkey from = name_key(m, after), old_from = row_old(from, UINT64_MAX), old_dir = m->dir;
    if (after.len)
        from.data[from.len++] = 0;
    listing_open(&m->live, rows, &m->dir, rowkey_bytes(&from), PAGE_NAMES + 2);
    m->has_live = listing_next(&m->live);
    m->scans_cells = view_has_old_rows(v) && v->indexed;
    m->scans_old = view_has_old_rows(v) && !v->indexed;
    if (m->scans_cells) {
        cell_scan_open(&m->cells, v, &m->dir, after);
        m->has_old = m->cells.name.len > 0;
    }
    if (!m->scans_old)
        return;
    old_dir.data[2] = ROW_OLD;
    listing_open(&m->old, rows, &old_dir, rowkey_bytes(&old_from), OLD_ROWS_WANTED);
    m->has_old = listing_next(&m->old);
}

static void merge_close(struct merge *m)
{
    listing_close(&m->live);
    if (m->scans_cells)
        cell_scan_close(&m->cells);
    if (m->scans_old)
        listing_close(&m->old);
    buf_release(&m->name);
}

static bool had_begun(const struct merge *m, struct bytes row, struct meta *ret_m)
{
    if (meta_decode(row, ret_m))
        return ret_m->attr.version <= m->view->revision;
    m->view->k->rows.err = RGKV_DAMAGED;
    return false;
}

static bool old_is_at_name(const struct merge *m) { return m->has_old && bytes_eq(old_name(m), buf_bytes(&m->name)); }

static bool old_had_name(struct merge *m, struct meta *ret_m)
{
    struct old_row row;
    if (m->scans_cells) {
        struct rowkey live = name_key(m, buf_bytes(&m->name));
        return old_is_at_name(m) && old_row_get(m->view->k, &live, m->cells.died, ret_m);
    }
    old_advance(m, m->view->revision + 1);
    return old_is_at_name(m) && had_begun(m, old_row_split(m->old.value, &row) ? row.meta : BYTES_EMPTY, ret_m);
}

static void old_leave_name(struct merge *m)
{
    if (!m->scans_cells) {
        old_advance(m, UINT64_MAX);
    } else if (old_is_at_name(m)) {
        cell_scan_next(&m->cells);
        m->has_old = m->cells.name.len > 0;
    }
}

/* Takes the next name of either kind of row. True if the snapshot has that name. */
static bool merge_next(struct merge *m, struct meta *ret_m)
{
    bool is_live = m->has_live && (!m->has_old || bytes_cmp(m->live.name, old_name(m)) <= 0);
    buf_set(&m->name, is_live ? m->live.name : old_name(m));
    bool found = (is_live && had_begun(m, m->live.value, ret_m)) || old_had_name(m, ret_m);
    if (is_live)
        m->has_live = listing_next(&m->live);
    old_leave_name(m);
    return found;
}

/* ---- one name at a time ---- */

struct snapshot_names {
    struct merge merge;
    struct bytes prefix;
};

struct snapshot_names *snapshot_names_open(const struct snapshot_view *v, struct bytes prefix, struct bytes after)
{
    struct snapshot_names *n = mem_alloc(sizeof(*n));
    const size_t name_bytes_max = KEY_BYTES_MAX - MIN(prefix.len, KEY_BYTES_MAX);
    n->prefix = prefix;
    merge_open(&n->merge, v, prefix, bytes_first(after, MIN(after.len, name_bytes_max)));
    return n;
}

bool snapshot_names_next(struct snapshot_names *n, struct bytes *ret_name, bool *ret_exists, struct found *ret_f)
{
    struct merge *m = &n->merge;
    if (!m->has_live && !m->has_old)
        return false;
    *ret_exists = merge_next(m, &ret_f->meta) && snapshot_name_child(n->prefix, buf_bytes(&m->name), ret_f);
    *ret_name = buf_bytes(&m->name);
    if (*ret_exists)
        snapshot_complete(m->view, ret_f);
    return true;
}

void snapshot_names_close(struct snapshot_names *n)
{
    merge_close(&n->merge);
    mem_free(n);
}

/* ---- the page ---- */

static bool has_room(const struct buf *out) { return out->len + DIRENT_BYTES_MAX <= LIST_BYTES_MAX; }

static void entry_add(const struct op *o, const struct snapshot_view *v, struct bytes name, struct meta *m,
                      struct buf *out)
{
    uint8_t room[KEY_BYTES_MAX];
    snapshot_follow_link(v, m, room);
    if (!v->k->rows.err)
        kv_dirent_append(out, &(struct kv_dirent){.name = name, .attr = snapshot_attr(o, m)});
}

static bool list_only_name(const struct op *o, const struct snapshot_view *v, struct buf *out)
{
    struct bytes name = o->q->list_after;
    struct meta m;
    if (!has_room(out))
        return true;
    if (!kv_key_check(name) && !memchr(name.data, '/', name.len) && old_row_find(v, name, &m, NULL))
        entry_add(o, v, name, &m, out);
    return false;
}

bool snapshot_list_page(const struct op *o, const struct snapshot_view *v, struct bytes prefix, struct buf *out)
{
    if (o->q->flags & KV_ONLY_NAME)
        return list_only_name(o, v, out);
    uint64_t names_left = o->q->list.names_max ? MIN(o->q->list.names_max, PAGE_NAMES) : PAGE_NAMES;
    unsigned absent = 0;
    struct merge m;
    struct meta meta;
    merge_open(&m, v, prefix, o->q->list_after);
    while ((m.has_live || m.has_old) && names_left && absent < MARKS_MAX * ABSENT_PER_MARK && has_room(out)) {
        if (merge_next(&m, &meta)) {
            entry_add(o, v, buf_bytes(&m.name), &meta, out);
            names_left--;
        } else if (++absent % ABSENT_PER_MARK == 0) {
            kv_dirent_append(out, &(struct kv_dirent){.name = buf_bytes(&m.name), .attr.type = KV_FILE});
        }
    }
    bool more = m.has_live || m.has_old;
    merge_close(&m);
    return more;
}
