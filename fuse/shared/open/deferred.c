#include "fuse/shared/open/deferred.h"

void deferred_add_attrs(struct deferred *d, const struct deferred_attrs *later)
{
    struct deferred_attrs *a = &d->attrs;
    ASSERT(!(later->set & KV_SET_MODE) || kv_mode_cleared(later->mode) == later->mode);
    a->set |= later->set;
    a->mode = later->set & KV_SET_MODE ? later->mode : a->mode;
    a->uid = later->set & KV_SET_UID ? later->uid : a->uid;
    a->gid = later->set & KV_SET_GID ? later->gid : a->gid;
    a->atime_ns = later->set & KV_SET_ATIME ? later->atime_ns : a->atime_ns;
    a->mtime_ns = later->set & KV_SET_MTIME ? later->mtime_ns : a->mtime_ns;
    a->clears_suid |= later->clears_suid;
    a->ctime_ns = later->ctime_ns;
}

void deferred_written(struct deferred *d) { d->attrs.set &= ~(uint32_t)KV_SET_MTIME; }

void deferred_request(const struct deferred *d, struct kv_request *q)
{
    const struct deferred_attrs *a = &d->attrs;
    if (!a->ctime_ns)
        return;
    if (a->clears_suid) {
        q->flags |= KV_CLEAR_SUID;
        q->mode = kv_mode_cleared(q->mode); /* The flag does not apply to a file that the request creates. */
    }
    q->set = a->set | KV_SET_MTIME; /* Else the mtime would be now_ns, which is the ctime. */
    q->mode = a->set & KV_SET_MODE ? a->mode : q->mode;
    q->uid = a->set & KV_SET_UID ? a->uid : q->uid;
    q->gid = a->set & KV_SET_GID ? a->gid : q->gid;
    q->atime_ns = a->set & KV_SET_ATIME ? a->atime_ns : 0;
    q->mtime_ns = a->set & KV_SET_MTIME ? a->mtime_ns : q->now_ns;
    q->now_ns = MAX(q->now_ns, a->ctime_ns);
}

void deferred_apply(const struct deferred *d, struct kv_attr *a)
{
    const struct deferred_attrs *from = &d->attrs;
    if (from->clears_suid)
        a->mode = kv_mode_cleared(a->mode);
    a->mode = from->set & KV_SET_MODE ? from->mode : a->mode;
    a->uid = from->set & KV_SET_UID ? from->uid : a->uid;
    a->gid = from->set & KV_SET_GID ? from->gid : a->gid;
    a->atime_ns = from->set & KV_SET_ATIME ? from->atime_ns : a->atime_ns;
    a->mtime_ns = from->set & KV_SET_MTIME ? from->mtime_ns : a->mtime_ns;
    a->ctime_ns = MAX(a->ctime_ns, from->ctime_ns);
}
