#include "fuse/shared/open/replaced.h"

#include "fuse/shared/open/held.h"

#define SLOTS 64u
#define VALID_US 1000000u

/* ---- retries ---- */

void replaced_again(struct call *c, enum retry_use use)
{
    const struct inode *n = c->node, *dir = inode_parent(n);
    const struct attempt first = {RETRY_FILE_GONE, call_thread(c), dir ? dir->id : 0, inode_name(n)};
    retry_begin(first, mount_now_us(c->m))->use = use;
    call_reply_errno(c, ESTALE);
}

struct retry *replaced_retry(const struct call *c, const struct inode *dir, const char *name)
{
    return dir ? retry_of((struct attempt){RETRY_FILE_GONE, call_thread(c), dir->id, name}, mount_now_us(c->m)) : NULL;
}

void replaced_found(const struct call *c, const char *name, const struct inode *n)
{
    struct retry *retry = replaced_retry(c, c->node, name);
    if (retry)
        retry->found = n->id;
}

static bool was_found_again(const struct call *c)
{
    return retry_has_found(call_thread(c), c->node->id, mount_now_us(c->m));
}

/* True if a call can name a file that was removed long before the call began: by a cached name, or by an NFS handle. */
static bool may_be_outdated(const struct mount *m)
{
    return m->options->cache_s > 0 || m->options->cache_kernel || m->cache.has_names || m->options->nfs;
}

/* True if the kernel may already have used its only retry of this call. A false positive is harmless unless the name is
 * outdated, so otherwise any retry of the thread counts: another cause, such as a replaced link in the path, may have
 * used up the kernel's retry. */
static bool is_repeated(const struct call *c)
{
    return may_be_outdated(c->m) ? was_found_again(c) : caller_is_retrying(call_thread(c), mount_now_us(c->m));
}

static bool has_missed(const struct call *c, const struct client_effect *e)
{
    return e->err == RGKV_NOT_FOUND && c->about;
}

bool replaced_retries_read(struct call *c, const struct client_effect *e)
{
    if (!has_missed(c, e) || c->node->type != KV_FILE || c->asked_nameless || c->reaches_removed)
        return false;
    c->reaches_removed = !c->changes || held_pin(c->m, c->node);
    return c->reaches_removed;
}

bool replaced_retries(struct call *c, const struct client_effect *e)
{
    return has_missed(c, e) && is_repeated(c) && replaced_retries_read(c, e);
}

bool replaced_is_moot(const struct call *c, const struct client_effect *e)
{
    return has_missed(c, e) && was_found_again(c);
}

void replaced_fail(struct call *c, enum rgkv_err err, const char *why)
{
    if (err == RGKV_NOT_FOUND && c->about)
        replaced_again(c, RETRY_USES_NAME);
    else
        call_reply_err(c, err, why);
}

void replaced_end(struct call *c)
{
    if (c->changes && c->reaches_removed)
        held_unpin(c->m, c->node);
    if (c->changes && c->number != ESTALE)
        retry_cancel(RETRY_FILE_GONE, c->thread);
}

/* ---- the targets of symbolic links ---- */

/* Directories and links are hashed by number, and the newer entry wins a slot. */
struct replaced {
    struct replaced_dir {
        uint64_t id, missed_us;
    } dirs[SLOTS];
    struct replaced_link {
        uint64_t ino, fetched_us;
        struct buf target;
    } links[SLOTS];
};

static struct replaced *table_of(struct mount *m)
{
    if (!m->shared->replaced)
        m->shared->replaced = mem_zalloc(sizeof *m->shared->replaced);
    return m->shared->replaced;
}

void replaced_missed(struct mount *m, const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    if (dir)
        table_of(m)->dirs[dir->id % SLOTS] = (struct replaced_dir){.id = dir->id, .missed_us = mount_now_us(m)};
}

bool replaced_expected(const struct mount *m, const struct inode *dir)
{
    const struct replaced_dir *d = m->shared->replaced ? &m->shared->replaced->dirs[dir->id % SLOTS] : NULL;
    return d && d->id == dir->id && mount_now_us(m) - d->missed_us < VALID_US;
}

void replaced_remember(struct mount *m, const struct kv_attr *a, struct bytes target)
{
    if (a->type != KV_LINK)
        return;
    struct replaced_link *link = &table_of(m)->links[a->ino % SLOTS];
    link->ino = a->ino;
    link->fetched_us = mount_now_us(m);
    buf_set(&link->target, target);
}

struct bytes replaced_target(const struct mount *m, const struct inode *n)
{
    const struct replaced_link *link = m->shared->replaced ? &m->shared->replaced->links[n->ino % SLOTS] : NULL;
    bool is_known = link && link->ino == n->ino && mount_now_us(m) - link->fetched_us < VALID_US;
    return is_known ? buf_bytes(&link->target) : BYTES_EMPTY;
}

void replaced_free(struct replaced *r)
{
    for (unsigned i = 0; r && i < SLOTS; i++)
        buf_release(&r->links[i].target);
    mem_free(r);
}
