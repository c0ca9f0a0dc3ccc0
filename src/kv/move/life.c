/* The lives of a shard. A shard that has lost changes must not give out their numbers again: programs, mounts and other
 * shards still know them. So it begins a new life, and the epoch of that moment is in the high bits of its revisions,
 * its inode numbers and its time. That happens when it is abandoned (P19), and when it is revived (P34).
 *
 * Revisions also number versions, uploads, lock and owner sessions, renames, transactions and the events of watches.
 *
 * Two survivors that know nothing of each other get the same epoch. So each begins at a random revision of the life,
 * and from FORMAT_HISTORIES on at a random inode number too (P151). */
#include "base/mutant.h"
#include "kv/expiry/lifetimes.h"
#include "kv/fs/fs.h"
#include "kv/lock/locks.h"
#include "kv/move/move.h"
#include "kv/watch/history.h"

#define RANDOM_REVISIONS (1ull << 36) /* Far below the marker bit of fs/numbers.c. */

static uint64_t first_revision(uint64_t epoch) { return MUTANT(revision_reused) ? 0 : (epoch - 1) << LIFE_SHIFT; }
/* A request from an earlier life is then too old to be executed (P5). */
static uint64_t first_time_us(uint64_t epoch) { return (epoch - 1) << LIFE_TIME_SHIFT; }

/* Returns the random number of a new life. Each replica of the group computes the same one. */
static uint64_t draw(const struct kv *k, uint32_t shard)
{
    const uint64_t seed[] = {htole64(k->recovery_id), htole64(k->time_us), htole64(k->gid), htole64(shard)};
    return hash64(bytes_of(seed, k->format >= FORMAT_HISTORIES ? sizeof(seed) : 2 * sizeof(*seed)));
}

static void jump_revision(struct kv *k, uint32_t shard, uint64_t epoch)
{
    struct shard *s = &k->shards[shard];
    const uint64_t random = MUTANT(twin_revisions) ? 0 : draw(k, shard) % RANDOM_REVISIONS;
    if (MUTANT(lost_revisions_reused))
        return;
    s->revision = MAX(s->revision + 1, first_revision(epoch) + random);
    s->totals.root_changes = MAX(s->totals.root_changes + 1, s->revision);
}

/* Advances the shard's inode counter for its new life. Call it after jump_revision(). Before FORMAT_HISTORIES, a
 * counter of 0 begins at the life of the revision. But files of earlier lives remain, so the numbers must not go back
 * when the 11 bits of the life wrap around. */
static void jump_inode_numbers(struct kv *k, uint32_t shard)
{
    struct shard *s = &k->shards[shard];
    if (k->format >= FORMAT_HISTORIES) {
        numbers_jump(s, k->nshards, MUTANT(twin_inode_numbers) ? 0 : draw(k, shard));
        return;
    }
    uint64_t above = s->totals.next_number + LOST_NUMBERS_MAX;
    s->totals.next_number = 0;
    number_take(&(struct op){.k = k, .rows = &k->rows, .shard = s, .q = &(struct kv_request){.shard = shard}});
    s->totals.next_number = MAX(s->totals.next_number, above);
}

/* Gives the new life its id. `parent_epoch` is the epoch of the copy that is revived, or 0 for an empty shard. */
static void begin_lineage(struct kv *k, uint32_t shard, uint64_t parent_epoch)
{
    struct shard_lineage *l = &k->shards[shard].totals.lineage;
    if (k->format >= FORMAT_HISTORIES)
        *l = (struct shard_lineage){MUTANT(twin_lives) ? 1 : draw(k, shard) | 1, l->life, parent_epoch};
}

void life_begin_empty(struct kv *k, uint32_t shard, uint64_t epoch)
{
    struct shard *s = &k->shards[shard];
    s->revision = first_revision(epoch);
    s->clock_us = first_time_us(epoch);
    s->totals.root_changes = k->format >= FORMAT_INODES ? s->revision : 0; /* The count must not go back. */
    if (epoch > 1 && k->format >= FORMAT_HISTORIES && !MUTANT(twin_empty_shards)) {
        if (!MUTANT(revision_reused))
            jump_revision(k, shard, epoch);
        jump_inode_numbers(k, shard);
    }
    index_backfill_begin(k, shard, true);
    if (epoch > 1) {
        begin_lineage(k, shard, 0);
        catalog_note_abandoned(k, shard);
    }
}

/* ---- a new life with the old files ---- */

static void delete_kind(struct kv *k, uint32_t shard, uint8_t kind)
{
    struct rowkey from = row_kind(shard, kind), to = rowkey_end(from);
    overlay_delete_range(&k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
}

/* The files keep the time that they had left. */
static void delay_lifetimes(struct kv *k, uint32_t shard, uint64_t delay_us)
{
    struct rowkey from = row_kind(shard, ROW_LIFETIME), to = rowkey_end(from);
    struct buf numbers = {0};
    struct scan s;
    for (scan_open(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to)); scan_next(&s);)
        buf_put(&numbers, bytes_from(s.key, from.len));
    scan_close(&s);
    for (struct reader r = reader_of(buf_bytes(&numbers)); r.ok && r.rest.len;) {
        uint64_t ino = read_be64(&r);
        struct lifetime life = lifetime_of(k, shard, ino);
        life.due_us += life.ttl_s ? delay_us : 0;
        lifetime_store(k, shard, ino, life);
    }
    buf_release(&numbers);
}

/* A session that lacks some results would execute those requests again. */
static void jump_time(struct kv *k, uint32_t shard, uint64_t epoch)
{
    struct shard *s = &k->shards[shard];
    uint64_t time_us = MAX(first_time_us(epoch), s->clock_us + SESSION_TTL_US);
    delay_lifetimes(k, shard, time_us - s->clock_us);
    s->clock_us = time_us;
    delete_kind(k, shard, ROW_SESSION);
    s->sessions = 0;
}

/* A lock or an ephemeral file may have passed to another mount in the lost changes. */
static void end_lock_sessions(struct kv *k, uint32_t shard)
{
    struct buf data = {0};
    struct lock_target target = {0};
    for (const struct lock_session *s; (s = kv_lock_session_after(k, shard, target.token));) {
        target = (struct lock_target){.client = s->client, .token = s->token};
        buf_clear(&data);
        lock_target_put(&data, &target);
        lock_end_lease(k, &(struct kv_request){.op = KV_LOCK_EXPIRE, .shard = shard, .data = buf_bytes(&data)}, NULL);
    }
    k->locks->n_changes = 0; /* A shard that is not served sends no notices. */
    buf_release(&data);
}

void life_begin_revived(struct kv *k, uint32_t shard, uint64_t epoch, uint64_t parent_epoch)
{
    begin_lineage(k, shard, parent_epoch);
    jump_revision(k, shard, epoch);
    jump_inode_numbers(k, shard);
    if (!MUTANT(lost_sessions_stay))
        jump_time(k, shard, epoch);
    delete_kind(k, shard, ROW_WATCH); /* A watch then learns that it has lost events. */
    watch_history_forget(k, shard);
    end_lock_sessions(k, shard);
    catalog_note_abandoned(k, shard);
}
