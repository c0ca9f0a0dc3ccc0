/* Sessions, claims and bars as rows; rows.h has their formats. */
#include "kv/lock/locks.h"

#define ROW_KIND_BYTES 3u /* Of a key: the shard and the kind. */
#define SESSION_BARRED 1u
#define SESSION_HAS_SILENCE 2u
#define SESSION_REVOKED 4u
#define CLAIM_SHARED_ONLY 1u
#define CLAIM_EXACT 2u
#define CLAIM_HEAD_BYTES 40u
#define CLAIM_WANT_BYTES (18u + LOCK_RANGE_BYTES)
#define CLAIM_RENAME_BYTES 32u
static_assert(CLAIM_HEAD_BYTES + LOCK_HOLDINGS_MAX * LOCK_RANGE_BYTES + LOCK_WANTS_MAX * CLAIM_WANT_BYTES +
                      CLAIM_RENAMES_MAX * CLAIM_RENAME_BYTES + ROW_KEY_BYTES_MAX <=
                  2 * VALUE_CHUNK_BYTES,
              "the largest claim fits into a piece of a moving shard");

static struct buf *value_begin(struct kv *k)
{
    buf_clear(&k->locks->scratch);
    return &k->locks->scratch;
}

static void value_store(struct kv *k, struct rowkey key, const struct buf *value)
{
    memcpy(row_put(k, key, value->len), value->data, value->len);
}

/* ---- sessions ---- */

static void volume_put(struct buf *out, const struct session_volume *v)
{
    buf_put_le64(out, v->dir);
    buf_put_u8(out, v->taking);
    buf_put_le64(out, (uint64_t)v->since_ns);
    buf_put(out, bytes_of(v->batches, sizeof(v->batches)));
}

static void volume_decode(struct reader *r, struct session_volume *ret_v)
{
    ret_v->dir = read_le64(r);
    ret_v->taking = read_at_most(r, 1, 1);
    ret_v->since_ns = (int64_t)read_le64(r);
    struct bytes batches = read_bytes(r, sizeof(ret_v->batches));
    if (r->ok)
        memcpy(ret_v->batches, batches.data, sizeof(ret_v->batches));
    r->ok &= ret_v->dir != 0;
}

void holder_store(struct kv *k, const struct holder *h)
{
    const struct lock_session *s = &h->session;
    struct buf *out = value_begin(k);
    buf_put_le64(out, s->client);
    buf_put_le64(out, s->dir);
    buf_put_le64(out, s->root_epoch);
    buf_put_u8(out, s->ending);
    buf_put_u8(out, (s->barred ? SESSION_BARRED : 0) | (s->silence_us ? SESSION_HAS_SILENCE : 0) |
                        (s->revoked ? SESSION_REVOKED : 0));
    if (s->silence_us)
        buf_put_le32(out, s->silence_us);
    if (s->dir == LOCK_VOLUME)
        volume_put(out, &s->volume);
    buf_put(out, s->host);
    value_store(k, row_lock_session(s->shard, s->token), out);
}

/* The host is borrowed from the value. */
static bool session_decode(struct bytes key, struct bytes value, struct lock_session *ret_s)
{
    struct reader name = reader_of(key), r = reader_of(value);
    *ret_s = (struct lock_session){.shard = read_be16(&name)};
    read_u8(&name);
    ret_s->token = read_be64(&name);
    ret_s->client = read_le64(&r);
    ret_s->dir = read_le64(&r);
    ret_s->root_epoch = read_le64(&r);
    ret_s->ending = read_at_most(&r, 1, ret_s->dir == LOCK_ROOT || session_is_of_directory(ret_s));
    unsigned flags = read_at_most(&r, 1, SESSION_BARRED | SESSION_HAS_SILENCE | SESSION_REVOKED);
    ret_s->barred = flags & SESSION_BARRED;
    r.ok &= !ret_s->barred || ret_s->dir == LOCK_ROOT;
    ret_s->revoked = flags & SESSION_REVOKED;
    r.ok &= !ret_s->revoked || (ret_s->ending && ret_s->dir != LOCK_ROOT);
    if (flags & SESSION_HAS_SILENCE) {
        ret_s->silence_us = read_at_most(&r, 4, LEASE_EXPIRY_US);
        r.ok &= ret_s->silence_us > 0;
    }
    if (ret_s->dir == LOCK_VOLUME)
        volume_decode(&r, &ret_s->volume);
    ret_s->host = r.rest;
    return reader_done(&name) && ret_s->token && r.ok && r.rest.len <= LOCK_HOST_BYTES_MAX;
}

