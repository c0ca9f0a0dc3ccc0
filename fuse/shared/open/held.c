#include "fuse/shared/open/held.h"

#include <utlist.h>

#include "client/pin/pinner.h"
#include "fuse/shared/open/handle.h"
#include "net/net_driver.h"

#define CHECKS_MAX 256u /* In flight. */

struct check {
    bool in_flight;
    bool nameless;    /* Its request has KV_NAMELESS. */
    struct handle *h; /* NULL once the file is closed. */
};

struct held_files {
    struct mount *m;
    struct pinner *pinner;
    struct net_driver driver, check_driver; /* The ids of the second are indexes of `checks`. */
    struct handle *watched, *due;
    struct check checks[CHECKS_MAX];
    bool checking; /* The last poll has let the due checks begin. Later ones wait, so a short open costs nothing. */
};

/* ---- pins ---- */

static bool want(struct mount *m, const struct inode *n, uint64_t version)
{
    struct kv_request q = {.op = KV_PIN};
    struct key room;
    if (tree_address(n, &room, &q))
        return false;
    pinner_want(m->shared->held_files->pinner, (struct pin_target){n->ino, version}, q.key);
    return true;
}

bool held_pin(struct mount *m, const struct inode *n) { return want(m, n, 0); }

void held_unpin(struct mount *m, const struct inode *n)
{
    pinner_release(m->shared->held_files->pinner, (struct pin_target){.ino = n->ino});
}

bool held_nameless(struct mount *m, struct inode *n)
{
    if (!n->nameless && n->type == KV_FILE && n->ino && n->handles && !n->orphan)
        n->nameless = held_pin(m, n);
    return n->nameless;
}

bool held_retries(struct call *c, struct inode *n, const struct client_effect *e)
{
    return e->err == RGKV_NOT_FOUND && c->about && !c->asked_nameless && held_nameless(c->m, n);
}

bool held_retries_attr(struct call *c, const struct client_effect *e)
{
    return c->m->options->cache_s == 0 && held_retries(c, c->node, e);
}

void held_named(struct mount *m, struct inode *n)
{
    if (n->nameless)
        held_unpin(m, n);
    n->nameless = n->removed_here = false;
}

/* NULL: the open file needs no such version from the store. A writer can take the newest one until it has read. */
static const struct pin *version_needed(const struct handle *h, unsigned i)
{
    const struct pin *p = i ? &h->version.opened : &h->version.pin;
    return (!handle_may_write(h) || p->served) && pin_needs_store(p) ? p : NULL;
}

static void unpin_version(struct handle *h, unsigned i)
{
    if (h->held.pinned[i])
        pinner_release(h->m->shared->held_files->pinner, (struct pin_target){h->node->ino, h->held.pinned[i]});
    h->held.pinned[i] = 0;
}

static bool reads_version(const struct handle *h, uint64_t version)
{
    for (unsigned i = 0; i < HELD_VERSIONS; i++)
        if (version_needed(h, i) && version_needed(h, i)->version == version)
            return true;
    return false;
}

static void unpin_unused(struct handle *h)
{
    for (unsigned i = 0; i < HELD_VERSIONS; i++)
        if (!reads_version(h, h->held.pinned[i]))
            unpin_version(h, i);
}

/* Moves an idle reader past changes in place. The store frees the overwritten bytes after a minute, and a later
 * replacement would otherwise leave the reader without a version. */
static void follow_changes(struct handle *h, const struct kv_attr *newest)
{
    struct pin *pins[HELD_VERSIONS] = {&h->version.pin, &h->version.opened};
    for (unsigned i = 0; i < HELD_VERSIONS && newest->size > VALUE_INLINE_BYTES; i++) {
        struct pin *p = pins[i];
        if (version_needed(h, i) && !p->renew && newest->base > p->version &&
            !pin_replaced(p, &h->node->lineage, newest))
            pin_continue(p, newest, 0, BYTES_EMPTY);
    }
    heads_update(h);
}

/* `newest` is NULL if the file is gone. */
static void pin_replaced_versions(struct handle *h, const struct kv_attr *newest)
{
    uint64_t *pinned = h->held.pinned;
    if (newest)
        follow_changes(h, newest);
    unpin_unused(h);
    for (unsigned i = 0; i < HELD_VERSIONS; i++) {
        const struct pin *p = version_needed(h, i);
        if (!p || p->version == pinned[0] || p->version == pinned[1])
            continue;
        bool replaced = !newest || newest->base > p->version;
        if (replaced && want(h->m, h->node, p->version))
            pinned[pinned[0] != 0] = p->version;
    }
}

/* ---- checks ---- */

static void make_due(struct handle *h)
{
    if (!h->held.due_prev)
        DL_APPEND2(h->m->shared->held_files->due, h, held.due_prev, held.due_next);
}

static void make_undue(struct handle *h)
{
    if (h->held.due_prev)
        DL_DELETE2(h->m->shared->held_files->due, h, held.due_prev, held.due_next);
    h->held.due_prev = NULL;
}

