#include "fuse/shared/lock/refresh.h"

#include <unistd.h>

#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/lanes.h"
#include "fuse/shared/lock/takers.h"
#include "fuse/shared/open/read_rule.h"
#include "fuse/shared/open/refused_pages.h"

#define OPENED_BY_EXECVE 040 /* The kernel's __FMODE_EXEC, among the flags of an open. */

void refresh_pages(struct notifier *notifier, const struct inode *n)
{
    uint64_t last_id = 0;
    for (const struct handle *h = n->handles; h && n->locks.has_pages; h = h->node_next)
        if (!h->released && h->node_id != last_id) {
            notifier_drop_pages(notifier, h->node_id);
            last_id = h->node_id;
        }
}

/* The next lock of their programs visits the open files of this node again. NULL is fine. */
static void unsettle(const struct inode *n)
{
    for (struct handle *h = n ? n->handles : NULL; h; h = h->node_next)
        program_files_set(h, PROGRAM_UNRESOLVED, PROGRAM_UNRESOLVED);
}

static void note_pages(struct handle *h)
{
    h->fresh.pages_dropped = false;
    handle_note_paged(h);
}

/* A mapping through O_RDWR changes the pages that any descriptor has brought, without a request. */
void refresh_note_pages(struct handle *h)
{
    if (!h->node->locks.has_pages)
        unsettle(h->node);
    h->node->locks.has_pages = true;
    note_pages(h);
    for (struct handle *other = h->node->handles; other && handle_may_write(other); other = other->node_next)
        if (handle_is_rdwr(other) && !other->released && other->node_id == h->node_id)
            note_pages(other);
}

static bool may_be_dirtied(const struct inode *n, uint64_t id)
{
    for (const struct handle *h = n->handles; h && handle_may_write(h); h = h->node_next)
        if (handle_is_rdwr(h) && h->node_id == id)
            return true;
    return false;
}

/* The kernel writes no page of an id that it is truncating, so the lane could be waiting for this very call. */
void refresh_before_truncate(struct call *c, call_then *then)
{
    bool waits = c->node->locks.has_pages && !may_be_dirtied(c->node, c->node_id);
    struct notifier *lane = waits ? lane_notifier(c->m, c->node) : NULL;
    if (lane && kernel_write_other_pages(c->node, c->node_id))
        notifier_send(lane, c, then);
    else
        then(c, RGKV_OK, "");
}

void refresh_note_close(struct handle *h, int tid) { h->fresh.has_descriptor &= tid != h->users.opener; }

/* ---- the programs of an open file, with the ids of takers.h ---- */

static long opener_of(struct handle *h)
{
    long process = users_opener_process(&h->users);
    return process > 0 ? process : h->users.opener;
}

static long reader_of_file(struct handle *h)
{
    struct freshness *f = &h->fresh;
    if (!f->reader_process)
        f->reader_process = f->reader == h->users.opener ? opener_of(h) : task_process(f->reader);
    if (!f->reader_process)
        f->reader_process = f->reader;
    return f->reader_process;
}

static void note_reader(struct handle *h, int tid)
{
    if (h->fresh.reader == tid)
        return;
    h->fresh.reader = tid;
    h->fresh.reader_process = 0;
    program_files_set(h, PROGRAM_UNRESOLVED, PROGRAM_UNRESOLVED);
}

/* True if the handle's last reader must follow a lock after the lock `since`. A descriptor with O_RDWR that another
 * process has opened may stand for a lock of any process in between, as with `flock FILE COMMAND <>DATA`. */
static bool has_locked_since(struct handle *h, uint64_t since)
{
    const struct refresh_state *s = &h->m->shared->refresh;
    if (since >= s->locks)
        return false;
    long opener = opener_of(h), reader = reader_of_file(h);
    return h->fresh.locked_at > since || lock_takers_last(s->takers, opener) > since ||
           lock_takers_last(s->takers, reader) > since || (handle_is_rdwr(h) && reader != opener);
}

bool refresh_opener_uses_locks(struct handle *h)
{
    return lock_takers_last(h->m->shared->refresh.takers, opener_of(h));
}

static bool is_only_mapped(const struct handle *h)
{
    return h->version.paged && (!h->fresh.has_descriptor || h->flags & OPENED_BY_EXECVE);
}

/* ---- requests of the kernel ---- */

unsigned refresh_facts(struct handle *h, int tid, bool of_page)
{
    note_reader(h, tid);
    h->fresh.has_descriptor |= !of_page;
    if (!has_locked_since(h, of_page || h->version.paged ? h->fresh.pages_at : h->fresh.read_at))
        return 0;
    return READ_LOCKED | (is_only_mapped(h) ? READ_ONLY_MAPPED : 0);
}

