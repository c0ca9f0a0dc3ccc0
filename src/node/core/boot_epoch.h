/* Boot epochs detect a node whose disk was set back to an older copy, and carry each node's address. */
#ifndef RGKV_NODE_BOOT_EPOCH_H
#define RGKV_NODE_BOOT_EPOCH_H

#include "node/node.h"

struct peer_epoch { /* The volatile state for the entry of manifest.epochs with the same index. */
    uint64_t node;
    uint32_t tag;          /* Hash of the epoch. The peer's raft messages carry it. */
    uint32_t previous_tag; /* The same process's tag before a renewal. It is valid until previous_until_us. */
    uint64_t previous_until_us, query_next_us;
    uint64_t acked;  /* This node's epoch number that the peer has acknowledged. */
    bool addr_fresh; /* The address was learned in this run. */
};
struct boot_epochs {
    uint32_t tag;  /* This node's tag. 0: the epoch is not durable yet, or the cluster's format has none. */
    bool saving;   /* This node's next epoch is being saved. */
    bool set_back; /* The process restarts after that save: once a peer has accepted the epoch, or at restart_us. */
    bool given_up; /* The reason is that an administrator has declared this node lost. */
    bool accepted; /* A peer has accepted this process, and none has known a newer epoch of this node. */
    bool outdated; /* A peer has known a newer epoch of this node. */
    uint64_t restart_us;
    uint64_t first_logged_us; /* The first write to a log in this epoch. 0: there was none. */
    uint64_t last_logged_us;  /* The last one in any epoch. */
    uint64_t announce_next_us, query_next_us;
    struct peer_epoch peers[BOOT_EPOCHS_MAX + 1]; /* The entry after the last peer absorbs writes for unknown nodes. */
};

void boot_epoch_begin(struct node *n); /* Does nothing if the manifest's format has no boot epochs. */
void boot_epoch_manifest_saved(struct node *n);
void boot_epoch_note_logged(struct node *n); /* A replica has written entries or a vote. */
void boot_epoch_tick(struct node *n);
/* The sender's own epoch counts only if it is `trusted`. Otherwise boot_epoch_accept() may follow (identity.c). */
void boot_epoch_receive(struct node *n, uint64_t conn, const struct msg *m, bool trusted);
void boot_epoch_accept(struct node *n, uint64_t conn, const struct boot_epoch *e); /* Confirms it on `conn`. */
void boot_epoch_announce_on(struct node *n, uint64_t conn);
void boot_epoch_mark_old(struct node *n);       /* Marks all replicas as old in the manifest, and saves it. */
uint64_t boot_epoch_boot(const struct node *n); /* The `boot` of this process's epochs. */
const struct boot_epoch *boot_epoch_of(const struct node *n, uint64_t node); /* The newest accepted one, or NULL. */
bool boot_epoch_has_tag(const struct node *n, uint64_t node, uint32_t tag);  /* True for the accepted epoch's tag. */
/* False if a raft message with this tag must be ignored. An unknown tag makes this node query the sender's epoch.
 * `node` is 0 if the sender is not known. */
bool boot_epoch_admit(struct node *n, uint64_t node, uint64_t conn, uint32_t tag);
void boot_epoch_give_up(struct node *n, uint64_t node);           /* If the node returns, all its copies become old. */
bool boot_epoch_is_lost(const struct node *n, uint64_t node);     /* True if the node was given up. */
/* Raises the number of each mark to the id of the history that this node has begun, unless that is a clock id. */
void boot_epoch_raise_marks(struct node *n, uint64_t history);
const char *boot_epoch_addr(const struct node *n, uint64_t node); /* NULL if none was learned in this run. */
/* The address of a member of the view: the one that its node has announced in this run, or else the view's. */
const char *boot_epoch_present_addr(const struct node *n, const struct ctrl_member *m);

#endif
