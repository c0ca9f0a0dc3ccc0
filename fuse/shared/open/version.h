/* The version that an open file reads, and the kernel's node ids for the versions of a file.
 *
 * read(2) uses the pin of its handle (read_rule.h). sendfile, splice and mappings use the kernel's pages and file size,
 * which exist once for each node id. So a file has one id while all its open files show the same value, and an alias
 * (struct alias) only while they do not:
 *
 *   LOOKUP              returns the id of a hidden value's writer, so that stat(2) shows its progress. Otherwise it is
 *                       the first id through which no open file shows another value than the current one
 *   OPEN to read        fails with ESTALE if a hidden value is being written through the id. It also fails if the value
 *                       was replaced since the lookup, and has another size or still has readers. The kernel looks the
 *                       name up again, and gets an alias for this thread alone
 *   O_TRUNC, truncate   fail likewise if others read the file or write a value through this id, because the kernel
 *                       drops its pages. A truncation to a size above 0 is a change in place, so readers get that size
 *
 * A value that grew or was changed in place counts as the same (P155): its readers continue in the new version. The
 * kernel drops its pages at a write on this mount, and when it learns of a new mtime. A file that is open with O_RDWR
 * is "live": its open files share one id, and its pages show the newest version, as on a local disk. With `cache` the
 * kernel answers lookups itself, and there is only one id. The processes of an LMDB environment also share one id
 * (open/lmdb.h).
 *
 * With `-o reexport` open files keep no version: they read the newest one that the mount has seen. The option is for a
 * layer with its own page cache, such as an NFS server, if the mount cannot recognise the layer's process (shown.h).
 * Each file also has only one id: an alias would give NFS clients a handle that becomes stale, and an NFS server does
 * not retry a call after ESTALE. */
#ifndef RGKV_FUSE_VERSION_H
#define RGKV_FUSE_VERSION_H

#include "fuse/core/call/call.h"
#include "fuse/shared/open/pin.h"

struct read_version {
    struct pin pin;    /* The version that the next read uses. */
    struct pin opened; /* The version of the handle's node id, once `pin` has moved on from it. */
    bool paged;        /* The kernel has requested pages. */
    int reader;        /* The thread that read last, or 0. */
};

static inline const struct pin *version_of_pages(const struct read_version *v)
{
    return v->opened.set ? &v->opened : &v->pin;
}

/* The node id for the reply to a LOOKUP of `n`, whose attributes are `a`. The counted lookup moves to that id. */
uint64_t version_node_id(struct call *c, struct inode *n, const struct kv_attr *a);
/* True if the call may open or truncate the file through its node id. Otherwise the reply is ESTALE. */
bool version_fits(const struct call *c, int flags, const struct kv_attr *a);
/* Records that the call fails with ESTALE, so that version_fits accepts its next attempt. */
void version_expect_retry(const struct call *c, const struct inode *n);
bool version_is_retry(const struct call *c); /* True if the call is such an attempt. */
/* True if open files keep their version. False with `cache=S` or `reexport`, where each file has only one node id. */
bool version_is_kept(const struct mount *m);
/* Pins the version `a`, which begins with `head`, for a handle that was just opened to read. */
void version_opened(struct handle *h, const struct kv_attr *a, struct bytes head);
/* True if a file may be open to read in a version that `a` has replaced. */
bool version_has_old_readers(const struct inode *n, const struct kv_attr *a);

/* Makes the next read or page read use the newest version, unless the kernel has pages already. */
void version_renew(struct handle *h);
/* True if the kernel has pages through another open file with the same node id. */
bool version_has_foreign_pages(const struct handle *self);
bool version_has_other_readers(const struct handle *self); /* The same, with or without pages. */
/* True if the kernel's size for this id belongs to a writer: the file is live, or a hidden value is being written. */
bool version_is_live(const struct inode *n, uint64_t id);
/* True if the pages of the handle's node id have no version of their own: the file is live, or -o cache=S. */
bool version_is_shared(const struct handle *h);
/* The handle's node id moves to the version `a`, which begins with `head`, and so do all its readers with pages. The
 * others go on reading their versions. True if one with pages has moved: the kernel must drop them. */
bool version_move_pages(struct handle *h, const struct kv_attr *a, struct bytes head);
/* True if a read must use the version of the handle's node id: a read of a page, and all later reads until one of them
 * moves to a newer version. The pin then returns to that version. */
bool version_pin_pages(struct handle *h, bool of_page);
/* Call it before the pin moves to another version: the kernel may still request pages of the present one. */
void version_save(struct handle *h);

#endif
