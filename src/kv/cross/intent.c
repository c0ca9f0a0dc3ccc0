/* Renaming to another shard (P6): the source's side. A file goes there; of a directory only the name, and it becomes a top-level one (redirect.c).
 *
 *     RENAME ──▶ intent row: the source is locked, the caller is told PENDING until it is over (and asks again)
 *                  │  the leader of the source's group sends the file to the target's shard (target.c), again and again
 *                  ▼
 *     SETTLE ──▶ the outcome there, as one entry here: the source goes (or stays), the lock goes, the caller's session
 *                has its result. ELSEWHERE: the target's directory is in another shard. It is asked under a new number, for there the old one is over
 *
 * Reads of a locked key pass; whatever would change it, or the path to it, waits (MOVING). The target is replaced by one entry of its
 * own shard, so it is never missing or torn; for a moment both names are seen. An intent is a row of its shard: it survives every leader
 * and moves along, and only a serving shard's is worked on (P9).
 *
 * What is left of a rename, a pointer that is to go, is an intent, too, that locks nothing and has no caller.
 *
 * Intent row, named by the revision of its command: le64 client, seq, floor, now, le32 target shard, le32 flags, le16 key length, key, key2.
 * All open intents are in memory, too, for every change must look whether it is locked out: kv->intents, from the rows. */
#include "base/mutant.h"
#include "kv/machine.h"

#define INTENTS_PER_SHARD_MAX 64u
#define INTENT_HEAD_BYTES 42u
#define INTENT_RELEASES (1u << 31) /* among the flags of the row */

/* ---- in memory ---- */

static struct intent *intent_add(struct kv *k, uint32_t shard, uint64_t number, uint32_t target)
{
    if (k->n_intents == k->intents_room) {
        k->intents_room = MAX(k->intents_room * 2, 8);
        k->intents = mem_realloc(k->intents, k->intents_room * sizeof(*k->intents));
    }
    struct intent *i = &k->intents[k->n_intents++];
    *i = (struct intent){.head = {.shard = shard, .number = number, .target = target}};
    return i;
}

static void intent_keys(struct intent *i, struct bytes key, struct bytes key2)
{
    buf_put(&i->keys, key);
    buf_put(&i->keys, key2);
    i->head.key = bytes_first(buf_bytes(&i->keys), key.len);
    i->head.key2 = bytes_from(buf_bytes(&i->keys), key.len);
}

static void intent_forget(struct kv *k, unsigned at)
{
    buf_release(&k->intents[at].keys);
    k->intents[at] = k->intents[--k->n_intents];
}

void intents_forget_shard(struct kv *k, uint32_t shard)
{
    for (unsigned i = 0; i < k->n_intents;)
        if (k->intents[i].head.shard == shard)
            intent_forget(k, i);
        else
            i++;
}

void intents_release(struct kv *k)
{
    while (k->n_intents)
        intent_forget(k, 0);
    mem_free(k->intents);
}

/* ---- rows ---- */

bool intent_row_shaped(uint32_t shard, uint32_t nshards, struct bytes in)
{
    struct reader r = reader_of(in);
    read_bytes(&r, 32);
    uint32_t target = read_le32(&r);
    read_le32(&r);
    struct bytes key = read_bytes(&r, read_le16(&r));
    bool sound = r.ok && target < nshards && kv_key_check(key) == RGKV_OK && kv_key_check(r.rest) == RGKV_OK;
    return sound && (kv_key_shard(key, nshards) == shard || !memchr(key.data, '/', key.len));
}

static void intent_store(struct kv *k, const struct kv_intent *i)
{
    struct rowkey row = row_intent(i->shard, i->number);
    size_t len = INTENT_HEAD_BYTES + i->key.len + i->key2.len;
    struct buf b = {.data = overlay_put(&k->rows, rowkey_bytes(&row), len), .cap = len}; /* never grows */
    if (MUTANT(intent_unlogged))
        overlay_delete(&k->rows, rowkey_bytes(&row));
    if (MUTANT(intent_unlogged))
        return;
    buf_put_le64(&b, i->client);
    buf_put_le64(&b, i->seq);
    buf_put_le64(&b, i->floor);
    buf_put_le64(&b, (uint64_t)i->now_ns);
    buf_put_le32(&b, i->target);
    buf_put_le32(&b, i->flags | (i->releases ? INTENT_RELEASES : 0));
    buf_put_le16(&b, (uint16_t)i->key.len);
    buf_put(&b, i->key);
    buf_put(&b, i->key2);
}

