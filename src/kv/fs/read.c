/* Reads: between runs of commands, in one go, so that what is seen together was true together (P24). */
#include "kv/fs/fs.h"
#include "kv/value/value_map.h"
#include "kv/pin/pins.h"
#include "kv/rights.h"
#include "kv/txn/reserve.h"
#include "kv/volume/owners.h"
#include "kv/watch/record.h"

#include <endian.h>

#define PART_HEAD_BYTES 9u
#define SHARD_TIME_BYTES 12u

static_assert(LIST_BYTES_MAX + NSHARDS_MAX * PART_HEAD_BYTES <= DATA_BYTES_MAX, "a page of the root fits into a reply");
static_assert(KEY_BYTES_MAX / 2 * DIRENT_BYTES_MAX <= LIST_BYTES_MAX, "a page holds the directories of a path");
static_assert(NSHARDS_MAX * SHARD_TIME_BYTES <= DATA_BYTES_MAX, "the times of all shards fit into a reply");
static_assert(XATTR_ROW_BYTES_MAX <= DATA_BYTES_MAX, "extended attributes fit into a reply");

static enum rgkv_err list_prefix(struct op *o, struct bytes *ret_prefix)
{
    struct meta m;
    *ret_prefix = BYTES_EMPTY;
    if (o->q->key.len == 0)
        return RGKV_OK;
    if (!op_find(o, o->at.key, &m))
        return op_missing(&o->at);
    struct bytes name;
    const struct kv_attr attr = link_attr(o, &m);
    if (key_last(o->q->key, 1, &name))
        op_report_dir(o, name, &attr);
    *ret_prefix = dir_prefix(&m, o->at.key, o->k->rooms[0].prefix);
    return m.attr.type == KV_DIR ? RGKV_OK : RGKV_NOT_DIR;
}

/* A prefix that is a path can leave less room than a name may have. */
static size_t prefix_name_bytes_max(struct bytes prefix)
{
    return MIN(KEY_BYTES_MAX - MIN(prefix.len + 1, KEY_BYTES_MAX), KEY_COMPONENT_BYTES_MAX);
}

/* The first key behind the name: names hold no NUL. With KV_PATH_LOOKUP the name itself. */
static struct rowkey list_start(const struct op *o, struct bytes prefix)
{
    struct rowkey from = row_children(o->q->shard, prefix);
    struct bytes after = o->q->list_after;
    if (after.len == 0)
        return from;
    after = bytes_first(after, MIN(after.len, prefix_name_bytes_max(prefix))); /* No name lies between the two. */
    memcpy(from.data + from.len, after.data, after.len);
    from.len += after.len;
    if (!(o->q->flags & KV_PATH_LOOKUP) || after.len < o->q->list_after.len)
        from.data[from.len++] = 0;
    return from;
}

static void attr_of_alias(struct op *o, struct kv_attr *a)
{
    struct meta name;
    name.attr = *a;
    *a = link_attr(o, &name);
}

/* Records the facts of a listed child. They have the attributes that a listing leaves out, and the ACL, which `ls -l`
 * and the kernel's permission checks would request for each file. */
static void child_note(struct op *o, const struct listing *l)
{
    struct meta m;
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry;
    if (!o->k->recorder->notes_children)
        return;
    if (!meta_decode(l->value, &m)) {
        o->rows->err = RGKV_DAMAGED;
        return;
    }
    if (!link_follow(o, room, &dentry, &m))
        return;
    /* A listing of the root leases no owned volume: the owner's next change would wait for an unresponsive reader. */
    if (!o->q->key.len && volume_session(o->k, o->q->shard, m.attr.ino))
        return;
    struct kv_attr attr = kv_attr_for(o->q, m.attr);
    bool is_inline = attr.type != KV_DIR && m.tail_len == attr.size;
    recorder_child(o->k->recorder, l->name, &attr, is_inline ? meta_tail(&m) : BYTES_EMPTY);
    struct xattr acl;
    if (attr.security & SECURITY_ACCESS_ACL && o->q->follows && row_get(o->k, row_xattr(o->q->shard, attr.ino)) &&
        xattr_find(buf_bytes(&o->k->row), bytes_str(ACL_ACCESS_XATTR), &acl))
        recorder_child_acl(o->k->recorder, attr.ino, acl.value);
}

/* False: the page is full. */
static bool list_add(struct op *o, const struct listing *l, struct buf *out)
{
    struct kv_dirent d = {.name = l->name};
    if (!attr_decode(l->value, &d.attr))
        o->rows->err = RGKV_DAMAGED;
    if (d.attr.alias)
        attr_of_alias(o, &d.attr);
    d.attr = kv_attr_for(o->q, d.attr);
    if (out->len + sizeof(uint16_t) + attr_size(&d.attr) + d.name.len > LIST_BYTES_MAX)
        return false;
    if (!(o->q->flags & KV_PATH_LOOKUP))
        d.attr.indexed = false; /* clients of release 0.1.0 would not know such an entry */
    if (!o->rows->err)
        kv_dirent_append(out, &d);
    child_note(o, l);
    return true;
}

