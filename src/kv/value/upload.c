/* A value that is larger than one log entry comes in pieces (P27).
 *
 *     KV_UPLOAD_OPEN ──▶ upload row, and a generation that no file has yet
 *     KV_UPLOAD_WRITE ─▶ data rows of that generation, as a patch writes them; the row counts the pieces
 *     KV_PUT, STAGED ─▶ the file's meta row takes the generation over, and the upload row goes: one entry, whatever the size
 *
 * So nothing is copied by the commit, and nobody can see a piece before it. The id of an upload is the revision of the command that
 * opened it, which is its generation too: unique in the shard for ever. Pieces are requests of a session like all others, so each counts
 * once; the commit names their number, the sum of their hashes and the length, and fails if it means another value than the one
 * that is there. An upload without new pieces is collected or evicted (kv/open_uploads.h). Its rows are the shard's, and move with it.
 *
 * Upload row: le64 client, last used (shard's time), pieces, sum of hashes, then a meta row's format without a tail. */
#include "base/mutant.h"
#include "kv/fs/fs.h"
#include "kv/usage/usage.h"

/* ---- the row ---- */

static bool upload_read(struct kv *k, uint32_t shard, uint64_t id, struct upload_row *ret_s)
{
    if (!row_get(k, row_upload(shard, id)))
        return false;
    if (upload_row_decode(buf_bytes(&k->row), ret_s))
        return true;
    k->rows.err = RGKV_DAMAGED;
    return false;
}

static bool upload_of_client(struct op *o, uint64_t id, struct upload_row *ret_s)
{
    return upload_read(o->k, o->q->shard, id, ret_s) && ret_s->client == o->q->client;
}

static void upload_store(struct op *o, uint64_t id, const struct upload_row *s)
{
    upload_row_encode(s, row_put(o->k, row_upload(o->q->shard, id), upload_row_size(s)));
}

static void upload_close(struct kv *k, uint32_t shard, uint64_t id)
{
    row_delete(k, row_upload(shard, id));
    usage_upload_ended(k, shard, id);
    open_uploads_remove(k, shard, id);
}

/* ---- the list in memory ---- */

/* Adds the upload to the list of open uploads, or updates its entry. The owner comes from the usage row, which exists
 * only after the first piece. */
static void upload_list(struct kv *k, uint32_t shard, uint64_t id, const struct upload_row *s)
{
    struct usage_upload charge = {0};
    if (s->pieces && k->format >= FORMAT_LARGE)
        upload_charge_read((struct ledger){k, shard}, id, &charge);
    open_uploads_put(k, shard, &(struct open_upload){.id = id, .client = s->client, .owner = charge.owner,
                                                     .bytes = meta_allocated(&s->meta), .last_us = s->last_us});
}

void upload_reload(struct op *o)
{
    struct upload_row s;
    if ((o->q->op == KV_UPLOAD_WRITE || o->q->flags & KV_UPLOADED) && upload_of_client(o, o->q->upload.id, &s))
        upload_list(o->k, o->q->shard, o->q->upload.id, &s);
}

void uploads_load(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_kind(shard, ROW_UPLOAD), to = rowkey_end(from);
    struct upload_row row;
    open_uploads_forget_shard(k, shard);
    for (scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to)); scan_next(s);) {
        struct reader key = reader_of(bytes_from(s->key, from.len));
        uint64_t id = read_be64(&key);
        if (reader_done(&key) && upload_row_decode(s->value, &row))
            upload_list(k, shard, id, &row);
        else
            k->rows.err = RGKV_DAMAGED;
    }
}

/* ---- requests ---- */

static enum rgkv_err upload_open(struct op *o)
{
    uint64_t now_us = kv_shard_time(o->k, o->shard);
    struct upload_row s = {.client = o->q->client, .last_us = now_us, .meta.generation = o->revision};
    s.meta.attr = (struct kv_attr){.type = KV_FILE, .version = o->revision, .base = o->revision};
    upload_store(o, o->revision, &s);
    upload_list(o->k, o->q->shard, o->revision, &s);
    gc_queue_upload(o->k, o->q->shard, now_us + UPLOAD_TTL_US, o->revision);
    o->attr = s.meta.attr;
    return RGKV_OK;
}

static enum rgkv_err upload_write(struct op *o)
{
    struct upload_row s;
    if (!upload_of_client(o, o->q->upload.id, &s))
        return RGKV_STALE;
    struct value v = op_value(o, &s.meta);
    value_write_ranges(&v, o->q);
    s.meta.attr.version = o->revision;
    s.last_us = kv_shard_time(o->k, o->shard);
    s.pieces++;
    s.hash += kv_piece_hash(o->q);
    upload_store(o, o->q->upload.id, &s);
    usage_upload_grew(o, &s.meta);
    upload_list(o->k, o->q->shard, o->q->upload.id, &s);
    o->attr = s.meta.attr;
    return RGKV_OK;
}

