/* Prints the unreachable machines, the length of each outage, how many more failures each group survives, and the
 * commands that repair it. `status` has the text for people, and the end of `health` has the one for programs. */
#include "ctrl/plan/plan_state.h"
#include "ctrl/text/text.h"

static void put_name(uint64_t gid, struct buf *out)
{
    if (gid)
        buf_printf(out, "%lu", gid);
    else
        buf_printf(out, "ctl");
}

/* ---- machines ---- */

struct loss {
    const struct ctrl_view *v;
    const struct ctrl_plan *p;
    uint64_t now_us, node, silent_us;
    char addr[ADDR_BYTES_MAX];
};

static const struct ctrl_member *member_of(const struct ctrl_group *g, uint64_t node)
{
    for (unsigned i = 0; i < g->n; i++)
        if (g->members[i].node == node && g->members[i].state == CTRL_MEMBER_IN)
            return &g->members[i];
    return NULL;
}

static bool in_earlier_group(const struct ctrl_view *v, uint64_t node, unsigned group)
{
    struct ctrl_group g;
    for (unsigned i = 0; i < group && ctrl_view_group_at(v, i, &g); i++)
        if (member_of(&g, node))
            return true;
    return false;
}

/* Calls `print` once for each silent node that is a member of a group. */
static void each_loss(struct loss *l, void (*print)(const struct loss *l, struct buf *out), struct buf *out)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(l->v, i, &g); i++)
        for (unsigned k = 0; k < g.n; k++) {
            const struct ctrl_member *m = &g.members[k];
            l->silent_us = plan_silent_us(l->p, m->node, l->now_us);
            if (!l->silent_us || m->state != CTRL_MEMBER_IN || in_earlier_group(l->v, m->node, i))
                continue;
            l->node = m->node;
            memcpy(l->addr, m->addr, sizeof(l->addr));
            print(l, out);
        }
}

/* Only a group with a leader can replace a member, and a member that is being replaced cannot be replaced again. */
static void print_commands(const struct loss *l, const char *before, struct buf *out)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(l->v, i, &g); i++) {
        const struct ctrl_member *m = member_of(&g, l->node);
        if (!m || ctrl_member_successor(g.members, g.n, m->id) || !plan_leader(l->p, &g, l->now_us).replica)
            continue;
        buf_printf(out, "%secho \"replace %lu HOST:PORT\" > .ctrl/groups/", before, m->id);
        put_name(g.gid, out);
        buf_printf(out, "/members\n");
    }
}

/* ---- for people ---- */

static void put_duration(uint64_t us, struct buf *out)
{
    uint64_t s = us / 1000000;
    if (s >= 2 * 86400)
        buf_printf(out, "%lu days", s / 86400);
    else if (s >= 2 * 3600)
        buf_printf(out, "%lu hours", s / 3600);
    else if (s >= 2 * 60)
        buf_printf(out, "%lu minutes", s / 60);
    else
        buf_printf(out, "%lu s", s);
}

static void print_loss(const struct loss *l, struct buf *out)
{
    struct buf commands = {0};
    print_commands(l, "    ", &commands);
    buf_printf(out, "- %s has been silent for ", l->addr);
    put_duration(l->silent_us, out);
    buf_printf(out, ". See whether rgkvd runs there and can be reached.%s\n",
               commands.len
                   ? " If that machine is lost for ever, start rgkvd on another one, and type, with its HOST:PORT:"
                   : "");
    buf_put(out, buf_bytes(&commands));
    buf_release(&commands);
}

void ctrl_print_lost(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    struct loss l = {.v = v, .p = p, .now_us = now_us};
    each_loss(&l, print_loss, out);
}

/* ---- for programs ---- */

static void put_loss(const struct loss *l, struct buf *out)
{
    struct ctrl_group g;
    const char *comma = "";
    buf_printf(out, "lost %s silent_us=%lu groups=", l->addr, l->silent_us);
    for (unsigned i = 0; ctrl_view_group_at(l->v, i, &g); i++)
        if (member_of(&g, l->node)) {
            buf_printf(out, "%s", comma);
            put_name(g.gid, out);
            comma = ",";
        }
    buf_printf(out, "\n");
}

static void put_commands(const struct loss *l, struct buf *out) { print_commands(l, "do ", out); }

void ctrl_print_losses(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    struct loss l = {.v = v, .p = p, .now_us = now_us};
    struct ctrl_group g;
    if (!ctrl_plan_settled_in(p, now_us))
        return;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++) {
        struct plan_leader leader = plan_leader(p, &g, now_us);
        struct plan_strength s = plan_strength(&leader);
        buf_printf(out, "survives ");
        put_name(g.gid, out);
        if (s.led)
            buf_printf(out, " %u\n", s.spare);
        else
            buf_printf(out, " down\n");
    }
    each_loss(&l, put_loss, out);
    each_loss(&l, put_commands, out);
}
