/* Refuses the changes of descriptors that were opened before the last rollback of their top-level directory ended
 * (V20). The cluster does not know which files are open, so each such change says when its descriptor was opened.
 *
 * The comparison uses the shard's logged time: the last reply before an open gives the client a logged time that is at
 * or after the end of each earlier rollback. That time is meaningless if the file has since moved to another shard, and
 * only then are the two machines' wall clocks compared. */
#include "kv/usage/usage.h"
#include "kv/volume/owners.h"

/* Most descriptors are newer than each rollback of their shard, and then no row is read. */
enum rgkv_err rolled_back_guard(const struct op *o)
{
    const struct kv_request *q = o->q;
    uint64_t newest_us = o->k->shards[q->shard].rolled_back_us;
    bool same_shard = q->opened.shard == q->shard;
    if (!q->opened.wall_ns || !newest_us || (same_shard && q->opened.time_us >= newest_us))
        return RGKV_OK;
    struct op copy = *o;
    uint64_t dir = q->flags & KV_IF_INO ? volume_dir_of_file(&copy, q->ino) : volume_dir_of_key(&copy);
    if (!dir || !row_get(o->k, row_usage(q->shard, USAGE_ROLLED_BACK, dir)))
        return RGKV_OK;
    struct reader r = reader_of(buf_bytes(&o->k->row));
    uint64_t time_us = read_le64(&r), wall_ns = read_le64(&r);
    bool is_older = same_shard ? q->opened.time_us < time_us : q->opened.wall_ns < wall_ns;
    return is_older ? RGKV_ROLLED_BACK : RGKV_OK;
}