/* ---- claims ---- */

void claim_store(struct kv *k, struct claim *c)
{
    struct buf *out = value_begin(k);
    buf_put_le64(out, c->serial);
    buf_put_le64(out, c->seen);
    buf_put_le64(out, c->gained);
    buf_put_u8(out, (c->shared_only ? CLAIM_SHARED_ONLY : 0) | (c->is_exact ? CLAIM_EXACT : 0));
    range_set_put(out, &c->head.holdings);
    buf_put_le16(out, (uint16_t)c->n_wants);
    for (unsigned i = 0; i < c->n_wants; i++) {
        buf_put_le64(out, c->wants[i].want.id);
        lock_range_put(out, c->wants[i].want.range);
        buf_put_u8(out, c->wants[i].want.flags);
        buf_put_le64(out, c->wants[i].ticket);
        buf_put_u8(out, (uint8_t)c->wants[i].state);
    }
    buf_put_u8(out, (uint8_t)c->n_renames);
    for (unsigned i = 0; i < c->n_renames; i++) {
        buf_put_le64(out, c->renames[i].client);
        buf_put_le64(out, c->renames[i].seq);
        buf_put_le64(out, c->renames[i].revision);
        buf_put_le64(out, c->renames[i].since_us);
    }
    if (c->parent)
        buf_put_le64(out, c->parent);
    value_store(k, row_claim(c->holder->session.shard, c->holder->session.token, c->head.ino), out);
    c->dirty = false;
}

static void wants_read(struct reader *r, struct claim *c)
{
    unsigned n = c->n_wants = read_at_most(r, 2, LOCK_WANTS_MAX);
    c->wants = n ? mem_alloc(n * sizeof(*c->wants)) : NULL;
    for (unsigned i = 0; i < n; i++) {
        struct claim_want *w = &c->wants[i];
        w->want.id = read_le64(r);
        w->want.range = lock_range_read(r);
        w->want.flags = (uint8_t)read_at_most(r, 1, WANT_FLAGS_ALL);
        w->ticket = read_le64(r);
        w->state = (enum want_state)read_at_most(r, 1, WANT_TOO_MANY);
        r->ok &= w->state != WANT_RECALLING && w->state != WANT_BLOCKED;
        r->ok &= i == 0 || c->wants[i - 1].want.id < w->want.id;
    }
}

static void renames_read(struct reader *r, struct claim *c)
{
    unsigned n = c->n_renames = read_at_most(r, 1, CLAIM_RENAMES_MAX);
    c->renames = n ? mem_alloc(n * sizeof(*c->renames)) : NULL;
    for (unsigned i = 0; i < n; i++) {
        c->renames[i].client = read_le64(r);
        c->renames[i].seq = read_le64(r);
        c->renames[i].revision = read_le64(r);
        c->renames[i].since_us = read_le64(r);
    }
}

/* Fills an empty claim, which must be released also after a failure. */
static bool claim_decode(struct bytes value, struct claim *c)
{
    struct reader r = reader_of(value);
    c->serial = read_le64(&r);
    c->seen = read_le64(&r);
    c->gained = read_le64(&r);
    unsigned flags = read_at_most(&r, 1, CLAIM_SHARED_ONLY | CLAIM_EXACT);
    c->shared_only = flags & CLAIM_SHARED_ONLY;
    c->is_exact = flags & CLAIM_EXACT;
    range_set_read(&r, LOCK_HOLDINGS_MAX, &c->head.holdings);
    wants_read(&r, c);
    renames_read(&r, c);
    if (r.rest.len) {
        c->parent = read_le64(&r);
        r.ok &= c->parent != 0;
    }
    return reader_done(&r);
}

static bool claim_key_decode(struct bytes key, uint64_t *ret_token, uint64_t *ret_ino)
{
    struct reader r = reader_of(bytes_from(key, ROW_KIND_BYTES));
    *ret_token = read_be64(&r);
    *ret_ino = read_be64(&r);
    return reader_done(&r) && *ret_token && *ret_ino;
}

/* ---- bars ---- */

uint64_t bar_read(struct kv *k, uint32_t shard, uint64_t client)
{
    if (!k->locks->shards[shard].has_bars || !row_get(k, row_bar(shard, client)))
        return 0;
    struct reader r = reader_of(buf_bytes(&k->row));
    uint64_t root_epoch = read_le64(&r);
    if (!reader_done(&r))
        k->rows.err = RGKV_DAMAGED;
    return root_epoch;
}

