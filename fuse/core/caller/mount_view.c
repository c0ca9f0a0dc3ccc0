#include "fuse/core/caller/mount_view.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/sysmacros.h>

#include "base/array.h"

#define NO_PARENT UINT64_MAX

/* True if `path` is `dir` or lies below it. */
static bool is_within(struct bytes path, struct bytes dir)
{
    return bytes_starts(path, dir) && (!dir.len || path.len == dir.len || path.data[dir.len] == '/');
}

static struct bytes relative_to(struct bytes path, struct bytes dir)
{
    return bytes_from(path, MIN(dir.len + (dir.len > 0), path.len));
}

/* ---- the table ---- */

/* Paths keep the table's escapes, and lack the leading slash. */
struct entry {
    uint64_t id, parent;
    struct bytes root, path;
    bool is_ours, is_read_only;
    bool is_visible; /* A path walk to its mount point ends on this mount. */
};

struct table {
    struct entry *entries;
    unsigned n, room;
};

static bool take_id(struct bytes *line, uint64_t *ret_id)
{
    struct bytes word = bytes_take_field(line, ' ');
    *ret_id = 0;
    for (size_t i = 0; i < word.len; i++) {
        if (word.data[i] < '0' || word.data[i] > '9' || *ret_id > UINT32_MAX)
            return false;
        *ret_id = *ret_id * 10 + (uint64_t)(word.data[i] - '0');
    }
    return word.len;
}

/* A line is "ID PARENT DEVICE ROOT PATH OPTIONS …". The root of another file system need not be a path. */
static bool entry_parse(struct bytes line, struct bytes device, struct entry *e)
{
    if (!take_id(&line, &e->id) || !take_id(&line, &e->parent))
        return false;
    e->is_ours = bytes_eq(bytes_take_field(&line, ' '), device);
    struct bytes root = bytes_take_field(&line, ' '), path = bytes_take_field(&line, ' ');
    if (!root.len || !bytes_starts(path, bytes_str("/")) || !line.len)
        return false;
    e->root = bytes_from(root, 1);
    e->path = bytes_from(path, 1);
    e->is_read_only = !bytes_starts(line, bytes_str("rw"));
    return true;
}

static bool table_parse(struct bytes text, dev_t device, struct table *t)
{
    char number[24];
    (void)snprintf(number, sizeof number, "%u:%u", major(device), minor(device));
    while (text.len) {
        ARRAY_RESERVE_ONE(t->entries, t->n, t->room);
        t->entries[t->n] = (struct entry){0};
        if (!entry_parse(bytes_take_field(&text, '\n'), bytes_str(number), &t->entries[t->n++]))
            return false;
    }
    return t->n;
}

/* ---- which mounts a path walk reaches ---- */

static int by_id(const void *a, const void *b)
{
    uint64_t x = ((const struct entry *)a)->id, y = ((const struct entry *)b)->id;
    return (x > y) - (x < y);
}

/* A slash sorts first, so the paths below a directory directly follow it. */
static int by_parent_and_path(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    if (x->parent != y->parent)
        return x->parent < y->parent ? -1 : 1;
    for (size_t i = 0; i < MIN(x->path.len, y->path.len); i++) {
        int p = x->path.data[i], q = y->path.data[i];
        if (p != q)
            return (p == '/' ? 0 : p) - (q == '/' ? 0 : q);
    }
    return (x->path.len > y->path.len) - (x->path.len < y->path.len);
}

/* Sorts the children of each mount together. The table omits the mounts above the caller's root directory, so their
 * children get NO_PARENT. */
static void table_sort(struct table *t)
{
    qsort(t->entries, t->n, sizeof *t->entries, by_id);
    for (struct entry *e = t->entries; e < t->entries + t->n; e++)
        if (e->parent == e->id || !bsearch(&(struct entry){.id = e->parent}, t->entries, t->n, sizeof *e, by_id))
            e->parent = NO_PARENT;
    qsort(t->entries, t->n, sizeof *t->entries, by_parent_and_path);
}

/* Appends the children of `parent` that a walk enters to `queue`. A child is not entered if a sibling covers a
 * directory above it, or if it was mounted over the caller's root directory, where each walk begins. */
