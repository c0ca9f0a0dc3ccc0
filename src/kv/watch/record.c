/* A request may name its file by number, and a dentry key has only the prefix of its directory. So the path of an event
 * comes from a walk up to the root. It has the names that the directories have at that moment. */
#include "kv/watch/record.h"

#include "base/mutant.h"
#include "kv/private.h"

/* ---- paths ---- */

#define OPEN_TO_ALL 0555u

struct found_step {
    struct watch_step step;
    uint8_t name[KEY_COMPONENT_BYTES_MAX]; /* The step has only its length, because the array of steps may move. */
};

static struct watch_step step_in(struct op *o, struct bytes parent)
{
    struct meta m;
    if (!op_find(o, parent, &m))
        return (struct watch_step){0};
    const struct kv_attr *a = &m.attr;
    if ((a->mode & OPEN_TO_ALL) == OPEN_TO_ALL && !attr_is_private(a))
        return (struct watch_step){.dir = a->ino};
    return (struct watch_step){.dir = a->ino,
                               .guarded = true,
                               .mode = a->mode,
                               .uid = a->uid,
                               .gid = a->gid,
                               .is_private = attr_is_private(a)};
}

/* The walk has come to `dentry`. If a path leaves that level out, the walk keeps only its first step, and goes on at
 * the deepest level that a path has. */
static struct bytes skip_levels(struct op *o, struct bytes dentry, uint8_t room[KEY_BYTES_MAX], struct buf *steps)
{
    struct bytes deepest = dentry_ancestor(o, dentry, WATCH_PATH_LEVELS, room);
    if (!deepest.len)
        return dentry;
    steps->len = sizeof(struct found_step);
    return deepest;
}

/* Fills `steps` with a struct found_step for each level that a path needs, from the bottom. */
static void walk_up(struct op *o, struct bytes dentry, struct buf *steps)
{
    struct dentry_room room;
    unsigned walked = 0;
    buf_clear(steps);
    for (struct dentry p = {.key = dentry}; p.key.len; p.key = bytes_of(room.key, p.parent.len)) {
        if (walked++ == WALK_LEVELS_MAX)
            p.key = skip_levels(o, p.key, room.key, steps);
        struct bytes prefix = key_parent(p.key), name = bytes_from(p.key, prefix.len ? prefix.len + 1 : 0);
        struct found_step *s = buf_grow(steps, sizeof *s);
        o->k->watches->levels_walked++;
        dentry_find_parent(o, &p, &room);
        s->step = step_in(o, p.parent);
        s->step.name.len = MIN(name.len, sizeof s->name);
        memcpy(s->name, name.data, s->step.name.len);
        if (p.parent.len)
            memcpy(room.key, p.parent.data, p.parent.len);
    }
}

static void path_append(struct op *o, struct bytes dentry, struct buf *out)
{
    struct buf *steps = &o->k->watches->steps;
    walk_up(o, dentry, steps);
    const struct found_step *found = (const void *)steps->data;
    size_t levels = steps->len / sizeof *found, name_bytes = 0;
    for (size_t level = 0; level < levels; level++) {
        const struct found_step *s = &found[levels - 1 - level];
        struct watch_step step = s->step;
        bool last = level + 1 == levels;
        name_bytes += step.name.len + 1;
        bool named = last || (name_bytes <= WATCH_PATH_NAME_BYTES && level < WATCH_PATH_LEVELS);
        step.name = bytes_of(s->name, named ? step.name.len : 0);
        if (last || level <= WATCH_PATH_LEVELS)
            watch_step_put(out, &step);
    }
}

/* ---- events ---- */

static bool has_walked_too_far(const struct op *o)
{
    return o->k->watches->levels_walked > WATCH_COMMAND_LEVELS_MAX && o->k->format >= FORMAT_RESERVES;
}

