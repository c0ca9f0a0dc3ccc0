/* A recall is acknowledged when the kernel can no longer answer with what it names. No timeout is given meanwhile.
 *
 * An invalidation of a name waits for the lock of its directory, so a helper process sends it. If a call that waits for
 * the cluster holds that lock, the mount stays silent, and the leader waits until the lease and its margin are over. */
#include "fuse/core/call/later.h"
#include "fuse/shared/kernel/state.h"

/* An invalidation of this impossible name only takes the directory's lock once. */
#define BARRIER_NAME "/"
#define REPEAT_MS 2u

static void settle(struct timeouts *t);
static void batch_done(struct call *c, enum rgkv_err err, const char *why);

/* ---- replies that the kernel has not installed yet ----
 *
 * A LOOKUP reply has no dentry and no inode to invalidate until its thread runs again. That thread holds the lock of
 * the directory, and fuse_reverse_inval_entry() up to Linux 6.18 takes that lock first. Some later kernels take it only
 * for a name that they have found. There an invalidation is repeated until the kernel finds its object, or has
 * forgotten the node, or the timeout has lapsed. */

struct invalidation {
    struct call call;
    uint64_t node_id; /* As in struct grant. */
    uint64_t lapse_us;
    char name[KEY_COMPONENT_BYTES_MAX + 1]; /* "": the attributes. */
};

/* A lookup counts from its reply on, so a node without lookups has no reply on its way. */
static bool may_be_installed_later(const struct invalidation *v)
{
    struct inodes *inodes = &v->call.m->inodes;
    const struct inode *n = inode_find(inodes, v->node_id);
    if (n && *v->name)
        n = inode_child(inodes, n, v->name);
    return n && n->lookups && mount_boot_us() < v->lapse_us;
}

static void invalidate(struct call *c);

static void repeat(struct call *c)
{
    if (!c->m->shared->timeouts->closed && may_be_installed_later((struct invalidation *)c))
        invalidate(c);
    else
        batch_done(c, RGKV_OK, "");
}

static void invalidated(struct call *c, enum rgkv_err err, const char *why)
{
    if (err != RGKV_NOT_FOUND)
        batch_done(c, err, why);
    else if (linux_is_at_least("6.19") && may_be_installed_later((struct invalidation *)c))
        later(c, REPEAT_MS, repeat);
    else
        batch_done(c, RGKV_OK, "");
}

/* A name is removed, not only expired: a revalidation in flight would make it valid again. */
static void invalidate(struct call *c)
{
    const struct invalidation *v = (struct invalidation *)c;
    struct notifier *notifier = c->m->shared->timeouts->notifier;
    if (*v->name)
        notifier_remove_name(notifier, v->node_id, v->name);
    else
        notifier_drop_attributes(notifier, v->node_id);
    notifier_confirm(notifier, c, invalidated);
}

/* An empty name stands for the attributes. */
static struct call *invalidation_begin(struct timeouts *t, const struct grant *g, struct bytes name)
{
    struct invalidation *v = call_begin(t->m, NULL, "invalidate", sizeof *v);
    v->node_id = g->node_id;
    v->lapse_us = lapse_of(g->until_us);
    if (name.len)
        memcpy(v->name, name.data, name.len);
    return &v->call;
}

static void take_back(struct timeouts *t, struct grant *g, struct bytes name)
{
    g->timed = false;
    t->batches++;
    invalidate(invalidation_begin(t, g, name));
}

/* ---- what the kernel must drop ---- */

static void drop_name(struct timeouts *t, struct grant *g, struct bytes name)
{
    if (g && g->timed)
        take_back(t, g, name);
}

static void drop_attributes(struct timeouts *t, uint64_t ino)
{
    struct grant *g = grants_find(&t->grants, ino, BYTES_EMPTY);
    if (!g || !g->lookup_dir) {
        drop_attributes_now(t, ino);
        return;
    }
    notifier_remove_name(t->notifier, g->lookup_dir, BARRIER_NAME);
    g->lookup_dir = 0;
    take_back(t, g, BYTES_EMPTY);
}

/* The node id of a file that is being read keeps showing the old version, so its names must lead to a new lookup. That
 * also holds for a later reader, because the next change may come without a recall. */
static void drop_names_of_file(struct timeouts *t, uint64_t ino)
{
    const struct inode *n = inode_of_file(&t->m->inodes, ino);
    for (const struct name *name = n && n->type == KV_FILE ? n->names : NULL; name && name->parent; name = name->next)
        drop_name(t, grant_of_name(t, name->parent, name->text), bytes_str(name->text));
}

/* Moves the end of a grant by `stall_us`, because its timeout has begun that much later than planned. */
static struct grant *postpone(struct timeouts *t, uint64_t key, struct bytes name, uint64_t stall_us)
{
    struct grant *g = grants_find(&t->grants, key, name);
    g->until_us += stall_us;
    return g;
}

