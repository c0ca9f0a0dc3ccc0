/* Write-back of applied rows from memory to the replica's table. */
#ifndef RGKV_NODE_SAVE_H
#define RGKV_NODE_SAVE_H

#include "node/disk/prefetch.h"

struct save {
    bool running; /* A NODE_SAVE is in flight. It covers the entries up to running_index. */
    uint64_t running_index;
    uint64_t saved_index; /* Last entry of the last successful save. */
    bool entry_waits;     /* The next entry cannot be applied before a save has begun. */
    bool table_full;      /* The table's disk has no space. */
    uint64_t retry_us;    /* Time to repeat a save that the table refused. 0: none was refused. */
    struct prefetch_wait old_rows; /* The next save waits for the old values of a moving shard. */
};

/* If *target is 0, sets it to the applied index. Returns true and resets it once the table has all entries up to
 * there. Otherwise starts a save, and the caller tries again later. */
bool save_reaches(struct node *n, struct replica *r, uint64_t *target);
uint64_t save_index(const struct replica *r); /* The table has at least the entries up to here. */
bool save_must_precede(struct replica *r, const struct kv_command *c); /* If true, the next save_due() starts it. */
/* Starts a save if memory is full, an entry waits or a retry is due. */
void save_due(struct node *n, struct replica *r);
void save_prefetched(struct node *n, struct replica *r, uint64_t job);
void save_ended(struct node *n, struct replica *r, enum rgkv_err err);
void save_failed(struct node *n, struct replica *r, enum rgkv_err err); /* Schedules a retry, or fails the node. */
void save_forget(struct replica *r); /* The machine is closed with its unsaved rows. No save may be running. */
uint64_t save_deadline_us(const struct node *n, const struct replica *r);

#endif