/* False: the change gets no event. */
static bool event_begin(struct op *o)
{
    if (!watch_history_goes_on(o->k, o->q->shard))
        return false;
    if (!has_walked_too_far(o))
        return true;
    watch_history_lose(o->k, o->q->shard, o->revision);
    return false;
}

static struct kv_attr file_of(struct op *o, const struct kv_attr *attr)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct meta m;
    return attr->alias && op_find(o, shared_dentry(attr->ino, room), &m) ? m.attr : *attr;
}

static uint64_t client_of(const struct op *o)
{
    if (o->k->watches->in_transaction)
        return 0;
    return o->q->op == KV_RENAME_TARGET ? o->q->target.client : o->q->client;
}

static struct watch_record record_of(struct op *o, enum watch_op op, const struct kv_attr *attr,
                                     const struct kv_attr *other)
{
    struct kv_attr a = file_of(o, attr), b = other ? file_of(o, other) : (struct kv_attr){0};
    return (struct watch_record){
        .op = op,
        .revision = o->revision,
        .client = client_of(o),
        .file = {a.ino, a.type, .gone = (op == WATCH_REMOVE || op == WATCH_RMDIR) && a.links <= 1},
        .other = {b.ino, b.type, .gone = other && op != WATCH_EXCHANGE && b.links <= 1},
        .size = a.size,
        .other_size = b.size,
        .unclosed = o->q->flags & KV_UNCLOSED,
    };
}

static void append(struct op *o, struct watch_record *e, struct bytes at, struct bytes to)
{
    struct buf *paths = &o->k->watches->paths;
    buf_clear(paths);
    path_append(o, at, paths);
    size_t at_len = paths->len;
    path_append(o, to, paths);
    e->at = bytes_first(buf_bytes(paths), at_len);
    e->to = bytes_from(buf_bytes(paths), at_len);
    watch_history_append(o->k, o->q->shard, e);
}

/* Appends the event for each name of the file, and returns their number. Without an event it only reads the rows. */
static unsigned visit_names(struct op *o, uint64_t ino, struct watch_record *e)
{
    struct rowkey from = row_alias(o->q->shard, ino, BYTES_EMPTY), to = rowkey_end(from);
    struct scan s;
    unsigned n = 0;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    for (; n < WATCH_NAMES_MAX && scan_next(&s); n++) {
        struct rowkey name = {.len = MIN(s.key.len - from.len, KEY_BYTES_MAX)};
        memcpy(name.data, s.key.data + from.len, name.len);
        if (e)
            append(o, e, rowkey_bytes(&name), BYTES_EMPTY);
        else
            walk_up(o, rowkey_bytes(&name), &o->k->watches->steps);
    }
    scan_close(&s);
    return n;
}

/* Hard links from before FORMAT_INODES are missing from the alias index until its backfill has reached them. */
static void append_for_all_names(struct op *o, const struct kv_attr *attr, struct watch_record *e)
{
    unsigned names = o->nameless ? 0 : MAX(attr->links, 1), found = visit_names(o, attr->ino, e);
    if (found < MIN(names, WATCH_NAMES_MAX) && o->k->format >= FORMAT_UPKEEP)
        watch_history_lose(o->k, o->q->shard, o->revision);
}

void watch_note(struct op *o, enum watch_op op, struct bytes dentry, const struct kv_attr *attr)
{
    if (!event_begin(o))
        return;
    struct watch_record e = record_of(o, op, attr, NULL);
    if (dentry_is_shared(dentry))
        append_for_all_names(o, attr, &e);
    else
        append(o, &e, dentry, BYTES_EMPTY);
}

void watch_note_rename(struct op *o, enum watch_op op, const struct kv_attr *attr, const struct kv_attr *other)
{
    if (!event_begin(o))
        return;
    struct watch_record e = record_of(o, op, attr, other);
    append(o, &e, o->at.key, o->at2.key);
}

