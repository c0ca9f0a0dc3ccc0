#include "node/log/inspection.h"

#include "node/request/apply.h"
#include "store/wal/walk.h"

/* ---- the table ---- */

static enum rgkv_err check_rows(struct table *t, uint64_t bytes_max)
{
    struct table_iter *rows = t->ops->iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    uint64_t bytes = 0;
    while (bytes < bytes_max && t->ops->iter_next(rows))
        bytes += t->ops->iter_key(rows).len + t->ops->iter_value(rows).len;
    enum rgkv_err err = bytes < bytes_max ? t->ops->iter_error(rows) : RGKV_PENDING;
    t->ops->iter_free(rows);
    return err;
}

/* Reads the rows that a start reads. */
static enum rgkv_err try_machine(const struct manifest_replica *d, struct table *t)
{
    struct kv *kv = NULL;
    struct ctrl *ctrl = NULL;
    enum rgkv_err err = d->gid ? kv_open(t, d->gid, d->nshards, &kv) : ctrl_open(t, &ctrl);
    kv_free(kv);
    ctrl_free(ctrl);
    return err;
}

void inspection_read_table(struct inspection *j, struct table *t)
{
    buf_clear(&j->applied_row);
    enum rgkv_err err = table_get(t, NULL, bytes_str(TABLE_APPLIED_KEY), &j->applied_row);
    j->table_err = err == RGKV_NOT_FOUND ? RGKV_OK : err;
    j->is_marked = mark_read(t, NULL) == RGKV_OK;
    j->check_err = check_rows(t, j->check_bytes);
    if (!j->table_err && !j->is_marked && j->check_bytes && j->check_err && try_machine(&j->desc, t))
        j->table_err = RGKV_DAMAGED;
}

/* ---- the log ---- */

static bool request_changes_files(const struct kv_request *q)
{
    const enum kv_op op = q->op;
    if (op == KV_SETATTR && q->flags & KV_CLOSED && !q->set) /* It only tells watchers that a writer has closed. */
        return false;
    return !kv_op_known(op) || kv_op_is_on(op, KV_ON_FILE) || kv_op_is_on(op, KV_ON_CROSS) ||
           kv_op_is_on(op, KV_ON_TXN) || op == KV_VOLUME_BATCH;
}

static bool kv_command_changes_files(const struct kv_command *c)
{
    if (c->kind == KV_REQUEST)
        return request_changes_files(&c->request);
    return c->kind == KV_IMPORT_END || c->kind == KV_BARRIER || c->kind == KV_DROP_SNAPSHOT;
}

static bool ctrl_command_changes_settings(enum ctrl_op op)
{
    return ctrl_op_admin(op) && op != CTRL_VERIFY && op != CTRL_ACKNOWLEDGE && op != CTRL_BACKUP;
}

/* True if applying the command may change a file or a setting. Locks, leases and the clock end with a recovery anyway,
 * and the controller's own steps follow from the reports of the nodes. */
static bool counts_as_change(uint64_t gid, struct bytes command)
{
    struct arena a = {0};
    struct kv_command kv;
    struct ctrl_command ctrl;
    bool counts = gid ? kv_command_decode(command, &a, &kv) || kv_command_changes_files(&kv)
                      : ctrl_command_decode(command, &a, &ctrl) || ctrl_command_changes_settings(ctrl.op);
    arena_release(&a);
    return counts;
}

struct log_reading {
    struct inspection *job;
    struct raft_entry_id applied;
    uint64_t config_index;       /* Of found.config, or 0. */
    struct raft_config previous; /* Comes back if that entry is overwritten. Only one is ever uncommitted. */
    bool is_member;              /* The surviving entries make the copy a member. */
};

static void follow_config(struct log_reading *l, const struct wal_sighting *s)
{
    struct raft_config *c = &l->job->found.config, next;
    if (s->record.index <= l->config_index) {
        *c = l->previous;
        l->config_index = 0;
    }
    if (s->record.kind == RAFT_CONFIG && !raft_config_decode(s->record.payload, &next)) {
        l->previous = *c;
        *c = next;
        l->config_index = s->record.index;
    }
    if (s->survives)
        l->is_member = raft_config_member(c, l->job->desc.member);
}

/* Notes changes and configurations. An entry that cannot be read may have been a change, so it counts as one. */
static void visit(void *arg, const struct wal_sighting *s)
{
    struct log_reading *l = arg;
    struct copy_findings *f = &l->job->found;
    const struct wal_record *r = &s->record;
    if (s->is_gap || (r->kind == RAFT_COMMAND && counts_as_change(l->job->desc.gid, r->payload)))
        f->change = raft_later_entry(f->change, (struct raft_entry_id){r->index, r->term});
    if (!s->is_gap && r->index > l->applied.index)
        follow_config(l, s);
}

static enum copy_defect defect_of(const struct log_reading *l, enum rgkv_err log_err, const struct wal_findings *log)
{
    const struct inspection *j = l->job;
    if (log_err == RGKV_NOT_FOUND && j->table_err == RGKV_NOT_FOUND)
        return DEFECT_GONE;
    if (j->desc.table_deleted || j->is_marked || (j->desc.log_only && j->desc.rebuilding))
        return DEFECT_INCOMPLETE;
    if ((j->table_err && j->table_err != RGKV_NOT_FOUND) || log->table_is_old)
        return DEFECT_TABLE;
    return log_err ? DEFECT_LOG : l->is_member ? DEFECT_NONE : DEFECT_INCOMPLETE;
}

void inspection_read_log(struct inspection *j, struct vfs *v, const char *log_dir)
{
    struct copy_findings *f = &j->found;
    struct log_reading l = {j};
    struct wal_findings log = {.promise = WAL_PROMISE_UNKNOWN};
    struct buf why = {0};
    *f = (struct copy_findings){.config = j->desc.founding};
    if (!j->table_err && j->applied_row.len)
        j->table_err = applied_row_decode(buf_bytes(&j->applied_row), &l.applied.index, &l.applied.term, &f->config);
    l.is_member = raft_config_member(&f->config, j->desc.member);

    const struct wal_identity id = {j->cluster, j->desc.gid, j->desc.incarnation, j->desc.member};
    const struct wal_options options = {.must_have_seal = j->desc.sealed, .wanted_after = l.applied.index, .table = ""};
    struct wal_walk walk = {.visit = visit, .arg = &l};
    enum rgkv_err err = wal_inspect(v, log_dir, &id, &options, &walk, &log, &why);
    f->defect = defect_of(&l, err, &log);
    f->log_is_damaged = log.is_damaged;
    f->table_is_damaged = j->check_err && j->check_err != RGKV_PENDING;
    f->reach = raft_later_entry(log.reach, l.applied);
    f->promise = raft_later_entry(log.promise, l.applied);
    if (raft_entry_is_before(walk.last, f->promise))
        f->change = f->promise;
    buf_release(&why);
    buf_release(&j->applied_row);
}
