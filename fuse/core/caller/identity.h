/* The user, groups, umask and capabilities of a caller, for permission checks that the kernel cannot make. */
#ifndef RGKV_FUSE_IDENTITY_H
#define RGKV_FUSE_IDENTITY_H

#include "base/archive.h"
#include "fuse/core/caller/answer.h"
#include "rows/attr.h"

struct identity {
    uint32_t uid, gid; /* The ids for file access. */
    uint32_t umask;
    uint64_t capabilities; /* The effective ones, a bit for each CAP_…. */
    struct buf groups;     /* The supplementary groups, a le32 each. */
    bool groups_unknown;   /* /proc does not show the caller, which may be in any group. */
};

/* Reads a /proc/TID/status. Pure. False: a field is missing, and *ret_id is unchanged. */
MUST_USE bool identity_parse(const char *status, struct identity *ret_id);
/* Only for a waiter (procfs.h). Capabilities count only in this process's user namespace. A thread that cannot be seen
 * gets `uid`, `gid` and unknown groups. */
struct identity identity_of_thread(int tid, uint32_t uid, uint32_t gid);
/* The same, but a kernel thread counts as unseen. /proc shows it as root even while it acts for another user, as the
 * threads of the NFS server do. */
struct identity identity_of_program(int tid, uint32_t uid, uint32_t gid);
bool identity_is_of_program(const char *status); /* False if this /proc/TID/status is a kernel thread's. Pure. */
void identity_release(struct identity *id);
void identity_archive(struct archive *a, struct identity *id);

bool identity_in_group(const struct identity *id, uint32_t gid);
/* The bits R_OK, W_OK and X_OK that a file's mode grants, without capabilities. A caller with unknown groups gets only
 * those that both the group and others have. */
unsigned identity_granted(const struct identity *id, uint32_t mode, uint32_t uid, uint32_t gid);
/* The same for the file `a` with its access control list. The safe mode counts if `list` is empty. */
unsigned identity_granted_by(const struct identity *id, const struct kv_attr *a, struct bytes list);
static inline bool identity_can(const struct identity *id, unsigned capability)
{
    bool has = id->capabilities >> capability & 1;
    return believe(CALLER_HAS_CAPABILITY, id->groups_unknown ? ANSWER_UNKNOWN : answer_of(has));
}

#endif
