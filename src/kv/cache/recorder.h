/* The machine collects the facts of one command and of one read here (facts.h). The calls for changes do nothing while
 * `reports_changes` is off. */
#ifndef RGKV_KV_CACHE_RECORDER_H
#define RGKV_KV_CACHE_RECORDER_H

#include "kv/cache/facts.h"
#include "kv/machine.h"

struct recorder {
    bool reports_changes;
    unsigned n_inodes, inodes_room;
    struct fact *inodes; /* The newest FACT_ATTR or FACT_GONE of each inode that the command has touched. */
    struct buf names;    /* Its other facts, encoded. */
    uint64_t created;
    struct buf change; /* All of them, after the command. */

    bool notes_children; /* A listing is running whose children become facts. */
    /* For each child: a FACT_NAME without its key, a FACT_ATTR, and perhaps a FACT_VALUE and a FACT_ACL. In the root, a
     * FACT_SHARD precedes the children of each shard. */
    struct buf children;
    uint64_t values_left, value_bytes_left; /* The remaining budget for their FACT_VALUEs. ACLs count as bytes, too. */
    bool takes_tiny_values;                 /* Tiny values do not count against `values_left`. */
    struct buf read;
};

struct recorder *recorder_new(void);
void recorder_free(struct recorder *r);

void recorder_begin_command(struct recorder *r);
void recorder_attr(struct recorder *r, const struct kv_attr *attr);
void recorder_created(struct recorder *r, const struct kv_attr *attr);
void recorder_gone(struct recorder *r, uint64_t ino);
void recorder_name(struct recorder *r, uint64_t dir, struct bytes name, uint64_t ino); /* `dir` is 0 for the root. */
void recorder_end_command(struct recorder *r, const struct kv_request *q); /* The facts are for the sender of `q`. */

/* Records the facts of a listed child. Call it only while `notes_children` is set. `value` is the child's whole value,
 * or empty if the listing does not have it. */
void recorder_child(struct recorder *r, struct bytes name, const struct kv_attr *attr, struct bytes value);
void recorder_child_acl(struct recorder *r, uint64_t ino, struct bytes acl); /* After recorder_child(). */

/* These append one fact. */
void attr_fact_put(struct buf *out, const struct kv_attr *attr);
void name_fact_put(struct buf *out, uint64_t dir, struct bytes name, uint64_t ino); /* `dir` is 0 for the root. */

#endif
