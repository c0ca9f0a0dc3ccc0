/* Converts times and modes between the store and the kernel. */
#ifndef RGKV_FUSE_CALL_STAT_H
#define RGKV_FUSE_CALL_STAT_H

#include "fuse/core/state/mount.h"

#include <stdckdint.h>

static inline struct timespec timespec_of_ns(int64_t ns)
{
    int64_t part = ns % 1000000000;
    return (struct timespec){.tv_sec = ns / 1000000000 - (part < 0), .tv_nsec = part + (part < 0 ? 1000000000 : 0)};
}

static inline int64_t ns_of_timespec(struct timespec t)
{
    int64_t ns;
    if (ckd_mul(&ns, (int64_t)t.tv_sec, (int64_t)1000000000) || ckd_add(&ns, ns, (int64_t)t.tv_nsec))
        return t.tv_sec < 0 ? INT64_MIN : INT64_MAX;
    return ns;
}

/* The mode for the kernel. Only a mount with access control lists shows more than the safe mode (kv/rights.h). */
static inline uint32_t attr_mode_here(const struct mount *m, uint32_t safe_mode, uint16_t security)
{
    return m->options->acl ? security_mode(safe_mode, security) : safe_mode;
}

#endif
