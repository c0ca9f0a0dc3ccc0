#include "fuse/shared/open/margins.h"

#include "fuse/shared/open/state.h"

/* Returns the top-level directory of `n`, or the directory of `-o prefix`. */
static const struct inode *scope_of(const struct inode *n)
{
    while (inode_parent(n) && !inode_is_top(inode_parent(n)))
        n = inode_parent(n);
    return n;
}

/* Two directories may share a slot, which only costs further probes. */
static struct known_margin *slot_of(const struct mount *m, const struct inode *scope)
{
    return &m->shared->margins[hash64(bytes_of(&scope->id, sizeof scope->id)) % ARRAY_LEN(m->shared->margins)];
}

void margins_note(struct mount *m, const struct inode *n, const struct client_effect *e)
{
    const struct inode *scope = scope_of(n);
    bool is_reported = e->reply && (!e->err || e->err == RGKV_NOT_FOUND);
    struct margin margin = {is_reported ? e->reply->margin_bytes : 0, is_reported ? mount_now_us(m) : 0};
    *slot_of(m, scope) = (struct known_margin){scope->id, margin};
}

struct margin margins_get(const struct mount *m, const struct inode *n)
{
    const struct inode *scope = scope_of(n);
    const struct known_margin *known = slot_of(m, scope);
    return known->node_id == scope->id ? known->margin : (struct margin){0};
}

bool margins_lack_room(const struct mount *m, const struct inode *dir)
{
    const struct margin margin = margins_get(m, dir);
    return margin.reported_us && !margin.bytes;
}

static bool is_older(const struct mount *m, const struct inode *n, uint64_t age_us)
{
    return mount_format(m) >= FORMAT_HOLDS && mount_now_us(m) - margins_get(m, n).reported_us >= age_us;
}

/* An open probes when half of the margin's lifetime is over, so that the margin is still valid for its writes. */
bool margins_open_probes(const struct mount *m, const struct inode *n)
{
    return !inode_is_top(n) && scope_of(n)->type == KV_DIR && is_older(m, n, MARGIN_US / 2);
}

bool margins_write_probes(const struct mount *m, const struct inode *n) { return is_older(m, n, MARGIN_US); }
