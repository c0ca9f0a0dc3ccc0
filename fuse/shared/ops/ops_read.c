/* read: gathers the facts, lets read_rule.h choose the version, and fetches its bytes. lseek finds its version as a
 * read of no bytes, so that a program gets the holes of the version that it reads. */
#include "client/cache/caching.h"
#include "fuse/core/caller/proc.h"
#include "fuse/shared/lock/driver.h"
#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/lanes.h"
#include "fuse/shared/lock/map_lock.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/lock/report.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/kept_pages.h"
#include "fuse/shared/open/lineage.h"
#include "fuse/shared/open/mapping.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/read_rule.h"
#include "fuse/shared/open/refused_pages.h"
#include "fuse/shared/open/seek.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/shared/open/unfinished.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/ops/ops_uring.h"

struct read_call {
    struct call call; /* node: the file */
    struct handle *h;
    uint64_t offset;
    uint32_t size;
    bool of_page;    /* the kernel reads for its page cache */
    bool direct;     /* O_DIRECT */
    bool sequential; /* prefetching is worthwhile */
    bool first_page; /* the kernel has requested no page through the handle before */
    bool overtaken;  /* a reply to this read was older than what the mount knew by then */
    bool had_pages;  /* the kernel had pages of the node id's version; set only with `last_lock` */
    enum read_choice choice;
    uint64_t last_lock; /* the mount's, if the read follows a lock; else 0 */
    struct seek seek;   /* `whence` is 0 unless the call is an lseek */
};

static void read_release(struct call *call)
{
    struct read_call *c = (struct read_call *)call;
    held_update(c->h);
    if (!c->of_page && !c->seek.whence)
        ops_uring_read_ended(c->h);
    handle_unref(c->h);
}

static enum answer copies(const struct read_call *c)
{
    return c->of_page ? ANSWER_YES : task_call(call_thread(&c->call)).copies;
}

static void seek_in_version(struct read_call *c);

static void reply_with_refused_pages(struct read_call *c, struct bytes stored)
{
    struct buf data = {0};
    buf_put(&data, stored);
    if (refused_pages_read(&c->call, c->h->version.pin.version, c->offset, &data))
        call_reply_data(&c->call, buf_bytes(&data));
    else
        call_refuse_errno(&c->call, EIO, "a change through a mapping is lost: more than 64 MiB of pages were refused");
    buf_release(&data);
}

static void reply(struct read_call *c, struct bytes data)
{
    struct pin *p = &c->h->version.pin;
    if (c->seek.whence) {
        seek_in_version(c);
        return;
    }
    data.len = MIN(data.len, c->size);
    pin_gave(p, c->offset, data.len, data.len || !c->offset ? ANSWER_UNKNOWN : copies(c));
    p->awaits_end = data.len && data.len < c->size;
    p->used_us = mount_now_us(c->call.m);
    if (c->of_page)
        kept_pages_read(c->h);
    if (c->first_page && p->set)
        c->h->fresh.seen = (struct file_state){p->version, p->size, p->ctime_ns};
    if (c->of_page)
        mapping_note_read(c->h, c->offset, c->size, data);
    c->call.m->stats.read_bytes += data.len;
    if (c->of_page && c->h->node->refused && version_is_shared(c->h))
        reply_with_refused_pages(c, data);
    else
        call_reply_data(&c->call, data);
}

static void reply_error(struct call *c, enum rgkv_err err, const char *why)
{
    if (err == RGKV_FENCED)
        lock_report_refused_read(c);
    else
        call_reply_err(c, err, why);
}

/* ---- the pinned version ---- */

static void read_newest(struct read_call *c);
static void fetch_pinned(struct read_call *c);

static void pinned_done(struct call *call, const struct client_effect *e)
{
    struct read_call *c = (struct read_call *)call;
    struct pin *p = &c->h->version.pin;
    if (!e->err) {
        reply(c, e->reply->data);
    } else if (held_retries(call, c->h->node, e)) {
        fetch_pinned(c);
    } else if (e->err == RGKV_STALE && !p->served) { /* the version expired before the first read */
        pin_drop(p);
        c->choice = READ_NEWEST;
        read_newest(c);
    } else {
        reply_error(call, e->err, e->why);
    }
}

static uint32_t pinned_length(const struct read_call *c)
{
    return (uint32_t)MIN(c->size, c->h->version.pin.size - MIN(c->offset, c->h->version.pin.size));
}

