/* The time that a directory gets when one of its names changes (FORMAT_HOLDS). The store and the mounts both use it. */
#ifndef RGKV_KV_PARENT_TIME_H
#define RGKV_KV_PARENT_TIME_H

#include <stdint.h>

#define PARENT_LEAD_NS_MAX UINT64_C(60'000'000'000)

/* Returns the directory's new mtime and ctime for a change at `time_ns`. The result is later than the old ctime, so a
 * change that arrives late does not turn the time back. The exception is an old ctime that is more than a minute ahead,
 * because a wrong clock must not pin the directory in the future. */
static inline int64_t kv_parent_time_ns(int64_t old_ctime_ns, int64_t time_ns)
{
    if (old_ctime_ns < time_ns || old_ctime_ns == INT64_MAX)
        return time_ns;
    return (uint64_t)old_ctime_ns - (uint64_t)time_ns > PARENT_LEAD_NS_MAX ? time_ns : old_ctime_ns + 1;
}

#endif
