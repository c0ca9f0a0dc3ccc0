/* struct ctrl_command, as it travels and as it is logged: groups are rows {gid, number of addresses}, all their addresses
 * one table of lengths. A command of snapshots, machines or backups ends the bulk with its own fields; one of
 * verification has its own in place of the gids. And members, wherever they are named. */
#include "wire/fields.h"

enum { TABLE_GROUPS, TABLE_ADDRS, TABLE_GIDS };

/* ---- the fields of snapshots: le64 id, le64 time, u8 error, u8 length, and a name, a sentence or rules.
 * With HAS_SCOPE in the error: then le64 inode number, le32 shard, u8 length and the directory ---- */

#define SNAPSHOT_HEAD_BYTES 18u
#define RULE_BYTES 8u
#define SCOPE_HEAD_BYTES 13u
#define HAS_SCOPE 0x80u

static_assert(RGKV_ERR_COUNT <= HAS_SCOPE, "the error leaves a bit free");

static bool may_have_scope(enum ctrl_op op) { return op == CTRL_SNAPSHOT_TAKE || op == CTRL_SNAPSHOT_DROP; }
static bool has_scope(const struct ctrl_command *c) { return may_have_scope(c->op) && c->snapshot.scope.ino; }

static size_t snapshot_body_bytes(const struct ctrl_command *c)
{
    if (c->op == CTRL_SNAPSHOT_SCHEDULE)
        return c->snapshot.schedule.n * RULE_BYTES;
    return strlen(c->op == CTRL_SNAPSHOT_END ? c->snapshot.why : c->snapshot.name);
}

static void put_le(struct body_out *o, uint64_t v, unsigned bytes) { put_bulk(o, bytes_of(&(uint64_t){htole64(v)}, bytes)); }

static void put_scope(struct body_out *o, const struct fs_snapshot_scope *s)
{
    put_le(o, s->ino, 8);
    put_le(o, s->shard, 4);
    put_le(o, strlen(s->directory), 1);
    put_row_text(o, s->directory);
}

static void take_scope(struct body_in *in, struct ctrl_command *c)
{
    struct fs_snapshot_scope *s = &c->snapshot.scope;
    s->ino = read_le64(&in->bulk);
    s->shard = read_le32(&in->bulk);
    take_row_text(in, read_u8(&in->bulk), s->directory, sizeof(s->directory));
    in_refuse(in, !has_scope(c));
}

static void put_snapshot(struct body_out *o, const struct ctrl_command *c)
{
    const struct fs_snapshot_command *s = &c->snapshot;
    put_le(o, s->id, 8);
    put_le(o, s->time_s, 8);
    put_le(o, s->err | (has_scope(c) ? HAS_SCOPE : 0), 1);
    put_le(o, snapshot_body_bytes(c), 1);
    if (c->op != CTRL_SNAPSHOT_SCHEDULE) {
        put_row_text(o, c->op == CTRL_SNAPSHOT_END ? s->why : s->name);
        return;
    }
    for (unsigned i = 0; i < s->schedule.n; i++)
        put_le(o, pair_of(s->schedule.rules[i].period_s, s->schedule.rules[i].keep), RULE_BYTES);
}

static void take_schedule(struct body_in *in, unsigned len, struct fs_schedule *s)
{
    in_refuse(in, len % RULE_BYTES);
    s->n = (unsigned)in_range(in, len / RULE_BYTES, 0, FS_SCHEDULE_RULES_MAX);
    for (unsigned i = 0; i < s->n; i++) {
        s->rules[i].period_s = read_le32(&in->bulk);
        s->rules[i].keep = read_le32(&in->bulk);
    }
}

