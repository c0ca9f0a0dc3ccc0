#include "node/lock/owner_silence.h"

#include "kv/volume/protocol.h"
#include "node/internal.h"
#include "node/lock/silences.h"

static void correct_entries(const struct leases *l, uint32_t shard, struct bytes entries, struct buf *out)
{
    struct reader in = reader_of(entries);
    for (struct volume_entry e; volume_entry_next(&in, &e);) {
        const struct lease *lease = leases_find(l, shard, e.token);
        if (lease)
            e.silence_us = silences_measure_us(l, lease);
        volume_entry_put(out, &e);
    }
}

static void correct_parts(const struct leases *l, struct bytes parts, struct buf *out)
{
    struct reader in = reader_of(parts);
    for (struct volume_part part; volume_part_next(&in, &part);) {
        struct buf entries = {0};
        correct_entries(l, part.shard, part.entries, &entries);
        part.entries = buf_bytes(&entries);
        volume_part_put(out, &part);
        buf_release(&entries);
    }
}

void owner_silence_report(const struct node *n, const struct replica *r, const struct kv_request *q,
                          struct kv_reply *reply, struct buf *room)
{
    if ((q->op != KV_VOLUME_STAT && q->op != KV_VOLUME_LIST) || reply->err || !replica_disk_full(n, r))
        return;
    if (q->op == KV_VOLUME_STAT)
        correct_entries(&r->leases, q->shard, reply->data, room);
    else
        correct_parts(&r->leases, reply->data, room);
    reply->data = buf_bytes(room);
}
