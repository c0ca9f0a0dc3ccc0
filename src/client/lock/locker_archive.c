#include "client/lock/locker_archive.h"

#include "client/lock/internal.h"

bool locker_can_save(const struct locker *l) { return !l->effects && !l->woken && !l->stopping; }

uint64_t locker_oldest_confirmed_us(const struct locker *l)
{
    uint64_t oldest_us = UINT64_MAX;
    for (const struct own_session *s = l->sessions; s; s = s->hh.next)
        if (s->n_locks && !s->lost && own_session_is_trusted(l, s))
            oldest_us = MIN(oldest_us, s->confirmed_us);
    return oldest_us;
}

/* ---- sessions ---- */

/* The tags 1 and 2 are in session_save. */
static void session_archive(struct archive *a, struct own_session *s)
{
    ARCHIVE_NUMBER(a, 3, s->dir);
    ARCHIVE_NUMBER(a, 4, s->n_locks);
    ARCHIVE_NUMBER(a, 5, s->used_us);
    ARCHIVE_NUMBER(a, 6, s->confirmed);
    ARCHIVE_NUMBER(a, 7, s->confirmed_us);
    ARCHIVE_NUMBER(a, 8, s->lost);
    ARCHIVE_NUMBER(a, 9, s->close);
    ARCHIVE_NUMBER(a, 10, s->close_us);
    ARCHIVE_NUMBER(a, 11, s->ended_id);
    ARCHIVE_NUMBER(a, 12, s->fencing);
    ARCHIVE_NUMBER(a, 13, s->released_stamp);
}

static void session_save(struct archive *a, struct own_session *s)
{
    archive_number(a, 1, s->key.shard);
    archive_number(a, 2, s->key.token);
    session_archive(a, s);
}

/* The session is renewed at once. That reply also has the notices that were sent to the predecessor. */
static void session_load(struct archive *a, struct locker *l)
{
    struct lock_status named = {.shard = (uint32_t)archive_number(a, 1, 0), .token = archive_number(a, 2, 0)};
    struct own_session *s = own_session_join(l, &named, l->root_epoch);
    if (!archive_check(a, s != NULL, "a session is saved twice"))
        return;
    session_archive(a, s);
    if (s->fencing)
        DL_APPEND(l->fencing, s);
    if (s->close == CLOSE_SENT)
        s->close = CLOSE_FLUSHING;
    if (s->close == CLOSE_FLUSHING)
        barrier_begin(l, &s->barrier, s, NULL);
}

/* Saves or loads `u`. A target that differs from `shard`, and has no field of its own, is ANY_SHARD. */
static void unsettled_archive(struct archive *a, struct unsettled *u)
{
    ARCHIVE_NUMBER(a, 1, u->shard);
    ARCHIVE_NUMBER(a, 2, u->id);
    bool spreads = archive_number(a, 3, u->target != u->shard);
    uint64_t known = archive_number(a, ARCHIVE_OPTIONAL, u->target == ANY_SHARD ? 0 : u->target + 1);
    if (archive_is_loading(a))
        u->target = known ? (uint32_t)known - 1 : spreads ? ANY_SHARD : u->shard;
}

/* ---- files ---- */

static void range_archive(struct archive *a, struct lock_range *r)
{
    ARCHIVE_NUMBER(a, 1, r->first);
    ARCHIVE_NUMBER(a, 2, r->last);
    ARCHIVE_NUMBER(a, 3, r->type);
}

static void lock_archive(struct archive *a, struct lock *lock)
{
    ARCHIVE_PART(a, 1, range_archive, &lock->range);
    ARCHIVE_NUMBER(a, 2, lock->owner);
    ARCHIVE_NUMBER(a, 3, lock->handle);
    ARCHIVE_NUMBER(a, 4, lock->pid);
    ARCHIVE_NUMBER(a, 5, lock->since_us);
}

static bool lock_save(const struct lock *lock, void *a)
{
    struct lock copy = *lock;
    ARCHIVE_PART(a, 1, lock_archive, &copy);
    return true;
}

static void table_archive(struct archive *a, struct lock_table *t)
{
    lock_table_each(t, lock_save, a);
    while (archive_has(a, 1)) {
        struct lock lock = {0};
        ARCHIVE_PART(a, 1, lock_archive, &lock);
        if (!archive_has_failed(a))
            lock_table_set(t, &lock);
    }
}

/* An update that was in flight is repeated, as after a timeout. */
static void claim_archive(struct archive *a, struct claim *c)
{
    ARCHIVE_VECTOR(a, 1, range_archive, c->holdings.ranges, c->holdings.n);
    ARCHIVE_NUMBER(a, 2, c->serial);
    ARCHIVE_NUMBER(a, 3, c->revision);
    ARCHIVE_NUMBER(a, 4, c->seen);
    ARCHIVE_NUMBER(a, 5, c->must_ack);
    ARCHIVE_NUMBER(a, 6, c->renaming);
    ARCHIVE_VECTOR(a, 7, range_archive, c->recalls, c->n_recalls);
    ARCHIVE_NUMBER(a, 8, c->n_open_wants);
    ARCHIVE_NUMBER(a, 9, c->retry_us);
    ARCHIVE_NUMBER(a, 10, c->grown);
    ARCHIVE_NUMBER(a, 11, c->used_exclusive);
    ARCHIVE_NUMBER(a, 12, c->unflushed);
    ARCHIVE_NUMBER(a, 13, c->unflushed_stamp);
    bool due = archive_number(a, 14, c->due || c->in_flight);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, c->locked_stamp);
    if (archive_is_loading(a))
        c->due = due;
}

