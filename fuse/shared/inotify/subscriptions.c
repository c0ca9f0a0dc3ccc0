#include "fuse/shared/inotify/subscriptions.h"

#include "fuse/core/call/call.h"
#include "fuse/shared/inotify/gap.h"
#include "fuse/shared/inotify/script.h"
#include "net/net_watch.h"

#define START_WAIT_US 1000000u

/* The values are saved. A scan that finds the watch again restarts a subscription that has failed. */
enum phase { PHASE_STARTING = 1, PHASE_RUNNING, PHASE_FAILED, PHASE_GONE };
/* What watchers get for the time in which the subscription did not run. */
enum catch_up { CATCH_UP_NONE, CATCH_UP_IF_CHANGED, CATCH_UP_ALWAYS };

struct subscription {
    struct subscriptions *all;
    uint64_t ino;
    enum kv_type type;
    enum phase phase;
    enum catch_up catch_up;
    int64_t gap_from_ns; /* Not 0: the directory is checked for changes since then, once the subscription runs. */
    uint64_t watch_id;
    uint64_t started_us, seen_us;
    UT_hash_handle hh;
};

struct subscriptions {
    struct mount *m;
    struct subscription *by_ino;
    struct steps queue;
    struct replay *replay;
    bool overflowed;            /* Some have CATCH_UP_ALWAYS because the queue was full. */
    bool told_refusal;          /* .ctrl/error has said why no subscription is possible. */
    bool gap_recorded;          /* .ctrl/error has said that a watch was found late. */
    enum rgkv_err recorded_err; /* The last failure in .ctrl/error. */
    struct subscription_hooks hooks;
};

static struct subscription *find(const struct subscriptions *all, uint64_t ino)
{
    struct subscription *s;
    HASH_FIND(hh, all->by_ino, &ino, sizeof ino, s);
    return s;
}

static struct subscription *add(struct subscriptions *all, uint64_t ino, enum kv_type type)
{
    struct subscription *s = mem_alloc(sizeof *s);
    *s = (struct subscription){.all = all, .ino = ino, .type = type, .phase = PHASE_FAILED};
    s->seen_us = mount_now_us(all->m);
    HASH_ADD(hh, all->by_ino, ino, sizeof s->ino, s);
    return s;
}

/* ---- the store's watches ---- */

static void reported(void *arg, const struct watch_report *r);

static void start(struct subscription *s, struct bytes key)
{
    struct mount *m = s->all->m;
    struct watch_spec spec = {.scope = s->type == KV_DIR ? WATCH_CHILDREN : WATCH_FILE,
                              .ino = s->ino,
                              .key = s->type == KV_DIR ? BYTES_EMPTY : key,
                              .root = script_stored_number(&m->inodes, m->inodes.root)};
    s->phase = PHASE_STARTING;
    s->started_us = mount_now_us(m);
    s->watch_id = net_watch_start(m->client, &spec, reported, s);
}

static void start_for_node(struct subscription *s, enum catch_up catch_up)
{
    const struct inode *n = script_node(&s->all->m->inodes, s->ino);
    struct kv_request address = {.op = KV_STAT};
    struct key room;
    s->catch_up = MAX(s->catch_up, catch_up);
    if (n && !tree_address(n, &room, &address))
        start(s, address.key);
}

static void catch_up(struct subscription *s)
{
    if (s->catch_up == CATCH_UP_ALWAYS || (s->catch_up == CATCH_UP_IF_CHANGED && s->type == KV_FILE))
        steps_add_touch(&s->all->queue, (struct watch_file){s->ino, s->type}, s->catch_up == CATCH_UP_IF_CHANGED);
    s->catch_up = CATCH_UP_NONE;
}

static void changed_in_gap(void *arg, uint64_t ino)
{
    struct subscriptions *all = arg;
    if (!find(all, ino))
        return;
    if (!all->gap_recorded)
        replay_record(all->m, 0, "a directory has changed before the mount found its new watch, which gets IN_ATTRIB");
    all->gap_recorded = true;
    steps_add_touch(&all->queue, (struct watch_file){ino, KV_DIR}, false);
    replay_run(all->replay);
}

static void check_gap(struct subscription *s)
{
    struct inode *dir = s->gap_from_ns ? script_node(&s->all->m->inodes, s->ino) : NULL;
    if (dir && !s->all->m->stopping)
        gap_check(s->all->m, dir, s->gap_from_ns, changed_in_gap, s->all, s->ino);
    s->gap_from_ns = 0;
}

static void take_event(struct subscription *s, const struct watch_event *e)
{
    if (steps_add_event(&s->all->queue, e))
        return;
    if (!s->all->overflowed)
        replay_record(s->all->m, EOVERFLOW,
                      "changes came faster than they could be reported; watchers get one event for them all");
    s->all->overflowed = true;
    s->catch_up = CATCH_UP_ALWAYS;
}

static void take_end(struct subscription *s, const struct watch_report *r)
{
    s->watch_id = 0;
    s->phase = r->end == WATCH_END_GONE ? PHASE_GONE : PHASE_FAILED;
    if (r->end == WATCH_END_FAILED && r->err != RGKV_NOT_FOUND && r->err != s->all->recorded_err) {
        s->all->recorded_err = r->err;
        replay_record(s->all->m, rgkv_err_errno(r->err), *r->why ? r->why : rgkv_err_sentence(r->err));
    }
    if (r->end == WATCH_END_LOST)
        replay_record(s->all->m, EOVERFLOW,
                      "the cluster no longer has the list of recent changes, because of a recovery or because this "
                      "mount fell behind; watchers get one event for them all");
    if (r->end == WATCH_END_LOST || r->end == WATCH_END_MOVED)
        start_for_node(s, r->end == WATCH_END_LOST ? CATCH_UP_ALWAYS : CATCH_UP_IF_CHANGED);
}

