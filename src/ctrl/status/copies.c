#include "ctrl/status/copies.h"

#include "base/prometheus.h"
#include "ctrl/status/judge_growth.h"
#include "ctrl/status/remedy.h"

#define COPIES_SAFE 3u /* The smallest group that survives a failure. */

static const char *copies_word(unsigned n) { return n == 1 ? "copy" : "copies"; }

static unsigned copies_of(const struct ctrl_group *g)
{
    unsigned n = 0;
    for (unsigned i = 0; g && i < g->n; i++)
        n += g->members[i].state == CTRL_MEMBER_IN;
    return n;
}

/* ---- the state ---- */

static unsigned most_copies(const struct ctrl_view *v)
{
    unsigned most = 0;
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        if (g->founded)
            most = MAX(most, copies_of(g));
    return most;
}

/* Once the last large group has left, only the controller shows that the cluster was built to survive a failure. */
static unsigned expected_copies(const struct status *s)
{
    return MAX(most_copies(s->view), copies_of(&s->groups[0].group) >= COPIES_SAFE ? COPIES_SAFE : 0);
}

static unsigned shards_below(const struct status_group *g, unsigned expected)
{
    return copies_of(&g->group) < expected ? g->shards + g->arriving : 0;
}

static void add_fewer(struct status *s, const struct status_group *g, unsigned expected, unsigned most)
{
    uint64_t gid = g->group.gid;
    unsigned copies = copies_of(&g->group);
    bool weakens = copies < COPIES_SAFE && most >= COPIES_SAFE && g->group.in_config;
    struct problem *p = problem_add(&s->problems, weakens ? PROBLEM_FEWER_COPIES : PROBLEM_SMALL_GROUP, NULL,
                                    "group %lu keeps only %u %s of %u of the %u shards, instead of %u", gid, copies,
                                    copies_word(copies), shards_below(g, expected), s->view->nshards, expected);
    if (!g->group.in_config || g->group.n >= expected) {
        remedy_add(p, REMEDY_WAIT, NULL,
                   g->group.in_config ? "Its new members are catching up." : "Its files are moving away.");
        return;
    }
    if (copies < COPIES_SAFE)
        buf_printf(&p->detail, "Their files %s if one machine fails.", copies == 1 ? "are lost" : "cannot be used");
    if (status_growth_mode(s) == GROWTH_ON) {
        remedy_add(p, REMEDY_ADD_MACHINE, NULL,
                   "The files get their additional copies once enough machines have free space.");
        return;
    }
    remedy_add(p, REMEDY_ADD_MACHINE, NULL, "Add members to the group, as rgkv-groups(7) describes.");
    if (most > copies)
        remedy_set_script(remedy_add(p, REMEDY_RUN, NULL, "Or move its files to the other groups."),
                          "echo %lu > .ctrl/leave", gid);
}

void judge_copies(struct status *s)
{
    unsigned expected = expected_copies(s), most = most_copies(s->view);
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if (shards_below(g, expected))
            add_fewer(s, g, expected, most);
}

void copies_print_metrics(const struct status *s, struct buf *out)
{
    unsigned expected = expected_copies(s), shards = 0;
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        shards += shards_below(g, expected);
    prometheus_gauge("rgkv_shards_with_fewer_copies", "Shards in groups that are smaller than the rest of the cluster.",
                     shards, out);
}

/* ---- commands ---- */

static bool leaves(const struct ctrl_command *command, uint64_t gid)
{
    for (unsigned i = 0; i < command->n_gids; i++)
        if (command->gids[i] == gid)
            return true;
    return false;
}

/* The most copies among the shards that the command may move. */
static unsigned copies_before(const struct ctrl_view *v, const struct ctrl_command *command)
{
    unsigned most = 0;
    for (uint32_t i = 0; i < v->nshards; i++)
        if (command->op == CTRL_MOVE ? i == command->shard
                                     : command->op == CTRL_JOIN || leaves(command, v->shards[i].holder))
            most = MAX(most, copies_of(ctrl_view_group(v, v->shards[i].holder)));
    return most;
}

static bool receives(const struct ctrl_command *command, const struct ctrl_group *g)
{
    if (command->op == CTRL_MOVE)
        return g->gid == command->gid;
    return command->op == CTRL_LEAVE && g->in_config && !leaves(command, g->gid);
}

void copies_print_warning(const struct ctrl_view *v, const struct ctrl_command *command, struct buf *out)
{
    unsigned before = copies_before(v, command), after = before;
    uint64_t gid = 0;
    ARRAY_FOR_EACH(const struct ctrl_join_group, g, command->groups, command->n_groups)
        if (g->n < after) {
            after = g->n;
            gid = g->gid;
        }
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        if (receives(command, g) && copies_of(g) < after) {
            after = copies_of(g);
            gid = g->gid;
        }
    if (!gid)
        return;
    buf_printf(out, "the files that move to group %lu will have only %u %s instead of %u", gid, after,
               copies_word(after), before);
    if (command->op == CTRL_JOIN)
        buf_printf(out, ": add members to it, or undo this with rgkvfs leave %lu", gid);
}
