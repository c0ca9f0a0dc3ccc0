/* When the cluster does not confirm a name that the kernel knows, the kernel looks the name up a second time in the
 * same system call. The second LOOKUP gets the first failure at once, so that the call ends within one timeout. A
 * cached failure cannot give stale data. Pure. */
#ifndef RGKV_FUSE_LOOKUP_FAILURES_H
#define RGKV_FUSE_LOOKUP_FAILURES_H

#include "base/bytes.h"

#define LOOKUP_FAILURE_SLOTS 256u
#define LOOKUP_FAILURE_US 100000u /* the second LOOKUP may come late on a busy machine */

struct lookup_failure {
    int tid;
    uint64_t parent; /* 0: the slot is free */
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    enum rgkv_err err;
    uint64_t at_us;
};
struct lookup_failures {
    struct lookup_failure slots[LOOKUP_FAILURE_SLOTS]; /* by thread; the newer one wins a slot */
};
void lookup_failures_add(struct lookup_failures *f, int tid, uint64_t parent, const char *name, enum rgkv_err err,
                         uint64_t now_us);
/* The failure of the thread's last LOOKUP, once, if that was of this name. OK: there is none. */
enum rgkv_err lookup_failures_take(struct lookup_failures *f, int tid, uint64_t parent, const char *name,
                                   uint64_t now_us);

#endif