static void enter_children(const struct table *t, struct entry *parent, unsigned *queue, unsigned *n_queued)
{
    uint64_t id = parent ? parent->id : NO_PARENT;
    const struct entry *entered = NULL;
    for (unsigned i = ARRAY_SEARCH(t->entries, t->n, parent, id); i < t->n && t->entries[i].parent == id; i++) {
        const struct entry *e = &t->entries[i];
        if ((parent && !e->path.len) || (entered && is_within(e->path, entered->path)) || *n_queued == t->n)
            continue;
        entered = e;
        queue[(*n_queued)++] = i;
        if (parent && bytes_eq(e->path, parent->path))
            parent->is_visible = false;
    }
}

static void table_mark_visible(struct table *t)
{
    unsigned *queue = mem_alloc(t->n * sizeof *queue), n_queued = 0;
    table_sort(t);
    enter_children(t, NULL, queue, &n_queued);
    for (unsigned i = 0; i < n_queued; i++) {
        t->entries[queue[i]].is_visible = true;
        enter_children(t, &t->entries[queue[i]], queue, &n_queued);
    }
    mem_free(queue);
}

/* ---- rules ---- */

struct rule {
    enum view_access access;
    struct bytes path;
};

static bool rule_next(struct bytes *rules, struct rule *ret_r)
{
    if (!rules->len)
        return false;
    ret_r->access = rules->data[0];
    *rules = bytes_from(*rules, 1);
    ret_r->path = bytes_take_field(rules, 0);
    return true;
}

/* Appends the rule for the mount `e`, which lies at `path` below a root. The mount hides `path`, unless it is a bind
 * mount of that same path of our file system. */
static void rule_put(const struct entry *e, struct bytes path, struct buf *out)
{
    bool shows_path = e->is_ours && bytes_eq(e->root, path);
    buf_put_u8(out, !shows_path ? VIEW_HIDDEN : e->is_read_only ? VIEW_READ_ONLY : VIEW_WRITABLE);
    for (const uint8_t *at = path.data, *end = at + path.len; at < end; at++) {
        bool is_escape = *at == '\\' && end - at > 3;
        buf_put_u8(out, is_escape ? (uint8_t)((at[1] & 7) << 6 | (at[2] & 7) << 3 | (at[3] & 7)) : *at);
        at += is_escape ? 3 : 0;
    }
    buf_put_u8(out, 0);
}

static void put_rules_of_root(const struct table *t, const struct entry *root, struct buf *out)
{
    rule_put(root, root->root, out);
    for (const struct entry *e = t->entries; e < t->entries + t->n; e++)
        if (e->is_visible && e != root && is_within(e->path, root->path))
            rule_put(e, relative_to(e->path, root->path), out);
}

bool mount_view_parse(struct bytes table, dev_t device, const char *written, struct mount_view *ret_v)
{
    struct table t = {0};
    struct mount_view all = {0}, one = {0};
    bool ok = table_parse(table, device, &t);
    if (ok)
        table_mark_visible(&t);
    for (unsigned i = 0; ok && i < t.n; i++) {
        const struct entry *e = &t.entries[i];
        if (!e->is_visible || !e->is_ours || e->root.len)
            continue;
        buf_clear(&one.rules);
        put_rules_of_root(&t, e, &one.rules);
        if (!written || mount_view_access(&one, bytes_str(written)) == VIEW_WRITABLE)
            buf_put(&all.rules, buf_bytes(&one.rules));
        ok = all.rules.len <= MOUNT_VIEW_BYTES_MAX;
    }
    mem_free(t.entries);
    mount_view_release(&one);
    if (ok)
        *ret_v = all;
    else
        mount_view_release(&all);
    return ok;
}

void mount_view_release(struct mount_view *v) { buf_release(&v->rules); }

/* Below each root, the rule with the longest matching path counts. */
enum view_access mount_view_access(const struct mount_view *v, struct bytes path)
{
    enum view_access least = VIEW_WRITABLE;
    struct rule longest = {VIEW_WRITABLE, BYTES_EMPTY};
    struct bytes rules = buf_bytes(&v->rules);
    for (struct rule r; rule_next(&rules, &r);) {
        if (!r.path.len)
            least = MIN(least, longest.access);
        if (!r.path.len || (r.path.len > longest.path.len && is_within(path, r.path)))
            longest = r;
    }
    return MIN(least, longest.access);
}

bool mount_view_next_hidden(struct bytes *rules, struct bytes *ret_path)
{
    for (struct rule r; rule_next(rules, &r);)
        if (r.access == VIEW_HIDDEN) {
            *ret_path = r.path;
            return true;
        }
    return false;
}
