#include "ctrl/growth/record.h"
#include "ctrl/state.h"

const struct growth_state *ctrl_growth(const struct ctrl *c) { return &c->growth; }

const char *growth_mode_word(enum growth_mode mode)
{
    static const char *const words[] = {[GROWTH_OFF] = "off", [GROWTH_ON] = "on", [GROWTH_PAUSED] = "paused"};
    return words[mode];
}

const struct ctrl_member *growth_step_joiner(const struct ctrl_view *v, const struct growth_step *s)
{
    const struct ctrl_group *g = s->kind == STEP_REPLACE ? ctrl_view_group(v, s->gid) : NULL;
    const struct ctrl_member *m = g ? ctrl_member_on_node(g->members, g->n, s->nodes[1]) : NULL;
    return m && m->state == CTRL_MEMBER_JOINING ? m : NULL;
}

const struct ctrl_member *growth_step_replaced(const struct ctrl_view *v, const struct growth_step *s)
{
    const struct ctrl_group *g = ctrl_view_group(v, s->gid);
    const struct ctrl_member *m = growth_step_joiner(v, s);
    return m ? ctrl_member_find(g->members, g->n, m->replaces) : NULL;
}

const struct growth_step *growth_step_of_joiner(const struct growth_state *g, const struct ctrl_view *v,
                                                uint64_t member)
{
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
        const struct ctrl_member *m = growth_step_joiner(v, &g->running[slot]);
        if (m && m->id == member)
            return &g->running[slot];
    }
    return NULL;
}

static uint64_t balancing_target(const struct growth_state *g)
{
    const struct growth_step *s = &g->running[g->running[SLOT_ASIDE].kind ? SLOT_ASIDE : SLOT_DATA];
    return s->n_shards && s->reason != REASON_DRAIN ? s->gid : 0;
}

void growth_store(struct ctrl *c)
{
    struct growth_step *running = c->growth.running;
    struct buf row = {0};
    if (!running[SLOT_DATA].kind) {
        running[SLOT_DATA] = running[SLOT_ASIDE];
        running[SLOT_ASIDE] = (struct growth_step){0};
    }
    c->view.balancing_target = balancing_target(&c->growth);
    buf_put_u8(&row, (uint8_t)c->growth.mode);
    buf_put_le64(&row, c->growth.last_gid);
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
        if (slot != SLOT_ASIDE || running[slot].kind)
            growth_step_put(&running[slot], &row);
    ctrl_batch_put(&c->batch, bytes_of(&(uint8_t){ROW_GROWTH}, 1), buf_bytes(&row));
    buf_release(&row);
    c->view_changed = true;
}

void growth_load(struct ctrl *c, struct reader *key, struct reader *value)
{
    c->growth.mode = read_u8(value);
    c->growth.last_gid = read_le64(value);
    value->ok &= c->growth.mode <= GROWTH_PAUSED;
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
        struct growth_step *s = &c->growth.running[slot];
        if (slot != SLOT_ASIDE || value->rest.len)
            growth_step_read(value, s);
        for (unsigned i = 0; i < s->n_shards; i++)
            value->ok &= s->shards[i] < c->view.nshards;
    }
    c->view.balancing_target = balancing_target(&c->growth);
}
