#include "fuse/shared/open/shown.h"

#include "fuse/shared/open/attr.h"

static bool is_open(const struct handle *h, uint64_t id) { return !h->released && h->node_id == id; }

/* Returns the version that the handle's next read continues. That is the version of the kernel's pages if the handle
 * has pages, or if a lock has moved the pages and the kernel's size to a newer version (version_move_pages). */
static const struct pin *being_read(const struct handle *h)
{
    const struct pin *pages = version_of_pages(&h->version);
    return h->version.paged || pages->version > h->version.pin.version ? pages : &h->version.pin;
}

static bool shows_old(const struct handle *h, const struct kv_attr *a)
{
    return being_read(h)->set && pin_replaced(being_read(h), &h->node->lineage, a);
}

/* True if the program may still use pages of its version. A program to which read(2) has returned the end of the file
 * follows the file instead, and the pages of a live file show the newest version. */
static bool uses_pages(const struct handle *h)
{
    return h->version.paged && !h->version.pin.end_seen && !version_is_live(h->node, h->node_id);
}

static bool has_old_readers(const struct mount *m, const struct inode *n, const struct kv_attr *a)
{
    return version_is_kept(m) && version_has_old_readers(n, a);
}

static bool lacks_bytes(const struct kv_attr *a, struct bytes head)
{
    return a->size <= VALUE_INLINE_BYTES && head.len < a->size;
}

/* Returns the process that has read the handle last, or else the one that has opened it. -1: it is not known. */
static long program_of(struct handle *h)
{
    long reader = task_process(h->version.reader);
    return reader ? reader : users_opener_process(&h->users);
}

/* Moves the handle to the new value `a`. Without the bytes of a small value, or while this mount is still storing the
 * value, the next read fetches the newest version instead. With `keeps_pages`, future pages stay in the old value. */
static void move(struct handle *h, const struct kv_attr *a, struct bytes head, bool keeps_pages)
{
    struct read_version *v = &h->version;
    if (uses_pages(h) || being_read(h)->version > a->version)
        return;
    v->paged = false;
    if (keeps_pages && !handle_may_write(h)) {
        version_save(h);
        pin_drop(&v->pin);
    } else {
        version_renew(h);
    }
    if (handle_may_write(h) || h->node->has_hold || lacks_bytes(a, head))
        return;
    if (version_has_foreign_pages(h))
        version_save(h);
    pin_take(&v->pin, a, 0, head, mount_now_us(h->m));
    v->pin.used_us = 0; /* A program that only watches the size must see each further replacement. */
    held_update(h);
}

void shown_by_open(struct handle *h, const struct kv_attr *a, struct bytes head)
{
    long program = users_opener_process(&h->users); /* It is recorded now, because the opening thread may end. */
    if (program < 0 || !has_old_readers(h->m, h->node, a))
        return;
    for (struct handle *old = h->node->handles; old; old = old->node_next)
        if (!old->released && shows_old(old, a) && program_of(old) == program)
            move(old, a, head, true); /* The program may have a mapping that has requested no page yet. */
}

/* ---- fstat ---- */

/* True if the caller has opened the handle, or has read it last. All threads that the mount cannot see count as one. */
static bool is_callers(const struct call *c, struct handle *h)
{
    const int tid = call_thread(c);
    if (!is_open(h, c->node_id))
        return false;
    if (handle_may_write(h))
        return handle_used_by(h, call_user(c));
    if (!tid || tid == h->users.opener)
        return tid == h->users.opener;
    const long caller = task_process(tid);
    return caller == users_opener_process(&h->users) || caller == program_of(h);
}

/* True for the fstat of a writer, which always needs the newest size. */
static bool caller_writes(const struct call *c)
{
    for (struct handle *h = c->node->handles; c->is_getattr && h && handle_may_write(h); h = h->node_next)
        if (is_callers(c, h))
            return true;
    return false;
}

bool shown_may_be_old(const struct call *c, const struct kv_attr *a)
{
    if (!has_old_readers(c->m, c->node, a) || caller_writes(c))
        return false;
    for (const struct handle *h = c->node->handles; h; h = h->node_next)
        if (is_open(h, c->node_id) && shows_old(h, a))
            return true;
    return false;
}

/* True if the program is in the middle of reading a version that `a` has replaced. */
static bool is_mid_read(const struct handle *h, const struct kv_attr *a)
{
    const struct pin *p = &h->version.pin;
    const bool is_live = version_is_live(h->node, h->node_id);
    if (handle_may_write(h) || !shows_old(h, a))
        return false;
    if (h->version.paged)
        return uses_pages(h);
    if (!p->served && (is_live || h->node->lineage.replaced > p->version)) /* The first read will move on. */
        return false;
    return !p->ended && !p->renew && !pin_rests(p, mount_now_us(h->m));
}

/* Returns the handle whose old version the caller sees, or NULL if the caller sees the newest version. The caller sees
 * an old version only if all its descriptors are in the middle of that version. A caller without a known descriptor is
 * assumed to have inherited one that it has not read yet. The kernel always stores the reply to a SETATTR, so that
 * reply must suit the pages of any program. */
