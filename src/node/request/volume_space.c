/* On a full disk the owner has no promise of space. So it sends each change that needs space as a checked batch, after
 * all earlier batches are stored. The leader can therefore compute from its applied state what the change would add.
 *
 * A database that starts writes a few small files, and may remove a temporary one and allocate it anew. On a local disk
 * these files would fit into the space that the database has freed, so each volume gets an *allowance* for them. */
#include "node/request/volume_space.h"

#include "kv/volume/batch.h"
#include "node/internal.h"

/* A batch needs this many times its size above MARK_ACCEPTED, so one volume's write-back leaves space for others. */
#define ACCEPTED_MARGIN 4u
#define ALLOWANCES_MAX 4096u

struct allowance {
    uint64_t dir;
    uint64_t peak_bytes;  /* The volume's recent peak usage. It may reuse the space up to this peak. */
    uint64_t spent_bytes; /* Taken from the reserve since the disks fell below the low-water mark. */
    struct prefetch_wait prefetch;
};

void volume_space_step_down(struct node *n, struct replica *r)
{
    mem_free(r->volume_space.allowances);
    r->volume_space = (struct volume_space){0};
}

void volume_space_prefetched(struct volume_space *s, uint64_t job)
{
    for (unsigned i = 0; i < s->n; i++)
        prefetch_wake(&s->allowances[i].prefetch, job);
}

static struct allowance *allowance_of(struct volume_space *s, uint64_t dir)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->allowances[i].dir == dir)
            return &s->allowances[i];
    s->n %= ALLOWANCES_MAX; /* Clears a full list, which gets rid of removed volumes. */
    ARRAY_RESERVE_ONE(s->allowances, s->n, s->cap);
    s->allowances[s->n] = (struct allowance){.dir = dir};
    return &s->allowances[s->n++];
}

/* Returns how much of the allowance the change needs. UINT64_MAX: a large file grows, which is never allowed. */
static uint64_t allowance_cost(const struct allowance *a, const struct change *c, const struct batch_growth *g)
{
    uint64_t beyond_peak = MAX(g->used_bytes + g->added_bytes, a->peak_bytes) - a->peak_bytes;
    if (!g->added_bytes || (c->kind == CHANGE_ALLOCATE && !beyond_peak))
        return 0;
    return g->file_bytes > SMALL_FILE_BYTES ? UINT64_MAX : beyond_peak;
}

void volume_space_tick(struct node *n, struct replica *r)
{
    if (replica_is_leader(r) && member_disks_room(n, r, MARK_RESERVE))
        r->volume_space.reserve_seen_us = n->now_us;
}

/* If the reserve is empty, the change first waits (BUSY): a compaction can use up the reserve for a moment, and a
 * database does not survive a failed write to its log. */
static enum rgkv_err take_from_reserve(const struct node *n, const struct replica *r, struct allowance *a,
                                       uint64_t cost)
{
    if (cost > ALLOWANCE_BYTES - a->spent_bytes)
        return RGKV_NO_SPACE;
    if (!member_disks_room(n, r, MARK_RESERVE))
        return n->now_us < r->volume_space.reserve_seen_us + RESERVE_WAIT_US ? RGKV_BUSY : RGKV_NO_SPACE;
    if (cost && a->spent_bytes + cost > member_disks_share(n, r))
        return RGKV_NO_SPACE;
    a->spent_bytes += cost;
    return RGKV_OK;
}

static enum rgkv_err read_growth(struct node *n, struct replica *r, const struct kv_request *q, struct kv_reply *unused,
                                 struct buf *misses)
{
    return kv_batch_growth(r->kv, q, &r->volume_space.growth, misses);
}

enum rgkv_err volume_space_check(struct node *n, struct replica *r, const struct kv_request *q)
{
    struct volume_space *s = &r->volume_space;
    struct change c;
    bool checked = batch_checked_change(q->data, &c);
    uint64_t room_bytes = replica_disk_full(n, r) ? 0 : member_disks_room(n, r, MARK_LOW_WATER);
    if (room_bytes > DISK_BATCH_MARGIN_BYTES + (checked ? c.length : 0)) {
        s->n = 0;
        return RGKV_OK;
    }
    struct allowance *a = allowance_of(s, batch_volume(q));
    enum rgkv_err err = a->prefetch.job ? RGKV_PENDING : prefetch_read(n, r, read_growth, q, &a->prefetch, NULL);
    if (err)
        return err == RGKV_PENDING ? RGKV_BUSY : err;
    a->prefetch.attempts = 0;
    a->peak_bytes = MIN(MAX(a->peak_bytes, s->growth.used_bytes), s->growth.used_bytes + REUSABLE_BYTES);
    a->spent_bytes = room_bytes ? 0 : a->spent_bytes;
    if (!batch_needs_disk(q->data))
        return RGKV_OK;
    if (leadership_room(n, r) == RGKV_BUSY)
        return RGKV_BUSY;
    if (!checked)
        return member_disks_room(n, r, MARK_ACCEPTED) > ACCEPTED_MARGIN * q->data.len ? RGKV_OK : RGKV_NO_SPACE;
    if (room_bytes && (!(c.flags & CHANGE_RESERVES) || s->growth.added_bytes <= room_bytes))
        return RGKV_OK;
    return take_from_reserve(n, r, a, allowance_cost(a, &c, &s->growth));
}
