/* The last pass. After the prune, each name that still exists in the target refers to the right file. The target's
 * listing may be older than the prune, so only a lookup in the volume shows whether a name still exists. */
#include "client/mirror/tasks.h"
#include "kv/private.h"

uint64_t fill_work_bytes(const struct task *t)
{
    if (!t->source.type || is_unchanged(&t->source, &t->target))
        return 0;
    return NAME_WORK_BYTES + (is_dir(&t->source) ? 0 : kv_attr_allocated(&t->source));
}

/* A directory's attributes come last, because adding entries changes its times. A directory above the source's `path`
 * keeps its own. */
static void descend(struct task *t) { task_descend(t, t->way.len ? task_end : attrs_restore); }

static void mark_private(struct task *t)
{
    const struct kv_request q = {.op = KV_XATTR_SET,
                                 .xattr_name = bytes_str(PRIVATE_XATTR),
                                 .data = bytes_str(PRIVATE_VALUE)};
    task_change_held(t, q, descend);
}

/* Listings lack the private flag and batches cannot set it, so the flag needs requests of its own. It is set before the
 * directory is filled, and is never cleared. */
static void check_privacy(struct task *t)
{
    if (attr_is_private(&t->reply.attr))
        task_must(t, (struct volume_call){.op = VOLUME_SYNC}, mark_private);
    else
        descend(t);
}

static void restore(struct task *t)
{
    if (is_dir(&t->source) && t->parent && !t->way.len && !is_unchanged(&t->source, &t->target))
        task_read_source(t, (struct kv_request){.op = KV_STAT}, check_privacy);
    else if (is_dir(&t->source))
        descend(t);
    else if (t->source.type == KV_FILE)
        contents_restore(t);
    else
        attrs_restore(t);
}

/* ---- a name that is missing ---- */

static void created(struct task *t)
{
    if (has_several_names(&t->source)) {
        pair_claim(t, t->ino);
        tasks_unblock(t->m);
    }
    restore(t);
}

/* The setuid and setgid bits are set only when the file is complete. */
static void create_with(struct task *t, struct bytes symlink)
{
    task_must(t,
              (struct volume_call){.op = VOLUME_CREATE,
                                   .ino = t->parent->ino,
                                   .name = t->name,
                                   .data = symlink,
                                   .mode = mode_shown(&t->source) & ~(mode_t)(S_ISUID | S_ISGID),
                                   .uid = t->source.uid,
                                   .gid = t->source.gid},
              created);
}

static void create_symlink(struct task *t) { create_with(t, buf_bytes(&t->reply.data)); }

static void add_link(struct task *t)
{
    task_must(t, (struct volume_call){.op = VOLUME_LINK, .dir2 = t->parent->ino, .name2 = t->name}, task_end);
}

static void add_name(struct task *t)
{
    struct pair *p = has_several_names(&t->source) ? pair_get(t) : NULL;
    t->target = (struct kv_attr){0};
    if (p && p->target) {
        task_must(t, (struct volume_call){.op = VOLUME_LOOKUP, .ino = p->place.dir, .name = buf_bytes(&p->place.name)},
                  add_link);
        return;
    }
    if (p && p->filled) {
        task_block(t, add_name);
        return;
    }
    if (p)
        p->filled = true;
    if (S_ISLNK(mode_shown(&t->source)))
        task_read_source(t, (struct kv_request){.op = KV_GET, .length = SYMLINK_BYTES_MAX}, create_symlink);
    else
        create_with(t, BYTES_EMPTY);
}

/* ---- a name that was listed ---- */

static void looked_up(struct task *t)
{
    struct pair *p = pair_find(t);
    if (t->reply.err == RGKV_NOT_FOUND) {
        add_name(t);
    } else if (t->reply.err) {
        task_fail(t, t->reply.err);
    } else if (p && p->filled) {
        task_end(t);
    } else {
        if (p)
            p->filled = true;
        restore(t);
    }
}

void fill_visit(struct task *t)
{
    t->work_bytes = fill_work_bytes(t);
    if (!t->source.type || (is_unchanged(&t->source, &t->target) && !is_dir(&t->source)))
        task_end(t);
    else if (!is_same_type(t))
        add_name(t);
    else if (is_dir(&t->source))
        task_hold(t, restore);
    else
        task_try(t, (struct volume_call){.op = VOLUME_LOOKUP, .ino = t->parent->ino, .name = t->name}, looked_up);
}