static void check_send(struct held_files *f, struct check *c)
{
    const struct inode *n = c->h->node;
    struct kv_request q = {.op = KV_STAT, .flags = n->nameless ? KV_NAMELESS : 0};
    struct key room;
    c->nameless = n->nameless;
    c->in_flight = n->ino && !n->orphan && !tree_address(n, &room, &q);
    c->h->held.check = c->in_flight ? c : NULL;
    if (c->in_flight)
        net_driver_submit(&f->check_driver, (uint64_t)(c - f->checks), &q, PINNER_TIMEOUT_US);
}

static void checked(void *arg, uint64_t id, const struct client_effect *e)
{
    struct held_files *f = arg;
    struct check *c = &f->checks[id];
    c->in_flight = false;
    if (!c->h)
        return;
    c->h->held.check = NULL;
    if (e->err == RGKV_NOT_FOUND && !c->nameless && held_nameless(f->m, c->h->node)) {
        make_due(c->h);
        f->checking = true;
    } else if (!e->err || e->err == RGKV_NOT_FOUND) {
        pin_replaced_versions(c->h, e->err ? NULL : &e->reply->attr);
    } else {
        make_due(c->h);
        f->checking = false;
    }
}

/* A check in flight may be older than the change that has made the file due again, so it is replaced. */
static bool checks_begin(void *arg)
{
    struct held_files *f = arg;
    bool any = false;
    for (struct check *c = f->checks; f->checking && f->due && c < f->checks + CHECKS_MAX; c++) {
        if (c->in_flight)
            continue;
        c->h = f->due;
        make_undue(c->h);
        if (c->h->held.check)
            c->h->held.check->h = NULL;
        check_send(f, c);
        any = true;
    }
    f->checking &= f->due != NULL;
    return any;
}

/* ---- open files ---- */

void held_update(struct handle *h)
{
    struct held_files *f = h->m->shared->held_files;
    bool watch = handle_may_write(h), moved = !h->held.prev;
    heads_update(h);
    for (unsigned i = 0; i < HELD_VERSIONS; i++) {
        const struct pin *p = version_needed(h, i);
        watch |= p != NULL;
        moved |= p && p->version != h->held.checked[i];
        h->held.checked[i] = p ? p->version : 0;
    }
    unpin_unused(h);
    if (!watch || !moved)
        return;
    if (!h->held.prev)
        DL_APPEND2(f->watched, h, held.prev, held.next);
    make_due(h);
    pinner_set_polling(f->pinner, true);
}

void held_release(struct handle *h)
{
    struct held_files *f = h->m->shared->held_files;
    for (unsigned i = 0; i < HELD_VERSIONS; i++)
        unpin_version(h, i);
    if (!h->node->handles)
        held_named(h->m, h->node);
    if (h->held.check)
        h->held.check->h = NULL;
    make_undue(h);
    if (h->held.prev)
        DL_DELETE2(f->watched, h, held.prev, held.next);
    pinner_set_polling(f->pinner, f->watched != NULL);
}

/* ---- the pinner on the loop ---- */

static void report_full(struct mount *m)
{
    mount_record(m, "keep", ENOSPC,
                 "too many removed or replaced files are open, so the "
                 "cluster keeps a further one only for a minute");
}

static void replied(void *arg, uint64_t id, const struct client_effect *e)
{
    struct held_files *f = arg;
    struct pinner_news news = pinner_replied(f->pinner, id, e);
    if (news.full)
        report_full(f->m);
    for (struct handle *h = news.slots.len ? f->watched : NULL; h; h = h->held.next)
        if (pinner_may_have_changed(news.slots, h->node->ino))
            make_due(h);
    f->checking |= news.polled;
}

static bool take_turn(void *arg)
{
    struct held_files *f = arg;
    bool any = false;
    for (struct pinner_request r; pinner_next(f->pinner, mount_boot_us(), &r); any = true)
        net_driver_submit(&f->driver, r.id, &r.kv, PINNER_TIMEOUT_US);
    return any;
}

static uint64_t deadline_us(void *arg) { return pinner_deadline_us(((struct held_files *)arg)->pinner); }

void held_start(struct mount *m)
{
    static const struct net_driver_hooks hooks = {.turn = take_turn, .replied = replied, .deadline_us = deadline_us};
    static const struct net_driver_hooks check_hooks = {.turn = checks_begin, .replied = checked};
    struct held_files *f = m->shared->held_files = mem_zalloc(sizeof *f);
    f->m = m;
    f->pinner = pinner_new(net_client_engine(m->client));
    net_client_drive(m->client, &f->driver, &hooks, f);
    net_client_drive(m->client, &f->check_driver, &check_hooks, f);
}

void held_stop(struct mount *m) { pinner_stop(m->shared->held_files->pinner); }
bool held_has_stopped(const struct mount *m) { return pinner_is_idle(m->shared->held_files->pinner); }

void held_free(struct mount *m)
{
    pinner_free(m->shared->held_files->pinner);
    mem_free(m->shared->held_files);
}

/* ---- upgrades in place ---- */

void held_archive(struct archive *a, unsigned tag, struct handle *h)
{
    for (unsigned i = 0; i < HELD_VERSIONS; i++)
        ARCHIVE_NUMBER(a, tag + i, h->held.pinned[i]);
}

void held_files_archive(struct archive *a, unsigned tag, struct mount *m)
{
    if (!pinner_is_idle(m->shared->held_files->pinner) || archive_has(a, tag))
        ARCHIVE_PART(a, tag, pinner_archive, m->shared->held_files->pinner);
}