static void take_snapshot(struct body_in *in, struct ctrl_command *c)
{
    struct fs_snapshot_command *s = &c->snapshot;
    s->id = read_le64(&in->bulk);
    s->time_s = read_le64(&in->bulk);
    unsigned err = read_u8(&in->bulk), len = read_u8(&in->bulk);
    s->err = in_range(in, err & ~HAS_SCOPE, RGKV_OK, RGKV_ERR_COUNT - 1);
    if (c->op == CTRL_SNAPSHOT_SCHEDULE)
        take_schedule(in, len, &s->schedule);
    else if (c->op == CTRL_SNAPSHOT_END)
        take_row_text(in, len, s->why, sizeof(s->why));
    else
        take_row_text(in, len, s->name, sizeof(s->name));
    if (err & HAS_SCOPE)
        take_scope(in, c);
    in_refuse(in, !in->bulk.ok);
}

/* ---- the fields of machines: the numbers in their order, then two names with a length byte each ---- */

#define MACHINES_FIXED_BYTES (2 + 3 * 4 + 3 * 8 + 2)

static void put_machines(struct body_out *o, const struct machines_command *m)
{
    put_le(o, m->action, 1);
    put_le(o, m->force, 1);
    put_le(o, m->copies, 4);
    put_le(o, m->heal_s, 4);
    put_le(o, m->silent_s, 4);
    put_le(o, m->successor, 8);
    put_le(o, m->second_member, 8);
    put_le(o, m->view_version, 8);
    put_le(o, strlen(m->name), 1);
    put_row_text(o, m->name);
    put_le(o, strlen(m->successor_name), 1);
    put_row_text(o, m->successor_name);
}

static void take_machines(struct body_in *in, struct machines_command *m)
{
    m->action = in_range(in, read_u8(&in->bulk), 0, MACHINES_ACTION_LAST);
    m->force = in_bool(in, read_u8(&in->bulk));
    m->copies = read_le32(&in->bulk);
    m->heal_s = read_le32(&in->bulk);
    m->silent_s = read_le32(&in->bulk);
    m->successor = read_le64(&in->bulk);
    m->second_member = read_le64(&in->bulk);
    m->view_version = read_le64(&in->bulk);
    take_row_text(in, read_u8(&in->bulk), m->name, sizeof(m->name));
    take_row_text(in, read_u8(&in->bulk), m->successor_name, sizeof(m->successor_name));
    in_refuse(in, !in->bulk.ok);
}

/* ---- the fields of backups: the numbers in their order, then the host with a length byte ---- */

#define BACKUP_FIXED_BYTES (1 + 8 + 8 + 4 + 1 + 1)

static void put_backup(struct body_out *o, const struct backup_command *b)
{
    put_le(o, b->action, 1);
    put_le(o, b->run, 8);
    put_le(o, b->wall_s, 8);
    put_le(o, b->period_s, 4);
    put_le(o, b->exit_status, 1);
    put_le(o, strlen(b->host), 1);
    put_row_text(o, b->host);
}

static void take_backup(struct body_in *in, struct backup_command *b)
{
    b->action = in_range(in, read_u8(&in->bulk), 0, BACKUP_ACTION_COUNT - 1);
    b->run = read_le64(&in->bulk);
    b->wall_s = read_le64(&in->bulk);
    b->period_s = read_le32(&in->bulk);
    b->exit_status = read_u8(&in->bulk);
    take_row_text(in, read_u8(&in->bulk), b->host, sizeof(b->host));
    in_refuse(in, !in->bulk.ok);
}

static_assert(BACKUP_FIXED_BYTES + HOST_BYTES_MAX <= sizeof(struct machines_command), "CTRL_COMMAND_BULK_MAX has room");

/* ---- repair: u8 action, cause; le64 wall time, spare, check id; u8 number of witnesses; le64 each witness;
 * for REPAIR_MENDED le64 boot, rows; for REPAIR_SAVE_AUDIT le32 length and the audit ---- */

#define REPAIR_FIXED_BYTES 27u

