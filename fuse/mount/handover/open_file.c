/* An open regular file. No commit and no call is in flight. Its write buffer is saved and not sent, because sending it
 * would publish half a file. Prefetched blocks are dropped. */
#include "fuse/mount/handover/state.h"

#include "fuse/core/inode/creation.h"
#include "fuse/shared/open/commit_timer.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/mapping.h"
#include "fuse/shared/open/refused_pages.h"

/* ---- writes ---- */

static void range_archive(struct archive *a, struct kv_range *r)
{
    ARCHIVE_NUMBER(a, 1, r->offset);
    ARCHIVE_NUMBER(a, 2, r->len);
}

static void buffer_archive(struct archive *a, struct write_buffer *b)
{
    ARCHIVE_NUMBER(a, 1, b->truncated.known);
    ARCHIVE_NUMBER(a, 2, b->truncated.version);
    ARCHIVE_NUMBER(a, 3, b->truncated.ino);
    ARCHIVE_NUMBER(a, 4, b->truncated.size);
    ARCHIVE_NUMBER(a, 5, b->truncated.expected);
    ARCHIVE_NUMBER(a, 6, b->whole);
    ARCHIVE_NUMBER(a, 7, b->fresh);
    ARCHIVE_NUMBER(a, 8, b->multipart);
    ARCHIVE_NUMBER(a, 9, b->resized);
    ARCHIVE_NUMBER(a, 10, b->written);
    ARCHIVE_NUMBER(a, 11, b->length);
    ARCHIVE_NUMBER(a, 12, b->set_size);
    ARCHIVE_VECTOR(a, 13, range_archive, b->ranges, b->n);
    archive_buf(a, 14, &b->data);
    ARCHIVE_NUMBER(a, 15, b->packs);
    b->cap = MAX(b->cap, b->n);
}

static void mark_archive(struct archive *a, struct write_buffer_mark *mark)
{
    ARCHIVE_NUMBER(a, 1, mark->n);
    ARCHIVE_NUMBER(a, 2, mark->packs);
    ARCHIVE_NUMBER(a, 3, mark->last_len);
    ARCHIVE_NUMBER(a, 4, mark->data_len);
    ARCHIVE_NUMBER(a, 5, mark->length);
    ARCHIVE_NUMBER(a, 6, mark->written);
}

static void deferred_archive(struct archive *a, struct deferred *d)
{
    ARCHIVE_NUMBER(a, 1, d->any);
    ARCHIVE_NUMBER(a, 2, d->attrs.set);
    ARCHIVE_NUMBER(a, 3, d->attrs.mode);
    ARCHIVE_NUMBER(a, 4, d->attrs.uid);
    ARCHIVE_NUMBER(a, 5, d->attrs.gid);
    ARCHIVE_NUMBER(a, 6, d->attrs.atime_ns);
    ARCHIVE_NUMBER(a, 7, d->attrs.mtime_ns);
    ARCHIVE_NUMBER(a, 8, d->attrs.clears_suid);
    ARCHIVE_NUMBER(a, 9, d->attrs.ctime_ns);
}

static void pending_archive(struct archive *a, struct handle *h)
{
    struct batch *b = &h->pending;
    ARCHIVE_PART(a, 1, buffer_archive, &b->buffer);
    if (b->upload || archive_has(a, 2))
        ARCHIVE_PART(a, 2, multipart_archive, h->m, h->node, &b->upload);
    ARCHIVE_NUMBER(a, 3, b->since_us);
    ARCHIVE_NUMBER(a, 4, b->stamp);
    ARCHIVE_NUMBER(a, 5, b->published);
    ARCHIVE_PART(a, 6, deferred_archive, &b->deferred);
    ARCHIVE_NUMBER(a, 7, b->unanswered);
    ARCHIVE_PART(a, 8, mark_archive, &b->mark);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 1, b->growth_bytes);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 2, b->accepted);
}

static void dirty_archive(struct archive *a, struct dirty *d)
{
    ARCHIVE_NUMBER(a, 1, d->mode);
    ARCHIVE_NUMBER(a, 2, d->uid);
    ARCHIVE_NUMBER(a, 3, d->gid);
    ARCHIVE_NUMBER(a, 4, d->created);
    ARCHIVE_NUMBER(a, 5, d->empty);
    ARCHIVE_NUMBER(a, 6, d->clear_suid);
    ARCHIVE_NUMBER(a, 7, d->mtime_ns);
    ARCHIVE_NUMBER(a, 8, d->touched_us);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, d->replaces);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 1, d->is_time_shown);
}

