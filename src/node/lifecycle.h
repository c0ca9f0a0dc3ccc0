/* Opens, recovers and deletes replicas: the transitions of enum replica_state, apart from those of install.c. */
#ifndef RGKV_NODE_LIFECYCLE_H
#define RGKV_NODE_LIFECYCLE_H

#include "node/node.h"

void lifecycle_start_saved(struct node *n);  /* The manifest is durable: starts or opens the replicas that waited. */
void lifecycle_drop_deleted(struct node *n); /* The manifest is durable: frees the replicas that it no longer names. */
void lifecycle_opened(struct node *n, struct replica *r, const struct node_input *i);
/* Reports a lost log once, as damage, after the view's tombstones were obeyed or no controller has replied. */
void lifecycle_log_loss(struct node *n, struct replica *r);
void lifecycle_end_recovery(struct node *n, struct replica *r); /* Clears the flag that node_give_up() has set. */
void lifecycle_delete(struct node *n, struct replica *r);       /* Does nothing while a disk job uses the replica. */
void lifecycle_deleted(struct node *n, struct replica *r, enum rgkv_err err);
/* A follower leaves its group for good, and keeps its files until the controller has replaced it (P50). */
void lifecycle_retire(struct node *n, struct replica *r);
void lifecycle_step_aside(struct node *n, struct replica *r); /* As lifecycle_retire(), in any role and state. */
/* Opens the files again, and makes the replica its group's only member. It must vote, or be REFUSED. */
void lifecycle_continue_alone(struct node *n, struct replica *r);
/* Begins to delete the files of a retiring replica, which stays in the manifest. False: not now. */
bool lifecycle_discard_files(struct node *n, struct replica *r);
bool lifecycle_is_retiring(const struct replica *r);
/* Carries out the halts that have begun. The caller must be using no replica. */
void lifecycle_follow_halts(struct node *n);
uint64_t lifecycle_deadline_us(const struct node *n, const struct replica *r);
void lifecycle_tick(struct node *n, struct replica *r);
void lifecycle_free(struct node *n, struct replica *r);

#endif
