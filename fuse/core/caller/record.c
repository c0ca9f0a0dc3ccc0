#include "fuse/core/caller/record.h"

#include <utlist.h>

static struct caller *by_tid, *by_age;

/* A window is as long as a wrong "yes" allows, because a busy machine or a slow cluster delays the second attempt. */
static uint64_t window_us(struct attempt a)
{
    switch (a.cause) {
    case RETRY_LOOKUP_FAILED: /* A new call would fail without a request to the cluster. */
        return 100000;
    case RETRY_DIR_MOVED: /* A working directory would keep its old path. */
    case RETRY_JOINED:
        return RETRY_SOON_US;
    case RETRY_OTHER_VERSION: /* Lookups would get aliases, until an open cancels the retry. */
        return a.tid > 0 ? 60000000 : RETRY_SOON_US;
    case RETRY_FILE_GONE: /* Lookups of the name would fetch the file. ENOENT does not end the retry. */
        return 10000000;
    case RETRY_WATCH: /* The thread's next walk ends the retry. */
        break;
    }
    return CALLER_IDLE_US;
}

/* ---- records ---- */

static void retry_free(struct caller *c, struct retry *r)
{
    LL_DELETE(c->retries, r);
    mem_free(r);
}

static void expire_retries(struct caller *c, uint64_t now_us)
{
    struct retry *r, *next;
    LL_FOREACH_SAFE(c->retries, r, next)
        if (r->until_us < now_us)
            retry_free(c, r);
}

static void caller_free(struct caller *c)
{
    ASSERT(by_tid);
    while (c->retries)
        retry_free(c, c->retries);
    HASH_DEL(by_tid, c);
    DL_DELETE(by_age, c);
    mem_free(c);
}

static struct caller *least_needed(uint64_t now_us)
{
    for (struct caller *c = by_age; c; c = c->next) {
        expire_retries(c, now_us);
        if (!c->retries)
            return c;
    }
    return by_age;
}

struct caller *caller_find(int tid)
{
    struct caller *c;
    HASH_FIND_INT(by_tid, &tid, c);
    return c;
}

struct caller *caller_of(int tid, uint64_t now_us)
{
    while (by_age && by_age->used_us + CALLER_IDLE_US < now_us)
        caller_free(by_age);
    struct caller *c = caller_find(tid);
    if (c) {
        DL_DELETE(by_age, c);
    } else {
        if (HASH_COUNT(by_tid) == CALLERS_MAX)
            caller_free(least_needed(now_us));
        c = mem_zalloc(sizeof *c);
        c->tid = tid;
        HASH_ADD_INT(by_tid, tid, c);
    }
    DL_APPEND(by_age, c);
    c->used_us = now_us;
    expire_retries(c, now_us);
    return c;
}

void callers_release(void)
{
    while (by_age)
        caller_free(by_age);
}

/* ---- retries ---- */

/* A path may lead to other names at the second attempt, so most retries count for all names of their thread. */
static bool repeats(struct attempt a, struct attempt first)
{
    bool by_name = a.tid <= 0 || a.cause == RETRY_LOOKUP_FAILED || a.cause == RETRY_FILE_GONE;
    return a.cause == first.cause && (!by_name || (a.dir == first.dir && !strcmp(a.name ? a.name : "", first.name)));
}

struct retry *retry_of(struct attempt a, uint64_t now_us)
{
    const struct caller *c = caller_find(a.tid);
    struct retry *r = c ? c->retries : NULL;
    while (r && !(now_us <= r->until_us && repeats(a, r->first)))
        r = r->next;
    return r;
}

bool retry_has_found(int tid, uint64_t node_id, uint64_t now_us)
{
    const struct caller *c = caller_find(tid);
    const struct retry *r = c ? c->retries : NULL;
    while (r && !(now_us <= r->until_us && r->found == node_id))
        r = r->next;
    return r != NULL;
}

bool caller_is_retrying(int tid, uint64_t now_us)
{
    struct caller *c = caller_find(tid);
    if (c)
        expire_retries(c, now_us);
    return c && c->retries;
}

static struct retry *retry_new(struct caller *c, struct attempt a)
{
    const char *name = a.name ? a.name : "";
    struct retry *r;
    unsigned count;
    LL_COUNT(c->retries, r, count);
    if (count == CALLER_RETRIES_MAX)
        retry_free(c, c->retries);
    r = mem_zalloc(sizeof *r + strlen(name) + 1);
    r->first = a;
    r->first.name = memcpy(r + 1, name, strlen(name) + 1);
    LL_APPEND(c->retries, r);
    return r;
}

