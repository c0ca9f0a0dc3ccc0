/* A full copy of a shard is a text with a line for each file, made by ordinary reads of the live files just after the
 * barrier. The same reads in the snapshot must give the same text, at any later time and in any group. */
#include <stdio.h>

#include "kv/machine.h"
#include "kv/snapshot/fs_snapshot.h"
#include "kv/txn/parts.h"
#include "kv/usage/names.h"
#include "kv/volume/rollback_mark.h"
#include "tests/sim/snapshots/tenant.h"

struct walk {
    struct kv *kv;
    uint32_t shard;
    uint64_t fs_snapshot; /* 0: the live files. */
    struct buf text;
    unsigned names, names_off;          /* The top-level names, and those of them with snapshots=off. */
    const struct tenant *tenant;        /* NULL: the shard has none. */
    struct tenant_directory *directory; /* Gets the tenant's directory; or NULL. */
    bool is_in_tenant;
};

/* ---- the text ---- */

/* The reply's data is in `out`, which is cleared first. */
static struct kv_reply read_one(struct walk *w, struct kv_request q, struct buf *out)
{
    struct kv_reply reply;
    q.shard = w->shard;
    q.fs_snapshot = w->fs_snapshot;
    q.acls = q.op == KV_STAT;
    if (!w->fs_snapshot && q.key.len)
        q.flags |= KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED;
    buf_clear(out);
    enum rgkv_err err = kv_read(w->kv, &q, out, &reply);
    ASSERT(!err);
    if (reply.err)
        buf_printf(&w->text, " %s gives %s", kv_op_name(q.op), rgkv_err_name(reply.err));
    return reply;
}

static void print_content(struct walk *w, struct bytes path, struct buf *room)
{
    struct kv_request q = {.op = KV_GET, .key = path, .length = DATA_BYTES_MAX};
    struct kv_reply reply = read_one(w, q, room);
    buf_printf(&w->text, " content %zu %016lx", reply.data.len, hash64(reply.data));
}

static void print_xattrs(struct walk *w, struct bytes path, struct buf *room)
{
    struct buf list = {0};
    struct bytes names = read_one(w, (struct kv_request){.op = KV_XATTR_LIST, .key = path}, &list).data;
    while (names.len) {
        struct bytes name = bytes_str((const char *)names.data);
        struct kv_reply value =
            read_one(w, (struct kv_request){.op = KV_XATTR_GET, .key = path, .xattr_name = name}, room);
        buf_printf(&w->text, " %s=%016lx", (const char *)name.data, hash64(value.data));
        names = bytes_from(names, name.len + 1);
    }
    buf_release(&list);
}

static void note_top_level(struct walk *w, struct bytes name, const struct kv_attr *a, struct buf *room)
{
    struct walk quiet = {.kv = w->kv, .shard = w->shard};
    const struct kv_request off = {.op = KV_XATTR_GET, .key = name, .xattr_name = bytes_str(USAGE_SNAPSHOTS_XATTR)};
    w->names_off += !read_one(&quiet, off, room).err;
    buf_release(&quiet.text);
    w->is_in_tenant =
        w->tenant && (bytes_eq(name, bytes_str(w->tenant->names[0])) || bytes_eq(name, bytes_str(w->tenant->names[1])));
    if (!w->is_in_tenant)
        return;
    snprintf(w->directory->name, sizeof(w->directory->name), "%.*s", (int)name.len, (const char *)name.data);
    w->directory->is_marked = attr_is_rolling_back(a);
}

