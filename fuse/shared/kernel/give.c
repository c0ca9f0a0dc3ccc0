#include <stdio.h>

#include "client/cache/caching.h"
#include "fuse/core/call/root.h"
#include "fuse/shared/kernel/state.h"
#include "fuse/shared/open/handle.h"

#define TIMEOUT_US_MAX 900000u
#define TWO_TICKS_US 20000u /* The kernel rounds a timeout up, and its clock may tick only 100 times a second. */
/* The leader's margin allows for a timeout that starts late. A stall of the mount may use half of that margin, and a
 * stall of the calling thread the rest. */
#define STALL_US_MAX (READ_LEASE_KERNEL_MARGIN_US / 2)

/* A removal in progress has checked its names already, so they must not get a new timeout. */
static bool may_give(struct timeouts *t, uint64_t now_us)
{
    return !t->recalls.newest_id && !t->removals && !t->suspended && !t->closed && grants_have_room(&t->grants, now_us);
}

/* Otherwise the node id or the attributes depend on the calling process (open/version.h). */
static bool is_same_for_all(const struct inode *n, uint64_t id, const struct kv_attr *a)
{
    if (id != n->id || n->ino != a->ino || n->orphan || n->nameless || n->dirty || n->stale_dentry)
        return false;
    return !(n->handles && handle_may_write(n->handles)) && !version_has_old_readers(n, a);
}

/* 0: the lease is too short. The kernel goes on answering when the mount is frozen or killed. */
static uint64_t timeout_within(uint64_t leased_until_us, uint64_t now_us)
{
    return leased_until_us > now_us + TWO_TICKS_US ? MIN(leased_until_us - now_us - TWO_TICKS_US, TIMEOUT_US_MAX) : 0;
}

static double give(struct timeouts *t, struct grant *g, uint64_t node_id, uint64_t timeout_us, uint64_t now_us)
{
    t->reply.given_us = now_us;
    g->timed = true;
    g->node_id = node_id;
    g->until_us = MAX(g->until_us, now_us + timeout_us + TWO_TICKS_US);
    t->until_us = MAX(t->until_us, g->until_us);
    return (double)timeout_us / 1e6;
}

/* A grant remembers one directory, so other hard links get their attributes by GETATTR. */
static double give_attributes(struct timeouts *t, const struct inode *n, const struct kv_attr *a, uint64_t lookup_dir,
                              uint64_t now_us)
{
    const struct client *engine = net_client_engine(t->m->client);
    uint64_t timeout_us = timeout_within(client_attr_leased_until_us(engine, a->ino, a->version), now_us);
    struct grant *g = timeout_us ? grants_add(&t->grants, a->ino, BYTES_EMPTY, now_us) : NULL;
    if (!g || (lookup_dir && g->lookup_dir && g->lookup_dir != lookup_dir))
        return 0;
    g->lookup_dir = lookup_dir ? lookup_dir : g->lookup_dir;
    t->reply.ino = a->ino;
    return give(t, g, n->id, timeout_us, now_us);
}

/* The name of a file is also dropped when the file changes (recall.c), so it needs that lease, too. */
static double give_name(struct timeouts *t, const struct inode *dir, struct bytes name, const struct kv_attr *a,
                        uint64_t now_us)
{
    const struct client *engine = net_client_engine(t->m->client);
    uint64_t leased_until_us = client_name_leased_until_us(engine, inode_is_top(dir) ? 0 : dir->ino, name, a->ino);
    if (a->type == KV_FILE)
        leased_until_us = MIN(leased_until_us, client_attr_leased_until_us(engine, a->ino, a->version));
    uint64_t timeout_us = timeout_within(leased_until_us, now_us);
    if (!timeout_us)
        return 0;
    t->reply.names_file = a->type == KV_FILE;
    t->reply.name_key = lease_key_of_name(dir, name);
    (void)snprintf(t->reply.name, sizeof t->reply.name, "%.*s", (int)name.len, (const char *)name.data);
    return give(t, grants_add(&t->grants, t->reply.name_key, name, now_us), dir->id, timeout_us, now_us);
}

void timeouts_for_lookup(struct call *c, const char *name, const struct inode *n, uint64_t id, const struct kv_attr *a)
{
    struct timeouts *t = c->m->shared->timeouts;
    if (c->changes || (!c->m->options->cache_kernel && !t->until_us))
        return;
    struct grant *g = grant_of_name(t, c->node, name);
    if (g && g->refused_us) { /* This reply replaces the kernel's timeout by none (own.c). */
        g->timed &= g->node_id != c->node_id;
        return;
    }
    uint64_t now_us = mount_boot_us();
    if (!c->m->options->cache_kernel || !may_give(t, now_us) || c->node_id != c->node->id || !is_same_for_all(n, id, a))
        return;
    c->timeouts.name_s = give_name(t, c->node, bytes_str(name), a, now_us);
    c->timeouts.attr_s = give_attributes(t, n, a, c->node_id, now_us);
}

void timeouts_for_getattr(struct call *c, const struct kv_attr *a)
{
    struct timeouts *t = c->m->shared->timeouts;
    if (!c->m->options->cache_kernel || !c->is_getattr)
        return;
    uint64_t now_us = mount_boot_us();
    if (may_give(t, now_us) && is_same_for_all(c->node, c->node_id, a))
        c->timeouts.attr_s = give_attributes(t, c->node, a, 0, now_us);
}

/* The kernel checks the root's mode on each walk of an absolute path. No lease covers the cluster's root, whose
 * attributes may be a second old anyway. A lease of a prefix's directory does not prove that its path leads there. */
void timeouts_for_root(struct call *c)
{
    struct timeouts *t = c->m->shared->timeouts;
    uint64_t now_us = mount_boot_us();
    if (!inode_is_top(c->node)) {
        if (c->node->numbered)
            timeouts_for_getattr(c, &c->node->last);
    } else if (c->m->options->cache_kernel && c->is_getattr && may_give(t, now_us)) {
        uint64_t timeout_us = root_give_timeout_us(c->m->root);
        t->until_us = MAX(t->until_us, now_us + timeout_us + TWO_TICKS_US);
        c->timeouts.attr_s = (double)timeout_us / 1e6;
        t->reply = (struct unsent_reply){.given_us = now_us, .is_root = true};
    }
}

void timeouts_replied(struct mount *m)
{
    struct timeouts *t = m->shared->timeouts;
    if (!t->reply.given_us)
        return;
    if (mount_boot_us() - t->reply.given_us > STALL_US_MAX)
        recall_late_reply(t, &t->reply);
    t->reply = (struct unsent_reply){0};
}
