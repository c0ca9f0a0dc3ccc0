/* Recovery after a lost majority (P34), as the controller stores it.
 *
 * A survivor may lack any part of its group's log, and the controller may be such a survivor too. So neither the
 * placement nor the survivor's shards can be believed. The controller compares the copies that the groups report, and
 * places each shard in doubt anew, at an epoch above all that were used.
 *
 *     the survivor of a group                  the controller
 *     KV_RECOVER suspends its shards
 *                       ── report: the id ──▶  CTRL_RECOVER: the group's shards are in doubt
 *                       ── report: copies ──▶  CTRL_REVIVE_SHARD: the shard moves from the group with the newest copy
 *     KV_REVIVE: a new life, prepared  ◀──       to that same group; it ends like any move. Without a copy it is empty
 *     KV_DISCARD of the other copies   ◀──     CTRL_RECOVERED, once every group has reported. If a shard has a
 *                                              rival (P151), only the user's CTRL_ACKNOWLEDGE ends the recovery
 *
 * The survivor of the controller logs its CTRL_RECOVER itself, and all shards are in doubt. A served copy continues
 * (CTRL_KEEP_SHARD), unless it is a rival. Members and groups that the survivor has missed are taken from the nodes'
 * reports (CTRL_ADOPT). Until CTRL_RECOVERED no node creates a group's replica, and no group changes its members. */
#ifndef RGKV_CTRL_RECOVERY_H
#define RGKV_CTRL_RECOVERY_H

#include "base/bytes.h"

#define RECOVERY_NEEDS_UPGRADE FORMAT_NEEDED("the record of a recovery needs", FORMAT_RECOVERY)

/* The point at which a survivor has left its group's earlier history. {0}: unknown. */
struct recovery_fork {
    uint64_t parent;      /* The id of the survivor's previous recovery, or 0. */
    uint64_t index, term; /* The survivor's last entry. */
};

/* The last recovery of a group, or of the controller. Nodes are sent only `id` and `running`. */
struct ctrl_recovery {
    uint64_t id;      /* Of the history that it has begun (base/history_id.h). 0: there was none. */
    uint64_t version; /* A report counts only if its node had this view. */
    bool running;
    bool acknowledged;
    struct recovery_fork fork;
};

enum shard_loss {
    SHARD_LOSS_NONE,
    SHARD_LOSS_RECENT,     /* The shard continues with the survivor's copy. */
    SHARD_LOSS_OTHER_COPY, /* It continues with a copy in another group than its holder. */
    SHARD_LOSS_ALL,        /* It began empty. */
    SHARD_LOSS_COUNT,
};

/* Nodes are not sent this. */
struct shard_recovery {
    bool in_doubt;        /* The placement stands still. An old placement does no harm (P17). */
    enum shard_loss loss; /* The worst one that is not acknowledged. */
};

struct ctrl_view;
struct ctrl_command;
bool ctrl_recovery_runs(const struct ctrl_view *v); /* Of the controller, or of any group. */
bool ctrl_recovery_doubts(const struct ctrl_view *v); /* Some shard is in doubt. */
uint64_t ctrl_recovery_version(const struct ctrl_view *v); /* The version at which the newest recovery has begun. */
/* True if the command rests on a placement, or on members, that may be out of date. */
bool ctrl_recovery_defers(const struct ctrl_view *v, const struct ctrl_command *k);
bool ctrl_recovery_adopts(const struct ctrl_view *v, const struct ctrl_command *k); /* A CTRL_ADOPT would succeed. */

#endif