static void print_file(struct walk *w, struct bytes path, enum kv_type type)
{
    struct buf room = {0};
    buf_put(&w->text, path);
    struct kv_attr a = read_one(w, (struct kv_request){.op = KV_STAT, .key = path}, &room).attr;
    if (w->directory && !memchr(path.data, '/', path.len))
        note_top_level(w, path, &a, &room);
    buf_printf(&w->text, " version %lu ino %lu ctime %ld size %lu links %u mode %o mark %u", a.version, a.ino,
               a.ctime_ns, a.size, a.links, a.mode, attr_is_rolling_back(&a));
    size_t restored_at = w->text.len; /* No mount sets the mode of a symlink. */
    buf_printf(&w->text, " type %u rights %o owner %u:%u mtime %ld names %u", a.type,
               type == KV_FILE || type == KV_DIR ? a.mode : 0, a.uid, a.gid, a.mtime_ns,
               type == KV_DIR ? 1 : MAX(a.links, 1));
    if (type != KV_DIR)
        print_content(w, path, &room);
    print_xattrs(w, path, &room);
    buf_put_u8(&w->text, '\n');
    if (w->is_in_tenant) {
        buf_put(&w->directory->tree, bytes_from(path, strlen(w->directory->name)));
        buf_put(&w->directory->tree, bytes_from(buf_bytes(&w->text), restored_at));
    }
    buf_release(&room);
}

/* NOLINTNEXTLINE(misc-no-recursion): the simulator's trees are shallow. */
static void print_directory(struct walk *w, struct bytes directory)
{
    struct buf page = {0}, after = {0}, path = {0};
    for (bool more = true; more;) {
        struct kv_request q = {.op = KV_LIST, .key = directory, .list_after = buf_bytes(&after)};
        struct kv_reply reply = read_one(w, q, &page);
        struct reader r = reader_of(reply.data);
        more = reply.more;
        for (struct kv_dirent d; kv_dirent_next(&r, &d);) {
            buf_clear(&after);
            buf_put(&after, d.name);
            w->names += !directory.len;
            if (!d.attr.ino)
                continue;
            buf_clear(&path);
            buf_put(&path, directory);
            buf_put(&path, bytes_str(directory.len ? "/" : ""));
            buf_put(&path, d.name);
            print_file(w, buf_bytes(&path), d.attr.type);
            if (d.attr.type == KV_DIR)
                print_directory(w, buf_bytes(&path));
        }
    }
    buf_release(&page);
    buf_release(&after);
    buf_release(&path);
}

static void walk_shard(struct walk *w)
{
    struct kv *k = w->kv;
    bool finished = k->finished;
    k->finished = true; /* A barrier is applied in the middle of a run. */
    unsigned parts = k->txns->n_in_shard[w->shard];
    k->txns->n_in_shard[w->shard] = 0; /* Live reads would wait for prepared transactions. */
    print_directory(w, BYTES_EMPTY);
    k->txns->n_in_shard[w->shard] = parts;
    k->finished = finished;
}

/* ---- copies ---- */

const struct shard_copy *copies_find(const struct sim *s, uint64_t id, uint32_t shard)
{
    const struct sim_snapshots *z = s->snapshots;
    for (unsigned i = z->n_copies; i-- > 0;)
        if (z->copies[i].id == id && z->copies[i].shard == shard)
            return &z->copies[i];
    return NULL;
}

static void copy_shard(struct sim *s, struct kv *k, const struct kv_command *barrier, uint32_t shard)
{
    struct sim_snapshots *z = s->snapshots;
    struct shard_copy copy = {.id = barrier->fs_snapshot, .shard = shard, .mover_existed = z->writers.mover_exists};
    struct walk w = {.kv = k, .shard = shard, .directory = &copy.directory};
    w.tenant = z->tenant && z->tenant->shard == shard ? z->tenant : NULL;
    walk_shard(&w);
    copy.text = w.text;
    copy.is_left_out = barrier->cover == KV_COVER_SCHEDULED && w.names && w.names == w.names_off;
    ARRAY_RESERVE_ONE(z->copies, z->n_copies, z->copies_cap);
    z->copies[z->n_copies++] = copy;
    if (w.tenant)
        rollback_check_copy(s, &copy);
}