/* The tags 1 to 5 are in file_save. */
static void file_archive(struct archive *a, struct own_file *f)
{
    archive_buf(a, 6, &f->route);
    ARCHIVE_PART(a, 7, table_archive, f->table);
    ARCHIVE_NUMBER(a, 8, f->gone);
    ARCHIVE_NUMBER(a, 9, f->mapped);
    ARCHIVE_NUMBER(a, 10, f->map_refused);
    if (archive_number(a, 11, false)) /* Release 0.16.0 marks the locks that an old cluster could not take. */
        archive_fail(a, "a lock that was taken under a much older release is still held: release it, or remount");
    ARCHIVE_NUMBER(a, 12, f->evicted);
    ARCHIVE_NUMBER(a, 13, f->busy_us);
    ARCHIVE_NUMBER(a, 14, f->used_us);
    ARCHIVE_NUMBER(a, 15, f->fence_token);
    ARCHIVE_NUMBER(a, 16, f->released_stamp);
    ARCHIVE_PART(a, 17, claim_archive, &f->claim);
    ARCHIVE_NUMBER(a, 18, f->maps_alone);
    ARCHIVE_NUMBER(a, 19, f->bars_writers);
    ARCHIVE_NUMBER(a, 20, f->temporary);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, f->lost_stamp);
}

static void file_save(struct archive *a, struct own_file *f)
{
    const struct own_session *s = f->claim.session;
    archive_number(a, 1, f->key.id);
    archive_number(a, 2, f->key.local);
    archive_number(a, 3, s ? s->key.shard : 0);
    archive_number(a, 4, s ? s->key.token : 0);
    archive_number(a, 5, f->claim.barrier.state != BARRIER_NONE);
    file_archive(a, f);
}

static void file_load(struct archive *a, struct locker *l)
{
    struct lock_file file = {.id = archive_number(a, 1, 0), .local = archive_number(a, 2, 0)};
    uint64_t shard = archive_number(a, 3, 0), token = archive_number(a, 4, 0);
    bool flushes = archive_number(a, 5, 0);
    struct own_file *f = own_file_new(l, file);
    struct own_session *s = f->claim.session = own_session_find(l, (uint32_t)shard, token);
    file_archive(a, f);
    archive_check(a, s || (!token && !flushes), "a saved claim has no session");
    if (s)
        DL_APPEND(s->files, f);
    if (s && flushes)
        barrier_begin(l, &f->claim.barrier, s, f);
    /* Which positions were used recently is not saved, so all holdings stay for one more period. */
    range_set_copy(&f->recent.used, &f->claim.holdings);
    recent_begin_period(l, f);
    f->claim.retry_us = UINT64_MAX;
    own_file_wake(l, f);
}

/* ---- the locker ---- */

static void lists_save(struct archive *a, struct locker *l)
{
    for (struct unsettled *u = l->unsettled; u; u = u->next)
        ARCHIVE_PART(a, 12, unsettled_archive, u);
    for (struct own_session *s = l->sessions; s; s = s->hh.next)
        ARCHIVE_PART(a, 13, session_save, s);
    for (struct own_file *f = l->files; f; f = f->hh.next)
        ARCHIVE_PART(a, 14, file_save, f);
}

static void lists_load(struct archive *a, struct locker *l)
{
    while (archive_has(a, 12)) {
        struct unsettled *u = mem_zalloc(sizeof *u);
        ARCHIVE_PART(a, 12, unsettled_archive, u);
        DL_APPEND(l->unsettled, u);
    }
    while (archive_has(a, 13))
        ARCHIVE_PART(a, 13, session_load, l);
    while (archive_has(a, 14))
        ARCHIVE_PART(a, 14, file_load, l);
    l->leases_us = 0; /* The first tick is due now, and advances the files. */
}

void locker_archive(struct archive *a, struct locker *l)
{
    ASSERT(locker_can_save(l));
    ARCHIVE_NUMBER(a, 1, l->now_us);
    ARCHIVE_NUMBER(a, 2, l->last_id);
    ARCHIVE_NUMBER(a, 3, l->stats.held);
    ARCHIVE_NUMBER(a, 4, l->stats.lost);
    ARCHIVE_NUMBER(a, 5, l->stats.losses);
    ARCHIVE_NUMBER(a, 6, l->root_epoch);
    ARCHIVE_NUMBER(a, 7, l->n_lost_in_root);
    ARCHIVE_NUMBER(a, 8, l->stamp);
    ARCHIVE_NUMBER(a, 9, l->oldest_stamp);
    ARCHIVE_NUMBER(a, 10, l->n_fencing);
    ARCHIVE_NUMBER(a, 11, l->n_with_locks);
    if (archive_is_loading(a))
        lists_load(a, l);
    else
        lists_save(a, l);
}

void locker_resume(struct locker *l)
{
    for (struct own_file *f = l->files; f; f = f->hh.next) {
        f->claim.retry_us = 0;
        own_file_wake(l, f);
    }
    l->leases_us = 0; /* The next tick is due now, and advances the files. */
}
