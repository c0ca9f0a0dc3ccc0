/* Which whole shards are compacted: one that was dropped, and on a full disk one that takes more than its rows need.
 * The table finds other garbage by itself (store/garbage.h), but not that of older releases or of overwritten rows.
 * The shards are only remembered until the next start; then all that hold nothing are looked at once.
 *
 * The table's files of such a range are compacted and not simply deleted: one of them may hold what hides older rows in other files. */
#include "kv/move/move.h"

#define LITTER_BYTES (1u << 20)       /* known to have gone */
#define TRIM_SLACK_BYTES (256u << 10) /* on disk without being known of */

void trim_note(struct kv *k, uint32_t shard, uint64_t bytes)
{
    k->shards[shard].littered = true;
    k->shards[shard].litter_bytes += bytes;
}

static bool may_be_trimmed(const struct shard *s) { return s->state != KV_IMPORTING && s->state != KV_PREPARED; }

/* A shard that was empty when it came hides no rows. It may still take far more than its files need, during an upload.
 * The trim of one that hid rows, or of a full disk, is repeated once. */
static bool has_litter(const struct shard *s)
{
    return s->littered && (s->state == KV_NONE || s->litter_bytes || s->trim_bytes || s->trims_tightly);
}

/* What goes from here on belongs to the next round: it is not gone from the table when this one looks there. */
bool kv_trim_begin(struct kv *k)
{
    bool any = k->collected; /* The table learns of those rows by the save. */
    k->collected = false;
    k->trim_at = 0;
    for (uint32_t i = 0; i < k->nshards; i++) {
        struct shard *s = &k->shards[i];
        s->trims = (has_litter(s) || s->reclaimed) && may_be_trimmed(s);
        if (!s->trims)
            continue;
        s->trim_bytes = s->litter_bytes;
        s->litter_bytes = 0;
        s->trims_tightly = s->reclaimed;
        s->littered = s->reclaimed = false;
        any = true;
    }
    return any;
}

/* As much garbage as rows: then writing the rows once more is worth it. What the disk has of it is asked there.
 * On full disks an eighth is enough. */
static uint64_t worth_it_beyond(const struct kv *k, uint32_t shard)
{
    const struct shard *s = &k->shards[shard];
    uint64_t live = s->state == KV_NONE ? 0 : s->bytes + k->catalog->shards[shard].held_bytes;
    return s->trim_bytes > LITTER_BYTES + live ? 0 : TRIM_SLACK_BYTES + live + (s->trims_tightly ? live / 8 : live);
}

/* A group holds few of the thousands of shards: one look at the disk is enough for all that lie between. */
static bool joins_neighbour(const struct shard *s) { return s->trims && s->state == KV_NONE; }

bool kv_trim_next(struct kv *k, struct kv_trim *ret_t)
{
    while (k->trim_at < k->nshards && !k->shards[k->trim_at].trims)
        k->trim_at++;
    if (k->trim_at == k->nshards)
        return false;
    uint32_t first = k->trim_at++;
    *ret_t = (struct kv_trim){.shard = first, .more_than = worth_it_beyond(k, first)};
    for (; k->trim_at < k->nshards && joins_neighbour(&k->shards[first]) && joins_neighbour(&k->shards[k->trim_at]); k->trim_at++)
        ret_t->more_than = MIN(ret_t->more_than, worth_it_beyond(k, k->trim_at));
    struct rowkey from = row_shard_range(first), to = rowkey_end(row_shard_range(k->trim_at - 1));
    buf_put(&ret_t->from, rowkey_bytes(&from));
    buf_put(&ret_t->to, rowkey_bytes(&to));
    return true;
}

void kv_trimmed(struct kv *k, uint32_t shard, bool took_more, bool done)
{
    for (struct shard *s = &k->shards[shard]; s < &k->shards[k->trim_at]; s++) {
        s->trims = false;
        s->littered |= took_more || !done;
        s->reclaimed |= s->trims_tightly && !done;
        if (!done)
            s->litter_bytes += s->trim_bytes;
    }
}
