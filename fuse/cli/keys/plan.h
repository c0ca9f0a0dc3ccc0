/* The keys that an import will create, and the checks that each is a valid path and that none collide. Pure. */
#ifndef RGKV_FUSE_KEYS_PLAN_H
#define RGKV_FUSE_KEYS_PLAN_H

#include "rows/attr.h"

#define PLAN_NO_MODE UINT32_MAX

struct plan_key {
    struct blob *bytes; /* The path, followed by the value. Owned. */
    uint32_t path_len;  /* The path is relative to the import's directory, whose own path is empty. */
    enum kv_type type;
    uint32_t mode; /* Or PLAN_NO_MODE. */
    uint32_t ttl_s;
    struct {
        uint64_t ino; /* 0: the path does not exist yet. */
        uint32_t mode;
        bool expires;
    } old; /* For the caller: the file that the key will replace. */
};
static inline struct bytes plan_path(const struct plan_key *k) { return bytes_of(k->bytes->data, k->path_len); }
static inline struct bytes plan_value(const struct plan_key *k)
{
    return bytes_of(k->bytes->data + k->path_len, k->bytes->len - k->path_len);
}

struct import_plan {
    struct plan_key *keys;
    size_t n, room;
    size_t path_bytes_max;
    /* Called with the reason for each key that cannot be imported. */
    void (*refuse)(void *arg, struct bytes key, const char *reason);
    void *arg;
};

/* Adds a key as it is spelled in the input, or refuses it. One leading slash is dropped, and a trailing slash makes the
 * key a directory. `k` supplies the type, the mode and the TTL. */
void plan_add(struct import_plan *p, struct bytes key, struct bytes value, struct plan_key k);
/* Sorts the keys so that each directory precedes its contents, adds the directories that are only implied, and refuses
 * the keys that collide. The first key is then the import's directory. */
void plan_complete(struct import_plan *p);
struct plan_key *plan_find(const struct import_plan *p, struct bytes path); /* In a complete plan. NULL: none. */
void plan_release(struct import_plan *p);

/* Checks the components of `path`. Returns the reason why it cannot be imported, or NULL. */
const char *plan_check_names(struct bytes path);

#endif
