#include "kv/open_uploads.h"

#include "base/array.h"
#include "base/mutant.h"
#include "kv/machine.h"

#define RETRY_US 1000000u /* Each retry of a waiting piece logs up to 1 MiB, so retries must be rare. */

static struct open_upload *find(const struct kv *k, uint32_t shard, uint64_t id)
{
    const struct open_uploads *all = &k->uploads[shard];
    unsigned i = ARRAY_SEARCH(all->at, all->n, id, id);
    return i < all->n && all->at[i].id == id ? &all->at[i] : NULL;
}

/* The upload that the request extends or commits, or NULL. */
static struct open_upload *upload_of(const struct kv *k, const struct kv_request *q)
{
    bool has_upload = q->op == KV_UPLOAD_WRITE || q->flags & KV_UPLOADED;
    struct open_upload *u = has_upload ? find(k, q->shard, q->upload.id) : NULL;
    return u && u->client == q->client ? u : NULL;
}

void open_uploads_put(struct kv *k, uint32_t shard, const struct open_upload *u)
{
    struct open_uploads *all = &k->uploads[shard];
    unsigned i = ARRAY_SEARCH(all->at, all->n, id, u->id);
    if (i == all->n || all->at[i].id != u->id) {
        all->at = array_insert(all->at, &all->n, sizeof(*u), i);
        k->n_uploads++;
    }
    all->at[i] = *u;
}

void open_uploads_remove(struct kv *k, uint32_t shard, uint64_t id)
{
    struct open_uploads *all = &k->uploads[shard];
    const struct open_upload *u = find(k, shard, id);
    if (!u)
        return;
    array_remove(all->at, &all->n, sizeof(*u), (unsigned)(u - all->at));
    k->n_uploads--;
}

void open_uploads_forget_shard(struct kv *k, uint32_t shard)
{
    k->n_uploads -= k->uploads[shard].n;
    mem_free(k->uploads[shard].at);
    k->uploads[shard] = (struct open_uploads){0};
}

void open_uploads_forget_owners(struct kv *k, uint32_t shard)
{
    ARRAY_FOR_EACH(struct open_upload, u, k->uploads[shard].at, k->uploads[shard].n)
        u->owner = 0;
}

bool open_uploads_include_client(const struct kv *k, uint32_t shard, uint64_t client)
{
    ARRAY_FOR_EACH(struct open_upload, u, k->uploads[shard].at, k->uploads[shard].n)
        if (u->client == client)
            return true;
    return false;
}

/* ---- limits ---- */

static bool competes(const struct open_upload *u, const struct kv_request *piece, uint64_t owner)
{
    return u->owner == owner && u->id != piece->upload.id;
}

/* The piece's `born_us` serves as the beginning of its wait, because all retries of the piece have the same value. */
bool open_uploads_may_free(const struct kv *k, const struct kv_request *piece, uint64_t owner, uint64_t excess_bytes)
{
    uint64_t now_us = kv_shard_time(k, &k->shards[piece->shard]), bytes = 0;
    ARRAY_FOR_EACH(struct open_upload, u, k->uploads[piece->shard].at, k->uploads[piece->shard].n)
        if (competes(u, piece, owner) &&
            upload_is_in_doubt(u->last_us, u->client == piece->client ? 0 : piece->born_us, now_us))
            bytes += u->bytes;
    return bytes >= excess_bytes;
}

void open_uploads_note_wait(struct kv *k, const struct kv_request *piece, uint64_t owner, uint64_t excess_bytes)
{
    uint64_t now_us = kv_shard_time(k, &k->shards[piece->shard]), idle_bytes = 0;
    struct open_upload *largest = NULL;
    ARRAY_FOR_EACH(struct open_upload, u, k->uploads[piece->shard].at, k->uploads[piece->shard].n) {
        if (u->id == piece->upload.id)
            u->retry_us = now_us + RETRY_US;
        if (!competes(u, piece, owner) || u->last_us + UPLOAD_IDLE_US > now_us)
            continue;
        idle_bytes += u->bytes;
        if (!largest || u->bytes > largest->bytes)
            largest = u;
    }
    if (largest && idle_bytes >= excess_bytes && !MUTANT(upload_unwanted))
        largest->is_wanted = true;
}

/* ---- the leader ---- */

static uint64_t shard_time_at(const struct kv *k, uint32_t shard, uint64_t time_us)
{
    return time_us + k->shards[shard].offset_us;
}

static uint64_t last_heard_us(const struct open_upload *u) { return MAX(u->last_us, u->refused_us); }

bool kv_has_uploads(const struct kv *k) { return k->format >= FORMAT_ABSENCES && k->n_uploads; }

void kv_upload_refused(struct kv *k, const struct kv_request *q, uint64_t time_us)
{
    struct open_upload *u = upload_of(k, q);
    if (u)
        u->refused_us = shard_time_at(k, q->shard, time_us);
}

bool kv_upload_waits(const struct kv *k, const struct kv_request *q, uint64_t time_us)
{
    const struct open_upload *u = q->op == KV_UPLOAD_WRITE ? upload_of(k, q) : NULL;
    return u && shard_time_at(k, q->shard, time_us) < u->retry_us;
}

void kv_upload_want(struct kv *k, uint32_t shard, uint64_t id)
{
    struct open_upload *u = find(k, shard, id);
    if (u)
        u->is_wanted = true;
}

uint64_t kv_doubtful_upload_bytes(const struct kv *k, uint64_t client, uint64_t silence_us, uint64_t time_us)
{
    uint64_t bytes = 0;
    for (uint32_t shard = 0; kv_has_uploads(k) && shard < k->nshards; shard++) {
        if (k->shards[shard].state != KV_SERVING)
            continue;
        uint64_t now_us = shard_time_at(k, shard, time_us), since_us = now_us + 1 - MIN(now_us + 1, silence_us);
        ARRAY_FOR_EACH(struct open_upload, u, k->uploads[shard].at, k->uploads[shard].n)
            if (upload_is_in_doubt(last_heard_us(u), u->client == client ? 0 : since_us, now_us))
                bytes += u->bytes;
    }
    return bytes;
}

bool kv_next_eviction(const struct kv *k, uint64_t silence_us, uint64_t time_us, struct kv_command *ret_c)
{
    uint64_t most_bytes = 0;
    for (uint32_t shard = 0; kv_has_uploads(k) && shard < k->nshards; shard++) {
        if (k->shards[shard].state != KV_SERVING)
            continue;
        uint64_t now_us = shard_time_at(k, shard, time_us);
        ARRAY_FOR_EACH(struct open_upload, u, k->uploads[shard].at, k->uploads[shard].n) {
            uint64_t silent_us = now_us - MIN(now_us, last_heard_us(u));
            if (u->bytes <= most_bytes || silent_us < UPLOAD_IDLE_US || (!u->is_wanted && silent_us < silence_us))
                continue;
            most_bytes = u->bytes;
            *ret_c = (struct kv_command){.kind = KV_EVICT, .time_us = time_us, .shard = shard, .revision = u->id};
        }
    }
    return most_bytes != 0;
}
