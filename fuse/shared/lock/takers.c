#include "fuse/shared/lock/takers.h"

#include <errno.h>
#include <signal.h>

#include "base/hash_table.h"

#define SPARE_TAKERS 1024u

struct lock_taker {
    long program;
    uint64_t lock, cluster_locks;
    UT_hash_handle hh;
};

struct lock_takers {
    struct lock_taker *by_program;
    unsigned survivors; /* Of the last pruning. */
};

static struct lock_taker *find(const struct lock_takers *t, long program)
{
    struct lock_taker *taker = NULL;
    if (t)
        HASH_FIND(hh, t->by_program, &program, sizeof program, taker);
    return taker;
}

static bool has_ended(long program) { return program > 0 && kill((pid_t)program, 0) && errno == ESRCH; }

static void prune(struct lock_takers *t)
{
    struct lock_taker *taker, *next;
    HASH_ITER(hh, t->by_program, taker, next) {
        if (has_ended(taker->program)) {
            HASH_DELETE(hh, t->by_program, taker);
            mem_free(taker);
        }
    }
    t->survivors = HASH_COUNT(t->by_program);
}

void lock_takers_note(struct lock_takers **takers, long program, uint64_t lock)
{
    if (!*takers)
        *takers = mem_zalloc(sizeof **takers);
    struct lock_takers *t = *takers;
    struct lock_taker *taker = find(t, program);
    if (taker) {
        taker->lock = lock;
        return;
    }
    if (HASH_COUNT(t->by_program) >= 2 * t->survivors + SPARE_TAKERS)
        prune(t);
    taker = mem_alloc(sizeof *taker);
    *taker = (struct lock_taker){.program = program, .lock = lock};
    HASH_ADD(hh, t->by_program, program, sizeof taker->program, taker);
}

uint64_t lock_takers_last(const struct lock_takers *t, long program)
{
    const struct lock_taker *taker = find(t, program);
    return taker ? taker->lock : 0;
}

bool lock_takers_catch_up(struct lock_takers *t, long program, uint64_t cluster_locks)
{
    struct lock_taker *taker = find(t, program);
    bool was_behind = taker && taker->cluster_locks != cluster_locks;
    if (was_behind)
        taker->cluster_locks = cluster_locks;
    return was_behind;
}

void lock_takers_free(struct lock_takers *t)
{
    if (!t)
        return;
    struct lock_taker *taker = t->by_program;
    HASH_CLEAR(hh, t->by_program);
    for (struct lock_taker *next; taker; taker = next) {
        next = taker->hh.next;
        mem_free(taker);
    }
    mem_free(t);
}

static void taker_archive(struct archive *a, struct lock_taker *taker)
{
    ARCHIVE_NUMBER(a, 1, taker->program);
    ARCHIVE_NUMBER(a, 2, taker->lock);
}

void lock_takers_archive(struct archive *a, unsigned tag, struct lock_takers **t)
{
    for (struct lock_taker *taker = *t && !archive_is_loading(a) ? (*t)->by_program : NULL; taker;
         taker = taker->hh.next)
        ARCHIVE_PART(a, tag, taker_archive, taker);
    while (archive_has(a, tag)) {
        struct lock_taker loaded = {0};
        ARCHIVE_PART(a, tag, taker_archive, &loaded);
        lock_takers_note(t, loaded.program, loaded.lock);
    }
}