/* True: there are more. */
static bool list_page(struct op *o, struct bytes prefix, struct buf *out)
{
    struct rowkey children = row_children(o->q->shard, prefix), from = list_start(o, prefix);
    uint64_t max = o->q->list.names_max ? MIN(o->q->list.names_max, LIST_ENTRIES_MAX) : LIST_ENTRIES_MAX, n = 0;
    struct listing l;
    listing_open(&l, o->rows, &children, rowkey_bytes(&from), (unsigned)max + 2); /* the page, and one name on each side of it */
    bool more = listing_next(&l);
    while (more && n++ < max && list_add(o, &l, out))
        more = listing_next(&l);
    listing_close(&l);
    return more;
}

/* Lists one shard's names in the root. Most shards have no name, and that costs no look at their rows. */
static bool root_page(struct op *part, struct buf *out)
{
    if (!part->k->shards[part->q->shard].keys)
        return false;
    if (part->k->recorder->notes_children)
        fact_put(&part->k->recorder->children, &(struct fact){.kind = FACT_SHARD, .key = part->q->shard});
    return list_page(part, BYTES_EMPTY, out);
}

/* False: there is no room for a name of it. */
static bool list_part(const struct op *o, uint32_t shard, bool (*page)(struct op *, struct buf *), struct buf *out)
{
    struct kv_request q = *o->q;
    struct op part = {.k = o->k, .rows = o->rows, .q = &q};
    size_t at = out->len;
    q.shard = shard;
    if (shard != o->q->shard && !(q.flags & KV_ONLY_NAME))
        q.list_after = BYTES_EMPTY;
    buf_put_le32(out, shard);
    buf_put_u8(out, 0);
    buf_put_le32(out, 0);
    bool more = page(&part, out);
    if (more && out->len == at + PART_HEAD_BYTES) {
        out->len = at;
        return false;
    }
    out->data[at + 4] = more;
    uint32_t bytes = htole32((uint32_t)(out->len - at - PART_HEAD_BYTES));
    memcpy(out->data + at + 5, &bytes, sizeof(bytes));
    return true;
}

void list_parts(const struct op *o, bool (*page)(struct op *part, struct buf *out), struct buf *out)
{
    bool room = true;
    for (uint32_t s = o->q->shard; s < o->k->nshards && room; s++)
        if (kv_serving(&o->k->shards[s]) == RGKV_OK && (o->q->fs_snapshot || !txn_blocks_root_listing(o->k, s)))
            room = list_part(o, s, page, out);
}

/* The owner of a volume answers a creation before the store sees it (kv/volume/protocol.h). */
static void tell_name_bytes_max(struct op *o, struct bytes prefix, struct kv_reply *r)
{
    size_t bytes = prefix_name_bytes_max(prefix);
    if (bytes == KEY_COMPONENT_BYTES_MAX || !volume_is_of_sender(o))
        return;
    r->attr.size = bytes;
    r->has_attr = true;
}

static enum rgkv_err read_list(struct op *o, struct buf *out, struct kv_reply *r)
{
    struct bytes prefix;
    enum rgkv_err err = list_prefix(o, &prefix);
    if (err)
        return err;
    if (o->q->flags & KV_ALL_SHARDS)
        list_parts(o, root_page, out);
    else
        r->more = o->q->key.len ? list_page(o, prefix, out) : root_page(o, out);
    tell_name_bytes_max(o, prefix, r);
    return RGKV_OK;
}

/* ---- get ---- */

/* Is it the value of the version that is asked for, perhaps grown since? A file that came by a rename grew from another one's version:
 * only who says which file is meant is given what has grown. */
static bool is_version(const struct meta *m, const struct kv_request *q)
{
    if (!(q->flags & KV_IF_INO))
        return q->version == m->attr.version;
    return q->ino == m->attr.ino && kv_attr_continues(&m->attr, q->version);
}

/* The history row that held at `version`: the first that ended at or after it, if it had begun by then. Another file that had the name
 * before this one came by a rename may have ended later than that. */
static bool find_in_history(struct op *o, struct bytes key, struct meta *ret_m, uint64_t *ret_dir)
{
    struct rowkey from = row_history(o->q->shard, key, o->q->version);
    struct rowkey to = row_history(o->q->shard, key, UINT64_MAX);
    struct scan s;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    bool found, sound = true;
    do {
        found = scan_next(&s);
        sound = !found || history_decode(s.value, ret_m, ret_dir);
    } while (found && sound && op_wants_other_file(o->q, ret_m));
    if (!sound)
        o->rows->err = RGKV_DAMAGED;
    found = found && sound;
    scan_close(&s);
    return found && is_version(ret_m, o->q);
}

/* Old versions of the file that is meant: of its number, or, without one, of the file that is there. What was replaced before FORMAT_DIR_PREFIXES
 * is still to be found by the path. A confined request gets them if the file is inside, or if that version ended in a directory that is. */