bool bar_covers(struct kv *k, uint32_t shard, uint64_t client, uint64_t root_epoch)
{
    return root_epoch && root_epoch <= bar_read(k, shard, client);
}

void bar_raise(struct kv *k, uint32_t shard, uint64_t client, uint64_t root_epoch)
{
    if (root_epoch <= bar_read(k, shard, client))
        return;
    le_write(row_put(k, row_bar(shard, client), sizeof(root_epoch)), root_epoch, sizeof(root_epoch));
    k->locks->shards[shard].has_bars = true;
}

/* ---- all of a shard ---- */

static bool claim_has_mapping(const struct claim *c)
{
    bool has = range_set_has_mapping(&c->head.holdings);
    for (unsigned i = 0; i < c->n_wants; i++)
        has |= lock_range_is_mapping(c->wants[i].want.range);
    return has;
}

bool lock_row_valid(uint32_t format, struct bytes key, struct bytes value)
{
    struct lock_session session;
    struct claim c = {0};
    uint64_t token, ino;
    if (key.data[2] == ROW_BAR)
        return key.len == ROW_KIND_BYTES + sizeof(uint64_t) && value.len == sizeof(uint64_t);
    if (key.data[2] == ROW_LOCK_SESSION)
        return session_decode(key, value, &session) && (format >= FORMAT_RECOVERY || !session.silence_us) &&
               (format >= FORMAT_RESERVES || !session.ending || session.dir == LOCK_ROOT) &&
               (format >= FORMAT_VOLUMES || session.dir != LOCK_VOLUME) &&
               (format >= FORMAT_FOLLOWERS || !session.revoked);
    bool valid = claim_key_decode(key, &token, &ino) && claim_decode(value, &c) &&
                 (format >= FORMAT_RECOVERY || (!claim_has_mapping(&c) && !c.parent)) &&
                 (format >= FORMAT_ABSENCES || (!c.is_exact && !claim_is_empty(&c)));
    claim_release(&c);
    return valid;
}

static void seek_kind(struct scan *s, uint32_t shard, uint8_t kind)
{
    struct rowkey from = row_kind(shard, kind), to = rowkey_end(from);
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
}

static bool session_load(struct locks *l, const struct scan *s)
{
    struct lock_session session;
    return session_decode(s->key, s->value, &session) && holder_add(l, &session);
}

/* A claim counts only with its session, and only once for a client. The row check of a move cannot see that, and a row
 * that has passed it must not stop the machine. */
static bool claim_load(struct locks *l, uint32_t shard, const struct scan *s)
{
    uint64_t token, ino;
    if (!claim_key_decode(s->key, &token, &ino))
        return false;
    struct tree_node *node = tree_find(l->shards[shard].by_token, (struct tree_key){.major = token});
    struct holder *h = node ? CONTAINER_OF(node, holder, by_token) : NULL;
    if (!h || claim_find(locked_file_find(l, shard, ino), h->session.client))
        return true;
    return claim_decode(s->value, claim_add(l, h, ino));
}

static void files_refresh(struct locks *l, struct tree_node *files)
{
    for (struct tree_node *n = tree_after(files, (struct tree_key){0}); n; n = tree_after(files, n->key)) {
        struct locked_file *f = CONTAINER_OF(n, locked_file, by_ino);
        queue_build(l, f);
        for (unsigned i = 0; i < f->n_claims; i++)
            claim_refresh(l, f->claims[i]);
    }
}

/* Claims are read only in a shard with sessions, because a machine may have thousands of shards. */
void locks_load(struct kv *k, uint32_t shard, struct scan *s)
{
    struct locks *l = k->locks;
    bool sound = true;
    locks_forget_shard(l, shard);
    if (k->format < FORMAT_LOCKS)
        return;
    seek_kind(s, shard, ROW_BAR);
    l->shards[shard].has_bars = scan_next(s);
    seek_kind(s, shard, ROW_LOCK_SESSION);
    while (sound && scan_next(s))
        sound = session_load(l, s);
    if (l->shards[shard].n_sessions)
        seek_kind(s, shard, ROW_CLAIM);
    while (sound && l->shards[shard].n_sessions && scan_next(s))
        sound = claim_load(l, shard, s);
    if (sound)
        files_refresh(l, l->shards[shard].files);
    else if (!k->rows.err)
        k->rows.err = RGKV_DAMAGED;
}
