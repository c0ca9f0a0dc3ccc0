/* The commands of snapshots, as drawn in snapshot.h. */
#include <stdio.h>

#include "base/array.h"
#include "ctrl/snapshot/machine.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/state.h"

const struct fs_snapshots *ctrl_snapshots(const struct ctrl *c) { return &c->snapshots; }

static void drop_at(struct ctrl *c, unsigned at)
{
    struct fs_snapshots *all = &c->snapshots;
    ctrl_rows_delete_snapshot(c, all->complete[at].id);
    array_remove(all->complete, &all->n, sizeof(*all->complete), at);
}

static void drop_expired(struct ctrl *c)
{
    bool kept[FS_SNAPSHOT_COUNT_MAX];
    fs_schedule_retain(&c->snapshots, c->view.format, kept);
    for (unsigned i = c->snapshots.n; i-- > 0;)
        if (!kept[i])
            drop_at(c, i);
}

/* ---- taking ---- */

static void begin(struct ctrl *c, const struct fs_snapshot *s, struct ctrl_result *r)
{
    struct fs_snapshots *all = &c->snapshots;
    if (fs_snapshot_in_scope(all, &s->scope, s->name)) {
        ctrl_refuse(r, RGKV_EXISTS, "there is a snapshot named %.100s already", s->name);
    } else if (all->n == FS_SNAPSHOT_COUNT_MAX) {
        ctrl_refuse(r, RGKV_FULL, "a cluster keeps at most %u snapshots: drop one first", FS_SNAPSHOT_COUNT_MAX);
    } else if (c->view.n_groups == 0) {
        ctrl_refuse(r, RGKV_NO_GROUP, "no group stores files yet, so there is nothing to take a snapshot of");
    } else if (s->scope.shard >= c->view.nshards) {
        ctrl_refuse(r, RGKV_RANGE, "there is no shard %u", s->scope.shard);
    } else {
        all->pending = *s;
        all->pending.id = ++all->last_id;
        ctrl_refuse(r, RGKV_PENDING, "the snapshot is being taken");
    }
}

static void apply_take(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct fs_snapshots *all = &c->snapshots;
    if (all->pending.id) {
        ctrl_refuse(r, RGKV_PENDING, "a snapshot is being taken");
        return;
    }
    struct fs_snapshot s = {.time_s = k->snapshot.time_s, .scope = k->snapshot.scope};
    snprintf(s.name, sizeof(s.name), "%s", k->snapshot.name);
    begin(c, &s, r);
    if (r->err == RGKV_PENDING) {
        all->pending_client = k->client;
        all->pending_seq = k->seq;
    }
}

static void note_scheduled_result(struct ctrl *c, const struct ctrl_result *r)
{
    snprintf(c->snapshots.schedule_failure, sizeof(c->snapshots.schedule_failure), "%s", r->why);
}

static void apply_due(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct fs_snapshot s = {.time_s = k->snapshot.time_s, .scheduled = true};
    if (c->snapshots.pending.id || fs_schedule_due_s(&c->snapshots, s.time_s) > s.time_s) {
        ctrl_refuse(r, RGKV_STALE, "no snapshot is due");
        return;
    }
    fs_schedule_name(s.time_s, s.name);
    if (c->snapshots.n == FS_SNAPSHOT_COUNT_MAX) /* A schedule that was shortened makes room. */
        drop_expired(c);
    begin(c, &s, r);
    if (r->err != RGKV_PENDING)
        note_scheduled_result(c, r);
}

static void complete(struct ctrl *c)
{
    struct fs_snapshots *all = &c->snapshots;
    all->complete = array_insert(all->complete, &all->n, sizeof(*all->complete), all->n);
    all->complete[all->n - 1] = all->pending;
    ctrl_rows_put_snapshot(c, &all->pending);
    if (all->pending.scheduled) {
        all->scheduled_s = all->pending.time_s;
        drop_expired(c);
    }
}

