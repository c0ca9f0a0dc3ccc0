/* What `rgkvfs notify` makes of the output of `rgkvfs check --json`. Pure. */
#ifndef RGKV_FUSE_COMMAND_NOTIFY_TEXT_H
#define RGKV_FUSE_COMMAND_NOTIFY_TEXT_H

#include "base/bytes.h"

#define NOTICE_NEVER_SENT 0 /* No notice has these two fingerprints. */
#define NOTICE_UNSENT 1

struct notice {
    /* A hash of the state, and of the kind and the subject of each problem and warning. It omits the texts, so a
     * growing figure is no change. A problem that leaves the cluster sound counts only as a warning. The lower 32 bits
     * cover the warnings, and the upper 32 bits all else. */
    uint64_t fingerprint;
    bool is_premature;   /* A new leader has not heard of all nodes yet. */
    bool may_name_hosts; /* The cluster has a problem, and the mount is not dead or hanging. */
    const char *state;   /* "sound", "degraded", "down" or "unknown" */
    struct buf summary;  /* One line without a newline. */
    struct buf text;     /* Its first line is the summary. */
};

/* `has_mount` is false if the check has exited with 3. An output that is no JSON is the reason of an unknown state.
 * `status` is the output of `rgkvfs status --json`, or empty. It only gives the machines their host names. */
void notice_init(struct notice *n, struct bytes output, struct bytes status, bool has_mount, const char *mount);
void notice_release(struct notice *n);

/* These compare two fingerprints. */
static inline bool notice_same_warnings(uint64_t a, uint64_t b) { return (uint32_t)a == (uint32_t)b; }
static inline bool notice_same_state(uint64_t a, uint64_t b) { return a >> 32 == b >> 32; }

#endif
