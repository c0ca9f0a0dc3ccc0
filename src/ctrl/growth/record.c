#include "ctrl/growth/record.h"
#include "ctrl/state.h"

const struct growth_state *ctrl_growth(const struct ctrl *c) { return &c->growth; }

const char *growth_mode_word(enum growth_mode mode)
{
    static const char *const words[] = {[GROWTH_OFF] = "off", [GROWTH_ON] = "on", [GROWTH_PAUSED] = "paused"};
    return words[mode];
}

void growth_store(struct ctrl *c)
{
    struct buf row = {0};
    buf_put_u8(&row, (uint8_t)c->growth.mode);
    buf_put_le64(&row, c->growth.last_gid);
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
        growth_step_put(&c->growth.running[slot], &row);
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
        growth_step_read(value, s);
        for (unsigned i = 0; i < s->n_shards; i++)
            value->ok &= s->shards[i] < c->view.nshards;
    }
}