void snapshots_barrier_applied(struct sim *s, struct kv *k, const struct kv_command *barrier)
{
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        if (kv_fs_snapshot_in_shard(k, shard, barrier->fs_snapshot) && !copies_find(s, barrier->fs_snapshot, shard))
            copy_shard(s, k, barrier, shard);
}

static struct kv *replica_with(struct sim *s, uint64_t id, uint32_t shard)
{
    struct node_replica_info r;
    unsigned first = (unsigned)prng_below(&s->streams.snapshots, s->n_machines);
    for (unsigned i = 0; i < s->n_machines; i++) {
        const struct node *n = s->machines[(first + i) % s->n_machines].node;
        for (unsigned k = 0; n && node_replica_info(n, k, &r); k++)
            if (r.kv && kv_fs_snapshot_in_shard(r.kv, shard, id))
                return r.kv;
    }
    return NULL;
}

void copies_compare_texts(struct sim *s, const char *what, struct bytes seen, struct bytes wanted)
{
    while (wanted.len || seen.len) {
        struct bytes a = bytes_take_word(&wanted, "\n"), b = bytes_take_word(&seen, "\n");
        if (!bytes_eq(a, b))
            sim_fail(s, "%s has \"%.*s\", and the full copy \"%.*s\"", what, (int)b.len,
                     b.len ? (const char *)b.data : "", (int)a.len, a.len ? (const char *)a.data : "");
        s->counts.snapshot_files += a.len > 0;
    }
}

static bool says_left_out(struct kv *k, uint64_t id, uint32_t shard)
{
    struct walk w = {.kv = k, .shard = shard, .fs_snapshot = id};
    struct buf room = {0};
    const struct kv_request q = {.op = KV_XATTR_GET,
                                 .key = bytes_str("any"),
                                 .xattr_name = bytes_str(FS_SNAPSHOT_LEFT_OUT_XATTR)};
    bool says = !read_one(&w, q, &room).err;
    buf_release(&room);
    buf_release(&w.text);
    return says;
}

void copies_compare(struct sim *s, uint64_t id, uint32_t shard)
{
    const struct shard_copy *copy = copies_find(s, id, shard);
    struct walk w = {.kv = replica_with(s, id, shard), .shard = shard, .fs_snapshot = id};
    char what[64];
    snprintf(what, sizeof what, "snapshot %lu, shard %u", id, shard);
    if (!copy)
        sim_fail(s, "snapshot %lu is complete, but had no barrier in shard %u", id, shard);
    if (!copy || !w.kv) /* The replica that has just replied may be gone. */
        return;
    if (says_left_out(w.kv, id, shard) != copy->is_left_out)
        sim_fail(s, "%s %s left out, against the wish of its names", what, copy->is_left_out ? "is not" : "is");
    s->counts.shards_left_out += copy->is_left_out;
    walk_shard(&w);
    copies_compare_texts(s, what, buf_bytes(&w.text), copy->is_left_out ? BYTES_EMPTY : buf_bytes(&copy->text));
    buf_release(&w.text);
}

struct kv_reply copies_read(struct sim *s, uint64_t id, const char *path, struct buf *room)
{
    struct kv_request q = {.op = KV_GET, .key = bytes_str(path), .length = DATA_BYTES_MAX, .fs_snapshot = id};
    struct kv_reply reply = {.err = RGKV_WRONG_GROUP};
    struct node_replica_info r;
    q.shard = kv_key_shard(q.key, s->nshards);
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.kv && reply.err == RGKV_WRONG_GROUP && machine_leads(&s->machines[i], r.gid))
                reply.err = kv_read(r.kv, &q, room, &reply) ? RGKV_IO : reply.err;
    return reply;
}

void copies_release(struct sim_snapshots *z)
{
    for (unsigned i = 0; i < z->n_copies; i++) {
        buf_release(&z->copies[i].text);
        buf_release(&z->copies[i].directory.tree);
    }
    mem_free(z->copies);
}

