/* The destination of a move reports the bytes that it has received, and the source those that it has to send. A
 * member's progress is measured by its group's leader (node/log/backlog.c), and only passed on here. */
#include "base/array.h"
#include "ctrl/plan/plan_room.h"
#include "ctrl/plan/plan_state.h"

struct plan_copy {
    uint64_t shard; /* The array is sorted by it. */
    uint64_t epoch, target;
    uint64_t reporter, reported_bytes; /* The destination's leader in the last round, or 0, and its count. */
    uint64_t seen_bytes;               /* Those that were copied while this leader of the controller watched. */
    struct progress_meter meter;
    struct progress progress;
};

static unsigned copy_index(const struct plan_progress *p, uint32_t shard)
{
    return ARRAY_SEARCH(p->copies, p->n_copies, shard, shard);
}

/* Returns 0 if the holder does not report the shard. */
static uint64_t shard_bytes(const struct plan_round *r, uint32_t shard)
{
    const struct plan_group *holder = plan_round_group(r, r->v->shards[shard].holder);
    const struct ctrl_report_shard *s = holder ? plan_shard(&holder->leader, shard) : NULL;
    return s ? ctrl_row_bytes(s->keys, s->bytes) : 0;
}

/* Old versions are sent, too, and so are the changes during the copy. */
static uint64_t copy_bytes(const struct plan_round *r, uint32_t shard)
{
    const struct plan_group *holder = plan_round_group(r, r->v->shards[shard].holder);
    if (!holder || !holder->leader.replica)
        return 0;
    return MAX(plan_member_metric(&holder->leader, CTRL_METRIC_COPY_TOTAL, shard), shard_bytes(r, shard));
}

/* The source's total includes rows that were deleted before they were sent (P141). So the shard's present size bounds
 * what is left. The factor allows for old versions, and for snapshots that the table has compressed. */
static uint64_t left_bytes_max(const struct plan_round *r, uint32_t shard)
{
    const struct plan_group *holder = plan_round_group(r, r->v->shards[shard].holder);
    uint64_t table_bytes = holder ? plan_shard_table_bytes(&holder->leader, shard) : 0;
    if (!table_bytes)
        return REPORTED_BYTES_MAX;
    return 2 * MIN(MAX(table_bytes, shard_bytes(r, shard)), REPORTED_BYTES_MAX);
}

static void end_copies(struct plan_progress *p, const struct ctrl_view *v)
{
    for (unsigned i = p->n_copies; i-- > 0;) {
        const struct plan_copy *c = &p->copies[i];
        const struct ctrl_shard *s = &v->shards[c->shard];
        if (s->target && s->epoch == c->epoch)
            continue;
        uint64_t arrived_bytes = s->holder == c->target ? c->progress.total_bytes : 0;
        p->finished_bytes += arrived_bytes;
        p->seen_bytes += c->seen_bytes ? 0 : arrived_bytes; /* A small shard arrives between two reports. */
        array_remove(p->copies, &p->n_copies, sizeof(*p->copies), i);
    }
}

static struct plan_copy *copy_for(struct plan_progress *p, uint32_t shard, const struct ctrl_shard *s)
{
    unsigned at = copy_index(p, shard);
    if (at == p->n_copies || p->copies[at].shard != shard) {
        p->copies = array_insert(p->copies, &p->n_copies, sizeof(*p->copies), at);
        p->copies[at] = (struct plan_copy){.shard = shard, .epoch = s->epoch, .target = s->target};
    }
    return &p->copies[at];
}

/* Each member of the destination counts in its memory, so only two reports of the same one can be compared. */
static uint64_t newly_copied_bytes(const struct plan_round *r, struct plan_copy *c, const struct plan_track *t)
{
    const struct plan_group *target = plan_round_group(r, c->target);
    if (!target || !target->leader.replica || t->state == KV_NONE)
        return 0;
    uint64_t reporter = target->leader.replica->member;
    uint64_t bytes = reporter == c->reporter ? t->bytes - MIN(t->bytes, c->reported_bytes) : 0;
    c->reporter = reporter;
    c->reported_bytes = t->bytes;
    return bytes;
}

static struct progress follow_copy(struct plan_round *r, uint32_t shard)
{
    const struct plan_track *t = &r->p->tracks[shard];
    struct plan_copy *c = copy_for(&r->p->progress, shard, &r->v->shards[shard]);
    uint64_t new_bytes = newly_copied_bytes(r, c, t), done = MAX(c->progress.done_bytes + new_bytes, t->bytes);
    if (!c->seen_bytes) /* A destination that has restarted counts from 0, but its table has the earlier rows. */
        done = MAX(done, t->table_bytes);
    uint64_t total = MAX(copy_bytes(r, shard), c->progress.total_bytes);
    total = MIN(total, done + left_bytes_max(r, shard));
    if (t->state == KV_IMPORTING && done)
        total = MAX(total, done + 1); /* Only a copy that has ended shows 100 %. */
    if (t->state == KV_PREPARED)
        done = total;
    c->seen_bytes += new_bytes;
    r->p->progress.seen_bytes += new_bytes;
    progress_meter_update(&c->meter, c->seen_bytes, r->now_us);
    c->progress = progress_of(done, total, c->meter.bytes_per_second);
    return c->progress;
}

void plan_progress_follow(struct plan_round *r)
{
    struct plan_progress *p = &r->p->progress;
    end_copies(p, r->v);
    uint64_t done = p->finished_bytes, total = p->finished_bytes;
    bool busy = false;
    for (uint32_t shard = 0; shard < r->v->nshards; shard++) {
        const struct ctrl_shard *s = &r->v->shards[shard];
        bool waits = s->wanted && s->wanted != s->holder;
        if (!s->holder || (!s->target && !waits && s->active))
            continue;
        busy = true;
        if (s->target) {
            struct progress copy = follow_copy(r, shard);
            done += copy.done_bytes;
            total += copy.total_bytes;
        } else if (waits) {
            total += shard_bytes(r, shard);
        }
    }
    if (!busy) {
        plan_progress_release(p);
        return;
    }
    progress_meter_update(&p->meter, p->seen_bytes, r->now_us);
    p->all = progress_of(done, total, p->meter.bytes_per_second);
}

void plan_progress_release(struct plan_progress *p)
{
    mem_free(p->copies);
    *p = (struct plan_progress){0};
}

bool plan_progress_of_moves(const struct ctrl_plan *p, struct progress *ret_p)
{
    if (!p || !p->progress.all.total_bytes)
        return false;
    *ret_p = p->progress.all;
    return true;
}

bool plan_progress_of_shard(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t shard,
                            struct progress *ret_p)
{
    unsigned at = p ? copy_index(&p->progress, shard) : 0;
    const struct plan_copy *c = p && at < p->progress.n_copies ? &p->progress.copies[at] : NULL;
    if (!c || c->shard != shard || c->epoch != v->shards[shard].epoch || !v->shards[shard].target)
        return false;
    *ret_p = c->progress;
    return true;
}

bool plan_progress_of_member(const struct plan_leader *l, uint64_t member, struct progress *ret_p)
{
    uint64_t total = l->replica ? plan_member_metric(l, CTRL_METRIC_CATCH_UP_TOTAL, member) : 0;
    if (!total)
        return false;
    *ret_p = progress_of(plan_member_metric(l, CTRL_METRIC_CATCH_UP_DONE, member), total,
                         plan_member_metric(l, CTRL_METRIC_CATCH_UP_RATE, member));
    return true;
}
