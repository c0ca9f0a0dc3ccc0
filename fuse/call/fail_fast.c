#include "fuse/call/fail_fast.h"

static struct vain_slot *slot_of(struct vain *v, uint64_t node) { return &v->slots[node % VAIN_SLOTS]; }

void vain_timed_out(struct vain *v, uint64_t node, uint64_t now_us)
{
    *slot_of(v, node) = (struct vain_slot){.node = node, .timed_out_us = now_us};
}

bool vain_behind(const struct vain *v, uint64_t node, uint64_t now_us)
{
    const struct vain_slot *s = &v->slots[node % VAIN_SLOTS];
    return s->node == node && now_us - s->timed_out_us <= VAIN_BEHIND_US;
}

bool vain_gives_up(struct vain *v, uint64_t node, uint64_t began_us, uint64_t now_us)
{
    struct vain_slot *s = slot_of(v, node);
    bool ours = s->node == node, asked = ours && s->asked_us && now_us - s->asked_us <= VAIN_ASKED_US;
    if (!asked && now_us - began_us < VAIN_PATIENCE_US)
        return false;
    if (ours)
        s->asked_us = now_us;
    return true;
}