static void intent_load(struct kv *k, uint32_t shard, uint64_t number, struct bytes in)
{
    struct reader r = reader_of(in);
    struct kv_intent h;
    h.client = read_le64(&r);
    h.seq = read_le64(&r);
    h.floor = read_le64(&r);
    h.now_ns = (int64_t)read_le64(&r);
    h.target = read_le32(&r);
    h.flags = read_le32(&r);
    struct bytes key = read_bytes(&r, read_le16(&r));
    struct intent *i = intent_add(k, shard, number, h.target);
    i->head.client = h.client;
    i->head.seq = h.seq;
    i->head.floor = h.floor;
    i->head.now_ns = h.now_ns;
    i->head.flags = h.flags & ~INTENT_RELEASES;
    i->head.releases = h.flags & INTENT_RELEASES;
    intent_keys(i, key, r.rest);
}

void intents_find(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_intents(shard), to = rowkey_end(from);
    intents_forget_shard(k, shard);
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(s)) {
        struct reader r = reader_of(bytes_from(s->key, 3));
        uint64_t number = read_be64(&r);
        if (r.ok && intent_row_shaped(shard, k->nshards, s->value))
            intent_load(k, shard, number, s->value);
        else
            k->rows.err = RGKV_DAMAGED;
    }
}

/* ---- locks ---- */

static bool changes_path(enum kv_op op) { return op == KV_RENAME || op == KV_EXCHANGE || op == KV_HARD_LINK; }

/* Its key is a place: a rename above does not change it. Before FORMAT_DIR_PREFIXES it does. */
static bool locks_out(const struct kv_intent *i, const struct op *o)
{
    struct bytes key = o->at.key, key2 = o->at2.key;
    if (i->releases)
        return false;
    if (bytes_eq(i->key, key))
        return true;
    if (!changes_path(o->q->op) && !(o->q->flags & KV_CLONE))
        return false;
    return bytes_eq(i->key, key2) || (o->k->format < FORMAT_DIR_PREFIXES && (key_below(i->key, key) || key_below(i->key, key2)));
}

static bool beside_files(enum kv_op op) { return op == KV_UPLOAD_OPEN || op == KV_UPLOAD_WRITE || op == KV_UPLOAD_DROP || op == KV_NUMBERS || kv_op_between_shards(op); }

/* Whatever it asks for: its outcome is recorded once. */
bool intent_is(const struct kv *k, const struct kv_request *q)
{
    for (unsigned n = 0; n < k->n_intents && !kv_op_between_shards(q->op); n++) {
        const struct kv_intent *i = &k->intents[n].head;
        if (i->shard == q->shard && i->client == q->client && i->seq == q->seq && !i->releases)
            return true;
    }
    return false;
}

bool intent_locks_out(struct op *o)
{
    if (beside_files(o->q->op) || MUTANT(intent_unlocked))
        return false;
    for (unsigned n = 0; n < o->k->n_intents; n++)
        if (o->k->intents[n].head.shard == o->q->shard && locks_out(&o->k->intents[n].head, o))
            return true;
    return o->q->flags & KV_IF_INO && !MUTANT(number_unlocked) && intent_locks_file(o, o->q->ino);
}

/* intent_open gives every locked file a place row. */
bool intent_locks_file(struct op *o, uint64_t ino)
{
    uint8_t room[KEY_BYTES_MAX];
    if (o->k->format < FORMAT_INODES || !o->k->n_intents)
        return false;
    uint32_t moved = o->moved;
    struct bytes place = place_of_number(o, ino, room);
    o->moved = moved; /* the intents of other shards must not change an outcome */
    return intent_locks(o->k, o->q->shard, place);
}

bool intent_locks(const struct kv *k, uint32_t shard, struct bytes key)
{
    for (unsigned n = 0; n < k->n_intents; n++) {
        const struct kv_intent *i = &k->intents[n].head;
        if (i->shard == shard && !i->releases && bytes_eq(i->key, key))
            return true;
    }
    return false;
}

bool intent_is_about(const struct kv *k, uint32_t shard, struct bytes name)
{
    for (unsigned n = 0; n < k->n_intents; n++)
        if (k->intents[n].head.shard == shard && bytes_eq(k->intents[n].head.key2, name))
            return true;
    return false;
}

/* ---- open ---- */

static unsigned intents_of(const struct kv *k, uint32_t shard)
{
    unsigned n = 0;
    for (unsigned i = 0; i < k->n_intents; i++)
        n += k->intents[i].head.shard == shard;
    return n;
}

