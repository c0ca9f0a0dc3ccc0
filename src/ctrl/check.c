/* What can be said of a command without state. */
#include "ctrl/machines/record.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/state.h"

#define SAY(why, ...) ((why) ? buf_printf((why), __VA_ARGS__) : (void)0)
#define INVALID(why, ...) (SAY(why, __VA_ARGS__), RGKV_INVALID)

/* Only what config texts need: something printable without blanks. What people write is looked at by ctrl_addr_valid. */
static bool addr_stored_whole(const char *addr)
{
    size_t len = strnlen(addr, ADDR_BYTES_MAX);
    if (len == 0 || len == ADDR_BYTES_MAX)
        return false;
    for (size_t i = 0; i < len; i++)
        if (addr[i] <= ' ' || addr[i] > '~' || addr[i] == ',')
            return false;
    return true;
}

static enum rgkv_err check_addrs(const struct ctrl_join_group *g, struct buf *why)
{
    for (unsigned i = 0; i < g->n; i++) {
        if (!addr_stored_whole(g->addrs[i]))
            return INVALID(why, "group %lu: address %u is not a host:port", g->gid, i + 1);
        if (addr_listed(g->addrs, i, g->addrs[i]))
            return INVALID(why, "group %lu names %s twice", g->gid, g->addrs[i]);
    }
    return RGKV_OK;
}

static enum rgkv_err check_join_group(const struct ctrl_join_group *g, struct buf *why)
{
    if (g->gid == 0)
        SAY(why, "0 is the controller: group ids begin with 1");
    else if (g->n == 0)
        SAY(why, "group %lu has no addresses", g->gid);
    else if (g->n > MEMBERS_MAX)
        SAY(why, "group %lu has more than %u members", g->gid, MEMBERS_MAX);
    else
        return check_addrs(g, why);
    return RGKV_INVALID;
}

static enum rgkv_err check_join(const struct ctrl_command *c, struct buf *why)
{
    if (c->n_groups == 0 || c->n_groups > GROUPS_MAX)
        return INVALID(why, "name between 1 and %u groups", GROUPS_MAX);
    for (unsigned i = 0; i < c->n_groups; i++) {
        enum rgkv_err err = check_join_group(&c->groups[i], why);
        if (err)
            return err;
        for (unsigned j = 0; j < i; j++)
            if (c->groups[j].gid == c->groups[i].gid)
                return INVALID(why, "group %lu is named twice", c->groups[i].gid);
    }
    return RGKV_OK;
}

static enum rgkv_err check_leave(const struct ctrl_command *c, struct buf *why)
{
    if (c->n_gids == 0 || c->n_gids > GROUPS_MAX)
        return INVALID(why, "name between 1 and %u groups", GROUPS_MAX);
    for (unsigned i = 0; i < c->n_gids; i++)
        for (unsigned j = 0; j < i; j++)
            if (c->gids[j] == c->gids[i])
                return INVALID(why, "group %lu is named twice", c->gids[i]);
    return RGKV_OK;
}

static enum rgkv_err check_controllers(const struct ctrl_command *c, struct buf *why)
{
    const struct ctrl_join_group *g = c->n_groups ? &c->groups[0] : NULL;
    if (!g)
        return RGKV_OK;
    if (c->n_groups == 1 && g->gid == 0 && g->n <= MEMBERS_MAX && c->n_gids == g->n)
        return check_addrs(g, why);
    return INVALID(why, "the founding controllers are one list of addresses and node ids");
}

static enum rgkv_err check_init(const struct ctrl_command *c, struct buf *why)
{
    if (c->cluster == 0)
        return INVALID(why, "a cluster id is not 0");
    if (c->nshards == 0 || c->nshards > NSHARDS_MAX) {
        SAY(why, "a cluster has between 1 and %u shards", NSHARDS_MAX);
        return RGKV_RANGE;
    }
    return check_controllers(c, why);
}

static enum rgkv_err check_add_member(const struct ctrl_command *c, struct buf *why)
{
    if (addr_stored_whole(c->addr))
        return RGKV_OK;
    return INVALID(why, "a member needs an address: write HOST:PORT");
}

static enum rgkv_err check_node(const struct ctrl_command *c, struct buf *why)
{
    if (c->node && addr_stored_whole(c->addr))
        return RGKV_OK;
    return INVALID(why, "a node needs an id and an address");
}