void watch_note_crossing(struct op *o, enum watch_op op, const struct kv_attr *attr, const struct kv_attr *replaced)
{
    if (!event_begin(o) || MUTANT(watch_skips_crossing))
        return;
    struct watch_record e = record_of(o, op, attr, replaced);
    e.crosses = true;
    e.redirect = attr->type == KV_DIR;
    append(o, &e, o->at.key, BYTES_EMPTY);
}

/* ---- KV_WATCH, KV_WATCH_JOIN ---- */

/* The revision at which the watched directory was made is *ret_made. Before it, its path meant another directory. */
static enum rgkv_err watched_find(struct op *o, uint64_t *ret_made)
{
    const struct kv_request *q = o->q;
    struct meta m;
    *ret_made = 0;
    if (!q->key.len)
        return q->within && kv_ino_shard(q->within, o->k->nshards) != q->shard ? RGKV_NOT_FOUND : RGKV_OK;
    if (!op_find_file(o, &m))
        return op_missing(&o->at);
    if (m.attr.type == KV_DIR)
        *ret_made = m.attr.base;
    return m.attr.type == KV_DIR || q->flags & KV_IF_INO ? op_conditions(o, true, &m) : RGKV_NOT_DIR;
}

static bool can_resume(struct op *o, uint64_t made)
{
    uint64_t after = le_read(o->q->data.data, sizeof after), revision = o->k->shards[o->q->shard].revision, oldest;
    if (after < made || after > revision)
        return false;
    return after == revision || watch_history_reaches(o->k, o->q->shard, after, &oldest);
}

static enum rgkv_err start_check(struct op *o)
{
    uint64_t made;
    enum rgkv_err err = watched_find(o, &made);
    return !err && o->q->data.len && !can_resume(o, made) ? RGKV_STALE : err;
}

enum rgkv_err read_watch_join(struct op *o, struct buf *out, struct kv_reply *r)
{
    enum rgkv_err err = shard_is_watched(o->k, o->q->shard) ? start_check(o) : RGKV_NO_DATA;
    if (err)
        return err;
    r->attr.version = o->k->shards[o->q->shard].revision;
    r->has_attr = true;
    return RGKV_OK;
}

enum rgkv_err op_watch(struct op *o)
{
    enum rgkv_err err = start_check(o);
    if (err)
        return err;
    watch_history_keep(o->k, o->q->shard);
    o->attr = (struct kv_attr){.version = o->revision};
    return RGKV_OK;
}

/* ---- probes ---- */

void watch_probe(struct op *o, struct bytes dentry)
{
    struct bytes below;
    struct meta m;
    uint64_t ino;
    if (!shard_is_watched(o->k, o->q->shard) || has_walked_too_far(o))
        return;
    if (dentry_is_shared(dentry) && key_number(dentry, &ino, &below)) {
        visit_names(o, ino, NULL);
        return;
    }
    walk_up(o, dentry, &o->k->watches->steps);
    if (op_find(o, dentry, &m))
        file_of(o, &m.attr);
}

/* The lookup of the file changes `at` and its room, which the rest of the probe still needs. */
void watch_probe_request(const struct op *o)
{
    const struct kv_request *q = o->q;
    if (!shard_is_watched(o->k, q->shard))
        return;
    struct op copy = *o;
    struct meta m;
    uint8_t room[KEY_BYTES_MAX];
    uint64_t oldest;
    if (q->op == KV_WATCH && q->data.len == sizeof(uint64_t))
        watch_history_reaches(o->k, q->shard, le_read(q->data.data, sizeof(uint64_t)), &oldest);
    watch_probe(&copy, o->at.key);
    watch_probe(&copy, o->at2.key);
    if (op_find(&copy, o->at.key, &m) && m.attr.alias)
        watch_probe(&copy, shared_dentry(m.attr.ino, room));
    struct bytes by_number = q->flags & KV_IF_INO ? dentry_of_ino(&copy, q->ino, room) : BYTES_EMPTY;
    if (!bytes_eq(by_number, o->at.key))
        watch_probe(&copy, by_number);
}