/* A directory stays where it is, and only a top-level name can be in another shard. */
static bool may_cross(struct op *o, const struct meta *m)
{
    bool top = !memchr(o->q->key2.data, '/', o->q->key2.len);
    if (m->attr.type == KV_DIR)
        return top && o->k->format >= FORMAT_REDIRECTS && o->q->flags & KV_FOLLOWS_REDIRECTS;
    return !m->attr.alias || (o->k->format >= FORMAT_INODES && link_attr(o, m).links <= 1);
}

static void intent_begin(struct op *o, uint32_t target)
{
    struct kv *k = o->k;
    const struct kv_request *q = o->q;
    struct intent *i = intent_add(k, q->shard, o->revision, target);
    intent_keys(i, o->at.key, q->key2);
    i->head.client = q->client;
    i->head.seq = q->seq;
    i->head.floor = dedup_floor(k, q); /* the session may be gone when the outcome is recorded: its number must fit the window then, too */
    i->head.now_ns = q->now_ns;
    i->head.flags = q->flags & (KV_CREATE_ONLY | KV_FOLLOWS_REDIRECTS);
    intent_store(k, &i->head);
}

static enum rgkv_err intent_open(struct op *o, uint32_t target)
{
    struct meta m;
    bool found = op_find(o, o->at.key, &m);
    enum rgkv_err err = o->k->format >= FORMAT_INODES ? op_name_conditions(o, found, &m) : op_conditions(o, found, &m);
    if (err)
        return err;
    if (!found)
        return op_missing(&o->at);
    if (!may_cross(o, &m))
        return RGKV_CROSS_SHARD;
    if (intents_of(o->k, o->q->shard) >= INTENTS_PER_SHARD_MAX)
        return RGKV_BUSY;
    link_unshare(o, o->at.key, &m);
    if (o->k->format >= FORMAT_INODES && !m.attr.placed) {
        place_write(o, o->at.key, &m);
        op_store(o, o->at.key, &m);
    }
    intent_begin(o, target);
    return RGKV_PENDING;
}

enum rgkv_err intent_rename(struct op *o)
{
    uint32_t target = pointer_shard(o, o->q->key2);
    return target == o->q->shard ? op_rename(o) : intent_open(o, target);
}

void intent_release(struct op *o, struct bytes name, uint64_t number)
{
    struct intent *i = intent_add(o->k, o->q->shard, o->revision, kv_key_shard(name, o->k->nshards));
    intent_keys(i, name, name);
    i->head.seq = number;
    i->head.releases = true;
    intent_store(o->k, &i->head);
}

/* ---- settle ---- */

static struct intent *intent_find(struct kv *k, uint32_t shard, uint64_t number)
{
    for (unsigned n = 0; n < k->n_intents; n++)
        if (k->intents[n].head.shard == shard && k->intents[n].head.number == number)
            return &k->intents[n];
    return NULL;
}

/* It is not open any more. What its keys are in is the caller's now. */
static struct intent intent_take(struct kv *k, struct intent *i)
{
    struct intent taken = *i;
    struct rowkey row = row_intent(i->head.shard, i->head.number);
    overlay_delete(&k->rows, rowkey_bytes(&row));
    i->keys = (struct buf){0};
    intent_forget(k, (unsigned)(i - k->intents));
    return taken;
}

/* A file is at the target, and goes here. A directory has a pointer there, and gets its new name here. */
static void source_goes(struct op *o, const struct kv_intent *i, struct meta *m)
{
    if (m->attr.type == KV_DIR) {
        o->at2 = (struct place){.key = i->key2};
        op_move(o, m);
        pointer_arrive(o, i->key2, i->number);
        root_name_changed(o);
    } else {
        uint64_t ino = m->attr.ino;
        op_drop(o, i->key, m);
        place_moved(o, ino, i->target);
    }
    op_touch_parent(o, &o->at);
    pointer_left(o, i->key);
}

/* As if it were asked now, with the source where it is. */
static enum rgkv_err rename_anew(struct op *o)
{
    place_find(o, o->q->key2, &o->k->rooms[1], &o->at2);
    if (intent_locks_out(o))
        return RGKV_CONFLICT;
    enum rgkv_err err = intent_rename(o);
    if (!err)
        pointer_left(o, o->at.key);
    return err == RGKV_BUSY ? RGKV_CONFLICT : err;
}

/* PENDING: it goes on. */
static enum rgkv_err settled(struct op *o, const struct kv_intent *i, enum rgkv_err err)
{
    struct meta m;
    if (err && err != RGKV_ELSEWHERE)
        return err;
    place_find_parent(o, &o->at, &o->k->rooms[0]);
    if (err)
        return rename_anew(o);
    if (op_find(o, i->key, &m)) /* it was locked: it is there */
        source_goes(o, i, &m);
    return RGKV_OK;
}