static void fetch_pinned(struct read_call *c)
{
    struct kv_request q = {.op = KV_GET,
                           .flags = KV_IF_VERSION,
                           .version = c->h->version.pin.version,
                           .offset = c->offset,
                           .length = pinned_length(c),
                           .hints.file_bytes = c->h->version.pin.size};
    call_ask_node(&c->call, c->h->node, &q, pinned_done);
}

static void prefetched(struct call *call, enum rgkv_err err, struct bytes data)
{
    struct read_call *c = (struct read_call *)call;
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, rgkv_err_sentence(err));
    else if (err)
        fetch_pinned(c);
    else
        reply(c, data);
}

static void read_pinned(struct read_call *c)
{
    struct bytes data;
    if (pin_cached(&c->h->version.pin, c->offset, c->size, &data))
        reply(c, data);
    else if (c->sequential)
        ahead_read(&c->h->ahead, &c->call, &c->h->version.pin, c->offset, pinned_length(c), prefetched);
    else
        fetch_pinned(c);
}

/* ---- the newest version ---- */

/* A read of a page cannot wait until the kernel has dropped the old ones. */
static void follow_lock(struct read_call *c, const struct kv_attr *a, struct bytes head)
{
    struct notifier *notifier = lane_notifier(c->call.m, c->h->node);
    if (refresh_read_done(c->h, c->of_page, c->last_lock, a, head) && c->had_pages && notifier) {
        notifier_drop_pages(notifier, c->h->node_id);
        notifier_send(notifier, NULL, NULL);
    }
}

/* `data` begins at `from`. */
static void use_newest(struct read_call *c, const struct kv_attr *a, uint64_t from, struct bytes data)
{
    struct pin *p = &c->h->version.pin;
    bool stays = c->choice == READ_FOLLOW && p->set && pin_replaced(p, &c->h->node->lineage, a);
    if (c->last_lock && !stays)
        follow_lock(c, a, from ? BYTES_EMPTY : data);
    if (p->set && !pin_replaced(p, &c->h->node->lineage, a)) {
        pin_continue(p, a, from, data);
    } else if (stays) {
        p->renew = false;
        p->outdated |= a->version > p->version;
        read_pinned(c);
        return;
    } else {
        if (!p->renew || version_has_foreign_pages(c->h))
            version_save(c->h);
        c->h->version.paged &= c->of_page || c->last_lock; /* The pages follow at the program's next fstat. */
        pin_take(p, a, from, data, 0);
    }
    reply(c, bytes_from(data, MIN(data.len, c->offset - from)));
}

/* True if the local node may serve this read of the newest version (P150). A local reply can arrive after a reply with
 * a newer version. Reads for the page cache, reads after a lock, lseek and repeated reads therefore use the leader. */
static bool may_be_overtaken(const struct read_call *c)
{
    return !c->overtaken && !c->of_page && !c->last_lock && !c->seek.whence;
}

/* Handles a reply whose version is older than one that the mount has seen meanwhile. Its bytes were current at some
 * time during the call. If only this mount's writes in place came later, the bytes are returned, but the inode and the
 * pin are not set back. Otherwise the read is repeated, so that it is not older than what fstat has shown. */
static void use_overtaken(struct read_call *c, const struct kv_reply *r)
{
    const struct inode *n = c->h->node;
    const struct pin *p = &c->h->version.pin;
    const uint64_t from = pin_range(c->offset, c->size).offset;
    c->overtaken = true;
    if (n->last.version != n->lineage.to || !lineage_outdates(&n->lineage, r->attr.version))
        read_newest(c);
    else if (p->set && p->version > r->attr.version)
        reply(c, bytes_from(r->data, MIN(r->data.len, c->offset - from)));
    else
        use_newest(c, &r->attr, from, r->data);
}

static void newest_done(struct call *call, const struct client_effect *e)
{
    struct read_call *c = (struct read_call *)call;
    if (held_retries(call, c->h->node, e)) {
        read_newest(c);
    } else if (e->err == RGKV_NOT_FOUND && c->h->version.pin.set) { /* the file is gone: its reader keeps its version */
        read_pinned(c);
    } else if (e->err) {
        reply_error(call, e->err, e->why);
    } else if (may_be_overtaken(c) && e->reply->attr.version < c->h->node->last.version) {
        use_overtaken(c, e->reply);
    } else {
        attr_seen(call->m, c->h->node, &e->reply->attr);
        use_newest(c, &e->reply->attr, pin_range(c->offset, c->size).offset, e->reply->data);
    }
}