static void reported(void *arg, const struct watch_report *r)
{
    struct subscription *s = arg;
    switch (r->kind) {
    case WATCH_STARTED:
        s->phase = PHASE_RUNNING;
        catch_up(s);
        check_gap(s);
        break;
    case WATCH_EVENT:
        take_event(s, r->event);
        break;
    case WATCH_ENDED:
        take_end(s, r);
        break;
    }
    if (r->kind != WATCH_EVENT)
        s->all->hooks.settled(s->all->hooks.arg, s->ino);
    replay_run(s->all->replay);
}

static bool is_watched(void *arg, uint64_t ino) { return find(arg, ino) != NULL; }

static void drained(void *arg)
{
    struct subscriptions *all = arg;
    for (struct subscription *s = all->overflowed ? all->by_ino : NULL; s; s = s->hh.next)
        if (s->phase == PHASE_RUNNING)
            catch_up(s);
    all->overflowed = false;
}

static void write_ended(void *arg)
{
    const struct subscriptions *all = arg;
    all->hooks.write_ended(all->hooks.arg);
}

/* ---- the watches of programs ---- */

bool subscriptions_are_possible(const struct mount *m) { return !m->options->read_only && !m->stopping; }

static void tell_refusal(struct subscriptions *all)
{
    if (all->told_refusal || all->m->stopping)
        return;
    all->told_refusal = true;
    replay_record(all->m, EROFS, "a mount with -o ro cannot report other mounts' changes; use a read-only bind mount");
}

bool subscriptions_expect(struct subscriptions *all, struct watch_file file, struct bytes key)
{
    struct subscription *s = find(all, file.ino);
    if (!s)
        s = add(all, file.ino, file.type);
    s->seen_us = mount_now_us(all->m);
    if (s->phase == PHASE_FAILED || s->phase == PHASE_GONE)
        start(s, key);
    return s->phase == PHASE_STARTING && s->seen_us < s->started_us + START_WAIT_US;
}

bool subscriptions_confirm(struct subscriptions *all, const struct inode *n)
{
    if (!n->ino)
        return false;
    uint64_t ino = script_stored_number(&all->m->inodes, n);
    struct subscription *s = find(all, ino);
    if (!s)
        s = add(all, ino, n->type);
    s->seen_us = mount_now_us(all->m);
    if (!subscriptions_are_possible(all->m)) {
        tell_refusal(all);
        return false;
    }
    if (s->phase != PHASE_FAILED)
        return false;
    start_for_node(s, CATCH_UP_IF_CHANGED);
    return true;
}

void subscriptions_note_gap(struct subscriptions *all, const struct inode *n, int64_t from_ns)
{
    struct subscription *s = find(all, script_stored_number(&all->m->inodes, n));
    if (s && !s->gap_from_ns) /* An earlier start may have failed. */
        s->gap_from_ns = from_ns;
}

bool subscriptions_have_older(const struct subscriptions *all, uint64_t time_us)
{
    const struct subscription *s = all->by_ino;
    while (s && s->seen_us >= time_us)
        s = s->hh.next;
    return s != NULL;
}

static void remove_one(struct subscriptions *all, struct subscription *s)
{
    HASH_DELETE(hh, all->by_ino, s);
    mem_free(s);
}

void subscriptions_drop_older(struct subscriptions *all, uint64_t time_us)
{
    struct subscription *s, *next;
    HASH_ITER(hh, all->by_ino, s, next) {
        if (s->seen_us >= time_us)
            continue;
        net_watch_stop(all->m->client, s->watch_id);
        remove_one(all, s);
    }
    if (all->by_ino)
        return;
    steps_release(&all->queue);
    replay_end_helper(all->replay);
}

/* ---- start and end ---- */

struct subscriptions *subscriptions_new(struct mount *m, const struct subscription_hooks *hooks)
{
    struct subscriptions *all = mem_alloc(sizeof *all);
    *all = (struct subscriptions){.m = m, .hooks = *hooks};
    all->replay = replay_new(m, &all->queue, &(struct replay_hooks){is_watched, drained, write_ended, all});
    return all;
}

struct replay *subscriptions_replay(const struct subscriptions *all) { return all->replay; }

void subscriptions_free(struct subscriptions *all)
{
    struct subscription *s, *next;
    HASH_ITER(hh, all->by_ino, s, next)
        remove_one(all, s);
    replay_free(all->replay);
    steps_release(&all->queue);
    mem_free(all);
}

static void subscription_archive(struct archive *a, struct subscriptions *all, struct subscription *s)
{
    uint64_t ino = archive_number(a, 1, s ? s->ino : 0);
    if (!s)
        s = add(all, ino, 0);
    ARCHIVE_NUMBER(a, 2, s->type);
    ARCHIVE_NUMBER(a, 3, s->phase);
    ARCHIVE_NUMBER(a, 4, s->catch_up);
    ARCHIVE_NUMBER(a, 5, s->watch_id);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, s->gap_from_ns);
    if (archive_is_loading(a) && s->watch_id)
        archive_check(a, net_watch_attach(all->m->client, s->watch_id, reported, s), "a watch is missing");
}

void subscriptions_archive(struct archive *a, struct subscriptions *all)
{
    for (struct subscription *s = all->by_ino; s; s = s->hh.next)
        ARCHIVE_PART(a, 1, subscription_archive, all, s);
    while (archive_has(a, 1))
        ARCHIVE_PART(a, 1, subscription_archive, all, NULL);
    if (all->queue.list || archive_has(a, 2))
        ARCHIVE_PART(a, 2, steps_archive, &all->queue);
    ARCHIVE_NUMBER(a, 3, all->overflowed);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, all->gap_recorded);
}
