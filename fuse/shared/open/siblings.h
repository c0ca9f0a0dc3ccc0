/* All handles of a node: what is buffered on one concerns those who ask about the file otherwise. */
#ifndef RGKV_FUSE_SIBLINGS_H
#define RGKV_FUSE_SIBLINGS_H

#include "fuse/shared/open/handle.h"

/* Calls commit_settle for a handle of the inode that has a commit in flight, has deferred changes, or has not created
 * its file yet. A failure remains to be reported to that handle's writer. */
void handles_settle(struct inode *n, struct call *c, call_then *then);
bool handles_unsettled(const struct inode *n);
/* A handle with a multipart upload, or NULL. The upload belongs to the shard of the file's name, so it must be
 * committed before that name goes. */
struct handle *handle_uploading(const struct inode *n);
/* One that has something buffered which only fits the shard where the file is: such pieces, or that it is emptied, for that means the versions up to one of
 * that shard. To be awaited before the file goes to another shard. NULL: none. */
struct handle *handle_of_shard(const struct inode *n);
/* A handle of a file below the directory whose creation is buffered, or NULL. */
struct handle *handle_created_below(const struct mount *m, const struct inode *dir);

/* A call for a file first waits until these handles of this mount have committed (commit_settle; then check again):
 *
 *     a closed handle    the kernel does not wait for releases, so `: > f; stat f` would race with the Put of the empty value
 *     a shared one       of another process that may read what it writes, in place: two that work on one file (a database) agree by locks
 *                        or by a shared map, not by close. And pages of a map behind the size that is told would be cut off
 *
 * NULL: none is left. */
struct handle *handle_to_await(const struct inode *n, const struct call *c);
/* For a read through `self`: another handle whose writes the read must show. */
struct handle *handle_shared(const struct handle *self, const struct call *c);
/* For an fsync: one that has something buffered, but for a value that another process makes. */
struct handle *handle_unsynced(const struct inode *n, const struct call *c);
/* For an open, or a truncation by path: a handle whose writes the call must see, or whose file is not stored yet. */
struct handle *handle_unpublished(const struct inode *n, const struct call *c);
/* For a rename or a link: one that is unsettled, or has writes of the caller or of the file's creator. A program gives
 * a file its name to publish it, and may close it only later. */
struct handle *handle_before_naming(const struct inode *n, const struct call *c);
/* Returns the error that keeps writes of the caller out of the store. The new name would show the file without them. */
enum rgkv_err handles_naming_error(const struct inode *n, const struct call *c);
/* Returns the error that keeps acknowledged writes out of the store, among those that an fsync by the caller covers. */
enum rgkv_err handles_sync_error(const struct inode *n, const struct call *c);
/* For a listing of that directory: a closed handle of a file there, or one whose file is not in the store yet. */
struct handle *handle_unlisted(const struct mount *m, const struct inode *dir, const struct call *c);
/* For an fsync of that directory: a file there that is not in the store yet. */
struct handle *handle_uncreated(const struct mount *m, const struct inode *dir, const struct call *c);
/* A handle with writes from before the call: `locked`, or one of any file that the calling program has written. */
struct handle *handle_of_holder(const struct handle *locked, const struct call *c);
/* Returns the handle whose pending Put may include the mode, owner or times that the call sets, or NULL. */
struct handle *handle_taking_attrs(const struct call *c);
/* Programs regard its pending writes as done: they are in place or deferred, or only create the file, or their writer has closed or unlocked. */
bool handle_is_visible(const struct handle *h);
/* Any handle with writes that are older than the call, or NULL. */
struct handle *handle_uncommitted(const struct inode *n, const struct call *c);
/* A handle with deferred changes (deferred.h) that are older than the call, or NULL. */
struct handle *handle_deferring(const struct inode *n, const struct call *c);
/* It and another one work on the file in place: then the order of their writes counts, and each is committed at once. */
bool handle_contends(const struct handle *h);

#endif