static void read_newest(struct read_call *c)
{
    struct kv_range range = pin_range(c->offset, c->size);
    struct kv_request q = {.op = KV_GET, .offset = range.offset, .length = range.len};
    q.hints.may_be_overtaken = may_be_overtaken(c);
    if (c->h->node->orphan) {
        pin_drop(&c->h->version.pin);
        reply(c, orphan_read(c->h->node, c->offset, c->size));
    } else {
        call_ask_node(&c->call, c->h->node, &q, newest_done);
    }
}

/* ---- the pinned version, with its later changes ---- */

static void read_following(struct read_call *c);

/* Returns the end of the range on which the call's result depends. */
static uint64_t end_of(const struct read_call *c) { return c->seek.whence ? UINT64_MAX : c->offset + c->size; }

static void following_checked(struct call *call, const struct client_effect *e)
{
    struct read_call *c = (struct read_call *)call;
    struct pin *p = &c->h->version.pin;
    if (held_retries(call, c->h->node, e) || (!p->set && e->err != RGKV_CANCELLED)) {
        read_following(c);
    } else if (e->err == RGKV_NOT_FOUND) { /* the file is gone: its reader keeps its version */
        read_pinned(c);
    } else if (e->err) {
        reply_error(call, e->err, e->why);
    } else if (pin_replaced(p, &c->h->node->lineage, &e->reply->attr)) {
        p->outdated |= e->reply->attr.version > p->version;
        read_pinned(c);
    } else if (pin_lags(p, &e->reply->attr, end_of(c))) {
        read_newest(c);
    } else {
        read_pinned(c);
    }
}

/* True if a read lease proves that the pinned version is still right for this read. That saves a turn of the loop. */
static bool is_leased(const struct read_call *c)
{
    const struct inode *n = c->h->node;
    const struct pin *p = &c->h->version.pin;
    return n->last.version >= p->version && !pin_lags(p, &n->last, end_of(c)) &&
           client_attr_leased_until_us(net_client_engine(c->call.m->client), n->ino, n->last.version) > mount_boot_us();
}

/* Reads the pinned version, including its later appends and changes in place. The function first checks the attributes,
 * which a read lease provides without a request. The pin moves only if it must, so that the prefetched blocks of a
 * growing file stay valid. */
static void read_following(struct read_call *c)
{
    const struct pin *p = &c->h->version.pin;
    if (!p->set || p->renew || c->last_lock || (c->offset >= p->size && !p->outdated))
        read_newest(c);
    else if (p->outdated || is_leased(c))
        read_pinned(c);
    else
        call_ask_node(&c->call, c->h->node, &(struct kv_request){.op = KV_STAT}, following_checked);
}

/* ---- the choice ---- */

/* True if another program's fstat has given the kernel the size of a newer value. sendfile ends at that size. */
static bool is_resized_in_kernel(const struct handle *h)
{
    const struct pin *p = version_of_pages(&h->version);
    struct inode *n = h->node;
    return p->set && p->size != n->last.size && *inode_kernel_size(n, h->node_id) == n->last.size;
}

static unsigned facts_of(struct read_call *c)
{
    struct handle *h = c->h;
    const struct inode *n = h->node;
    const struct pin *p = &h->version.pin;
    if (c->of_page && !p->served && is_resized_in_kernel(h))
        version_renew(h);
    h->version.reader = call_thread(&c->call);
    unsigned facts = refresh_facts(h, call_thread(&c->call), c->of_page);
    c->last_lock = facts & READ_LOCKED ? h->m->shared->refresh.locks : 0;
    c->had_pages = c->last_lock && (h->version.paged || version_has_foreign_pages(h));
    bool paged = version_pin_pages(h, c->of_page);
    facts |= pin_facts(p, c->offset, mount_now_us(h->m));
    if (!p->set)
        return facts;
    if (paged && c->of_page)
        facts |= READ_PAGED;
    if (p->renew && version_has_foreign_pages(h))
        facts |= READ_FOREIGN_PAGES;
    if (n->lineage.replaced > p->version)
        facts |= READ_REPLACED_HERE;
    if ((c->of_page || h->m->options->reexport) && !paged && p->version != n->last.version)
        facts |= READ_SHARED_PAGES_OUTDATED;
    if (facts & READ_END_SEEN && believe(CALLER_COPIES_AT_LATER_END, copies(c)))
        facts &= ~(unsigned)READ_END_SEEN;
    return facts;
}

static void read_begin(struct call *call, enum rgkv_err err, const char *why);

