/* The pass that frees space. Afterwards each name of the target is also in the source, with the same type. Two names
 * are hard links only if they are in the source, symbolic links are right, and the source's holes have no data. */
#include "client/mirror/tasks.h"
#include "kv/usage/names.h"

/* Drops the task's reference first, because an unlinked file keeps its data while it is referenced. */
static void remove_name(struct task *t)
{
    enum volume_op op = is_dir(&t->target) ? VOLUME_RMDIR : VOLUME_UNLINK;
    task_let_go(t);
    task_must(t, (struct volume_call){.op = op, .ino = t->parent->ino, .name = t->name}, task_end);
}

static void descend(struct task *t) { task_descend(t, is_dir(&t->source) ? task_end : remove_name); }

static void got_reservation(struct task *t)
{
    t->contents.reserves = !t->reply.err;
    if (t->reply.err && t->reply.err != RGKV_NO_DATA)
        task_fail(t, t->reply.err);
    else if (t->contents.reserves || t->source.hole_bytes)
        task_hold(t, contents_shrink);
    else
        task_end(t);
}

static void ask_reservation(struct task *t)
{
    const struct kv_request q = {.op = KV_XATTR_GET, .xattr_name = bytes_str(USAGE_RESERVED_XATTR)};
    task_read_target(t, q, got_reservation);
    t->may_fail = true;
}

static void keep_file(struct task *t)
{
    bool has_links = has_several_names(&t->source) || has_several_names(&t->target);
    bool may_have_name_outside = t->m->source.path.len && has_several_names(&t->target);
    if (may_have_name_outside || (has_links && !pair_claim(t, t->target.ino)))
        remove_name(t);
    else if (t->source.type != KV_FILE || is_unchanged(&t->source, &t->target))
        task_end(t);
    else if (t->target.size > t->source.size)
        task_hold(t, contents_shrink);
    else
        ask_reservation(t);
}

/* ---- symbolic links, which cannot be changed in place ---- */

static void compare_symlinks(struct task *t)
{
    if (bytes_eq(buf_bytes(&t->reply.data), buf_bytes(&t->contents.piece)))
        keep_file(t);
    else
        remove_name(t);
}

static void read_target_symlink(struct task *t)
{
    buf_set(&t->contents.piece, buf_bytes(&t->reply.data));
    task_read_target(t, (struct kv_request){.op = KV_GET, .length = SYMLINK_BYTES_MAX}, compare_symlinks);
}

void prune_visit(struct task *t)
{
    t->work_bytes = t->target.type && !is_same_type(t) ? NAME_WORK_BYTES : 0;
    if (!t->target.type)
        task_end(t);
    else if (is_dir(&t->target))
        task_hold(t, descend);
    else if (!is_same_type(t))
        remove_name(t);
    else if (S_ISLNK(mode_shown(&t->source)) && !is_same_file(t))
        task_read_source(t, (struct kv_request){.op = KV_GET, .length = SYMLINK_BYTES_MAX}, read_target_symlink);
    else
        keep_file(t);
}
