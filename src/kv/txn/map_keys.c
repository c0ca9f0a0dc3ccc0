#include "kv/txn/map_keys.h"

void txn_map_keys(struct kv_request *q, txn_key_mapper *map, const void *arg, struct buf *out)
{
    struct buf room[2] = {0};
    struct txn t;
    bool valid = txn_parse(q->data, &t);
    buf_clear(out);
    if (valid)
        txn_caller_put(out, &t.caller);
    for (struct txn_line l; valid && txn_next(&t.lines, &l);) {
        map(arg, &l.key, &room[0]);
        if (l.verb == TXN_RENAME)
            map(arg, &l.key2, &room[1]);
        valid = l.key.len <= KEY_BYTES_MAX && l.key2.len <= KEY_BYTES_MAX;
        if (valid)
            txn_line_put(out, &l);
    }
    q->data = valid ? buf_bytes(out) : BYTES_EMPTY;
    buf_release(&room[0]);
    buf_release(&room[1]);
}
