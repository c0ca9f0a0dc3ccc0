#include "kv/txn/preload.h"

#include "kv/fs/fs.h"
#include "kv/txn/txn.h"
#include "rows/preload.h"

/* Consecutive lines with ascending names in one directory. */
struct run {
    struct txn_line first;
    unsigned n;
    struct bytes names[TXN_LINES_MAX];
};

static bool preload_run(struct kv *k, const struct kv_request *q, const struct run *run)
{
    struct op o = op_begin(k, q);
    struct dentry at;
    if (run->n < PRELOAD_NAMES_MIN)
        return true;
    path_lookup(&o, run->first.key, &k->rooms[0], &at);
    if (at.err)
        return true;
    const struct rowkey dir = row_children(q->shard, key_parent(at.key));
    if (dir.len + KEY_COMPONENT_BYTES_MAX > KEY_BYTES_MAX) /* A name may be too long for a row's key. */
        return true;
    if (run->first.verb == TXN_REMOVE)
        preload_note_removal(&k->rows, &dir, run->names[0]);
    return preload_names(&k->rows, &dir, run->names, run->n);
}

bool txn_preload(struct kv *k, const struct kv_request *q)
{
    struct txn t = txn_of(q->data);
    struct run run;
    bool is_cached = true;
    run.n = 0; /* `names` is large, and needs no initialization. */
    for (struct txn_line l; txn_next(&t.lines, &l);) {
        if (l.shard != q->shard)
            continue;
        const struct bytes parent = key_parent(l.key), name = bytes_from(l.key, parent.len + (parent.len > 0));
        const int order =
            run.n && bytes_eq(parent, key_parent(run.first.key)) ? bytes_cmp(name, run.names[run.n - 1]) : -1;
        if (order < 0) {
            is_cached &= preload_run(k, q, &run);
            run.first = l;
            run.n = 0;
        }
        if (order)
            run.names[run.n++] = name;
    }
    return preload_run(k, q, &run) && is_cached;
}