/* `settle` names an intent and says what became of it at its target; without such an intent it is old news. */
void intent_settle(struct kv *k, const struct kv_request *settle)
{
    struct intent *found = intent_find(k, settle->shard, settle->intent.number);
    if (!found)
        return;
    struct intent i = intent_take(k, found);
    struct shard *s = &k->shards[settle->shard];
    const struct kv_intent *h = &i.head;
    struct kv_request rename = {.op = KV_RENAME, .client = h->client, .seq = h->seq, .floor = h->floor, .shard = h->shard, .key = h->key, .key2 = h->key2,
                                .flags = h->flags, .now_ns = h->now_ns, .key2_hint = settle->key2_hint};
    struct op o = {.k = k, .rows = &k->rows, .shard = s, .q = &rename, .at = {.key = h->key}, .revision = s->revision + 1};
    enum rgkv_err err = settle->intent.outcome < RGKV_ERR_COUNT ? (enum rgkv_err)settle->intent.outcome : RGKV_DAMAGED;
    if (!h->releases)
        err = settled(&o, h, err);
    s->revision = o.revision;
    kv_shard_changed(k, settle->shard);
    if (!h->releases && err != RGKV_PENDING)
        dedup_record_late(k, &rename, err);
    buf_release(&i.keys);
}

/* ---- what the leader needs to carry them out ---- */

const struct kv_intent *kv_intent_at(const struct kv *k, unsigned i) { return i < k->n_intents ? &k->intents[i].head : NULL; }

static uint64_t lowest_open(const struct kv *k, uint32_t shard, uint32_t target)
{
    uint64_t lowest = UINT64_MAX;
    for (unsigned n = 0; n < k->n_intents; n++)
        if (k->intents[n].head.shard == shard && k->intents[n].head.target == target)
            lowest = MIN(lowest, k->intents[n].head.number);
    return lowest;
}

static struct kv_request release_request(const struct kv_intent *i)
{
    return (struct kv_request){.op = KV_RELEASE, .intent = {.source = i->shard, .number = i->number, .redirect = i->seq}, .shard = i->target, .key = i->key2};
}

static void land_attrs(const struct kv_attr *a, struct kv_request *q)
{
    q->mode = a->mode;
    q->uid = a->uid;
    q->gid = a->gid;
    q->atime_ns = a->atime_ns;
    q->mtime_ns = a->mtime_ns;
    q->target = (struct kv_target){.type = a->type, .ino = a->ino, .size = a->size};
}

enum rgkv_err kv_rename_target_request(struct kv *k, const struct kv_intent *i, uint64_t offset, uint32_t bytes_max, struct buf *out,
                              struct kv_range *ret_range, struct kv_request *ret_q)
{
    struct kv_request q = {.op = KV_RENAME_TARGET, .intent = {.source = i->shard, .number = i->number}, .shard = i->target, .key = i->key2,
                           .flags = i->flags | (k->format >= FORMAT_REDIRECTS ? KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED : 0), .now_ns = i->now_ns, .n_ranges = 1, .ranges = ret_range};
    const struct kv_request at = {.shard = i->shard, .key = i->key};
    struct op o = {.k = k, .rows = &k->rows, .q = &at};
    struct meta m;
    ASSERT(k->finished);
    if (i->releases) {
        *ret_q = release_request(i);
        return RGKV_OK;
    }
    q.intent.floor = lowest_open(k, i->shard, i->target);
    buf_clear(out);
    if (!op_find(&o, i->key, &m)) {
        enum rgkv_err err = kv_take_read_error(k);
        return err ? err : RGKV_NOT_FOUND;
    }
    land_attrs(&m.attr, &q);
    *ret_range = (struct kv_range){offset, (uint32_t)MIN(m.attr.size - MIN(offset, m.attr.size), bytes_max)};
    if (m.attr.type == KV_DIR) { /* all that it has stays here */
        *ret_q = q;
        return RGKV_OK;
    }
    if (k->format >= FORMAT_INODES) {
        q.target.version = m.attr.version;
        q.target.base = m.attr.base;
    }
    value_read(&k->rows, i->shard, &m, m.attr.version, offset, ret_range->len, out);
    if (offset + ret_range->len == m.attr.size && m.attr.xattrs) {
        struct rowkey row = row_xattr(i->shard, m.attr.ino);
        if (overlay_get(&k->rows, rowkey_bytes(&row), &k->row))
            buf_put(out, buf_bytes(&k->row));
    }
    q.data = buf_bytes(out);
    enum rgkv_err err = kv_take_read_error(k);
    if (!err)
        *ret_q = q;
    return err;
}
