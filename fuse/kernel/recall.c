/* A recall is acknowledged when the kernel can no longer answer with what it names. No timeout is given meanwhile.
 *
 * An invalidation of a name waits for the lock of its directory, so a helper process sends it. If a call that waits for
 * the cluster holds that lock, the mount stays silent, and the leader waits until the lease and its margin are over. */
#include "client/cache/caching.h"
#include "fuse/kernel/state.h"

/* An invalidation of this impossible name only takes the directory's lock once. */
#define BARRIER_NAME "/"

static void settle(struct timeouts *t);

/* ---- what the kernel must drop. True: a notification was collected for the helper. ---- */

/* The name is removed, not only expired: a revalidation in flight would make it valid again. */
static bool drop_name(struct timeouts *t, struct grant *g, struct bytes name)
{
    char text[KEY_COMPONENT_BYTES_MAX + 1] = "";
    if (!g || !g->timed)
        return false;
    memcpy(text, name.data, name.len);
    notifier_remove_name(t->notifier, g->node_id, text);
    g->timed = false;
    return true;
}

/* A LOOKUP reply that the kernel has not installed yet has no inode to invalidate. Its thread holds the directory's
 * lock until then. */
static bool drop_attributes(struct timeouts *t, uint64_t ino)
{
    struct grant *g = grants_find(&t->grants, ino, BYTES_EMPTY);
    if (!g || !g->lookup_dir) {
        drop_attributes_now(t, ino);
        return false;
    }
    notifier_remove_name(t->notifier, g->lookup_dir, BARRIER_NAME);
    notifier_drop_attributes(t->notifier, g->node_id);
    g->timed = false;
    g->lookup_dir = 0;
    return true;
}

/* The node id of a file that is being read keeps showing the old version, so its names must lead to a new lookup. That
 * also holds for a later reader, because the next change may come without a recall. */
static bool drop_names_of_file(struct timeouts *t, uint64_t ino)
{
    const struct inode *n = inode_of_file(&t->m->inodes, ino);
    bool any = false;
    for (const struct name *name = n && n->type == KV_FILE ? n->names : NULL; name && name->parent; name = name->next)
        any |= drop_name(t, grant_of_name(t, name->parent, name->text), bytes_str(name->text));
    return any;
}

/* ---- the acknowledgement ---- */

static void batch_done(struct call *c, enum rgkv_err err, const char *why)
{
    struct timeouts *t = c->m->timeouts;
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
static bool carry_out(struct timeouts *t, const struct read_recall *recall)
{
    bool collected = false;
    if (recall->kind == RECALL_NAME && recall->name.len) {
        collected = drop_name(t, grants_find(&t->grants, recall->key, recall->name), recall->name);
    } else if (recall->kind != RECALL_KEY || recall->key < INODE_STORED_MIN) {
        t->recalls.lapse_us = lapse_of(t->until_us);
        return false;
    }
    collected |= drop_names_of_file(t, recall->key);
    collected |= drop_attributes(t, recall->key);
    return collected;
}

/* The id 0 names what a change of this mount is about to alter. It is not acknowledged. */
static void recalled(void *arg, const struct client_effect *e)
{
    struct timeouts *t = arg;
    struct read_recall recall;
    bool collected = false;
    for (struct reader r = reader_of(e->recalls); r.rest.len && r.ok && !t->closed;) {
        read_recall_read(&r, &recall);
        if (!r.ok)
            t->recalls.lapse_us = lapse_of(t->until_us);
        else if (e->id)
            collected |= carry_out(t, &recall);
        else
            drop_attributes_now(t, recall.key);
    }
    if (!e->id)
        return;
    t->recalls.newest_id = e->id;
    if (collected)
        recall_send_batch(t);
    else
        settle(t);
}

void timeouts_start(struct mount *m)
{
    struct timeouts *t = m->timeouts = mem_zalloc(sizeof *t);
    t->m = m;
    t->notifier = notifier_new(m);
    uv_timer_init(m->loop, &t->recalls.timer);
    t->recalls.timer.data = t;
    net_client_on_recall(m->client, recalled, t);
}

void timeouts_close(struct mount *m)
{
    m->timeouts->closed = true;
    notifier_close(m->timeouts->notifier);
    uv_close((uv_handle_t *)&m->timeouts->recalls.timer, NULL);
}

void timeouts_free(struct mount *m)
{
    grants_release(&m->timeouts->grants);
    mem_free(m->timeouts);
}