/* True if the read waits for the writer of a hidden value. A read that fills a page of the kernel must not wait,
 * because the writer may need that page. */
static bool follows_writer(const struct read_call *c) { return c->choice == READ_NEWEST && !c->of_page; }

static void read_settled(struct call *call, enum rgkv_err err, const char *why)
{
    struct read_call *c = (struct read_call *)call;
    if (err || lock_file_health(call->m, c->h->node) == LOCK_LOST) {
        reply_error(call, err ? err : RGKV_FENCED, why);
        return;
    }
    struct kernel_checks *checks = c->of_page ? NULL : refresh_before_read(c->h, call_thread(call));
    if (checks) {
        kernel_checks_await(checks, call, read_settled);
        return;
    }
    c->choice = read_rule(facts_of(c));
    if (follows_writer(c) && unfinished_awaits_writer(call, read_begin))
        return;
    c->sequential = !c->seek.whence && ahead_serves(&c->h->ahead, call->m, &c->h->version.pin, c->offset, c->size);
    if (c->choice == READ_FOLLOW && !c->h->node->orphan)
        read_following(c);
    else
        read_newest(c);
}

/* A descriptor that has written reads the newest version, as it does after a commit. */
static void read_beside_writes(struct read_call *c)
{
    pin_drop(&c->h->version.pin);
    read_settled(&c->call, RGKV_OK, "");
}

