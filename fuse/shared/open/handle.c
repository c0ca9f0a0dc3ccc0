#include "fuse/shared/open/handle.h"

#include <utlist.h>

#include "fuse/shared/open/mapping.h"
#include "fuse/shared/open/refused_pages.h"

/* With -o cache=S the kernel may still have attributes from before the open. */
static struct freshness freshness_at_open(const struct mount *m, const struct inode *n, int tid)
{
    bool is_current = !n->locks.cached || n->cached_ctime_ns == n->last.ctime_ns;
    return (struct freshness){.read_at = m->shared->refresh.locks,
                              .pages_at = m->shared->refresh.locks,
                              .checked_at = m->shared->refresh.cluster_locks,
                              .seen = is_current ? file_state_of(&n->last) : (struct file_state){0},
                              .reader = tid,
                              .has_descriptor = true};
}

static struct kv_opened opened_now(const struct mount *m, const struct inode *n)
{
    const struct client *engine = net_client_engine(m->client);
    struct kv_opened opened = {.shard = UINT64_MAX, .wall_ns = (uint64_t)MAX(mount_wall_ns(), 1)};
    struct key k;
    if (!client_view(engine) || tree_key(n, &k))
        return opened;
    opened.shard = client_key_shard(engine, key_bytes_of(&k));
    opened.time_us = client_shard_time_us(engine, (uint32_t)opened.shard);
    return opened;
}

struct handle *handle_new(struct mount *m, struct inode *n, const struct fuse_file_info *fi, const struct fuse_ctx *who)
{
    struct handle *h = mem_zalloc(sizeof *h);
    *h = (struct handle){.m = m, .node = inode_ref(n), .node_id = n->id, .flags = fi->flags};
    h->fh = fh_new(FH_FILE, h);
    h->users.opener = who->pid;
    h->fresh = freshness_at_open(m, n, who->pid);
    program_files_set(h, PROGRAM_UNRESOLVED, PROGRAM_UNRESOLVED);
    h->dirty = (struct dirty){.uid = who->uid, .gid = who->gid};
    h->version.pin.may_write = handle_may_write(h);
    h->opened = handle_may_write(h) ? opened_now(m, n) : (struct kv_opened){0};
    if (handle_may_write(h))
        DL_PREPEND2(n->handles, h, node_prev, node_next);
    else
        DL_APPEND2(n->handles, h, node_prev, node_next);
    return h;
}

void handle_note_mapped(struct handle *h)
{
    if (!h->may_be_mapped)
        DL_APPEND2(h->m->shared->mapped, h, mapped_prev, mapped_next);
    h->may_be_mapped = true;
}

bool handles_may_be_mapped(const struct inode *n)
{
    const struct handle *h = n->handles;
    while (h && !h->may_be_mapped)
        h = h->node_next;
    return h != NULL;
}

void handle_note_paged(struct handle *h)
{
    if (h->fresh.prev)
        return;
    if (h->fresh.buffered)
        DL_APPEND2(h->m->shared->refresh.paged, h, fresh.prev, fresh.next);
    else
        DL_PREPEND2(h->m->shared->refresh.paged, h, fresh.prev, fresh.next);
}

/* A lock spares the cached attributes of an open file, so the next one has to drop them. */
static void forget_paged(struct handle *h)
{
    struct inode *n = h->node;
    DL_DELETE2(h->m->shared->refresh.paged, h, fresh.prev, fresh.next);
    for (struct handle *other = n->handles; other && handle_may_write(other); other = other->node_next)
        other->fresh.pages_dropped &= h->fresh.pages_dropped; /* The pages outlive the open file. */
    if (!h->fresh.buffered)
        return;
    kernel_cache_add(&h->m->cache, &h->m->inodes, n);
    h->m->cache.has_names = true;
    if (h->fresh.seen.ctime_ns != n->cached_ctime_ns)
        n->cached_ctime_ns = 0;
}