static void put_repair(struct body_out *o, const struct repair_command *r)
{
    put_le(o, r->action, 1);
    put_le(o, r->cause, 1);
    put_le(o, r->wall_s, sizeof(uint64_t));
    put_le(o, r->spare, sizeof(uint64_t));
    put_le(o, r->check_id, sizeof(uint64_t));
    put_le(o, r->witnesses.n, 1);
    for (unsigned i = 0; i < r->witnesses.n; i++)
        put_le(o, r->witnesses.ids[i], sizeof(uint64_t));
    if (r->action == REPAIR_MENDED) {
        put_le(o, r->mended.boot, sizeof(uint64_t));
        put_le(o, r->mended.rows, sizeof(uint64_t));
    }
    if (r->action == REPAIR_SAVE_AUDIT) {
        put_le(o, r->audit.len, sizeof(uint32_t));
        put_bulk(o, r->audit);
    }
}

static void take_repair(struct body_in *in, struct repair_command *r)
{
    r->action = in_range(in, read_u8(&in->bulk), 0, REPAIR_ACTION_COUNT - 1);
    r->cause = in_range(in, read_u8(&in->bulk), 0, DAMAGE_CAUSE_COUNT - 1);
    r->wall_s = read_le64(&in->bulk);
    r->spare = read_le64(&in->bulk);
    r->check_id = read_le64(&in->bulk);
    r->witnesses.n = (unsigned)in_range(in, read_u8(&in->bulk), 0, MEMBERS_MAX);
    for (unsigned i = 0; i < r->witnesses.n && in->ok; i++)
        r->witnesses.ids[i] = read_le64(&in->bulk);
    if (r->action == REPAIR_MENDED) {
        r->mended.boot = read_le64(&in->bulk);
        r->mended.rows = read_le64(&in->bulk);
    }
    if (r->action == REPAIR_SAVE_AUDIT)
        r->audit = take_bulk(in, read_le32(&in->bulk), AUDIT_BYTES_MAX);
    in_refuse(in, !in->bulk.ok);
}

static_assert(sizeof(struct repair_command) <= sizeof(struct machines_command), "CTRL_COMMAND_BULK_MAX has room");

/* ---- growth: u8 action, le64 version of the view, and the step ---- */

#define GROWTH_FIXED_BYTES 9u

static void put_growth(struct body_out *o, const struct growth_command *g)
{
    struct buf step = {0};
    growth_step_put(&g->step, &step);
    put_le(o, g->action, 1);
    put_le(o, g->view_version, sizeof(uint64_t));
    put_bulk(o, buf_bytes(&step));
    buf_release(&step);
}

static void take_growth(struct body_in *in, struct growth_command *g)
{
    g->action = in_range(in, read_u8(&in->bulk), 0, GROWTH_ACTION_LAST);
    g->view_version = read_le64(&in->bulk);
    growth_step_read(&in->bulk, &g->step);
    in_refuse(in, !in->bulk.ok);
}

static_assert(sizeof(struct growth_command) <= sizeof(struct machines_command) + sizeof(struct fs_snapshot_command),
              "CTRL_COMMAND_BULK_MAX has room");

/* ---- commands ---- */

size_t ctrl_command_bulk_bytes(const struct ctrl_command *c)
{
    size_t bytes = strlen(c->addr) + (ctrl_op_snapshot(c->op) ? SNAPSHOT_HEAD_BYTES + snapshot_body_bytes(c) : 0);
    for (unsigned i = 0; i < c->n_groups; i++)
        for (unsigned j = 0; j < c->groups[i].n; j++)
            bytes += strlen(c->groups[i].addrs[j]);
    if (has_scope(c))
        bytes += SCOPE_HEAD_BYTES + strlen(c->snapshot.scope.directory);
    if (ctrl_op_machines(c->op))
        bytes += MACHINES_FIXED_BYTES + strlen(c->machines.name) + strlen(c->machines.successor_name);
    if (c->op == CTRL_BACKUP)
        bytes += BACKUP_FIXED_BYTES + strlen(c->backup.host);
    if (c->op == CTRL_REPAIR)
        bytes += REPAIR_FIXED_BYTES + c->repair.witnesses.n * sizeof(uint64_t);
    if (c->op == CTRL_REPAIR && c->repair.action == REPAIR_MENDED)
        bytes += sizeof(struct mend_count);
    if (c->op == CTRL_REPAIR && c->repair.action == REPAIR_SAVE_AUDIT)
        bytes += sizeof(uint32_t) + c->repair.audit.len;
    if (ctrl_op_verify(c->op) && c->verify.cursor)
        bytes += CURSOR_HEAD_BYTES + c->verify.cursor->len;
    if (ctrl_op_growth(c->op))
        bytes += GROWTH_FIXED_BYTES + growth_step_bytes(&c->growth.step);
    return bytes + (c->op == CTRL_INVENTORY ? sizeof(uint32_t) + c->inventory.len : 0);
}