struct retry *retry_begin(struct attempt a, uint64_t now_us)
{
    struct caller *c = caller_of(a.tid, now_us);
    retry_cancel(a.cause, a.tid);
    struct retry *r = retry_of(a, now_us);
    if (!r)
        r = retry_new(c, a);
    r->threads++;
    r->until_us = now_us + window_us(a);
    return r;
}

void retry_end(struct retry *r, uint64_t now_us)
{
    if (r && --r->threads)
        r->until_us = now_us + window_us(r->first);
    else if (r)
        retry_free(caller_find(r->first.tid), r);
}

void retry_cancel(enum retry_cause cause, int tid)
{
    struct caller *c = tid > 0 ? caller_find(tid) : NULL;
    struct retry *r = NULL;
    if (c)
        LL_SEARCH_SCALAR(c->retries, r, first.cause, cause);
    if (r)
        retry_free(c, r);
}

enum rgkv_err retry_take_failure(int tid, uint64_t dir, const char *name, uint64_t now_us)
{
    struct retry *r = retry_of((struct attempt){RETRY_LOOKUP_FAILED, tid, dir, name}, now_us);
    enum rgkv_err err = r ? r->err : RGKV_OK;
    retry_end(r, now_us);
    return err;
}

/* ---- an upgrade in place ---- */

/* Each cause has its own tags. Two of them save the start of the window. */
static void retry_archive(struct archive *a, struct retry *r, struct buf *name)
{
    ARCHIVE_NUMBER(a, 1, r->first.tid);
    if (r->first.cause == RETRY_WATCH) {
        archive_buf(a, 2, name);
        ARCHIVE_NUMBER(a, 3, r->until_us);
        ARCHIVE_NUMBER(a, 4, r->reached);
        return;
    }
    if (r->first.cause == RETRY_DIR_MOVED) {
        ARCHIVE_NUMBER(a, 2, r->moved.dir);
        ARCHIVE_NUMBER(a, 3, r->moved.replaces);
        ARCHIVE_NUMBER(a, 4, r->moved.failed);
        ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, r->moved.call);
    }
    uint64_t began_us = archive_number(a, r->first.cause == RETRY_DIR_MOVED ? 5 : 2, r->until_us - window_us(r->first));
    r->until_us = began_us + window_us(r->first);
}

static void retry_load(struct archive *a, enum retry_cause cause, uint64_t now_us)
{
    struct retry saved = {.first.cause = cause};
    struct buf name = {0};
    retry_archive(a, &saved, &name);
    saved.first.name = buf_string(&name);
    if (saved.until_us >= now_us) {
        struct retry *r = retry_begin(saved.first, now_us);
        r->until_us = saved.until_us;
        r->moved = saved.moved;
        r->reached = saved.reached;
    }
    buf_release(&name);
}

/* The threads that share a watch's retry end it one by one, so each has an entry. */
static void retry_save(struct archive *a, unsigned tag, struct retry *r)
{
    struct buf name = {0};
    buf_put(&name, bytes_str(r->first.name));
    for (unsigned i = r->first.cause == RETRY_WATCH ? r->threads : 1; i; i--)
        ARCHIVE_PART(a, tag, retry_archive, r, &name);
    buf_release(&name);
}

void retries_archive(struct archive *a, unsigned tag, enum retry_cause cause, uint64_t now_us)
{
    for (const struct caller *c = by_age; c && !archive_is_loading(a); c = c->next)
        for (struct retry *r = c->retries; r; r = r->next)
            if (r->first.cause == cause && now_us <= r->until_us)
                retry_save(a, tag, r);
    while (archive_has(a, tag))
        ARCHIVE_PART(a, tag, retry_load, cause, now_us);
}

void caller_killed_archive(struct archive *a, unsigned tag, uint64_t now_us)
{
    int tid = 0;
    for (const struct caller *c = by_age; c; c = c->next)
        tid = now_us < c->dying_until_us ? c->tid : tid;
    if (ARCHIVE_NUMBER(a, tag, tid) && archive_is_loading(a))
        caller_of(tid, now_us)->dying_until_us = now_us + CALLER_DYING_US;
}