static void commit_archive(struct archive *a, struct handle *h)
{
    struct commit *c = &h->commit;
    ASSERT(!c->call && !c->waiting && !c->queued);
    ARCHIVE_NUMBER(a, 1, c->failed);
    ARCHIVE_NUMBER(a, 2, c->reported);
    ARCHIVE_NUMBER(a, 3, c->value_discarded);
    archive_check(a, c->failed < RGKV_ERR_COUNT, "a saved error is unknown");
}

static void close_notice_archive(struct archive *a, struct close_notice *n)
{
    ASSERT(!n->closed && !n->in_last_commit);
    ARCHIVE_NUMBER(a, 1, n->due);
    ARCHIVE_NUMBER(a, 2, n->unwatched_us);
    ARCHIVE_NUMBER(a, 3, n->name_hash);
}

static void opened_archive(struct archive *a, struct kv_opened *o)
{
    ARCHIVE_NUMBER(a, 1, o->shard);
    ARCHIVE_NUMBER(a, 2, o->time_us);
    ARCHIVE_NUMBER(a, 3, o->wall_ns);
}

/* ---- reads ---- */

static void pin_archive(struct archive *a, struct pin *p)
{
    ARCHIVE_NUMBER(a, 1, p->set);
    ARCHIVE_NUMBER(a, 2, p->version);
    ARCHIVE_NUMBER(a, 3, p->size);
    ARCHIVE_NUMBER(a, 4, p->origin);
    ARCHIVE_NUMBER(a, 5, p->mtime_ns);
    ARCHIVE_NUMBER(a, 6, p->ctime_ns);
    ARCHIVE_NUMBER(a, 7, p->since_us);
    ARCHIVE_NUMBER(a, 8, p->may_write);
    ARCHIVE_NUMBER(a, 9, p->next);
    ARCHIVE_NUMBER(a, 10, p->ended);
    ARCHIVE_NUMBER(a, 11, p->end_seen);
    ARCHIVE_NUMBER(a, 12, p->end_maybe_seen);
    ARCHIVE_NUMBER(a, 13, p->served);
    ARCHIVE_NUMBER(a, 14, p->renew);
    ARCHIVE_NUMBER(a, 15, p->used_us);
    archive_buf(a, 16, &p->head);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, p->hole_bytes);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 1, p->head_is_cache);
}

static void version_archive(struct archive *a, struct handle *h)
{
    ARCHIVE_PART(a, 1, pin_archive, &h->version.pin);
    ARCHIVE_PART(a, 2, pin_archive, &h->version.opened);
    ARCHIVE_NUMBER(a, 3, h->version.paged);
    if (archive_bytes(a, 4, BYTES_EMPTY).len) /* Release 0.16.0 saves a local copy of a replaced version here. */
        archive_fail(a, "a file that was replaced under a much older release is still open: close it, or remount");
}

static void freshness_archive(struct archive *a, struct handle *h)
{
    struct freshness *f = &h->fresh;
    ARCHIVE_NUMBER(a, 1, f->locked_at);
    ARCHIVE_NUMBER(a, 2, f->pages_at);
    ARCHIVE_NUMBER(a, 3, f->seen.version);
    ARCHIVE_NUMBER(a, 4, f->seen.size);
    ARCHIVE_NUMBER(a, 5, f->seen.ctime_ns);
    ARCHIVE_NUMBER(a, 6, f->reader);
    ARCHIVE_NUMBER(a, 7, f->buffered);
    ARCHIVE_NUMBER(a, 8, f->has_descriptor);
    archive_number(a, 10, true); /* Release 0.16.0 ignores this record without that field. */
    if (archive_number(a, 9, f->prev != NULL))
        handle_note_paged(h);
}

/* ---- the programs ---- */

static void users_archive(struct archive *a, struct users *u)
{
    ARCHIVE_NUMBER(a, 1, u->opener);
    ARCHIVE_NUMBER(a, 2, u->opener_process);
    ARCHIVE_NUMBER(a, 3, u->writer);
    ARCHIVE_NUMBER(a, 4, u->writer_process);
    ARCHIVE_NUMBER(a, 5, u->writer_files);
    ARCHIVE_NUMBER(a, 6, u->closed_by);
}