/* Writes that the reader must see are committed first: those of other descriptors, then its own. */
static void read_begin(struct call *call, enum rgkv_err err, const char *why)
{
    struct read_call *c = (struct read_call *)call;
    unfinished_publish_for_read(call, c->of_page ? c->h->node_id : 0);
    struct handle *other = handle_shared(c->h, call);
    if (err == RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else if (other)
        commit_settle(other, call, read_begin);
    else if (c->direct && direct_read_passes(c->h, c->offset, c->size))
        read_beside_writes(c);
    else
        commit_own(c->h, call, read_settled);
}

/* ---- lseek: only SEEK_DATA and SEEK_HOLE come here ---- */

/* A version that the store no longer has counts as having no holes. */
static void extent_done(struct call *call, const struct client_effect *e)
{
    struct read_call *c = (struct read_call *)call;
    const struct seek *s = &c->seek;
    if (held_retries(call, c->h->node, e))
        read_begin(call, RGKV_OK, "");
    else if (e->err == RGKV_STALE || e->err == RGKV_NOT_FOUND)
        seek_reply_dense(call, s);
    else if (e->err)
        reply_error(call, e->err, e->why);
    else
        seek_reply_extent(call, s, e->reply->data);
}

/* The kernel does not send the changed pages of a mapping before it seeks, and they may lie in a hole. */
static void seek_in_version(struct read_call *c)
{
    struct inode *n = c->h->node;
    struct pin *p = &c->h->version.pin;
    struct kv_request q = {.op = KV_GET,
                           .flags = KV_IF_VERSION | KV_EXTENT,
                           .version = p->version,
                           .offset = c->offset};
    c->seek.size = p->set ? p->size : orphan_size(n);
    bool has_holes = p->set && p->hole_bytes && c->offset < p->size && !handles_may_be_mapped(n);
    if ((c->h->flags & O_ACCMODE) == O_WRONLY)
        pin_drop(p);
    if (has_holes)
        call_ask_node(&c->call, n, &q, extent_done);
    else
        seek_reply_dense(&c->call, &c->seek);
}

void fs_lseek(fuse_req_t req, fuse_ino_t ino, off_t off, int whence, struct fuse_file_info *fi)
{
    if (off < 0 || (whence != SEEK_DATA && whence != SEEK_HOLE)) {
        fuse_reply_err(req, off < 0 ? ENXIO : EINVAL);
        return;
    }
    struct read_call *c = ops_begin_node(req, ino, "lseek", sizeof *c);
    if (!c)
        return;
    c->h = handle_ref(handle_of(fi));
    c->call.release = read_release;
    c->offset = (uint64_t)off;
    c->seek = (struct seek){.whence = whence, .offset = c->offset};
    read_begin(&c->call, RGKV_OK, "");
}

/* ---- mappings ---- */

/* A mapping through a writable descriptor may still be only for reading, as SQLite's is. Without an exclusive lock on
 * the bytes it may do without the delegation (LOCK_CALL_MAP_BESIDE). */
static bool may_map_beside(const struct read_call *c)
{
    return !lock_file_is_exclusive(c->call.m, c->h->node, c->offset, MAX(c->size, 1));
}

static bool needs_delegation(const struct read_call *c)
{
    enum lock_delegation delegation = lock_file_delegation(c->call.m, c->h->node);
    bool is_beside = delegation == DELEGATION_SHARED || delegation == DELEGATION_REFUSED;
    return lock_file_health(c->call.m, c->h->node) == LOCK_LEASED && !(is_beside && may_map_beside(c));
}

static void map_begin(struct read_call *c, enum lock_call_kind kind, lock_then *then);

/* The kernel has locked the page, so the read cannot wait until the old pages are dropped. */
static void map_end(struct read_call *c, int err, bool from_cluster)
{
    if (err == EINTR) {
        call_reply_errno(&c->call, EINTR);
        return;
    }
    if (err == EIO) {
        lock_report_refused_read(&c->call);
        return;
    }
    if (err) {
        call_refuse_errno(&c->call, ENOLCK,
                          "a locked file cannot be mapped through a writable descriptor while another mount maps it, "
                          "or under an exclusive lock while another mount has locks on it");
        return;
    }
    struct kernel_checks *checks = from_cluster ? refresh_after_lock(c->h, call_thread(&c->call), true) : NULL;
    if (checks)
        kernel_checks_await(checks, NULL, NULL);
    read_begin(&c->call, RGKV_OK, "");
}

/* After EAGAIN the dirty pages are refused instead (ops_write.c). */
static void mapped_beside(struct call *call, const struct lock_result *r)
{
    map_end((struct read_call *)call, r->err == EAGAIN ? 0 : r->err, true);
}

static void delegated(struct call *call, const struct lock_result *r)
{
    struct read_call *c = (struct read_call *)call;
    if (r->err == EAGAIN && may_map_beside(c))
        map_begin(c, LOCK_CALL_MAP_BESIDE, mapped_beside);
    else
        map_end(c, r->err, r->from_cluster);
}

/* Two mounts never share a mapping, so only one of those that lock a file gets pages for a writable descriptor. */
static void map_begin(struct read_call *c, enum lock_call_kind kind, lock_then *then)
{
    struct key room;
    struct lock_call q = {.kind = kind};
    struct lock_result r;
    enum rgkv_err err = lock_file_address(c->call.m, c->h->node, &room, &q);
    if (err) {
        call_reply_err(&c->call, err, NULL);
        return;
    }
    struct lock_wait *w = lock_driver_call(c->call.m, &q, &r);
    if (w)
        lock_driver_wait(w, &c->call, then);
    else
        then(&c->call, &r);
}

static void map_admitted(struct call *call, enum rgkv_err err, const char *why)
{
    struct read_call *c = (struct read_call *)call;
    if (err)
        call_reply_err(call, err, why);
    else if (map_lock_is_refused(call->node))
        call_refuse_errno(call, ENOLCK,
                          "a file cannot be mapped through a writable descriptor while another mount maps and "
                          "changes it");
    else if (needs_delegation(c))
        map_begin(c, LOCK_CALL_MAP, delegated);
    else
        read_begin(call, RGKV_OK, "");
}

static void map_stored(struct call *call, enum rgkv_err err, const char *why)
{
    if (err)
        read_settled(call, err, why);
    else
        map_lock_await(((struct read_call *)call)->h, call, map_admitted);
}

static void read_in_turn(fuse_req_t req, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct read_call *c = call_begin(mount_of(req), req, "read", sizeof *c);
    c->h = handle_ref(handle_of(fi));
    c->call.release = read_release;
    c->offset = (uint64_t)off;
    c->size = (uint32_t)MIN(size, DATA_BYTES_MAX);
    c->of_page = !fi->lock_owner; /* the kernel names an owner for each read(2), and none for a page */
    c->direct = fi->flags & O_DIRECT && !c->of_page;
    c->call.m->stats.reads++;
    call_node(&c->call, c->h->node);
    bool maps = c->of_page && handle_is_rdwr(c->h);
    c->first_page = c->of_page && !c->h->fresh.prev;
    if (c->of_page)
        refresh_note_pages(c->h);
    if (maps)
        handle_note_mapped(c->h);
    if (maps && !c->h->node->ino) /* Only a stored file can be locked. */
        commit_own(c->h, &c->call, map_stored);
    else if (maps)
        map_stored(&c->call, RGKV_OK, "");
    else
        read_begin(&c->call, RGKV_OK, "");
}

void fs_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    ops_uring_read(req, size, off, fi, read_in_turn);
}
