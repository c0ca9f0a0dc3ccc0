/* Operations record their events here, once nothing can make them fail. An event has o->revision, which must be the
 * shard's revision when the command ends. All calls return at once unless the shard is watched. */
#ifndef RGKV_KV_WATCH_RECORD_H
#define RGKV_KV_WATCH_RECORD_H

#include "kv/fs/fs.h"
#include "kv/watch/history.h"

/* `dentry` is a name, the row of a file with several names, or empty for the root. An `attr` may be that of an alias.
 * The event of a removal or of a replacement must be recorded before the file is dropped. */
void watch_note(struct op *o, enum watch_op op, struct bytes dentry, const struct kv_attr *attr);
/* From o->at to o->at2. `other` is the file that is there, or NULL. */
void watch_note_rename(struct op *o, enum watch_op op, const struct kv_attr *attr, const struct kv_attr *other);
/* The half of a cross-shard rename at o->at. For a directory, only its redirect comes or goes. */
void watch_note_crossing(struct op *o, enum watch_op op, const struct kv_attr *attr, const struct kv_attr *replaced);

enum rgkv_err op_watch(struct op *o); /* KV_WATCH */
enum rgkv_err read_watch_join(struct op *o, struct buf *out, struct kv_reply *r);

/* These read the rows that the calls above would read (kv/cold.c). */
void watch_probe(struct op *o, struct bytes dentry);
void watch_probe_request(const struct op *o); /* After op_lookup. */

#endif
