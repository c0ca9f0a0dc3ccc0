#include "fuse/virtual/control/control_tree.h"

#include <stdio.h>
#include <stdlib.h>

#include "fuse/core/inode/inode.h"

#define KIND_SHIFT 48
#define TXN_ID_MIN (9ull << 60)
#define TXN_IDS (1ull << 60)

static const struct control_row rows[] = {
    /* kind               parent        name        directory mode  local */
    {CONTROL_TOP,            CONTROL_TOP,     ".ctrl",    true,  0555, true},
    {CONTROL_CONFIG,         CONTROL_TOP,     "config",   false, 0444, false},
    {CONTROL_CONFIGS,        CONTROL_TOP,     "configs",  true,  0555, false},
    {CONTROL_CONFIG_N,       CONTROL_CONFIGS, NULL,       false, 0444, false},
    {CONTROL_QUERY,          CONTROL_TOP,     "query",    false, 0644, false},
    {CONTROL_JOINS,          CONTROL_TOP,     "join",     false, 0644, false},
    {CONTROL_LEAVES,         CONTROL_TOP,     "leave",    false, 0644, false},
    {CONTROL_MOVE_TO,        CONTROL_TOP,     "move",     false, 0644, false},
    {CONTROL_ABANDONS,       CONTROL_TOP,     "abandon",  false, 0644, false},
    {CONTROL_ACKNOWLEDGE,    CONTROL_TOP,     "acknowledge", false, 0644, false},
    {CONTROL_SHARDS,         CONTROL_TOP,     "shards",   false, 0444, false},
    {CONTROL_MOVES,          CONTROL_TOP,     "moves",    false, 0444, false},
    {CONTROL_SETTLED,        CONTROL_TOP,     "settled",  false, 0444, false},
    {CONTROL_STATUS,         CONTROL_TOP,     "status",   false, 0444, false},
    {CONTROL_DETAILS,        CONTROL_TOP,     "details",  false, 0444, false},
    {CONTROL_HEALTH,         CONTROL_TOP,     "health",   false, 0444, true},
    {CONTROL_GROUPS,         CONTROL_TOP,     "groups",   true,  0555, false},
    {CONTROL_GROUP,          CONTROL_GROUPS,  NULL,       true,  0555, false},
    {CONTROL_GROUP_MEMBERS,  CONTROL_GROUP,   "members",  false, 0644, false},
    {CONTROL_GROUP_LEADER,   CONTROL_GROUP,   "leader",   false, 0644, false},
    {CONTROL_GROUP_SHARDS,   CONTROL_GROUP,   "shards",   false, 0444, false},
    {CONTROL_GROUP_KEYS,     CONTROL_GROUP,   "keys",     false, 0444, false},
    {CONTROL_GROUP_BYTES,    CONTROL_GROUP,   "bytes",    false, 0444, false},
    {CONTROL_MACHINES,       CONTROL_TOP,     "machines", false, 0644, false},
    {CONTROL_NODES,          CONTROL_TOP,     "nodes",    false, 0444, false},
    {CONTROL_METRICS,        CONTROL_TOP,     "metrics",  false, 0444, false},
    {CONTROL_KEYS,           CONTROL_TOP,     "keys",     false, 0600, false},
    {CONTROL_INVITE,         CONTROL_TOP,     "invite",   false, 0600, false},
    {CONTROL_LOCKS,          CONTROL_TOP,     "locks",    false, 0600, false},
    {CONTROL_VOLUMES,        CONTROL_TOP,     "volumes",  false, 0600, false},
    {CONTROL_SCHEDULE,       CONTROL_TOP,     "schedule", false, 0644, false},
    {CONTROL_BACKUP,         CONTROL_TOP,     "backup",   false, 0644, false},
    {CONTROL_VERIFY,         CONTROL_TOP,     "verify",   false, 0644, false},
    {CONTROL_DAMAGED,        CONTROL_TOP,     "damaged",  false, 0400, false},
    {CONTROL_TXN,            CONTROL_TOP,     "txn",      false, 0666, false},
    {CONTROL_JSON,           CONTROL_TOP,     "json",     true,  0555, true},
    {CONTROL_JSON_STATE,     CONTROL_JSON,    "state",    false, 0444, false},
    {CONTROL_JSON_STATUS,    CONTROL_JSON,    "status",   false, 0444, false},
    {CONTROL_JSON_HEALTH,    CONTROL_JSON,    "health",   false, 0444, true},
    {CONTROL_JSON_NODES,     CONTROL_JSON,    "nodes",    false, 0444, false},
    {CONTROL_JSON_SHARDS,    CONTROL_JSON,    "shards",   false, 0444, false},
    {CONTROL_JSON_MOVES,     CONTROL_JSON,    "moves",    false, 0444, false},
    {CONTROL_JSON_SNAPSHOTS, CONTROL_JSON,    "snapshots", false, 0444, false},
    {CONTROL_JSON_LOCKS,     CONTROL_JSON,    "locks",    false, 0400, false},
    {CONTROL_JSON_VOLUMES,   CONTROL_JSON,    "volumes",  false, 0400, false},
    {CONTROL_EVENTS,         CONTROL_TOP,     "events",   false, 0444, true},
    {CONTROL_ERROR,          CONTROL_TOP,     "error",    false, 0644, true},
    {CONTROL_HELP,           CONTROL_TOP,     "help",     false, 0444, true},
    {CONTROL_VERSION,        CONTROL_TOP,     "version",  false, 0444, true},
    {CONTROL_MOUNT,          CONTROL_TOP,     "mount",    true,  0555, true},
    {CONTROL_MOUNT_OPTIONS,  CONTROL_MOUNT,   "options",  false, 0644, true},
    {CONTROL_MOUNT_STATS,    CONTROL_MOUNT,   "stats",    false, 0444, true},
    {CONTROL_MOUNT_EXTENT_READS, CONTROL_MOUNT, "extent_reads", false, 0444, true},
    {CONTROL_MOUNT_INFLIGHT, CONTROL_MOUNT,   "inflight", false, 0444, true},
    {CONTROL_MOUNT_ABORT,    CONTROL_MOUNT,   "abort",    false, 0200, true},
};

