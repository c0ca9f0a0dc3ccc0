#include "ctrl/status/recovery.h"

#include <time.h>

#include "base/history_id.h"
#include "ctrl/plan/plan_recovery.h"
#include "ctrl/status/outage_advice.h"

#define SHARDS_NAMED_MAX 20u

static bool is_shown(const struct ctrl_group *g) { return g->recovery.id && !g->recovery.acknowledged; }

static bool has_news(const struct status *s)
{
    for (unsigned i = 0; i < s->n_groups; i++)
        if (is_shown(&s->groups[i].group))
            return true;
    for (uint32_t i = 0; i < s->view->nshards; i++)
        if (s->view->shards[i].recovery.loss)
            return true;
    return false;
}

static bool is_awaited(const struct status *s, const struct ctrl_group *g)
{
    return g->gid && ctrl_recovery_runs(s->view) && plan_recovery_awaits(s->plan, s->view, g, s->now_us);
}

/* ---- text ---- */

static void judge_running(struct status *s)
{
    unsigned in_doubt = 0, awaited = 0;
    for (uint32_t i = 0; i < s->view->nshards; i++)
        in_doubt += s->view->shards[i].recovery.in_doubt;
    struct problem *p = in_doubt ? problem_add(&s->problems, PROBLEM_RECOVERING, NULL,
                                               "%u of %u shards wait for the recovery", in_doubt, s->view->nshards)
                                 : problem_add(&s->problems, PROBLEM_RECOVERY_OPEN, NULL, "the recovery has not ended");
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if (is_awaited(s, &g->group))
            buf_printf(&p->detail, "%s %lu", awaited++ ? "," : "It needs a report of group", g->group.gid);
    if (awaited)
        buf_printf(&p->detail, ", which may have newer copies.");
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if (!p->n_remedies && (!g->group.gid || is_awaited(s, &g->group)) && group_is_stuck(s, g))
            advise_outage(s, g, p);
    if (!p->n_remedies)
        remedy_add(p, REMEDY_WAIT, NULL, "That takes a few seconds.");
}

static void judge_rivals(struct status *s)
{
    struct problem *p = problem_add(&s->problems, PROBLEM_RIVAL_SHARDS, NULL,
                                    "the recovery has found shards that were changed in two histories");
    uint64_t gid = 0;
    unsigned n = 0;
    for (struct plan_rival at = {0}; plan_recovery_next_rival(s->plan, s->view, s->now_us, &at); gid = at.gid) {
        n = at.gid == gid ? n + 1 : 0;
        if (!n)
            buf_printf(&p->detail, "%sGroup %lu keeps a rival copy of shard", gid ? ". " : "", at.gid);
        if (n < SHARDS_NAMED_MAX)
            buf_printf(&p->detail, "%s %u", n ? "," : "", at.copy->shard);
        else if (n == SHARDS_NAMED_MAX)
            buf_printf(&p->detail, " and more");
    }
    buf_printf(&p->detail, ". Such a copy may have files that the mounts do not show. Until it is discarded, the "
                           "recovery does not end, and the cluster may be unable to replace lost copies.");
    remedy_add(p, REMEDY_INSPECT, NULL, "To read a rival copy, see \"A shard has a rival\" in rgkv-quorum(7).");
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "If you need nothing from the rival copies, delete them.");
    r->loses_data = true;
    remedy_set_script(r, "echo discard %lu > .ctrl/acknowledge", ctrl_recovery_version(s->view));
}

static void print_groups(const struct status *s, struct buf *out)
{
    const char *separator = " by ";
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        char name[32], date[32] = "";
        struct tm parts;
        if (!is_shown(&g->group))
            continue;
        if (gmtime_r(&(time_t){(time_t)history_time_s(g->group.recovery.id)}, &parts))
            strftime(date, sizeof(date), "%Y-%m-%d %H:%M", &parts);
        buf_printf(out, "%s%s (%s UTC)", separator, ctrl_group_name(g->group.gid, name), date);
        separator = ", ";
    }
}

static void print_shards(const struct ctrl_view *v, enum shard_loss loss, const char *what, struct buf *out)
{
    unsigned n = 0;
    for (uint32_t i = 0; i < v->nshards; i++)
        if (v->shards[i].recovery.loss == loss && n++ < SHARDS_NAMED_MAX)
            buf_printf(out, "%s%s %u", n == 1 ? what : "", n == 1 ? ":" : ",", i);
    if (n > SHARDS_NAMED_MAX)
        buf_printf(out, " and %u more", n - SHARDS_NAMED_MAX);
    if (n)
        buf_printf(out, ". ");
}

static void judge_losses(struct status *s)
{
    struct buf groups = {0};
    print_groups(s, &groups);
    struct problem *p = problem_add(&s->problems, PROBLEM_RECOVERED, NULL, "changes may have been lost in a recovery%s",
                                    buf_string(&groups));
    buf_release(&groups);
    print_shards(s->view, SHARD_LOSS_ALL, "Shards that lost all their files", &p->detail);
    print_shards(s->view, SHARD_LOSS_OTHER_COPY, "Shards that continue with another group's copy", &p->detail);
    print_shards(s->view, SHARD_LOSS_RECENT, "Shards that may lack their last changes", &p->detail);
    if (is_shown(&s->groups[0].group))
        buf_printf(&p->detail, "The last snapshots and administrative commands may be missing. ");
    if (s->view->n_groups > 1)
        buf_printf(&p->detail, "Renames and transactions between groups may be half done. ");
    buf_printf(&p->detail, "A credential that was removed lately may be valid again: read .ctrl/keys.");
    if (ctrl_recovery_runs(s->view) || stuck_for_group(s, 0))
        return;
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "After checking the files, end this notice.");
    remedy_set_script(r, "echo recovery > .ctrl/acknowledge");
}

void judge_recovery(struct status *s)
{
    if (s->plan && plan_recovery_awaits_user(s->plan, s->view, s->now_us))
        judge_rivals(s);
    else if (ctrl_recovery_runs(s->view))
        judge_running(s);
    if (has_news(s))
        judge_losses(s);
}

/* ---- JSON ---- */

static json_t *shards_json(const struct ctrl_view *v, enum shard_loss loss)
{
    json_t *all = json_array();
    for (uint32_t i = 0; i < v->nshards; i++)
        if (v->shards[i].recovery.loss == loss)
            json_add(all, json_count(i));
    return all;
}

json_t *recovery_json(const struct status *s)
{
    if (!s->plan || !has_news(s))
        return json_null();
    json_t *o = json_object(), *groups = json_array(), *awaited = json_array();
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        if (is_shown(&g->group))
            json_add(groups, json_pack("{s:o, s:o}", "gid", json_count(g->group.gid), "time_s",
                                       json_count(history_time_s(g->group.recovery.id))));
        if (is_awaited(s, &g->group))
            json_add(awaited, json_count(g->group.gid));
    }
    json_put(o, "running", json_boolean(ctrl_recovery_runs(s->view)));
    json_put(o, "groups", groups);
    json_put(o, "awaited_groups", awaited);
    json_put(o, "survivor_shards", shards_json(s->view, SHARD_LOSS_RECENT));
    json_put(o, "other_copy_shards", shards_json(s->view, SHARD_LOSS_OTHER_COPY));
    json_put(o, "empty_shards", shards_json(s->view, SHARD_LOSS_ALL));
    return o;
}
