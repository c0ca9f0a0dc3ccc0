/* The routing of a transaction (kv/txn/txn.h). Each line names its shard. The lowest of them coordinates, so that two
 * transactions on the same files meet at their first step, and one of them wins. */
#include "kv/txn/txn.h"
#include "client/engine.h"

/* The lines keep their length, so they are rewritten in place. */
void txn_route(struct client *c, struct request *r)
{
    struct txn t;
    struct txn_line l;
    struct buf routed = {0};
    uint32_t lowest = UINT32_MAX;
    if (!txn_parse(r->kv.data, &t))
        return;
    for (struct bytes rest = t.lines; txn_next(&rest, &l);) {
        names_route(c, &(struct kv_request){.key = l.key}, &l.shard);
        txn_line_put(&routed, &l);
        if (l.shard < lowest) {
            lowest = l.shard;
            r->kv.key = l.key;
        }
    }
    ASSERT(routed.len == t.lines.len);
    memcpy(r->content + (t.lines.data - r->content), routed.data, routed.len);
    buf_release(&routed);
}

struct bytes txn_redirected_key(const struct request *r, const struct kv_reply *reply)
{
    struct txn t;
    struct txn_line l;
    for (bool valid = txn_parse(r->kv.data, &t); valid && txn_next(&t.lines, &l);)
        if (l.number == txn_result_of(reply).line)
            return l.key;
    return r->kv.key;
}