static const enum control_kind numbered[] = {CONTROL_CONFIG_N,     CONTROL_GROUP,      CONTROL_GROUP_MEMBERS, CONTROL_GROUP_LEADER,
                                             CONTROL_GROUP_SHARDS, CONTROL_GROUP_KEYS, CONTROL_GROUP_BYTES};
static_assert(INODE_ROOT + CONTROL_KIND_COUNT <= INODE_MADE_MIN, "fixed files have the ids after the root's");
static_assert(INODE_MADE_END == 1ull << KIND_SHIFT && (ARRAY_LEN(numbered) + 1ull) << KIND_SHIFT <= INODE_STORED_MIN, "numbered ids have their own range");
static_assert((NSHARDS_MAX + 1ull) << INO_SHARD_BIT < TXN_ID_MIN, "no file of the store has an id of `txn`");

static bool is_numbered(uint64_t id) { return id >= INODE_MADE_END && id < INODE_STORED_MIN; }
uint64_t control_txn_id(uint64_t serial) { return TXN_ID_MIN + serial % TXN_IDS; }
bool control_is_txn(uint64_t id) { return id - TXN_ID_MIN < TXN_IDS || id == INODE_ROOT + CONTROL_TXN; }
bool control_is(uint64_t id) { return (id > INODE_ROOT && id < INODE_MADE_MIN) || is_numbered(id) || control_is_txn(id); }

uint64_t control_id(enum control_kind kind, uint64_t number)
{
    ASSERT(number <= CONTROL_NUMBER_MAX);
    for (uint64_t i = 0; i < ARRAY_LEN(numbered); i++)
        if (numbered[i] == kind)
            return (i + 1) << KIND_SHIFT | number;
    return INODE_ROOT + kind;
}

uint64_t control_number(uint64_t id) { return is_numbered(id) ? id & CONTROL_NUMBER_MAX : 0; }

static enum control_kind kind_of(uint64_t id)
{
    if (!control_is(id))
        return 0;
    if (control_is_txn(id))
        return CONTROL_TXN;
    return is_numbered(id) ? numbered[(id >> KIND_SHIFT) - 1] : (enum control_kind)(id - INODE_ROOT);
}

const struct control_row *control_row(uint64_t id)
{
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (rows[i].kind == kind_of(id))
            return &rows[i];
    return NULL;
}

static bool parse_number(const char *name, enum control_kind kind, uint64_t *ret_number)
{
    if (kind == CONTROL_GROUP && !strcmp(name, "ctl")) {
        *ret_number = 0;
        return true;
    }
    size_t digits = strspn(name, "0123456789");
    if (!digits || name[digits] || digits > 15 || (name[0] == '0' && digits > 1) || (kind == CONTROL_GROUP && name[0] == '0'))
        return false;
    *ret_number = strtoull(name, NULL, 10);
    return *ret_number <= CONTROL_NUMBER_MAX;
}

uint64_t control_child(uint64_t directory, const char *name)
{
    uint64_t number;
    for (size_t i = 1; i < ARRAY_LEN(rows); i++) {
        if (rows[i].parent != kind_of(directory))
            continue;
        if (rows[i].name && !strcmp(rows[i].name, name))
            return control_id(rows[i].kind, control_number(directory));
        if (!rows[i].name && parse_number(name, rows[i].kind, &number))
            return control_id(rows[i].kind, number);
    }
    return 0;
}

uint64_t control_fixed_child(uint64_t directory, unsigned n)
{
    for (size_t i = 1; i < ARRAY_LEN(rows); i++)
        if (rows[i].parent == kind_of(directory) && rows[i].name && !n--)
            return control_id(rows[i].kind, control_number(directory));
    return 0;
}

void control_print_name(uint64_t id, char name[32])
{
    const struct control_row *r = control_row(id);
    if (r->name)
        snprintf(name, 32, "%s", r->name);
    else if (r->kind == CONTROL_GROUP && !control_number(id))
        snprintf(name, 32, "ctl");
    else
        snprintf(name, 32, "%llu", (unsigned long long)control_number(id));
}

void control_print_path(uint64_t id, char path[CONTROL_PATH_BYTES_MAX])
{
    const struct control_row *r = control_row(id);
    char name[32];
    size_t used = 0;
    control_print_name(id, name);
    if (r->kind != CONTROL_TOP) {
        control_print_path(control_id(r->parent, control_number(id)), path);
        used = strlen(path);
    }
    snprintf(path + used, CONTROL_PATH_BYTES_MAX - used, "%s%s", used ? "/" : "", name);
}
