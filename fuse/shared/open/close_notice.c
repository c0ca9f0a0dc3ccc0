#include "fuse/shared/open/close_notice.h"

#include "fuse/shared/open/state.h"

/* A watch that begins so soon after the last write finds the complete file, and may get no event for its close. */
#define UNWATCHED_US 1000000u
#define WATCHED_PATIENCE_US (3600ull * 1000000u) /* A watch outlasts an outage, so its events have to. */
#define UNWATCHED_PATIENCE_US 5000000u           /* A notice that is hardly needed does not hold up an unmount. */

uint32_t close_notice_commit_flag(struct close_notice *n, bool is_last)
{
    n->in_last_commit = n->closed && is_last;
    return n->in_last_commit ? 0 : KV_UNCLOSED;
}

static uint64_t name_hash(const struct inode *file)
{
    const struct inode *dir = inode_parent(file);
    return hash64_seeded(bytes_str(inode_name(file)), dir ? dir->id : 0);
}

void close_notice_stored(struct close_notice *n, const struct call *c, const struct inode *file,
                         const struct kv_reply *r)
{
    n->due = !n->in_last_commit;
    n->unwatched_us = r->unwatched ? mount_now_us(c->m) : 0;
    n->name_hash = r->unwatched ? name_hash(file) : 0;
}

static bool is_unwatched(const struct close_notice *n, const struct mount *m, const struct inode *file)
{
    return n->unwatched_us && mount_now_us(m) - n->unwatched_us < UNWATCHED_US && n->name_hash == name_hash(file);
}

static void sent(struct call *c, const struct client_effect *e)
{
    if (e->err && e->err != RGKV_NOT_FOUND && ((struct close_notice_call *)c)->watched)
        call_record(c, rgkv_err_errno(e->err), "watchers on other mounts may get no event for the close of this file");
    c->m->shared->background--;
    call_end(c);
}

/* The request changes no file, so it needs no fence. The close may have ended the lock that a fence would name. */
struct close_notice_call *close_notice_submit(struct mount *m, struct inode *file, bool watched, uint64_t since_us)
{
    struct kv_request q = {.op = KV_SETATTR, .flags = KV_CLOSED};
    struct key room;
    if (file->orphan || file->nameless || tree_address(file, &room, &q))
        return NULL;
    struct close_notice_call *c = call_begin(m, NULL, "release", sizeof *c);
    c->watched = watched;
    c->call.since_us = since_us;
    c->call.patience_us = watched ? WATCHED_PATIENCE_US : UNWATCHED_PATIENCE_US;
    call_node(&c->call, file);
    m->shared->background++;
    call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, sent);
    return c;
}

void close_notice_send(const struct close_notice *n, struct mount *m, struct inode *file)
{
    if (n->closed && n->due && !m->stopping && !is_unwatched(n, m, file))
        close_notice_submit(m, file, !n->unwatched_us, mount_now_us(m));
}

bool close_notice_is(const struct call *c) { return c->done == sent; }
