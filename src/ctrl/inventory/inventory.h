/* The inventory: the machines with their host names, the mounts, and the latest events. It is a part of the
 * controller's state machine. The safety of files does not depend on it.
 *
 *     MSG_PRESENCE, polls ──▶ sightings.h ──▶ reconcile.h ──CTRL_INVENTORY──▶ struct inventory ──▶ status/roster.h
 *                             in the leader   the changes     records.h    in each controller   text and JSON
 *
 * Only changes are logged, so an idle cluster writes nothing. Times are the leader's, in seconds since 1970. */
#ifndef RGKV_CTRL_INVENTORY_H
#define RGKV_CTRL_INVENTORY_H

#include "ctrl/inventory/presence.h"

#define INVENTORY_MOUNTS_MAX 1024u
#define INVENTORY_EVENTS_MAX 50u
#define RELEASE_BYTES_MAX 32u

struct machine_name {
    char host[HOST_BYTES_MAX]; /* Letters, digits, '.', '-' and '_'. "": not known. */
    char addr[ADDR_BYTES_MAX]; /* The address of a mount has no port. */
};

/* The numbers of this file's enums are stored. */
enum inventory_standing { STANDING_SPARE, STANDING_MEMBER, STANDING_REMOVED, STANDING_COUNT };

struct inventory_machine {
    uint64_t node;
    struct machine_name name;
    enum inventory_standing standing;
    uint64_t successor;      /* The node that is replacing it, or 0. */
    uint64_t silent_since_s; /* When the machine fell silent. 0: it is not lost. */
    uint64_t machine_id;     /* See plan/plan_machines.h. 0: not known. */
};

struct inventory_mount {
    uint64_t client; /* The client id. It is never shown, because it gives access to the mount's sessions. */
    struct machine_name name;
    char release[RELEASE_BYTES_MAX]; /* "": not known. */
    bool has_credential;
    bool is_described; /* False in old records: only `locks=local` is known of its description. */
    struct mount_description description;
    bool taken_over;         /* A later mount has taken its volume. */
    uint64_t silent_since_s; /* When the mount stopped polling the controller. 0: it still polls. */
};

/* Programs read these names of events, so they never change. */
#define INVENTORY_EVENT_KINDS(X)                                                                                       \
    X(ADDED, "machine_added")                                                                                          \
    X(LOST, "machine_lost")                                                                                            \
    X(BACK, "machine_back")                                                                                            \
    X(MOVED, "machine_moved")                                                                                          \
    X(REPLACED, "machine_replaced")                                                                                    \
    X(RELEASED, "machine_released")                                                                                    \
    X(REMOVED, "machine_removed")                                                                                      \
    X(TAKEOVER, "volume_taken_over")

enum inventory_event_kind {
#define X(name, word) INVENTORY_##name,
    INVENTORY_EVENT_KINDS(X)
#undef X
        INVENTORY_EVENT_KIND_COUNT
};

struct inventory_event {
    uint64_t number; /* From 1, without gaps. */
    uint64_t time_s;
    enum inventory_event_kind kind;
    struct machine_name machine;
    struct machine_name successor;            /* MOVED, REPLACED, TAKEOVER: what came in its place. */
    char volume[KEY_COMPONENT_BYTES_MAX + 1]; /* TAKEOVER */
};

/* Each array is sorted by the first member of its elements. {0} is empty. */
struct inventory {
    struct inventory_machine *machines; /* At most NODES_MAX. */
    struct inventory_mount *mounts;
    struct inventory_event *events;
    unsigned n_machines, n_mounts, n_events;
};
void inventory_release(struct inventory *inv);

struct ctrl;
const struct inventory *ctrl_inventory(const struct ctrl *c); /* The pointer is valid as long as `c`. */

/* These three accept NULL for `inv`. Their results are valid until the controller applies its next command. */
const struct inventory_machine *inventory_machine(const struct inventory *inv, uint64_t node); /* Or NULL. */
const struct inventory_mount *inventory_mount(const struct inventory *inv, uint64_t client);   /* Or NULL. */
const char *inventory_host(const struct inventory *inv, uint64_t node);                        /* "": not known. */

#endif