static void end(struct ctrl *c, const struct fs_snapshot_command *k)
{
    struct fs_snapshots *all = &c->snapshots;
    struct ctrl_result result = {.config_num = c->config.num};
    if (k->err)
        ctrl_refuse(&result, k->err, "%s", k->why);
    else
        complete(c);
    if (all->pending.scheduled)
        note_scheduled_result(c, &result);
    else
        ctrl_results_record(c, &(struct ctrl_command){.client = all->pending_client, .seq = all->pending_seq}, &result);
    all->pending = (struct fs_snapshot){0};
    all->pending_client = all->pending_seq = 0;
}

static void apply_to_pending(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct fs_snapshots *all = &c->snapshots;
    if (!all->pending.id || all->pending.id != k->snapshot.id) {
        ctrl_refuse(r, RGKV_STALE, "snapshot %lu is not pending", k->snapshot.id);
    } else if (k->op == CTRL_SNAPSHOT_END) {
        end(c, &k->snapshot);
    } else {
        all->pending.id = ++all->last_id;
        all->pending.incomplete = false;
    }
}

/* ---- the others ---- */

static bool drop(struct ctrl *c, const struct fs_snapshot *s)
{
    if (s)
        drop_at(c, (unsigned)(s - c->snapshots.complete));
    return s != NULL;
}

bool ctrl_snapshots_drop(struct ctrl *c, const char *name) { return drop(c, fs_snapshot_by_name(&c->snapshots, name)); }

static void apply_drop(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    if (!drop(c, fs_snapshot_in_scope(&c->snapshots, &k->snapshot.scope, k->snapshot.name)))
        ctrl_refuse(r, RGKV_NOT_FOUND, "there is no snapshot named %.100s", k->snapshot.name);
}

/* Nothing is dropped until the new schedule takes its first snapshot, so a typing error can still be corrected. */
static void apply_schedule(struct ctrl *c, const struct ctrl_command *k)
{
    c->snapshots.schedule = k->snapshot.schedule;
    c->snapshots.schedule_failure[0] = 0;
}

void ctrl_apply_snapshot(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    if (c->view.format < FORMAT_SNAPSHOTS) {
        ctrl_refuse(r, RGKV_NOT_PERMITTED, SNAPSHOTS_NEED_UPGRADE);
        return;
    }
    if (k->snapshot.scope.ino && c->view.format < FORMAT_ROLLBACK) {
        ctrl_refuse(r, RGKV_NOT_PERMITTED, SCOPES_NEED_UPGRADE);
        return;
    }
    r->config_num = c->config.num;
    if (k->op == CTRL_SNAPSHOT_TAKE)
        apply_take(c, k, r);
    else if (k->op == CTRL_SNAPSHOT_DROP)
        apply_drop(c, k, r);
    else if (k->op == CTRL_SNAPSHOT_SCHEDULE)
        apply_schedule(c, k);
    else if (k->op == CTRL_SNAPSHOT_DUE)
        apply_due(c, k, r);
    else
        apply_to_pending(c, k, r);
    ctrl_rows_put_snapshot_state(c);
}

/* ---- losses ---- */

#define WHOLE_CLUSTER UINT32_MAX

static bool lose(struct fs_snapshot *s, uint32_t shard)
{
    bool is_new = s->id && !s->incomplete && shard == (s->scope.ino ? s->scope.shard : WHOLE_CLUSTER);
    s->incomplete |= is_new;
    return is_new;
}

void ctrl_snapshots_lose_scope(struct ctrl *c, uint32_t shard)
{
    struct fs_snapshots *all = &c->snapshots;
    for (unsigned i = 0; i < all->n; i++)
        if (lose(&all->complete[i], shard))
            ctrl_rows_put_snapshot(c, &all->complete[i]);
    if (lose(&all->pending, shard))
        ctrl_rows_put_snapshot_state(c);
}

void ctrl_snapshots_lose_shards(struct ctrl *c) { ctrl_snapshots_lose_scope(c, WHOLE_CLUSTER); }
