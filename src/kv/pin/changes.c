/* Each slot has the stamp of its last change. A stamp follows logged time, so it is also valid at the next leader. */
#include "kv/pin/pins.h"

struct pin_changes {
    uint64_t newest, all; /* The last stamp, and the last one that counts for all slots. */
    uint64_t slots[PIN_SLOTS];
};

struct pin_changes *pin_changes_new(void) { return mem_zalloc(sizeof(struct pin_changes)); }

static uint64_t next_stamp(struct kv *k)
{
    return k->pin_changes->newest = MAX(k->pin_changes->newest + 1, k->time_us);
}

void pin_changes_note(struct kv *k, uint64_t ino) { k->pin_changes->slots[pin_slot(ino)] = next_stamp(k); }
void pin_changes_note_all(struct kv *k) { k->pin_changes->all = next_stamp(k); }

enum rgkv_err read_pin_poll(struct op *o, struct buf *out, struct kv_reply *r)
{
    const struct pin_changes *c = o->k->pin_changes;
    uint64_t since = le_read(o->q->data.data, sizeof since);
    buf_put_le64(out, c->newest);
    if (since == c->newest)
        return RGKV_OK;
    bool all = since < c->all || since > c->newest;
    uint8_t *bits = memset(buf_grow(out, PIN_SLOTS / 8), all ? 0xff : 0, PIN_SLOTS / 8);
    for (uint32_t slot = 0; slot < PIN_SLOTS && !all; slot++)
        bits[slot / 8] |= (uint8_t)((c->slots[slot] > since) << slot % 8);
    return RGKV_OK;
}
