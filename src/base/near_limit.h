/* Top-level directories that are near their size limits. A warning about such a directory takes this path:
 *
 *     kv/usage/limit_scan.h ──▶ node/ctrl/limit_monitor.h ──▶ ctrl_report_directory ──▶ ctrl/status/judge_limits.c
 *     a group's rows            its leader's list            in the node's report      the controller's notices */
#ifndef RGKV_BASE_NEAR_LIMIT_H
#define RGKV_BASE_NEAR_LIMIT_H

#include "base/bytes.h"

#define NEAR_LIMITS_MAX 32u /* A group lists only this many directories, the fullest ones. */

/* A refused write adds nothing, so a directory never quite reaches its limit. It counts as full when less than 1 % is
 * left, clamped to these bounds: one chunk of a file plus its name, and one WAL segment of PostgreSQL. */
#define FULL_ROOM_BYTES_MIN (UINT64_C(65) << 10)
#define FULL_ROOM_BYTES_MAX (UINT64_C(16) << 20)
#define NAME_ROOM_BYTES 1024u /* With no more room than this, no file with content can be created. */

enum limit_level { LIMIT_FAR, LIMIT_NEAR, LIMIT_FULL };

struct near_limit {
    uint64_t used_bytes, limit_bytes;
    size_t name_len;
    uint8_t name[KEY_COMPONENT_BYTES_MAX];
    enum limit_level level;
};

/* The largest top-level directory of one shard. Its name takes the same path, for the warning that the shard nears the
 * most that a group can hold (ctrl/status/judge_growth.c). */
struct largest_directory {
    uint32_t shard;
    uint64_t used_bytes; /* 0: none is known. */
    char name[KEY_COMPONENT_BYTES_MAX + 1];
};

/* A volume with a rollback marker. If its owner is dead or absent, a warning takes the path drawn above. */
struct unfinished_rollback {
    char volume[KEY_COMPONENT_BYTES_MAX + 1], snapshot[UINT8_MAX + 1];
    uint32_t shard; /* `shard` and `token` name the owner's session, and are not reported. Token 0: no owner. */
    uint64_t token;
    bool is_interrupted; /* The volume has no owner, or the owner's lease has expired. The leader sets it. */
};
struct unfinished_rollbacks {
    unsigned n;
    struct unfinished_rollback all[8]; /* Any further rollbacks are reported once these have finished. */
};

/* With hysteresis: a level ends at a lower usage than it begins, so a temporary file does not make the level flap. */
static inline enum limit_level limit_level_of(uint64_t used_bytes, uint64_t limit_bytes, enum limit_level before)
{
    uint64_t room_bytes = limit_bytes - MIN(used_bytes, limit_bytes);
    uint64_t near_bytes = limit_bytes / 10 + (before == LIMIT_FAR ? 0 : limit_bytes / 20);
    uint64_t full_bytes = MAX(FULL_ROOM_BYTES_MIN, MIN(limit_bytes / 100, FULL_ROOM_BYTES_MAX));
    if (!limit_bytes || (room_bytes >= near_bytes && room_bytes > NAME_ROOM_BYTES))
        return LIMIT_FAR;
    return room_bytes < full_bytes * (before == LIMIT_FULL ? 4 : 1) ? LIMIT_FULL : LIMIT_NEAR;
}

#endif