static void uring_stream_archive(struct archive *a, struct uring_stream *s)
{
    ARCHIVE_NUMBER(a, 1, s->finding.uses_position);
    ARCHIVE_NUMBER(a, 2, s->finding.position);
    ARCHIVE_NUMBER(a, 3, s->announced);
    ARCHIVE_NUMBER(a, 4, s->announcer);
    ARCHIVE_NUMBER(a, 5, s->last);
}

static void uring_archive(struct archive *a, struct handle *h)
{
    struct uring_file *u = &h->uring;
    ASSERT(!u->reads_in_flight && !u->waiting);
    ARCHIVE_NUMBER(a, 1, u->loses_position);
    ARCHIVE_PART(a, 2, uring_stream_archive, &u->reads);
    ARCHIVE_PART(a, 3, uring_stream_archive, &u->writes);
    ARCHIVE_NUMBER(a, 4, u->written);
    ARCHIVE_NUMBER(a, 5, u->latest.tid);
    ARCHIVE_NUMBER(a, 6, u->latest.end);
    ARCHIVE_NUMBER(a, 7, u->latest.refused);
    ARCHIVE_NUMBER(a, 9, u->polled);
    ARCHIVE_NUMBER(a, 10, u->read_end);
}

/* ---- the handle ---- */

/* Gives a buffered creation of release 0.16.0 its creator, of whom that release has saved only the user and group. */
static void add_creator(const struct handle *h)
{
    const struct dirty *d = &h->dirty;
    if (!d->created || h->node->ino || h->node->creation)
        return;
    h->node->creation = mem_alloc(sizeof *h->node->creation);
    *h->node->creation = (struct creation){.creator = identity_of_thread(0, d->uid, d->gid),
                                           .access = access_of_open(h->flags),
                                           .mode = d->mode,
                                           .uid = d->uid,
                                           .gid = d->gid};
}

void open_file_archive(struct archive *a, struct mount *m, struct handle *h)
{
    struct inode *n = node_reference_archive(a, 1, m, h ? h->node : NULL);
    int flags = (int)archive_number(a, 2, h ? (unsigned)h->flags : 0);
    if (!n)
        return;
    if (!h)
        h = handle_new(m, n, &(struct fuse_file_info){.flags = flags}, &(struct fuse_ctx){0});
    ASSERT(!h->released && h->hold.state == HOLD_NONE);
    ARCHIVE_NUMBER(a, 3, h->node_id);
    ARCHIVE_NUMBER(a, 4, h->is_creator);
    if (archive_number(a, 5, h->may_be_mapped))
        handle_note_mapped(h);
    ARCHIVE_NUMBER(a, 6, h->fresh.read_at);
    ARCHIVE_NUMBER(a, 7, h->drops_pages_before);
    ARCHIVE_PART(a, 8, users_archive, &h->users);
    ARCHIVE_PART(a, 9, pending_archive, h);
    ARCHIVE_PART(a, 10, dirty_archive, &h->dirty);
    ARCHIVE_PART(a, 11, commit_archive, h);
    ARCHIVE_PART(a, 12, version_archive, h);
    ARCHIVE_PART(a, 13, uring_archive, h);
    if (h->notice.due || archive_has(a, 14))
        ARCHIVE_PART(a, 14, close_notice_archive, &h->notice);
    if (archive_is_loading(a) ? archive_has(a, 15) : n->refused && h == n->handles)
        ARCHIVE_PART(a, 15, refused_pages_archive, m, n);
    archive_number(a, 19, n->mapping && n->mapping->lock.state == MAP_LOCK_HELD); /* 0.16.0 would never release it. */
    if (archive_is_loading(a) ? archive_has(a, ARCHIVE_TAGS - 1) : n->mapping && h == n->handles)
        ARCHIVE_PART(a, ARCHIVE_TAGS - 1, mapping_archive, n);
    held_archive(a, 20, h); /* The tags 20 and 21. */
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, h->guard_ino);
    ARCHIVE_PART(a, ARCHIVE_OPTIONAL + 1, freshness_archive, h);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 4, h->failed_direct.has_failed);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 5, h->failed_direct.latest_end);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 6, h->failed_direct.own_end);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 7, h->sqlite.saw_holder);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 8, h->lmdb.tried_early);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 9, h->lmdb.initialized_here);
    if (!archive_is_loading(a) || archive_has(a, ARCHIVE_OPTIONAL + 10)) /* Else the file counts as opened now. */
        ARCHIVE_PART(a, ARCHIVE_OPTIONAL + 10, opened_archive, &h->opened);
    if (!archive_is_loading(a))
        return;
    add_creator(h);
    commit_when_idle(h);
    held_update(h);
}
