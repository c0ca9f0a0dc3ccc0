#include "fuse/core/call/statfs.h"

#include <sys/statvfs.h>

#include "fuse/core/call/later.h"
#include "fuse/core/state/copies.h"
#include "kv/usage/names.h"

/* Limits the wait for the queue, and again for the cluster. After a timeout the reply has the last known figures. */
#define PATIENCE_US 1000000u
#define FLUSH_POLL_MS 1u
#define CHANGED_LATELY_US 10000000u /* The nodes' reports include all deletions older than this. */
#define BLOCK_BYTES 4096u

struct statfs_call {
    struct call call;
    deletions_flush *flush;
    struct later *poll;
    struct key key;           /* Of the file that is asked about. Empty: the whole cluster. */
    struct space_disks disks; /* A copy, since another call may replace the mount's while this one waits. */
    uint64_t asked_gid;       /* Groups are asked in the order of their ids. */
};

static struct statfs_call *statfs_of(struct call *c) { return CONTAINER_OF(c, statfs_call, call); }
static const struct client *engine_of(const struct call *c) { return net_client_engine(c->m->client); }

static void release(struct call *c)
{
    if (statfs_of(c)->poll)
        later_forget(statfs_of(c)->poll);
    space_disks_release(&statfs_of(c)->disks);
}

/* Returns the group that holds the file, or 0 for the whole cluster. */
static uint64_t group_of_file(struct call *c)
{
    const struct ctrl_view *v = client_view(engine_of(c));
    const struct bytes key = key_bytes_of(&statfs_of(c)->key);
    return v && key.len ? v->shards[client_key_shard(engine_of(c), key)].holder : 0;
}

/* Never reports a size of zero or zero free inodes, which installers take for a full disk. */
static void reply_space(struct call *c)
{
    uint64_t total_bytes, free_bytes;
    space_count(&statfs_of(c)->disks, copies_of_view(client_view(engine_of(c))), group_of_file(c), &c->m->space);
    space_seen(&c->m->space, &total_bytes, &free_bytes);
    struct statvfs st = {.f_bsize = BLOCK_BYTES,
                         .f_frsize = BLOCK_BYTES,
                         .f_blocks = MAX(total_bytes / BLOCK_BYTES, 1),
                         .f_bfree = free_bytes / BLOCK_BYTES,
                         .f_bavail = free_bytes / BLOCK_BYTES,
                         .f_files = 1u << 30,
                         .f_ffree = 1u << 30,
                         .f_favail = 1u << 30,
                         .f_namemax = KEY_COMPONENT_BYTES_MAX};
    fuse_reply_statfs(c->req, &st);
    call_end(c);
}

static void quota_done(struct call *c, const struct client_effect *e)
{
    struct reader r = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    uint64_t max = read_le64(&r), used = read_le64(&r);
    if (r.ok || e->err == RGKV_NO_DATA) {
        c->m->space.max = max;
        c->m->space.used = used;
    }
    reply_space(c);
}

/* A mount of one directory may have a size limit there. */
static void read_quota(struct call *c)
{
    struct key dir;
    if (tree_key(c->m->inodes.root, &dir) || !dir.len) {
        reply_space(c);
        return;
    }
    struct kv_request q = {.op = KV_XATTR_GET, .key = key_bytes_of(&dir), .xattr_name = bytes_str(USAGE_SPACE_XATTR)};
    call_ask(c, &q, quota_done);
}

static void ask_next_group(struct call *c);

static void group_done(struct call *c, const struct client_effect *e)
{
    if (!e->err)
        space_disks_add(&statfs_of(c)->disks, statfs_of(c)->asked_gid, e->reply->data);
    if (e->err == RGKV_CANCELLED)
        reply_space(c);
    else
        ask_next_group(c);
}

static void ask_next_group(struct call *c)
{
    struct statfs_call *s = statfs_of(c);
    uint8_t room[KV_STAMPS_MAX * sizeof(uint64_t)];
    struct buf stamps = {.data = room, .cap = sizeof(room)};
    struct kv_request q = {.op = KV_TIME};
    while (!stamps.len && client_next_changed_group(engine_of(c), CHANGED_LATELY_US, &s->asked_gid, &q.shard))
        space_disks_stamps(&s->disks, s->asked_gid, &stamps);
    q.data = buf_bytes(&stamps);
    if (stamps.len)
        call_ask_any(c, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, group_done);
    else
        read_quota(c);
}

static void nodes_done(struct call *c, const struct client_effect *e)
{
    if (e && !e->err && space_disks_parse(e->text, &c->m->disks))
        c->m->space.heard_us = mount_now_us(c->m);
    space_disks_copy(&c->m->disks, &statfs_of(c)->disks);
    ask_next_group(c);
}

static void read_nodes(struct call *c)
{
    const struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_NODES, .number = CTRL_READ_WITH_STAMPS};
    if (c->m->disks.n && mount_now_us(c->m) - c->m->space.heard_us < SPACE_FRESH_US)
        nodes_done(c, NULL);
    else
        call_ask_any(c, &q, nodes_done);
}

static void await_deletions(struct call *c)
{
    struct statfs_call *s = statfs_of(c);
    s->poll = NULL;
    if (s->flush && !s->flush(c->m) && call_has_time(c)) {
        s->poll = later(c, FLUSH_POLL_MS, await_deletions);
        return;
    }
    c->since_us = mount_now_us(c->m);
    read_nodes(c);
}

void statfs_serve(struct mount *m, fuse_req_t req, const struct inode *node, deletions_flush *flush)
{
    struct statfs_call *s = call_begin(m, req, "statfs", sizeof *s);
    s->call.patience_us = PATIENCE_US;
    s->call.release = release;
    s->flush = flush;
    if ((!node || tree_key(node, &s->key)) && tree_key(m->inodes.root, &s->key))
        s->key.len = 0;
    await_deletions(&s->call);
}
