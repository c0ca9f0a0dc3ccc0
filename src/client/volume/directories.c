/* The names in memory, and what is known of the gaps between them. */
#include <utlist.h>

#include "client/volume/memory.h"

#define NAME_COST (sizeof(struct name) + 24) /* With its NUL, and the allocator's head and rounding. */

static struct name *name_of(struct name_node *node) { return node ? CONTAINER_OF(node, name, node) : NULL; }

struct name *name_first_from(const struct file *dir, struct bytes text)
{
    return name_of(name_tree_from(dir->children.names, text));
}

struct name *name_first_after(const struct file *dir, struct bytes text)
{
    return name_of(name_tree_after(dir->children.names, text));
}

bool dir_gap_known(const struct file *dir, const struct name *before)
{
    return before ? before->gap_known : dir->children.last_gap_known;
}

static void gap_set(struct file *dir, struct name *before, bool known)
{
    bool *flag = before ? &before->gap_known : &dir->children.last_gap_known;
    dir->children.n_unknown_gaps += (uint32_t)*flag - (uint32_t)known;
    *flag = known;
}

void dir_know_gap(struct file *dir, struct name *before) { gap_set(dir, before, true); }

struct name *name_get(struct memory *m, struct file *dir, struct bytes text)
{
    struct name *next = name_first_from(dir, text);
    if (next && bytes_eq(name_text(next), text))
        return next;
    struct name *n = mem_zalloc(sizeof *n + text.len + 1);
    memcpy(n->text, text.data, text.len);
    name_tree_insert(&dir->children.names, &n->node, bytes_of(n->text, text.len));
    n->dir = dir;
    n->pass = m->pass - 1;
    n->gap_known = dir_gap_known(dir, next);
    dir->children.n_unknown_gaps += !n->gap_known;
    name_enter(m, n, NAME_CACHED);
    m->bytes += NAME_COST + text.len;
    return n;
}

void name_touch(struct memory *m, struct name *n)
{
    n->pass = m->pass;
    if (n->place == NAME_UNSETTLED)
        return;
    name_leave(m, n);
    name_enter(m, n, NAME_CACHED);
}

void name_point(struct name *n, struct file *f)
{
    struct children *c = &n->dir->children;
    ASSERT(n->place == NAME_UNSETTLED || n->place == NAME_CACHED);
    if (n->file) {
        DL_DELETE2(n->file->names, n, prev_of_file, next_of_file);
        c->n_present--;
        c->n_dirs -= file_is_dir(n->file);
    }
    n->file = f;
    if (f) {
        DL_APPEND2(f->names, n, prev_of_file, next_of_file);
        c->n_present++;
        c->n_dirs += file_is_dir(f);
    }
}

void name_changed(struct memory *m, struct name *n, uint64_t serial)
{
    name_leave(m, n);
    name_enter(m, n, NAME_UNSETTLED);
    n->serial = serial;
}

void name_free(struct memory *m, struct name *n)
{
    struct file *dir = n->dir, *f = n->file;
    if (f || !n->gap_known)
        gap_set(dir, name_first_after(dir, name_text(n)), false);
    dir->children.n_unknown_gaps -= !n->gap_known;
    name_point(n, NULL);
    name_leave(m, n);
    name_tree_remove(&dir->children.names, &n->node);
    m->bytes -= NAME_COST + n->node.len;
    mem_free(n);
    if (f)
        file_review(m, f);
    if (dir->children.names)
        return;
    file_unpark(m, dir);
    file_review(m, dir);
}

/* ---- pages ---- */

static bool page_is_sound(struct bytes from, struct bytes page, bool more)
{
    struct reader r = reader_of(page);
    struct bytes last = from;
    unsigned n = 0;
    for (struct kv_dirent d; kv_dirent_next(&r, &d); n++, last = d.name) {
        int order = bytes_cmp(d.name, last);
        if (!d.name.len || order < 0 || (!order && n))
            return false;
    }
    return r.ok && (n || !more);
}

/* A name in memory is newer than the page, and so is a known gap. */
static void absorb_name(struct memory *m, struct file *dir, const struct kv_dirent *d)
{
    const struct name *next = name_first_from(dir, d->name);
    if (!dir_gap_known(dir, next) && !(next && bytes_eq(name_text(next), d->name)))
        name_point(name_get(m, dir, d->name), file_of_listing(m, &d->attr));
}

bool dir_absorb(struct memory *m, struct file *dir, struct bytes from, struct bytes page, bool more)
{
    struct reader r = reader_of(page);
    struct bytes last = from;
    if (!page_is_sound(from, page, more))
        return false;
    for (struct kv_dirent d; kv_dirent_next(&r, &d); last = d.name)
        absorb_name(m, dir, &d);
    if (from.len)
        name_get(m, dir, from); /* The known gaps begin there. */
    struct name *n = name_first_after(dir, from);
    for (; n && (!more || bytes_cmp(name_text(n), last) <= 0); n = name_first_after(dir, name_text(n)))
        dir_know_gap(dir, n);
    if (!more)
        dir_know_gap(dir, NULL);
    dir->children.probed |= !from.len;
    if (!dir->children.n_unknown_gaps && !file_is_removed(dir))
        dir->stat.links = 2 + dir->children.n_dirs;
    return true;
}