void ctrl_command_rows(const struct ctrl_command *c, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    ret_rows[TABLE_GROUPS] = c->n_groups;
    ret_rows[TABLE_GIDS] = ctrl_op_verify(c->op) ? verify_command_rows(&c->verify) : c->n_gids;
    for (unsigned i = 0; i < c->n_groups; i++)
        ret_rows[TABLE_ADDRS] += c->groups[i].n;
}

static void put_join_group(struct body_out *o, const struct ctrl_join_group *g)
{
    put_row(o, TABLE_GROUPS, (uint64_t[]){g->gid, g->n});
    for (unsigned i = 0; i < g->n; i++)
        put_row(o, TABLE_ADDRS, (uint64_t[]){put_row_text(o, g->addrs[i])});
}

void put_ctrl_command(struct body_out *o, const struct ctrl_command *c)
{
    put_number(o, c->op);
    put_number(o, c->time_us);
    put_number(o, c->client);
    put_number(o, c->seq);
    put_number(o, c->born_us);
    put_number(o, c->gid);
    put_number(o, c->incarnation);
    put_number(o, c->member);
    put_number(o, c->node);
    put_number(o, c->epoch);
    put_number(o, c->cluster);
    put_pair(o, c->shard, c->nshards);
    put_text(o, c->addr);
    if (c->op == CTRL_INVENTORY) {
        put_le(o, c->inventory.len, sizeof(uint32_t));
        put_bulk(o, c->inventory);
    }
    for (unsigned i = 0; i < c->n_groups; i++)
        put_join_group(o, &c->groups[i]);
    if (ctrl_op_verify(c->op))
        put_verify_command(o, TABLE_GIDS, &c->verify);
    else
        for (unsigned i = 0; i < c->n_gids; i++)
            put_row(o, TABLE_GIDS, &c->gids[i]);
    if (ctrl_op_snapshot(c->op))
        put_snapshot(o, c);
    if (has_scope(c))
        put_scope(o, &c->snapshot.scope);
    if (ctrl_op_machines(c->op))
        put_machines(o, &c->machines);
    if (c->op == CTRL_BACKUP)
        put_backup(o, &c->backup);
    if (c->op == CTRL_REPAIR)
        put_repair(o, &c->repair);
    if (ctrl_op_growth(c->op))
        put_growth(o, &c->growth);
}

static void take_join_group(struct body_in *in, struct ctrl_join_group *g)
{
    const uint64_t *row = take_row(in, TABLE_GROUPS);
    g->gid = row[0];
    g->n = (unsigned)in_range(in, row[1], 0, MEMBERS_MAX);
    for (unsigned i = 0; i < g->n && in->ok; i++)
        take_row_text(in, take_row(in, TABLE_ADDRS)[0], g->addrs[i], sizeof(g->addrs[i]));
}

static void take_groups(struct body_in *in, struct ctrl_command *c)
{
    unsigned n = in->rows[TABLE_GROUPS];
    struct ctrl_join_group *groups = take_array(in, n, sizeof(*groups));
    if (!groups)
        return;
    for (unsigned i = 0; i < n && in->ok; i++)
        take_join_group(in, &groups[i]);
    c->groups = groups;
    c->n_groups = n;
}