struct kernel_checks *refresh_before_read(struct handle *h, int tid)
{
    struct kernel_checks *checks = NULL;
    if (h->version.paged && refresh_facts(h, tid, false) == READ_LOCKED && h->m->notifier)
        kernel_check(&checks, h, TIE_OWN, false);
    return checks;
}

/* A plain read leaves the pages of other readers alone. */
bool refresh_read_done(struct handle *h, bool of_page, uint64_t last_lock, const struct kv_attr *a, struct bytes head)
{
    h->fresh.read_at = last_lock;
    if (!of_page && !h->version.paged && version_has_other_readers(h))
        return false;
    h->fresh.pages_at = last_lock;
    return version_move_pages(h, a, head);
}

static bool is_stat_of(const struct call *c, const struct handle *h)
{
    return !h->released && h->node_id == c->node_id && !handle_may_write(h) && !(h->flags & OPENED_BY_EXECVE);
}

/* The kernel does not name the open file. A caller that has opened none has inherited one. */
void refresh_before_stat(const struct call *c, const struct kv_attr *a)
{
    bool has_opened = false;
    for (const struct handle *h = c->node->handles; h && !has_opened; h = h->node_next)
        has_opened = is_stat_of(c, h) && handle_used_by(h, call_user(c));
    for (struct handle *h = c->node->handles; h; h = h->node_next) {
        if (!is_stat_of(c, h) || (has_opened && !handle_used_by(h, call_user(c))))
            continue;
        note_reader(h, call_thread(c));
        if (h->version.paged || version_has_foreign_pages(h)) {
            if (has_locked_since(h, h->fresh.pages_at)) {
                h->fresh.has_descriptor = true;
                (void)version_move_pages(h, a, BYTES_EMPTY);
            }
        } else if (has_locked_since(h, h->fresh.read_at)) {
            version_renew(h);
        }
    }
}

/* ---- -o cache=S ---- */

static void drop_names(const struct mount *m, const struct inode *n)
{
    for (const struct name *name = n->names; name && name->parent; name = name->next) {
        struct notifier *notifier = lane_notifier(m, name->parent);
        notifier_drop_name(notifier, name->parent->id, name->text);
        for (const struct alias *a = name->parent->aliases; a; a = a->next)
            notifier_drop_name(notifier, a->id, name->text);
    }
}

/* The attributes of an open file are checked instead. Those of other nodes never wait in the kernel, and use the lane
 * that every lock awaits. Without them a name that a dead group's lane has yet to drop leads only to that group. */
static void drop_cached(struct inode *n, void *mount)
{
    struct notifier *notifier = ((struct mount *)mount)->notifier;
    drop_names(mount, n);
    if (n->handles && n->handles->fresh.buffered)
        return;
    notifier_drop_attributes(notifier, n->id);
    for (const struct alias *a = n->aliases; a; a = a->next)
        notifier_drop_attributes(notifier, a->id);
}

/* ---- the lock ---- */

/* A shell opens the file, and flock(1) locks it. */
static void note_takers(struct handle *holder, int tid)
{
    struct refresh_state *s = &holder->m->shared->refresh;
    holder->fresh.locked_at = ++s->locks;
    note_reader(holder, tid);
    lock_takers_note(&s->takers, reader_of_file(holder), s->locks);
    lock_takers_note(&s->takers, opener_of(holder), s->locks);
}

/* A value that was unfinished at its writer's unlock belongs to the next holder, on this mount as on another. */
static void publish_values(struct mount *m, int tid)
{
    for (struct handle *h = m->shared->dirty, *next; h; h = next) {
        next = h->dirty.next;
        if (h->pending.published && handle_has_pending(h) && !h->commit.failed && !handle_written_by(h, tid))
            commit_soon(h);
    }
}

static bool follows_last_lock(struct handle *h)
{
    const struct refresh_state *s = &h->m->shared->refresh;
    return !is_only_mapped(h) && (lock_takers_last(s->takers, opener_of(h)) == s->locks ||
                                  (h->fresh.reader && lock_takers_last(s->takers, reader_of_file(h)) == s->locks));
}

/* The kernel reports neither a fork nor a passed descriptor, and serves its pages without a request. So only the
 * program's descriptors show that it uses them. That search is slow, and is made only in the opener's session, or once
 * the opener has ended. As with a stat, a program that has opened this version itself has not inherited it. */
static bool may_have_inherited(struct handle *h, int tid)
{
    if (!tid || !opener_of(h) || is_only_mapped(h))
        return false;
    pid_t session = getsid((pid_t)opener_of(h)); /* 0 if its leader is in an outer pid namespace. */
    bool may = session < 0 || session == getsid(tid);
    for (struct handle *other = h->node->handles; other && may; other = other->node_next)
        may = other->released || other->node_id != h->node_id || !follows_last_lock(other);
    return may && handle_is_open_in(h, task_process(tid));
}