static bool find_old(struct op *o, bool found, struct meta *ret_m)
{
    uint8_t number[KEY_NUMBER_BYTES];
    bool by_ino = o->q->flags & KV_IF_INO;
    uint64_t ino = by_ino ? o->q->ino : found ? ret_m->attr.ino : 0;
    if (o->q->flags & KV_HERE && (!found || ino != ret_m->attr.ino))
        return false;
    bool reached = found && ino == ret_m->attr.ino;
    uint64_t dir;
    if (o->k->format >= FORMAT_DIR_PREFIXES && ino && find_in_history(o, key_for_ino(ino, number), ret_m, &dir) &&
        (reached || confine_allows_number(o, dir)))
        return true;
    if (by_ino && pinned_version_find(o, reached, ret_m))
        return true;
    return !o->q->within && find_in_history(o, o->q->key, ret_m, &dir);
}

enum rgkv_err read_find_version(struct op *o, struct meta *ret_m, bool *ret_old)
{
    bool found = op_find_file(o, ret_m);
    *ret_old = false;
    if (!(o->q->flags & KV_IF_VERSION))
        return found ? RGKV_OK : op_missing(&o->at);
    if (found && is_version(ret_m, o->q))
        return RGKV_OK;
    *ret_old = find_old(o, found, ret_m);
    if (*ret_old)
        return RGKV_OK;
    return found ? RGKV_STALE : op_missing(&o->at);
}

enum rgkv_err read_value(struct op *o, const struct meta *m, struct buf *out, struct kv_reply *r)
{
    if (m->attr.type == KV_DIR)
        return RGKV_IS_DIR;
    r->attr = m->attr;
    r->has_attr = true;
    if (o->q->flags & KV_MAP && !o->q->length) {
        value_map(o->rows, o->q->shard, m, o->q->offset, out);
        return RGKV_OK;
    }
    if (kv_flags_ask_hole_map(o->q->flags)) {
        holes_list(o->rows, o->q->shard, m, o->q->offset, o->q->length, out);
        return RGKV_OK;
    }
    if (o->q->flags & KV_EXTENT) {
        struct kv_span data = value_extent(o->rows, o->q->shard, m, o->q->offset, UINT64_MAX);
        buf_put_le64(out, data.from);
        buf_put_le64(out, data.to);
        return RGKV_OK;
    }
    uint64_t offset = MIN(o->q->offset, m->attr.size), len = MIN(o->q->length, DATA_BYTES_MAX);
    len = MIN(len, m->attr.size - offset);
    const size_t before = out->len;
    enum rgkv_err err = RGKV_OK;
    if (o->q->flags & KV_MAP)
        err = value_read_mixed(o->rows, o->q->shard, m, offset, len, out);
    else if (value_read(o->rows, o->q->shard, m, m->attr.version, offset, len, out).to)
        err = RGKV_DAMAGED; /* This is an ordinary reply, because all members have the same lost bytes (P135). */
    if (err) {
        out->len = before;
        return err;
    }
    r->more = offset + len < m->attr.size;
    r->omits_zeros = o->q->omits_zeros;
    return RGKV_OK;
}

static enum rgkv_err read_get(struct op *o, struct buf *out, struct kv_reply *r)
{
    struct meta m;
    bool old;
    enum rgkv_err err = read_find_version(o, &m, &old);
    return err ? err : read_value(o, &m, out, r);
}

static enum rgkv_err read_stat(struct op *o, struct buf *out, struct kv_reply *r)
{
    struct meta m;
    if (!o->q->key.len) {
        root_read(o->k, out);
        return RGKV_OK;
    }
    if (o->q->flags & KV_PARENT)
        o->at.key = o->at.parent;
    if (o->q->flags & KV_PARENT && !o->at.err && !o->at.key.len)
        return RGKV_IS_DIR;
    if (!op_find_file(o, &m))
        return op_missing(&o->at);
    r->attr = m.attr;
    r->has_attr = true;
    return RGKV_OK;
}

static enum rgkv_err read_times(struct op *o, struct buf *out, struct kv_reply *r)
{
    const struct kv *k = o->k;
    for (uint32_t s = 0; o->q->flags & KV_ALL_SHARDS && s < k->nshards; s++) {
        if (kv_serving(&k->shards[s]))
            continue;
        buf_put_le32(out, s);
        buf_put_le64(out, kv_shard_time(k, &k->shards[s]));
    }
    return RGKV_OK;
}

static enum rgkv_err done_above(struct op *o, struct buf *out, struct kv_reply *r) { return RGKV_INVALID; }

enum rgkv_err read_execute(struct op *o, struct buf *out, struct kv_reply *r)
{
#define X(op, check, work) [KV_##op] = work,
    static enum rgkv_err (*const works[KV_OP_END])(struct op *, struct buf *, struct kv_reply *) = {KV_READ_FUNCTIONS(X)};
#undef X
    return works[o->q->op] ? works[o->q->op](o, out, r) : RGKV_INVALID;
}
