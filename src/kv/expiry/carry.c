/* With KV_LIFETIMES, the data of a KV_RENAME_TARGET ends with:
 *
 *     the owner's host, u8 its length, le32 TTL, u8 enum carried_owner, le64 the owner's client
 *
 * The rename is a change, so the TTL begins again. The limits of the target's shard are not checked: a file must not
 * lose its lifetime, and the source's limits bound what can come. */
#include "base/mutant.h"
#include "kv/expiry/lifetimes.h"
#include "kv/expiry/state.h"

#define CARRY_FIXED_BYTES 14u

enum carried_owner { CARRIED_NO_OWNER, CARRIED_LIVE_OWNER, CARRIED_ENDED_OWNER };

void lifetime_carry_put(const struct kv *k, uint32_t shard, uint64_t ino, struct buf *data, struct kv_request *piece)
{
    struct lifetime life = lifetime_of(k, shard, ino);
    if ((!life.ttl_s && !life.owner) || MUTANT(lifetime_left_behind))
        return;
    const struct lock_session *s = life.owner ? kv_lock_session(k, shard, life.owner) : NULL;
    struct bytes host = s ? s->host : BYTES_EMPTY;
    buf_put(data, host);
    buf_put_u8(data, (uint8_t)host.len);
    buf_put_le32(data, life.ttl_s);
    buf_put_u8(data, s ? CARRIED_LIVE_OWNER : life.owner ? CARRIED_ENDED_OWNER : CARRIED_NO_OWNER);
    buf_put_le64(data, s ? s->client : 0);
    piece->flags |= KV_LIFETIMES;
}

size_t lifetime_carry_bytes(const struct kv_request *piece)
{
    size_t room = piece->data.len - piece->ranges[0].len;
    if (!(piece->flags & KV_LIFETIMES) || room < CARRY_FIXED_BYTES)
        return 0;
    size_t len = CARRY_FIXED_BYTES + piece->data.data[piece->data.len - CARRY_FIXED_BYTES];
    return len <= room ? len : 0;
}

void lifetime_carry_take(struct op *o, uint64_t ino)
{
    size_t len = lifetime_carry_bytes(o->q);
    if (!len || !ino)
        return;
    struct reader r = reader_of(bytes_from(o->q->data, o->q->data.len - len));
    struct bytes host = read_bytes(&r, len - CARRY_FIXED_BYTES);
    read_u8(&r);
    struct lifetime life = {.ttl_s = read_le32(&r)};
    uint8_t owner = read_u8(&r);
    uint64_t client = read_le64(&r);
    if (owner == CARRIED_LIVE_OWNER)
        life.owner = owner_session_open(o, client, host);
    else if (owner == CARRIED_ENDED_OWNER)
        life.owner = o->revision; /* No session has this token, or ever will. */
    lifetime_store(o->k, o->q->shard, ino, life);
}
