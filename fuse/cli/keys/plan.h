/* The keys that an import will create, and the checks that they can all be paths. Pure. */
#ifndef RGKV_FUSE_KEYS_PLAN_H
#define RGKV_FUSE_KEYS_PLAN_H

#include "rows/attr.h"

#define PLAN_NO_MODE UINT32_MAX

struct plan_key {
    struct blob *bytes; /* The path, followed by the value. Owned. */
    uint32_t path_len;  /* The path leads from the import's directory, and is empty for that itself. */
    enum kv_type type;
    uint32_t mode; /* Or PLAN_NO_MODE. */
    uint32_t ttl_s;
    bool exists; /* For the caller. */
};
static inline struct bytes plan_path(const struct plan_key *k)
{
    return bytes_first(blob_bytes(k->bytes), k->path_len);
}
static inline struct bytes plan_value(const struct plan_key *k)
{
    return bytes_from(blob_bytes(k->bytes), k->path_len);
}

struct import_plan {
    struct plan_key *keys;
    size_t n, room;
    size_t path_bytes_max;
    /* Gets each key that cannot be imported, and the reason. */
    void (*refuse)(void *arg, struct bytes key, const char *reason);
    void *arg;
};

/* Adds a key as a file spells it, or refuses it. One slash may begin it. A slash at its end makes it a directory.
 * `k` has the type, the mode and the TTL. */
void plan_add(struct import_plan *p, struct bytes key, struct bytes value, struct plan_key k);
/* Sorts the keys so that each directory precedes its contents, adds the directories that are only implied, and refuses
 * the keys that collide. The first key is then the import's directory. */
void plan_complete(struct import_plan *p);
struct plan_key *plan_find(const struct import_plan *p, struct bytes path); /* In a complete plan. NULL: none. */
void plan_release(struct import_plan *p);

/* Returns the reason why an import takes no path with these names, or NULL. */
const char *plan_check_names(struct bytes path);

#endif
