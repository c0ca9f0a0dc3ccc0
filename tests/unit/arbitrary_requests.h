/* Arbitrary requests to a shard: all operations, flags and verbs, with any values in the fields. They use few names,
 * some with equal hashes, and the numbers of earlier replies, so that most of them reach a file. */
#ifndef RGKV_TESTS_ARBITRARY_REQUESTS_H
#define RGKV_TESTS_ARBITRARY_REQUESTS_H

#include "base/prng.h"
#include "kv/kv.h"

#define ARBITRARY_SHARDS 3u
#define ARBITRARY_FILES 24u

struct known_file {
    struct buf key;
    struct kv_attr attr;
};

struct arbitrary {
    struct prng prng;
    bool forges; /* It also makes the steps that only leaders should send, and reuses inode numbers. */
    uint64_t seq;
    struct known_file files[ARBITRARY_FILES];
    uint64_t snapshot;  /* The newest id. */
    uint64_t fresh_ino; /* From KV_NUMBERS, and not used yet. */
    struct kv_upload upload;
    struct buf key, key2, data, fence, lease; /* Of the last request. */
    struct kv_range ranges[3];
};

void arbitrary_init(struct arbitrary *a, uint64_t seed, bool forges);
void arbitrary_release(struct arbitrary *a);
/* It passes kv_request_check, and borrows from `a` until the next call. */
struct kv_request arbitrary_request(struct arbitrary *a, const struct kv *k);
void arbitrary_learn(struct arbitrary *a, const struct kv_request *q, const struct kv_reply *r);

#endif
