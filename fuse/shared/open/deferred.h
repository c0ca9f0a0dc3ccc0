/* The short writes and attributes that wait in a batch: under a hold (hold.h), or with -o commit=close. Pure.
 *
 * Before another program of this mount sees the file, or a lock passes to another mount, the batch is committed
 * (siblings.h). Timestamps that are set on a hidden value also wait here, but do not cause such a commit. */
#ifndef RGKV_FUSE_DEFERRED_H
#define RGKV_FUSE_DEFERRED_H

#include "kv/kv.h"

/* The attributes that one or more calls have set. The mode never has setuid or setgid, since a write may clear them. */
struct deferred_attrs {
    uint32_t set; /* KV_SET_…: the valid fields. */
    uint32_t mode, uid, gid;
    int64_t atime_ns, mtime_ns;
    bool clears_suid; /* A chown has cleared setuid and setgid. */
    int64_t ctime_ns; /* The time of the last call, or 0 if there was none. */
};

struct deferred {
    bool any; /* The batch has a short write or attributes that others must see. It then also has written data. */
    struct deferred_attrs attrs;
};

void deferred_add_attrs(struct deferred *d, const struct deferred_attrs *later);
/* A write has followed the attributes, and sets the mtime. */
void deferred_written(struct deferred *d);
/* Adds the attributes to the request of a write, whose now_ns is the time of that write. */
void deferred_request(const struct deferred *d, struct kv_request *q);
/* Changes `a` as that request will. */
void deferred_apply(const struct deferred *d, struct kv_attr *a);

#endif