static void take_gids(struct body_in *in, struct ctrl_command *c)
{
    unsigned n = in->rows[TABLE_GIDS];
    uint64_t *gids = take_array(in, n, sizeof(*gids));
    if (!gids)
        return;
    for (unsigned i = 0; i < n; i++)
        gids[i] = take_row(in, TABLE_GIDS)[0];
    c->gids = gids;
    c->n_gids = n;
}

void take_ctrl_command(struct body_in *in, struct ctrl_command *c)
{
    c->op = in_range(in, take_number(in), CTRL_INIT, CTRL_OP_LAST);
    c->time_us = take_number(in);
    c->client = take_number(in);
    c->seq = take_number(in);
    c->born_us = take_number(in);
    c->gid = take_number(in);
    c->incarnation = take_number(in);
    c->member = take_number(in);
    c->node = take_number(in);
    c->epoch = take_number(in);
    c->cluster = take_number(in);
    take_pair(in, &c->shard, &c->nshards);
    take_text(in, c->addr, sizeof(c->addr));
    if (c->op == CTRL_INVENTORY)
        c->inventory = take_bulk(in, read_le32(&in->bulk), INVENTORY_CHANGES_BYTES_MAX);
    take_groups(in, c);
    if (ctrl_op_verify(c->op))
        take_verify_command(in, TABLE_GIDS, &c->verify);
    else
        take_gids(in, c);
    if (ctrl_op_snapshot(c->op))
        take_snapshot(in, c);
    if (ctrl_op_machines(c->op))
        take_machines(in, &c->machines);
    if (c->op == CTRL_BACKUP)
        take_backup(in, &c->backup);
    if (c->op == CTRL_REPAIR)
        take_repair(in, &c->repair);
    if (ctrl_op_growth(c->op))
        take_growth(in, &c->growth);
}

/* ---- members ---- */

void put_raft_member(struct body_out *o, unsigned table, const struct raft_member *m)
{
    uint32_t addr_len = put_row_text(o, m->addr);
    put_row(o, table, (uint64_t[RAFT_MEMBER_COLUMNS]){m->id, m->node, pair_of(m->voter, addr_len)});
}

void take_raft_member(struct body_in *in, unsigned table, struct raft_member *m)
{
    const uint64_t *row = take_row(in, table);
    m->id = row[0];
    m->node = row[1];
    m->voter = in_bool(in, (uint32_t)row[2]);
    take_row_text(in, row[2] >> 32, m->addr, sizeof(m->addr));
}

void put_boot_epoch(struct body_out *o, unsigned table, const struct boot_epoch *s)
{
    uint32_t addr_len = put_row_text(o, s->addr);
    put_row(o, table, (uint64_t[START_COLUMNS]){s->node, s->number, s->boot, addr_len});
}

void take_boot_epoch(struct body_in *in, unsigned table, struct boot_epoch *s)
{
    const uint64_t *row = take_row(in, table);
    *s = (struct boot_epoch){.node = row[0], .number = row[1], .boot = row[2]};
    take_row_text(in, row[3], s->addr, sizeof(s->addr));
}

void put_founding(struct body_out *o, unsigned table, const struct founding *f)
{
    put_number(o, f->cluster);
    put_number(o, f->nshards);
    put_number(o, f->n);
    for (unsigned i = 0; i < f->n; i++)
        put_raft_member(o, table, &f->members[i]);
}

void take_founding(struct body_in *in, unsigned table, struct founding *f)
{
    f->cluster = take_number(in);
    f->nshards = in_u32(in, take_number(in));
    f->n = (unsigned)in_range(in, take_number(in), 0, MEMBERS_MAX);
    for (unsigned i = 0; i < f->n && in->ok; i++)
        take_raft_member(in, table, &f->members[i]);
}