static bool scope_fits(const struct ctrl_command *c)
{
    const struct fs_snapshot_scope *s = &c->snapshot.scope;
    size_t len = strnlen(s->directory, sizeof(s->directory));
    if (!s->ino)
        return !s->shard && !len;
    if (len == sizeof(s->directory) || memchr(s->directory, '/', len))
        return false;
    return c->op == CTRL_SNAPSHOT_DROP || (c->op == CTRL_SNAPSHOT_TAKE && len);
}

static enum rgkv_err check_snapshot(const struct ctrl_command *c, struct buf *why)
{
    if (!scope_fits(c))
        return INVALID(why, "a snapshot is one of the cluster, or of one top-level directory");
    struct buf unread = {0};
    struct bytes name = bytes_of(c->snapshot.name, strnlen(c->snapshot.name, sizeof(c->snapshot.name)));
    enum rgkv_err err = c->op == CTRL_SNAPSHOT_SCHEDULE ? fs_schedule_check(&c->snapshot.schedule, why ? why : &unread)
                                                        : fs_snapshot_name_check(name, why ? why : &unread);
    buf_release(&unread);
    return err;
}

static enum rgkv_err check_machines(const struct ctrl_command *c, struct buf *why)
{
    struct buf unread = {0};
    enum rgkv_err err = machines_command_check(c, why ? why : &unread);
    buf_release(&unread);
    return err || c->machines.action != MACHINES_ADD_MEMBER ? err : check_node(c, why);
}

static enum rgkv_err check_growth(const struct ctrl_command *c, struct buf *why)
{
    bool is_admin = c->growth.action <= GROWTH_TURN_ON;
    return is_admin == (c->op == CTRL_GROWTH) ? RGKV_OK : INVALID(why, "there is no such command");
}

static enum rgkv_err check_backup(const struct ctrl_command *c, struct buf *why)
{
    struct buf unread = {0};
    enum rgkv_err err = backup_command_check(&c->backup, why ? why : &unread);
    buf_release(&unread);
    return err;
}

static enum rgkv_err check_op(const struct ctrl_command *c, struct buf *why)
{
    switch (c->op) {
    case CTRL_INIT: return check_init(c, why);
    case CTRL_JOIN: return check_join(c, why);
    case CTRL_LEAVE: return check_leave(c, why);
    case CTRL_BIND:
    case CTRL_ADOPT:
    case CTRL_ADDR: return check_node(c, why);
    case CTRL_ADD_MEMBER: return check_add_member(c, why);
    case CTRL_SNAPSHOT_TAKE:
    case CTRL_SNAPSHOT_DROP:
    case CTRL_SNAPSHOT_SCHEDULE: return check_snapshot(c, why);
    case CTRL_MACHINES:
    case CTRL_MACHINES_STEP: return check_machines(c, why);
    case CTRL_GROWTH:
    case CTRL_GROWTH_STEP: return check_growth(c, why);
    case CTRL_BACKUP: return check_backup(c, why);
    case CTRL_BACKUP_EXPIRE:
    case CTRL_REPAIR:
    case CTRL_SNAPSHOT_DUE:
    case CTRL_SNAPSHOT_RETRY:
    case CTRL_SNAPSHOT_END:
    case CTRL_VERIFY:
    case CTRL_VERIFY_STEP:
    case CTRL_REMOVE_MEMBER:
    case CTRL_KEEP_MEMBER:
    case CTRL_ABANDON:
    case CTRL_TRANSFER:
    case CTRL_PROMOTED:
    case CTRL_REMOVED:
    case CTRL_MOVE:
    case CTRL_PREPARE:
    case CTRL_COMMIT:
    case CTRL_ACTIVE:
    case CTRL_ABORT:
    case CTRL_DROPPED:
    case CTRL_RETIRE:
    case CTRL_BURIED:
    case CTRL_FORMAT:
    case CTRL_INVENTORY:
    case CTRL_RECOVER:
    case CTRL_KEEP_SHARD:
    case CTRL_REVIVE_SHARD:
    case CTRL_RECOVERED:
    case CTRL_ACKNOWLEDGE:
    case CTRL_RENEW:
    case CTRL_UNREACHABLE: return RGKV_OK;
    }
    return INVALID(why, "there is no such command");
}

enum rgkv_err ctrl_command_check(const struct ctrl_command *c, struct buf *why)
{
    if (ctrl_op_admin(c->op) && c->client == 0)
        return INVALID(why, "the command has no client id");
    return check_op(c, why);
}