void upload_touch(struct op *o)
{
    struct upload_row s;
    if (!upload_of_client(o, o->q->upload.id, &s))
        return;
    s.last_us = kv_shard_time(o->k, o->shard);
    upload_store(o, o->q->upload.id, &s);
    upload_list(o->k, o->q->shard, o->q->upload.id, &s);
}

/* Its rows go later, as those of a value that was replaced: at once would be a command of any size. */
static enum rgkv_err upload_drop(struct op *o)
{
    struct upload_row s;
    if (!upload_of_client(o, o->q->upload.id, &s))
        return RGKV_OK;
    upload_close(o->k, o->q->shard, o->q->upload.id);
    gc_queue_value(o->k, o->q->shard, &s.meta);
    return RGKV_OK;
}

enum rgkv_err op_upload(struct op *o)
{
    struct meta file;
    switch (o->q->op) {
    case KV_UPLOAD_OPEN:
        return op_by_number(o) && !op_find_file(o, &file) ? RGKV_NOT_FOUND : upload_open(o);
    case KV_UPLOAD_WRITE:
        return upload_write(o);
    default:
        return upload_drop(o);
    }
}

enum rgkv_err upload_find(struct op *o, struct upload_row *ret_s)
{
    const struct kv_upload want = o->q->upload;
    if (!upload_of_client(o, want.id, ret_s))
        return RGKV_STALE;
    bool same = ret_s->pieces == want.pieces && ret_s->hash == want.hash && ret_s->meta.attr.size <= want.length;
    return same || MUTANT(stage_unchecked) ? RGKV_OK : RGKV_STALE;
}

void upload_commit(struct op *o, const struct upload_row *s, struct meta *m)
{
    const struct kv_upload want = o->q->upload;
    m->generation = s->meta.generation;
    m->high = s->meta.high;
    m->n_shared = 0;
    m->attr.base = o->revision;
    value_take(m, &s->meta);
    struct value v = op_value(o, m);
    if (want.length > m->attr.size)
        value_lengthen(&v, want.length);
    upload_close(o->k, o->q->shard, want.id);
}

/* ---- uploads without new pieces ---- */

/* An upload in use is checked every UPLOAD_TTL_US instead of UPLOAD_KEPT_US. Otherwise its row in the garbage queue
 * would stay for a day after the commit. */
bool upload_expired(struct kv *k, uint32_t shard, uint64_t id, uint64_t *ret_due_us)
{
    uint64_t now_us = kv_shard_time(k, &k->shards[shard]);
    struct upload_row s;
    *ret_due_us = 0;
    if (!upload_read(k, shard, id, &s))
        return false; /* it became a value */
    uint64_t due_us = s.last_us + UPLOAD_TTL_US;
    bool is_kept = k->format >= FORMAT_ABSENCES && k->uploads[shard].n <= SHARD_KEPT_UPLOADS_MAX;
    if (due_us <= now_us && is_kept && !MUTANT(upload_short_lived))
        due_us = s.last_us + UPLOAD_KEPT_US;
    if (due_us > now_us) {
        *ret_due_us = due_us;
        return false;
    }
    upload_close(k, shard, id);
    return true;
}

/* Drops an upload if it is still idle. The leader has chosen it from its applied state, so a piece may have arrived
 * since; the result is then STALE. */
enum rgkv_err upload_evict(struct kv *k, uint32_t shard, uint64_t id)
{
    struct upload_row s;
    if (k->format < FORMAT_ABSENCES || shard >= k->nshards)
        return RGKV_INVALID;
    enum rgkv_err err = kv_serving(&k->shards[shard]);
    if (err)
        return err;
    if (!upload_read(k, shard, id, &s) || s.last_us + UPLOAD_IDLE_US > kv_shard_time(k, &k->shards[shard]))
        return RGKV_STALE;
    upload_close(k, shard, id);
    gc_queue_value(k, shard, &s.meta);
    return RGKV_OK;
}

void upload_evict_probe(struct kv *k, uint32_t shard, uint64_t id)
{
    const struct ledger l = {k, shard};
    struct usage_upload charge;
    row_get(k, row_upload(shard, id));
    if (upload_charge_read(l, id, &charge))
        usage_probe_top(l, charge.owner);
}