/* Expires a name again and again until its timeout has lapsed, because a revalidation that ends later renews it.
 * Linux before 6.2 removes the name instead, so once is enough. */
static void expire_repeatedly(struct call *c)
{
    const struct invalidation *v = (struct invalidation *)c;
    struct timeouts *t = c->m->shared->timeouts;
    if (!t->closed) {
        notifier_drop_name(t->notifier, v->node_id, v->name);
        recall_send_batch(t);
    }
    if (!t->closed && linux_is_at_least("6.2") && mount_boot_us() < v->lapse_us)
        later(c, REPEAT_MS, expire_repeatedly);
    else
        call_end(c);
}

/* Takes back the timeouts of a reply that was sent after a stall. The leases may have ended during the stall, and then
 * no recall would take the timeouts back. The name of a directory is expired instead of removed, because it is probably
 * unchanged, and its removal would detach all that is mounted below it. */
void recall_late_reply(struct timeouts *t, const struct unsent_reply *r)
{
    uint64_t stall_us = mount_boot_us() - r->given_us;
    struct bytes name = bytes_str(r->name);
    if (t->closed)
        return;
    t->until_us += stall_us;
    if (r->is_root)
        (void)fuse_lowlevel_notify_inval_inode(t->m->fuse, INODE_ROOT, -1, 0);
    struct grant *of_name = name.len ? postpone(t, r->name_key, name, stall_us) : NULL;
    if (r->ino) {
        postpone(t, r->ino, BYTES_EMPTY, stall_us);
        drop_attributes(t, r->ino);
    }
    if (of_name && r->names_file)
        take_back(t, of_name, name);
    else if (of_name)
        expire_repeatedly(invalidation_begin(t, of_name, name));
}

/* ---- the acknowledgement ---- */

static void batch_done(struct call *c, enum rgkv_err err, const char *why)
{
    struct timeouts *t = c->m->shared->timeouts;
    t->batches--;
    if (err && !t->closed) {
        t->recalls.lapse_us = lapse_of(t->until_us);
        call_record(c, EIO, why);
    }
    call_end(c);
    settle(t);
}

void recall_send_batch(struct timeouts *t)
{
    t->batches++;
    notifier_send(t->notifier, call_begin(t->m, NULL, "invalidate", sizeof(struct call)), batch_done);
}

static void timer_due(uv_timer_t *timer) { settle(timer->data); }

static void settle(struct timeouts *t)
{
    struct open_recalls *open = &t->recalls;
    uint64_t now_us = mount_boot_us(), id = open->newest_id;
    if (!id || t->batches || t->closed)
        return;
    if (now_us < open->lapse_us) {
        uv_timer_start(&open->timer, timer_due, (open->lapse_us - now_us) / 1000 + 1, 0);
        return;
    }
    open->newest_id = 0;
    net_client_cache_recalled(t->m->client, id);
}

/* A recall that does not say which names change cannot be carried out: invalidating an unchanged name would detach
 * what is mounted on it. The timeouts lapse instead. */
static void carry_out(struct timeouts *t, const struct read_recall *recall)
{
    if (recall->kind == RECALL_NAME && recall->name.len) {
        drop_name(t, grants_find(&t->grants, recall->key, recall->name), recall->name);
    } else if (recall->kind != RECALL_KEY || recall->key < INODE_STORED_MIN) {
        t->recalls.lapse_us = lapse_of(t->until_us);
        return;
    }
    drop_attributes(t, recall->key); /* First, because the inode may leave the kernel with its names. */
    drop_names_of_file(t, recall->key);
}

/* The id 0 names what a change of this mount is about to alter. It is not acknowledged. */
static void recalled(void *arg, const struct client_effect *e)
{
    struct timeouts *t = arg;
    struct read_recall recall;
    for (struct reader r = reader_of(e->recalls); r.rest.len && r.ok && !t->closed;) {
        read_recall_read(&r, &recall);
        if (!r.ok)
            t->recalls.lapse_us = lapse_of(t->until_us);
        else if (e->id)
            carry_out(t, &recall);
        else
            drop_attributes_now(t, recall.key);
    }
    if (!e->id)
        return;
    t->recalls.newest_id = e->id;
    settle(t);
}

void timeouts_start(struct mount *m)
{
    struct timeouts *t = m->shared->timeouts = mem_zalloc(sizeof *t);
    t->m = m;
    t->notifier = notifier_new(m);
    uv_timer_init(m->loop, &t->recalls.timer);
    t->recalls.timer.data = t;
    net_client_on_recall(m->client, recalled, t);
}

void timeouts_close(struct mount *m)
{
    m->shared->timeouts->closed = true;
    notifier_close(m->shared->timeouts->notifier);
    uv_close((uv_handle_t *)&m->shared->timeouts->recalls.timer, NULL);
}

void timeouts_free(struct mount *m)
{
    grants_release(&m->shared->timeouts->grants);
    mem_free(m->shared->timeouts);
}
