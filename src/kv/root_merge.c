/* The client's side of root.h. */
#include "kv/root.h"

#define SHARD_RECORD_BYTES 20u
#define STEPS 997u /* prime, so that no round number of changes leads back to the same microsecond */

void kv_root_init(struct kv_root *root, uint32_t nshards)
{
    *root = (struct kv_root){.nshards = nshards, .shard_changes = mem_zalloc(nshards * sizeof(*root->shard_changes))};
}

void kv_root_release(struct kv_root *root)
{
    mem_free(root->shard_changes);
    *root = (struct kv_root){0};
}

struct kv_request kv_root_request(uint32_t shard)
{
    return (struct kv_request){.op = KV_STAT, .flags = KV_ALL_SHARDS, .shard = shard};
}

static bool records_valid(struct reader r, uint32_t nshards)
{
    while (r.ok && r.rest.len) {
        struct reader record = reader_of(read_bytes(&r, SHARD_RECORD_BYTES));
        if (read_le32(&record) >= nshards)
            return false;
    }
    return r.ok;
}

bool kv_root_add(struct kv_root *root, struct bytes data)
{
    struct reader r = reader_of(data);
    struct kv_root_attrs attrs;
    kv_root_attrs_decode(&r, &attrs);
    if (!records_valid(r, root->nshards))
        return false;
    if (attrs.version > root->attrs.version)
        root->attrs = attrs;
    while (r.rest.len) {
        uint64_t *known = &root->shard_changes[read_le32(&r)];
        uint64_t changes = read_le64(&r);
        int64_t changed_ns = (int64_t)read_le64(&r);
        if (changes <= *known)
            continue;
        root->changes += changes - *known;
        root->changed_ns = MAX(root->changed_ns, changed_ns);
        *known = changes;
    }
    return true;
}

/* A change by a client whose clock is behind leaves the newest time as it is. So the count of changes is added, as less
 * than a millisecond. Its step is a microsecond, because programs that keep times as doubles do not see less. */
static int64_t stamp(int64_t time_ns, uint64_t changes)
{
    return (int64_t)((uint64_t)time_ns + changes % STEPS * 1000 + changes / STEPS % 1000);
}

struct kv_attr kv_root_attr(const struct kv_root *root, const struct kv_attr *defaults)
{
    const struct kv_root_attrs *s = &root->attrs;
    struct kv_attr a = *defaults;
    a.type = KV_DIR;
    a.version = root->changes + s->version;
    a.mode = s->set & KV_SET_MODE ? s->mode : a.mode;
    a.uid = s->set & KV_SET_UID ? s->uid : a.uid;
    a.gid = s->set & KV_SET_GID ? s->gid : a.gid;
    a.atime_ns = s->set & KV_SET_ATIME ? s->atime_ns : a.atime_ns;
    if (s->set & KV_SET_MTIME && root->changes <= s->changes)
        a.mtime_ns = s->mtime_ns;
    else if (root->changed_ns)
        a.mtime_ns = stamp(root->changed_ns, root->changes);
    if (root->changed_ns || s->version)
        a.ctime_ns = stamp(MAX(root->changed_ns, s->ctime_ns), root->changes);
    return a;
}

void kv_root_setattr(const struct kv_root *root, struct kv_request *q)
{
    q->op = KV_SETATTR;
    q->key = BYTES_EMPTY;
    q->shard = KV_ROOT_SHARD;
    q->root_changes = root->changes;
}