static struct handle *kept_by_caller(const struct call *c, const struct kv_attr *a)
{
    struct handle *own = NULL, *other = NULL;
    bool moves_on = false;
    if (!shown_may_be_old(c, a))
        return NULL;
    for (struct handle *h = c->node->handles; h; h = h->node_next) {
        bool keeps = is_open(h, c->node_id) && is_mid_read(h, a), is_own = is_callers(c, h);
        if (keeps && h->version.paged && (is_own || !c->is_getattr))
            return h;
        moves_on |= is_own && (!keeps || (own && being_read(own)->version != being_read(h)->version));
        if (keeps && is_own)
            own = h;
        else if (keeps && !(other && other->version.paged))
            other = h;
    }
    return moves_on ? NULL : own ? own : other;
}

/* True if the handle's pin moves to `a` when the caller sees that version. After a change in place, moving the pin
 * keeps the size from going back if a replacement follows. After a replacement, a descriptor in the middle of a read
 * moves only if it is known to belong to the caller's process. */
static bool follows_caller(const struct call *c, struct handle *h, const struct kv_attr *a)
{
    const struct pin *p = being_read(h);
    if (!p->set || !pin_lags(p, a, UINT64_MAX) || p->version > a->version || !is_callers(c, h))
        return false;
    if (!shows_old(h, a))
        return p == &h->version.pin && !p->renew && !handle_may_write(h) && !h->node->has_hold;
    return !uses_pages(h) && (!is_mid_read(h, a) || program_of(h) == task_process(call_thread(c)));
}

/* Returns the file's list of handles, or NULL if none of them can need to move to `a`. NULL saves a search, which
 * matters because a file may be open many times. */
static struct handle *candidates(const struct call *c, const struct kv_attr *a)
{
    return version_is_kept(c->m) && c->node->opened && c->node->opened != a->version ? c->node->handles : NULL;
}

bool shown_needs_bytes(const struct call *c, const struct kv_attr *a)
{
    for (struct handle *h = lacks_bytes(a, BYTES_EMPTY) ? candidates(c, a) : NULL; h; h = h->node_next)
        if (!handle_may_write(h) && follows_caller(c, h, a))
            return !kept_by_caller(c, a);
    return false;
}

static void follow(struct handle *h, const struct kv_attr *a, struct bytes head)
{
    if (shows_old(h, a)) {
        move(h, a, head, false);
    } else if (!lacks_bytes(a, head)) {
        pin_continue(&h->version.pin, a, 0, head);
        held_update(h);
    }
}

/* Releases the older version that the caller's handle keeps for page reads. Future pages then come from the version
 * that the caller reads, whose size the kernel is about to receive. */
static void forget_old_pages(const struct call *c, struct handle *h)
{
    if (being_read(h) == version_of_pages(&h->version) || !is_callers(c, h) || version_has_foreign_pages(h))
        return;
    pin_release(&h->version.opened);
    held_update(h);
}

void shown_by_stat(const struct call *c, const struct kv_attr *a, struct bytes head, struct stat *st)
{
    struct handle *kept = kept_by_caller(c, a);
    for (struct handle *h = candidates(c, a); h; h = h->node_next) {
        forget_old_pages(c, h);
        if (!kept && follows_caller(c, h, a))
            follow(h, a, head);
    }
    if (!kept)
        return;
    kept->version.pin.awaits_end = false; /* A program that asks again without reading is watching for changes. */
    const struct pin *p = being_read(kept);
    st->st_size = (off_t)p->size;
    st->st_blocks = (blkcnt_t)((p->size - p->hole_bytes + 511) / 512);
    st->st_mtim = timespec_of_ns(p->mtime_ns);
    st->st_ctim = timespec_of_ns(p->ctime_ns);
}

/* True if the caller reads the file with read(2), which does not depend on the kernel's size. */
static bool caller_only_reads(const struct call *c)
{
    for (struct handle *h = c->node->handles; h && !c->seeks_end; h = h->node_next)
        if (is_callers(c, h))
            return h->version.pin.next && !h->version.paged;
    return false;
}

bool shown_suits_kernel(const struct call *c, const struct kv_attr *a, const struct stat *st)
{
    if (!c->is_getattr || !shown_may_be_old(c, a))
        return true;
    if (version_is_live(c->node, c->node_id))
        return !kept_by_caller(c, a);
    const bool yields = caller_only_reads(c); /* Any other reader may be about to call sendfile. */
    for (struct handle *h = c->node->handles; h; h = h->node_next) {
        const struct pin *p = being_read(h);
        bool needs_size = h->version.paged || (yields && !p->ended && !is_callers(c, h));
        if (is_open(h, c->node_id) && !handle_may_write(h) && needs_size && shows_old(h, a) &&
            (p->size != (uint64_t)st->st_size || p->mtime_ns != ns_of_timespec(st->st_mtim)))
            return false;
    }
    return true;
}

uint64_t shown_kernel_size(const struct mount *m, const struct inode *n, uint64_t id)
{
    const struct handle *old = NULL;
    bool keeps_versions = has_old_readers(m, n, &n->last) && !version_is_live(n, id);
    for (const struct handle *h = keeps_versions ? n->handles : NULL; h; h = h->node_next) {
        const struct pin *p = version_of_pages(&h->version);
        bool moves_on = handle_may_write(h) || h->version.pin.end_seen; /* Its SEEK_END may get this size. */
        bool is_old = !moves_on && p->set && pin_replaced(p, &n->lineage, &n->last);
        if (is_open(h, id) && is_old && !(old && old->version.paged))
            old = h;
    }
    return old ? version_of_pages(&old->version)->size : n->last.size;
}
