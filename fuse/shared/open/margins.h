/* The margins for new values (P144). A new value has had no reply yet, so the mount remembers the last margin of each
 * top-level directory. A file directly in the root has its own margin. */
#ifndef RGKV_FUSE_MARGINS_H
#define RGKV_FUSE_MARGINS_H

#include "fuse/core/call/call.h"
#include "fuse/shared/open/margin.h"

/* Records the margin that a reply about `n` has reported. A refusal clears the recorded margin. */
void margins_note(struct mount *m, const struct inode *n, const struct client_effect *e);
struct margin margins_get(const struct mount *m, const struct inode *n);
/* True if a file that is created in the directory might not fit. */
bool margins_lack_room(const struct mount *m, const struct inode *dir);

/* These return true if the call must first send margins_probe(). The probe also tells an open whether the directory is
 * another mount's volume. `n` is the file, or the directory in which the open will create the file. */
bool margins_open_probes(const struct mount *m, const struct inode *n);
bool margins_write_probes(const struct mount *m, const struct inode *n);
static inline struct kv_request margins_probe(struct bytes key)
{
    return (struct kv_request){.op = KV_STAT, .key = key, .asks_margin = true};
}

#endif