static void handle_free(struct handle *h)
{
    if (h->fresh.prev)
        forget_paged(h);
    program_files_remove(h);
    close_notice_send(&h->notice, h->m, h->node);
    if (h->may_be_mapped)
        DL_DELETE2(h->m->shared->mapped, h, mapped_prev, mapped_next);
    dirty_release(h);
    DL_DELETE2(h->node->handles, h, node_prev, node_next);
    refused_pages_release(h->node);
    mapping_release(h->m, h->node);
    if (!h->node->handles) {
        h->node->opened = 0;
        h->node->locks.has_pages = false; /* The next open drops them, unless they are current. */
    }
    pin_release(&h->version.pin);
    pin_release(&h->version.opened);
    heads_release(h);
    held_release(h);
    ahead_release(&h->ahead);
    inode_unref(&h->m->inodes, h->node);
    fh_free(h->fh);
    mem_free(h);
}

struct handle *handle_ref(struct handle *h)
{
    h->refs++;
    return h;
}

void handle_unref(struct handle *h)
{
    ASSERT(h->refs > 0);
    h->refs--;
    dirty_update_lists(h);
    bool writes = handle_committing(h) || dirty_is_blocked(h) || h->commit.waiting || h->commit.queued;
    if (h->released && !h->refs && !writes && h->hold.state == HOLD_NONE)
        handle_free(h);
}

bool handle_updates(const struct handle *h) { return handle_is_rdwr(h) && !h->dirty.created && !(h->flags & O_TRUNC); }

static bool is_hidden_kind(const struct handle *h, const struct write_buffer *b)
{
    return !h->commit.failed && write_buffer_is_value(b) && !handle_updates(h) && !(b->fresh && handle_is_rdwr(h));
}

bool handle_hides_value(const struct handle *h)
{
    return is_hidden_kind(h, &h->pending.buffer) || is_hidden_kind(h, dirty_oldest_buffer(h));
}

bool handle_is_hidden(const struct handle *h)
{
    return is_hidden_kind(h, &h->pending.buffer) && !h->released && !h->pending.published && !dirty_defers(h);
}

bool handle_is_of_thread(const struct handle *h, const struct call *c)
{
    int tid = c->req ? call_thread(c) : 0;
    return tid && tid == (h->users.writer ? h->users.writer : h->users.opener);
}

struct handle *handle_creating(const struct inode *n)
{
    for (struct handle *h = n->dirty; h; h = h->dirty.node_next)
        if (h->dirty.created && !h->commit.failed)
            return h;
    return NULL;
}

bool handles_include_creator(const struct inode *n)
{
    for (const struct handle *h = n->handles; h; h = h->node_next)
        if (h->is_creator && !h->released)
            return true;
    return false;
}

bool handles_created_by(const struct inode *n, int tid)
{
    for (const struct handle *h = n->handles; h; h = h->node_next)
        if (h->is_creator && !h->released && h->users.opener == tid)
            return true;
    return false;
}

bool handles_include_writer(const struct inode *n)
{
    for (const struct handle *h = n->handles; h && handle_may_write(h); h = h->node_next)
        if (!h->released)
            return true;
    return false;
}

static struct users_file file_of(const struct handle *h)
{
    return (struct users_file){h->m->device, h->node->st_ino, h->node_id, h->flags & O_ACCMODE};
}

bool handle_written_by(const struct handle *h, int user) { return users_is_writer(&h->users, file_of(h), user); }
bool handle_used_by(const struct handle *h, int user) { return users_include(&h->users, file_of(h), user); }
bool handle_is_open_in(const struct handle *h, long process) { return users_has_descriptor(file_of(h), process); }

bool handle_still_open(struct handle *h, int tid, struct task_status why, uint64_t files)
{
    bool written = handle_committing(h) || h->pending.buffer.written;
    enum unstored what = written ? UNSTORED_WRITES : h->dirty.created ? UNSTORED_CREATION : UNSTORED_TRUNCATION;
    return users_still_open(&h->users, file_of(h), what, tid, why, files);
}
