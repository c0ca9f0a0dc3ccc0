#include "client/lock/internal.h"

struct own_file *own_file_find(const struct locker *l, struct lock_file file)
{
    const struct file_key key = {file.id, file.local};
    struct own_file *f;
    HASH_FIND(hh, l->files, &key, sizeof(key), f);
    return f;
}

struct own_file *own_file_new(struct locker *l, struct lock_file file)
{
    struct own_file *f = mem_zalloc(sizeof(*f));
    f->key = (struct file_key){file.id, file.local};
    f->table = lock_table_new();
    HASH_ADD(hh, l->files, key, sizeof(f->key), f);
    return f;
}

void own_file_set_unused(struct locker *l, struct own_file *f, bool unused)
{
    if (unused && !f->prev_unused) {
        DL_APPEND2(l->unused, f, prev_unused, next_unused);
        l->n_unused++;
    } else if (!unused && f->prev_unused) {
        DL_DELETE2(l->unused, f, prev_unused, next_unused);
        f->prev_unused = NULL;
        l->n_unused--;
    }
}

void own_file_free(struct locker *l, struct own_file *f)
{
    own_file_set_unused(l, f, false);
    HASH_DELETE(hh, l->files, f);
    timer_clear(&l->timers, &f->timer);
    lock_table_free(f->table);
    range_set_release(&f->claim.holdings);
    range_set_release(&f->recent.used);
    mem_free(f->claim.recalls);
    buf_release(&f->route);
    mem_free(f);
}

void own_file_wake(struct locker *l, struct own_file *f)
{
    if (f->woken)
        return;
    f->woken = true;
    LL_PREPEND2(l->woken, f, next_woken);
}

static void count_in_session(struct locker *l, struct own_session *s, unsigned before, unsigned after)
{
    bool had_locks = s->n_locks > 0, in_dir = s->dir != LOCK_ROOT;
    s->n_locks += after - before;
    s->used_us = l->now_us;
    if (s->lost) {
        ASSERT(after <= before + 1); /* An unlock may split a lock. */
        l->stats.lost += (uint64_t)after - before;
        l->n_lost_in_root += in_dir ? 0 : after - before;
    }
    if (in_dir)
        l->n_with_locks += (unsigned)(s->n_locks > 0) - had_locks;
    if (had_locks && s->n_locks == 0)
        s->released_stamp = l->stamp;
    if (s->n_locks && !s->fencing) {
        s->fencing = true;
        l->n_fencing += in_dir;
        DL_APPEND(l->fencing, s);
    }
    if (s->lost && s->n_locks == 0)
        l->leases_us = 0;
}

void own_file_count(struct locker *l, struct own_file *f, unsigned count_before, bool released)
{
    unsigned count = lock_table_count(f->table);
    struct own_session *s = f->claim.session;
    if (count == 0 && count_before == 0)
        return;
    l->stats.held += (uint64_t)count - count_before;
    f->used_us = l->now_us;
    f->evicted = false;
    file_outdate_reports(f);
    if (count_before == 0 && !f->claim.unflushed && f->claim.barrier.state == BARRIER_NONE)
        f->claim.locked_stamp = ++l->stamp;
    f->claim.unflushed |= released;
    if (s) {
        count_in_session(l, s, count_before, count);
        f->fence_token = s->key.token;
    }
    if (count_before == 0)
        f->busy_us = l->now_us;
    if (count == 0) {
        f->mapped = f->maps_alone = f->bars_writers = f->map_refused = false;
        f->released_stamp = l->stamp;
    }
    if (released)
        f->claim.unflushed_stamp = l->stamp++;
    own_file_wake(l, f);
}