/* Such a file has no pages yet, and a read that waits for the other mount may keep one locked. */
static bool waits_to_be_mapped(const struct handle *h)
{
    return lock_file_is_mapped(h->node) && lock_file_delegation(h->m, h->node) == DELEGATION_MISSING;
}

/* Buffered files are last in the list. The kernel keeps their pages in step with this mount's own changes. */
static void check_paged(struct kernel_checks **checks, struct mount *m, int tid, bool from_cluster, enum file_tie tie)
{
    bool all = m->shared->refresh.checked_at != m->shared->refresh.cluster_locks;
    for (struct handle *h = m->shared->refresh.paged; h && (all || !h->fresh.buffered); h = h->fresh.next) {
        bool is_tied = tie == TIE_OWN    ? follows_last_lock(h)
                       : tie == TIE_NONE ? version_is_shared(h)
                                         : kernel_check_is_due(h, tie, from_cluster) && may_have_inherited(h, tid);
        if (!h->released && is_tied && !waits_to_be_mapped(h))
            kernel_check(checks, h, tie, from_cluster);
    }
}

static bool needs_size(const struct handle *h) { return kernel_uses_size(h) && !(h->flags & OPENED_BY_EXECVE); }

/* The mount learns of a mapping or a sendfile only by its first page, and the kernel ends both at the size that it has.
 * The pages of other programs stay in their version until this one reads. */
static bool may_get_pages(struct handle *h)
{
    return !h->released && needs_size(h) && (!h->fresh.prev || h->fresh.buffered) && !is_only_mapped(h) &&
           (version_is_shared(h) || !version_has_foreign_pages(h));
}

static void unsettle_unleased(struct mount *m)
{
    const uint64_t *inos;
    unsigned n;
    if (net_client_take_lease_losses(m->client, &inos, &n)) {
        for (unsigned i = 0; i < n; i++)
            unsettle(inode_of_file(&m->inodes, inos[i]));
        return;
    }
    for (struct program_link *link; (link = program_files_of(m->shared->refresh.programs, PROGRAM_SETTLED));)
        program_files_set(link->h, PROGRAM_UNRESOLVED, PROGRAM_UNRESOLVED);
}

static void resolve_programs(struct mount *m)
{
    for (struct program_link *link; (link = program_files_of(m->shared->refresh.programs, PROGRAM_UNRESOLVED));) {
        struct handle *h = link->h;
        program_files_set(h, opener_of(h), h->fresh.reader ? reader_of_file(h) : opener_of(h));
    }
}

/* These files of a program are visited once after each lock from the cluster, whoever took that. The settled
 * ones are left out from then on, so a lock costs as much as the files that have changed. */
static void check_unpaged(struct kernel_checks **checks, struct mount *m, long program, bool from_cluster)
{
    if (!lock_takers_catch_up(m->shared->refresh.takers, program, m->shared->refresh.cluster_locks))
        return;
    unsettle_unleased(m);
    resolve_programs(m);
    for (struct program_link *link = program_files_of(m->shared->refresh.programs, program), *next; link; link = next) {
        struct handle *h = link->h;
        next = link->next;
        m->stats.lock_visits++;
        if (!needs_size(h) || kernel_check_is_settled(h))
            program_files_set(h, PROGRAM_SETTLED, PROGRAM_SETTLED);
        else if (may_get_pages(h) && !waits_to_be_mapped(h))
            kernel_check(checks, h, TIE_OWN, from_cluster);
    }
}

/* The lock may stand for any mapped file that has no lock of its own. */
static void outdate_refused_pages(const struct handle *holder)
{
    const struct mount *m = holder->m;
    for (const struct handle *h = m->shared->refused_bytes ? m->shared->mapped : NULL; h; h = h->mapped_next)
        if (h->node == holder->node || lock_file_health(m, h->node) != LOCK_LEASED)
            refused_pages_follow_lock(h->node);
}

struct kernel_checks *refresh_after_lock(struct handle *holder, int tid, bool from_cluster)
{
    struct mount *m = holder->m;
    struct kernel_checks *checks = NULL;
    note_takers(holder, tid);
    publish_values(m, tid);
    if (from_cluster) {
        m->shared->refresh.cluster_locks++;
        outdate_refused_pages(holder);
        m->cache.stale_call = m->last_call;
        kernel_cache_take(&m->cache, &m->inodes, drop_cached, m);
    }
    kernel_check(&checks, holder, TIE_OWN, from_cluster);
    check_paged(&checks, m, tid, from_cluster, TIE_OWN);
    check_unpaged(&checks, m, reader_of_file(holder), from_cluster);
    check_unpaged(&checks, m, opener_of(holder), from_cluster);
    check_paged(&checks, m, tid, from_cluster, TIE_INHERITED);
    check_paged(&checks, m, tid, from_cluster, TIE_NONE);
    return kernel_checks_end(checks, m);
}