/* ---- the rows that remain ---- */

static void add_generation(struct buf *set, uint64_t generation) { buf_put_le64(set, generation); }

static bool has_generation(const struct buf *set, uint64_t generation)
{
    for (size_t at = 0; at < set->len; at += 8)
        if (le_read(set->data + at, 8) == generation)
            return true;
    return false;
}

/* Data belongs to a file, an upload, or an item that waits in the queue of the garbage collector. */
static void note_owner(struct bytes key, struct bytes value, struct buf *generations)
{
    static struct meta m;
    struct queue_item item;
    struct reader number = reader_of(bytes_from(key, 3));
    if (key.data[2] == ROW_UPLOAD)
        add_generation(generations, read_be64(&number));
    if (key.data[2] == ROW_QUEUE && row_queue_item(key, &item))
        add_generation(generations, item.generation);
    if (key.data[2] != ROW_META || !meta_decode(value, &m))
        return;
    add_generation(generations, m.generation);
    for (unsigned i = 0; i < m.n_shared; i++)
        add_generation(generations, m.shared[i].generation);
}

static bool is_dead(struct bytes key, const struct buf *generations)
{
    struct reader number = reader_of(bytes_from(key, 3));
    uint8_t kind = key.data[2];
    if (kind == ROW_DATA || kind == ROW_SHARED)
        return !has_generation(generations, read_be64(&number));
    if (kind == ROW_FS_SNAPSHOT)
        return read_be64(&number) != 0; /* Id 0 marks an abandoned shard. */
    return kind == ROW_HOLD || kind == ROW_OLD || kind == ROW_OLD_ROOT || kind == ROW_CELL;
}

/* Returns the kind of a row that nothing needs, or 0. */
static uint8_t dead_row(struct kv *k, uint32_t shard)
{
    struct rowkey from = row_shard_range(shard), to = rowkey_end(from);
    struct buf generations = {0};
    struct scan scan;
    uint8_t kind = 0;
    scan_open(&scan, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(&scan))
        note_owner(scan.key, scan.value, &generations);
    scan_close(&scan);
    scan_open(&scan, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!kind && scan_next(&scan))
        kind = is_dead(scan.key, &generations) ? scan.key.data[2] : 0;
    scan_close(&scan);
    buf_release(&generations);
    return kind;
}

static bool replica_has_only_live_rows(struct sim *s, const struct node_replica_info *r, struct buf *why)
{
    for (uint32_t shard = 0; shard < s->nshards; shard++) {
        struct kv_shard_status status;
        kv_shard_status(r->kv, shard, &status);
        uint8_t kind = status.state == KV_SERVING ? dead_row(r->kv, shard) : 0;
        if (kind) {
            buf_clear(why);
            return FAILURE(why, false, "group %lu has a dead row '%c' in shard %u", r->gid, kind, shard);
        }
    }
    return true;
}

bool copies_only_live_rows(struct sim *s, struct buf *why)
{
    struct node_replica_info r;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            if (r.kv && machine_leads(&s->machines[i], r.gid) && !replica_has_only_live_rows(s, &r, why))
                return false;
    return true;
}

static unsigned most_shared_generations(struct kv *k, uint32_t shard)
{
    static struct meta m;
    struct rowkey from = row_metas(shard), to = rowkey_end(from);
    struct scan scan;
    unsigned most = 0;
    for (scan_open(&scan, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to)); scan_next(&scan);)
        if (meta_decode(scan.value, &m))
            most = MAX(most, m.n_shared);
    scan_close(&scan);
    return most;
}

unsigned copies_most_shared_generations(struct sim *s)
{
    struct node_replica_info r;
    unsigned most = 0;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            for (uint32_t shard = 0; r.kv && shard < s->nshards; shard++) {
                unsigned n = most_shared_generations(r.kv, shard);
                most = MAX(most, n);
            }
    return most;
}
