/* The disk work of a machine: each replica's jobs one after the other, as the daemon's pool does them; saves, flushes and the like run
 * beside them. What a job has done is told by an event; who crashes in between may have done a part of it. */
#include <stdio.h>

#include "kv/move/table_bytes.h"
#include "store/table_mem.h"
#include "tests/sim/extents/rig.h"
#include "tests/sim/extents/tables.h"
#include "tests/sim/growth/growth.h"
#include "tests/sim/prehistory.h"
#include "tests/sim/recover/recover.h"
#include "tests/sim/reuse.h"
#include "tests/sim/sim.h"
#include "tests/sim/verification.h"

#define FULL_RETRY_US 20000u
#define READS_OF_ONE_HELD 40u
#define READ_HELD_US 3000000u
#define READ_LOOK_US 1000u
#define SIZING_US 2000u

static uint64_t disk_time(struct sim *s, const struct sim_machine *m)
{
    return m->slow_disk ? prng_between(&s->streams.disk, 5000, 60000) : prng_between(&s->streams.disk, 100, 600);
}

/* Of what runs beside the rest: now and then, while there are faults, others get the disk first. */
static uint64_t beside_time(struct sim *s, const struct sim_machine *m)
{
    return s->faults_on && prng_chance(&s->streams.disk, 1, 20) ? prng_below(&s->streams.disk, 200000) : disk_time(s, m);
}

/* ---- what is stored ---- */

struct sim_stored *disk_stored(struct sim_machine *m, uint32_t replica)
{
    for (unsigned i = 0; i < m->n_stored; i++)
        if (m->stored[i].replica == replica)
            return &m->stored[i];
    return NULL;
}

/* What could not be deleted yet will be deleted again. */
static struct sim_stored *stored_free_place(struct sim_machine *m)
{
    for (unsigned i = 0; i < m->n_stored; i++)
        if (m->stored[i].gid == UINT64_MAX && !m->stored[i].replica)
            return &m->stored[i];
    ASSERT(m->n_stored < SIM_STORED_MAX);
    return &m->stored[m->n_stored++];
}

/* How many reads of a table that may not wait would have to: of some machines none, of some all, of some a few. */
static unsigned coldness(const struct sim *s, const struct sim_machine *m)
{
    return sim_below(s, "warm tables", m->index, 2) ? 0 : 1 + (unsigned)sim_below(s, "coldness", m->index, 20);
}

/* Half of the machines that have no random misses have the guard of cache.c. The controller's rows are few, and its loop reads them itself. */
static void guard(const struct sim *s, const struct sim_machine *m, const struct sim_stored *st, struct table *t)
{
    if (st->gid != 0 && !coldness(s, m) && sim_below(s, "guarded tables", m->index, 2))
        cache_add(t);
}

static struct table *table_new(const struct sim *s, const struct sim_machine *m)
{
    struct table *t = table_mem_new();
    table_mem_hold(t, m->tables_behind);
    table_mem_cold(t, coldness(s, m));
    return t;
}

static struct sim_stored *stored_open(const struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    const struct manifest_replica *d = e->descriptor;
    struct sim_stored *st = NULL;
    for (unsigned i = 0; i < m->n_stored; i++)
        if (m->stored[i].gid == d->gid && m->stored[i].incarnation == d->incarnation && m->stored[i].member == d->member)
            st = &m->stored[i];
    if (!st) {
        st = stored_free_place(m);
        *st = (struct sim_stored){.gid = d->gid, .incarnation = d->incarnation, .member = d->member, .in_flight = UINT64_MAX};
    }
    if (!st->table)
        st->table = table_new(s, m);
    sickness_watch(st->table);
    guard(s, m, st, st->table);
    table_mem_hold(st->table, m->tables_behind);
    st->replica = e->replica;
    st->blank = d->blank;
    st->sealed = d->sealed;
    st->salvages = d->salvages;
    st->ended = false;
    return st;
}

static void stored_deleted(struct sim_stored *st)
{
    wal_close(st->wal);
    stored_extents_end(st);
    table_free(st->table);
    table_free(st->table_new);
    durable_release(&st->durable);
    st->wal = NULL;
    st->table = st->table_new = NULL;
    st->gid = UINT64_MAX; /* what is made in its place, if its process ends before the manifest says that it is gone, is blank */
}

/* As replica_files_delete: it is all there under its own name or, durably, not at all. Who fails before that finds all of it at the next start, or
 * none of it. */
static enum rgkv_err bury(struct sim_machine *m, struct sim_stored *st)
{
    char dir[96], dead[112];
    disk_dir(st, dir, sizeof(dir));
    snprintf(dead, sizeof(dead), "%s.dead", dir);
    wal_close(st->wal);
    st->wal = NULL;
    durable_release(&st->durable);
    enum rgkv_err err = m->disk->ops->rename(m->disk, dir, dead);
    if (err == RGKV_NOT_FOUND)
        err = RGKV_OK; /* it had failed after that */
    err = err ? err : vfs_sync_parent(m->disk, dir);
    err = err ? err : m->disk->ops->remove_tree(m->disk, dead);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

static enum rgkv_err stored_delete(struct sim_machine *m, struct sim_stored *st)
{
    if (m->sickness.read_only)
        return RGKV_IO;
    if (st->gid != UINT64_MAX) { /* else only the last sync had failed */
        enum rgkv_err err = bury(m, st);
        if (err)
            return err;
        stored_remove_links(m, st);
        stored_deleted(st);
    }
    return vfs_sync_parent(m->disk, "deleted");
}

/* As replica_files_prepare: what was deleted, and could not be made durable before the process ended, is durably gone before anything is made in
 * its place. The daemon ends when that fails, and is started again. */
void disk_prepare(struct sim_machine *m)
{
    bool deleted = false;
    for (unsigned i = 0; i < m->n_stored; i++)
        deleted |= m->stored[i].gid == UINT64_MAX;
    enum rgkv_err err = deleted ? RGKV_IO : RGKV_OK;
    for (unsigned starts = 0; err && starts < VFS_MEM_CALLS; starts++) /* a fault of each kind, once, at most */
        err = vfs_sync_parent(m->disk, "deleted");
    ASSERT(!err);
}

void disk_wipe(struct sim_machine *m)
{
    for (unsigned i = 0; i < m->n_stored; i++)
        stored_deleted(&m->stored[i]);
    m->n_stored = 0;
}

unsigned disk_copy(const struct sim_machine *m, struct sim_stored to[SIM_STORED_MAX])
{
    unsigned n = 0;
    for (unsigned i = 0; i < m->n_stored; i++) {
        const struct sim_stored *st = &m->stored[i];
        if (st->gid != UINT64_MAX && st->table)
            to[n++] = (struct sim_stored){.gid = st->gid, .incarnation = st->incarnation, .member = st->member, .in_flight = UINT64_MAX,
                                          .table = table_mem_copy(st->table), .durable = durable_copy(&st->durable)};
    }
    return n;
}

void disk_release(struct sim_machine *m)
{
    for (unsigned i = 0; i < m->n_stored; i++) {
        table_free(m->stored[i].table);
        table_free(m->stored[i].table_new);
        durable_release(&m->stored[i].durable);
    }
}

void disk_flush_by_itself(struct sim *s, struct sim_machine *m)
{
    struct sim_stored *st = m->n_stored ? &m->stored[prng_below(&s->streams.disk, m->n_stored)] : NULL;
    if (st && st->table && st->wal)
        table_mem_flush(st->table);
}

/* ---- jobs ---- */

static void effect_release(struct node_effect *e)
{
    if (e->kind == NODE_COMMIT)
        wal_batch_release(&e->batch);
    buf_release(&e->sink.rows);
}

static void work_in(struct sim *s, struct sim_machine *m, struct sim_stored *st, uint64_t us)
{
    st->working = true;
    sim_at(s, us, (struct sim_event){.kind = SIM_DISK, .who = m->index, .boot = m->boot, .replica = st->replica});
}

static void work(struct sim *s, struct sim_machine *m, struct sim_stored *st)
{
    if (!st->working && st->jobs)
        work_in(s, m, st, disk_time(s, m));
}

static void job_add(struct sim *s, struct sim_machine *m, struct sim_stored *st, const struct node_effect *e)
{
    struct sim_job *j = mem_zalloc(sizeof(*j));
    j->effect = *e;
    struct sim_job **at = &st->jobs;
    while (*at)
        at = &(*at)->next;
    *at = j;
    work(s, m, st);
}

static void save_write(struct sim *s, const struct sim_machine *m, struct sim_stored *st)
{
    if (st->save.done)
        return;
    st->save.err = stored_save(s, m, st);
    st->save.done = true;
}

/* Who looks into the table may see it early or late. */
static void save_begin(struct sim *s, struct sim_machine *m, struct sim_stored *st, const struct node_effect *e)
{
    ASSERT(!st->save.under_way);
    st->save.what = e->saving;
    stored_offer(st, e);
    st->save.under_way = true;
    st->save.done = false;
    if (prng_chance(&s->streams.disk, 1, 2))
        save_write(s, m, st);
    s->counts.saves++;
    sim_at(s, beside_time(s, m), (struct sim_event){.kind = SIM_SAVED, .who = m->index, .boot = m->boot, .replica = st->replica});
}

void disk_save_ends(struct sim *s, struct sim_machine *m, struct sim_stored *st)
{
    if (!st || !st->save.under_way) /* it was not waited for */
        return;
    save_write(s, m, st);
    st->save.under_way = false;
    machine_step(s, m, &(struct node_input){.kind = NODE_SAVED, .replica = st->replica, .err = st->save.err});
}

/* Durable is what the table held when the flush began, or any time until it has ended. */
static void flush_begin(struct sim *s, struct sim_machine *m, struct sim_stored *st)
{
    bool before = !m->tables_full && prng_chance(&s->streams.disk, 2, 3);
    if (before)
        stored_table_flush(stored_table(st));
    s->counts.flushes++;
    uint64_t us = prng_chance(&s->streams.disk, 1, 4) ? prng_below(&s->streams.disk, 100000) : disk_time(s, m);
    sim_at(s, us, (struct sim_event){.kind = SIM_FLUSHED, .who = m->index, .boot = m->boot, .replica = st->replica, .up = before});
}

void disk_tables_refuse(struct sim_machine *m, bool refuse)
{
    m->tables_full = refuse;
    for (unsigned i = 0; i < m->n_stored; i++)
        if (m->stored[i].table)
            table_mem_refuse(m->stored[i].table, refuse);
}

void disk_tables_hold(struct sim_machine *m, bool hold)
{
    m->tables_behind = hold;
    for (unsigned i = 0; i < m->n_stored; i++) {
        if (m->stored[i].table)
            table_mem_hold(m->stored[i].table, hold);
        if (m->stored[i].table_new)
            table_mem_hold(m->stored[i].table_new, hold);
    }
}

/* Only extents are freed, but each trim takes its time. The whole table counts, so that trims happen that help nothing. */
static void trim(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    struct buf from = e->from, to = e->to;
    struct sim_stored *st = disk_stored(m, e->replica);
    struct table *t = stored_table(st);
    bool took_more = to.len ? !e->number || t->ops->range_bytes(t, BYTES_EMPTY, BYTES_EMPTY) > e->number
                            : stored_collect(s, m, st, (enum table_pressure)e->number);
    buf_release(&from);
    buf_release(&to);
    sim_at(s, disk_time(s, m), (struct sim_event){.kind = SIM_TRIMMED, .who = m->index, .boot = m->boot, .replica = e->replica, .up = took_more});
}

static void sizing_begins(struct sim *s, const struct sim_machine *m, const struct node_effect *e)
{
    sim_at(s, SIZING_US, (struct sim_event){.kind = SIM_SIZED, .who = m->index, .boot = m->boot, .replica = e->replica,
                                          .from = (unsigned)e->number});
}

static void sizing_ends(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    struct sim_stored *st = disk_stored(m, e->replica);
    struct buf sizes = {0};
    if (!st || !st->table) /* It was deleted, which the daemon does after the job. */
        return;
    if (s->growth)
        growth_sim_measure(s, m, st, &sizes);
    else
        table_bytes_measure(stored_table(st), e->from, NULL, &sizes);
    machine_step(s, m, &(struct node_input){.kind = NODE_TABLE_SIZED, .replica = e->replica, .sizes = buf_bytes(&sizes)});
    buf_release(&sizes);
}

static void inspection_begins(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    disk_stored(m, e->replica)->inspection = e->inspection;
    sim_at(s, beside_time(s, m), (struct sim_event){.kind = SIM_INSPECTED, .who = m->index, .boot = m->boot, .replica = e->replica});
}

/* Probes the table as replica_files_inspect does, which sees only its durable part. An empty table counts as missing. */
static void probe_table(const struct sim_machine *m, const struct sim_stored *st, struct inspection *j)
{
    j->table_err = j->check_err = sickness_open_error(m, st);
    if (j->table_err)
        return;
    struct table *durable = st->table ? table_mem_copy(st->table) : table_mem_new();
    inspection_read_table(j, durable);
    j->table_err = j->applied_row.len ? j->table_err : RGKV_NOT_FOUND;
    j->check_err = j->check_bytes && st->damage.rows ? RGKV_DAMAGED : j->check_err;
    table_free(durable);
}

static void inspection_ends(struct sim *s, struct sim_machine *m, struct sim_stored *st)
{
    char dir[96];
    disk_dir(st, dir, sizeof(dir));
    probe_table(m, st, st->inspection);
    inspection_read_log(st->inspection, m->disk, dir);
    if (s->recovery)
        recover_sim_check_inspection(s, m, st);
    st->inspection = NULL;
    machine_step(s, m, &(struct node_input){.kind = NODE_INSPECTED, .replica = st->replica});
}

/* A prefetch reads at its start, so its rows are as old as they can be when it ends. */
struct sim_fetch {
    unsigned machine, boot, job;
    struct buf rows;
    struct sim_fetch *next;
};

static struct buf fetch_take(struct sim_fetch **at)
{
    struct sim_fetch f = **at;
    mem_free(*at);
    *at = f.next;
    return f.rows;
}

void disk_release_fetches(struct sim *s)
{
    while (s->fetches) {
        struct buf rows = fetch_take(&s->fetches);
        buf_release(&rows);
    }
}

static void warm_ends(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    struct sim_fetch **at = &s->fetches;
    while ((*at)->machine != e->who || (*at)->boot != e->boot || (*at)->job != e->from)
        at = &(*at)->next;
    struct buf rows = fetch_take(at);
    if (disk_stored(m, e->replica)) /* The replica may have been deleted meanwhile. */
        machine_step(s, m, &(struct node_input){.kind = NODE_PREFETCHED, .replica = e->replica, .number = e->from, .fetched = &rows});
    buf_release(&rows);
}

/* The table is in memory: what takes time is to say so. */
static void warm(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    struct buf list = e->from;
    struct sim_fetch *f = mem_alloc(sizeof(*f));
    *f = (struct sim_fetch){.machine = m->index, .boot = m->boot, .job = (unsigned)e->number, .next = s->fetches};
    s->fetches = f;
    kv_fetch(stored_table(disk_stored(m, e->replica)), buf_bytes(&list), e->fetches ? &f->rows : NULL);
    buf_release(&list);
    s->counts.warmed++;
    sim_at(s, beside_time(s, m), (struct sim_event){.kind = SIM_WARMED, .who = m->index, .boot = m->boot, .replica = e->replica,
                                                  .from = (unsigned)e->number});
}

/* Now and then a read lasts until its reader leads no more: the moment at which what was read must not be sent. */
static uint64_t held_until_us(struct sim *s)
{
    return s->faults_on && prng_chance(&s->streams.disk, 1, READS_OF_ONE_HELD) ? s->now_us + READ_HELD_US : 0;
}

static void range_work(struct sim *s, const struct sim_machine *m, struct sim_read *r)
{
    struct range_job *j = r->range_job;
    if (r->range_is_done)
        return;
    r->range_is_done = true;
    r->range_err = stored_range_job(j);
    if (!r->range_err && j->work == RANGE_MARK && m->tables_full)
        r->range_err = RGKV_NO_SPACE;
    else if (!r->range_err && j->work == RANGE_MARK)
        stored_table_flush(j->table);
    s->counts.ranges_read += j->work == RANGE_LIST ? j->n_batch : j->work == RANGE_READ;
    for (unsigned i = 0; !r->range_err && i < j->n_batch; i++) {
        const struct range *g = j->batch[i];
        s->counts.ranges_skipped += j->work == RANGE_COMPARE_LIST && g->agrees;
        s->counts.ranges_replaced += j->work == RANGE_REPLACE && g->rows.len;
        s->counts.ranges_emptied += j->work == RANGE_REPLACE && !g->rows.len && g->bytes;
    }
}

/* What is read is the table as it was when the node opened it: whenever that is. */
static void read_begin(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    struct sim_read *r = mem_zalloc(sizeof(*r));
    bool at_once = prng_chance(&s->streams.disk, 1, 2);
    *r = (struct sim_read){.number = e->number, .source = at_once ? NULL : e->source, .range_job = e->range_job,
                           .held_until_us = held_until_us(s), .next = m->reads};
    m->reads = r;
    if (at_once && r->range_job)
        range_work(s, m, r);
    else if (at_once)
        chunk_read(e->source);
    s->counts.chunks++;
    sim_at(s, beside_time(s, m), (struct sim_event){.kind = SIM_CHUNK, .who = m->index, .boot = m->boot, .replica = e->replica,
                                                  .from = (unsigned)e->number});
}

static void read_ends(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    struct sim_read **at = &m->reads, *r;
    while ((*at)->number != e->from)
        at = &(*at)->next;
    r = *at;
    if (s->faults_on && s->now_us < r->held_until_us && machine_leads(m, disk_stored(m, e->replica)->gid)) {
        sim_at(s, READ_LOOK_US, *e);
        return;
    }
    *at = r->next;
    if (r->source)
        chunk_read(r->source);
    if (r->range_job)
        range_work(s, m, r);
    machine_step(s, m, &(struct node_input){.kind = r->range_job ? NODE_RANGE_DONE : NODE_SNAPSHOT_READ_DONE,
                                            .replica = e->replica, .number = e->from, .err = r->range_err});
    mem_free(r);
}

static void reads_forget(struct sim_machine *m)
{
    while (m->reads) {
        struct sim_read *r = m->reads;
        m->reads = r->next;
        mem_free(r);
    }
}

bool disk_effect(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    switch (e->kind) {
    case NODE_OPEN_REPLICA: job_add(s, m, stored_open(s, m, e), e); return true;
    case NODE_SAVE: save_begin(s, m, disk_stored(m, e->replica), e); return true;
    case NODE_FLUSH: flush_begin(s, m, disk_stored(m, e->replica)); return true;
    case NODE_TRIM: trim(s, m, e); return true;
    case NODE_SIZE_TABLE: sizing_begins(s, m, e); return true;
    case NODE_PREFETCH: warm(s, m, e); return true;
    case NODE_DIGEST: verification_digest(s, m, e, beside_time(s, m)); return true;
    case NODE_SNAPSHOT_READ: case NODE_RANGE: read_begin(s, m, e); return true;
    case NODE_INSPECT: inspection_begins(s, m, e); return true;
    case NODE_RECHECK: case NODE_MEND: job_add(s, m, disk_stored(m, e->replica), e); return true;
    case NODE_RESET_LOG: /* the table went ahead of its log: what it holds is durable without the log */
        durable_reset(&disk_stored(m, e->replica)->durable, e->index);
        job_add(s, m, disk_stored(m, e->replica), e);
        return true;
    case NODE_SNAPSHOT_INSTALL: s->counts.installs++; /* fall through */
    case NODE_COMMIT: case NODE_COMPACT: case NODE_READ_LOG: case NODE_SNAPSHOT_OPEN: case NODE_SNAPSHOT_WRITE: case NODE_SNAPSHOT_DISCARD: case NODE_DELETE_REPLICA:
        if (e->kind == NODE_DELETE_REPLICA && s->recovery)
            recover_sim_check_deletion(s, m, disk_stored(m, e->replica));
        else if (e->kind == NODE_DELETE_REPLICA && !sickness_has_damaged(s, disk_stored(m, e->replica)->member)) /* P68 */
            members_check_delete(s, m, disk_stored(m, e->replica));
        job_add(s, m, disk_stored(m, e->replica), e);
        return true;
    default: return false;
    }
}

void disk_dir(const struct sim_stored *st, char *to, size_t bytes)
{
    snprintf(to, bytes, "r%llu-%llu-%llu", (unsigned long long)st->gid, (unsigned long long)st->incarnation,
             (unsigned long long)st->member);
}

/* As replica_store.c: what is in the way of a deletion does not wait. */
static bool is_dying(const struct sim_stored *st)
{
    const struct sim_job *j;
    for (j = st->jobs; j && j->effect.kind != NODE_DELETE_REPLICA; j = j->next)
        ;
    return j != NULL;
}

static void files_close(struct sim_stored *st)
{
    if (st->wal)
        wal_close(st->wal);
    stored_extents_end(st);
    if (st->table) {
        cache_remove(st->table);
        table_mem_crash(st->table);
    }
    table_free(st->table_new);
    st->wal = NULL;
    st->table_new = NULL;
    st->commit_seen = st->applied_seen = st->led_term = 0;
    st->seen = (struct sim_seen){0};
    st->state_checked = 0;
}

/* As replica_files_open_log. */
static enum rgkv_err leave_table(struct sim *s, struct sim_machine *m, struct sim_stored *st, enum replica_files_use use)
{
    if (use == USE_LOG_DELETE_TABLE && !st->table_is_deleted) {
        stored_remove_links(m, st);
        cache_remove(st->table);
        table_free(st->table);
        st->table = table_new(s, m);
        st->table_is_deleted = true;
    }
    return m->sickness.reads_fail || m->sickness.starved ? sickness_open_error(m, st) : RGKV_OK;
}

static enum rgkv_err open_replica(struct sim *s, struct sim_machine *m, struct sim_stored *st, enum replica_files_use use)
{
    struct wal_recovered recovered = {0};
    struct buf why = {0};
    char dir[96];
    disk_dir(st, dir, sizeof(dir));
    struct wal_identity id = {node_cluster(m->node), st->gid, st->incarnation, st->member};
    prehistory_write(s, m, st, &id);
    struct wal_options options = {.segment_bytes = SIM_SEGMENT_BYTES, .must_exist = !st->blank, .spares = m->spares,
                                  .must_have_seal = st->sealed, .salvages = st->salvages,
                                  .wanted_after = node_applied_in(st->table), .places = stored_extents_begin(s, st)};
    bool has_table = use == USE_LOG_AND_TABLE;
    st->is_log_only = !has_table;
    if (has_table && st->table_is_deleted)
        sim_fail(s, "%s opens the deleted table in %s", m->addr, dir);
    enum rgkv_err err = has_table ? sickness_open_error(m, st) : leave_table(s, m, st, use);
    if (err)
        buf_printf(&why, "cannot open the table in %s: %s", dir, rgkv_err_sentence(err));
    else if (has_table)
        err = stored_wrap(m, st, &why);
    if (!err)
        err = has_table ? wal_open(m->disk, dir, &id, &options, &st->wal, &recovered, &why)
                        : wal_open_without_table(m->disk, dir, &id, options, &st->wal, &recovered, &why);
    if (!err)
        wal_seal(st->wal);
    if (err == RGKV_NOT_FOUND) { /* as replica_files_open */
        recovered = (struct wal_recovered){.created = true};
        err = RGKV_OK;
    }
    if (!err && !(recovered.created && st->is_struck))
        durable_check_recovered(s, m, st, &recovered);
    if (err == RGKV_NO_SPACE) {
        buf_release(&why);
        if (is_dying(st))
            machine_step(s, m, &(struct node_input){.kind = NODE_REPLICA_OPENED, .replica = st->replica, .err = err, .recovered = &recovered});
        return err;
    }
    m->hurt |= m->rot.there;
    struct node_input in = {.kind = NODE_REPLICA_OPENED, .replica = st->replica, .err = err, .recovered = &recovered,
                            .table = has_table && st->wal ? stored_table(st) : NULL};
    buf_put_u8(&why, 0);
    in.why = (const char *)why.data;
    machine_step(s, m, &in);
    rot_opened(s, m, dir, err);
    if (!err)
        wal_recovered_release(&recovered);
    buf_release(&why);
    return err;
}

static void table_replace(struct sim_stored *st)
{
    table_mem_flush(st->table_new);
    stored_unwrap(st);
    table_free(st->table);
    st->table = st->table_new;
    st->table_new = NULL;
    sickness_watch(st->table);
    st->damage.rows = st->damage.table = false;
    st->commit_seen = st->applied_seen = st->state_checked = 0;
    st->seen = (struct sim_seen){0};
}

static enum rgkv_err reset_log(struct sim_stored *st, const struct node_effect *e)
{
    enum rgkv_err err = wal_reset(st->wal, e->index, e->term);
    if (!err)
        durable_reset(&st->durable, e->index);
    return err;
}

static enum rgkv_err install(const struct sim_machine *m, struct sim_stored *st, const struct node_effect *e)
{
    struct buf why = {0};
    if (st->table_new)
        table_replace(st);
    else
        stored_table_flush(stored_table(st));
    enum rgkv_err err = stored_wrap(m, st, &why);
    buf_release(&why);
    return err ? err : reset_log(st, e);
}

static enum rgkv_err commit(struct sim_stored *st, struct node_effect *e)
{
    enum rgkv_err err = wal_commit(st->wal, &e->batch);
    if (!err)
        durable_batch(&st->durable, &e->batch);
    else if (err != RGKV_NO_SPACE)
        st->in_flight = durable_lowest(&e->batch); /* what of it is on the disk the next start will tell */
    return err;
}

/* Runs a mend job. A closed table is opened read-only to supply rows, as replica_files_supplier does. */
static enum rgkv_err mend(const struct sim_machine *m, const struct sim_stored *st, struct mend_job *j)
{
    char dir[96], links[112];
    struct table *supplier = NULL;
    struct buf why = {0};
    if (st->wal && !st->is_log_only)
        return mend_job_run(j, stored_table(st));
    disk_dir(st, dir, sizeof(dir));
    snprintf(links, sizeof(links), "%s.links", dir);
    const struct extent_table_options o = {.inner = st->table, .vfs = m->disk, .dir = links, .sizes = RIG_SMALL_SIZES, .is_read_only = true};
    bool opens = j->work == MEND_SUPPLY && st->table && !sickness_open_error(m, st) && !extent_table_open(&o, &supplier, &why);
    enum rgkv_err err = mend_job_run(j, opens ? supplier : NULL);
    table_free(supplier);
    buf_release(&why);
    return err;
}

/* false: nothing is to be told. in->err: NO_SPACE may be told, or be for waits_for_space only. */
static bool job_do(struct sim *s, struct sim_machine *m, struct sim_stored *st, struct node_effect *e, struct node_input *in, struct wal_range *range)
{
    switch (e->kind) {
    case NODE_OPEN_REPLICA:
        if (st->wal) { /* after a halt */
            wal_seal(st->wal);
            files_close(st);
            guard(s, m, st, st->table);
        }
        in->err = open_replica(s, m, st, e->use);
        return false;
    case NODE_SNAPSHOT_DISCARD:
        table_free(st->table_new);
        st->table_new = NULL;
        return false;
    case NODE_COMMIT:
        in->kind = NODE_COMMITTED;
        in->err = commit(st, e);
        st->written_us = e->batch.must_sync ? s->now_us : st->written_us;
        break;
    case NODE_RECHECK:
        in->kind = NODE_RECHECKED;
        in->err = sickness_recheck(m, st);
        break;
    case NODE_MEND:
        in->kind = NODE_MEND_DONE;
        in->number = e->number;
        in->err = mend(m, st, e->mend_job);
        break;
    case NODE_COMPACT:
        in->kind = NODE_COMPACTED;
        in->err = wal_compact(st->wal, e->index, NULL);
        break;
    case NODE_READ_LOG:
        in->kind = NODE_LOG_READ;
        in->fetch = &e->fetch;
        in->range = range;
        in->err = wal_read(st->wal, &e->fetch, range);
        s->counts.log_reads++;
        break;
    case NODE_RESET_LOG:
        in->kind = NODE_COMPACTED;
        in->err = reset_log(st, e);
        break;
    case NODE_SNAPSHOT_OPEN:
        in->kind = NODE_SNAPSHOT_OPENED;
        table_free(st->table_new);
        in->table = st->table_new = table_new(s, m);
        guard(s, m, st, st->table_new);
        break;
    case NODE_SNAPSHOT_WRITE:
        in->kind = NODE_SNAPSHOT_WRITTEN;
        in->number = e->number;
        in->sink = &e->sink;
        in->err = chunk_write(&e->sink);
        break;
    case NODE_SNAPSHOT_INSTALL:
        in->kind = NODE_SNAPSHOT_INSTALLED;
        in->err = m->tables_full ? RGKV_NO_SPACE : install(m, st, e);
        in->table = stored_table(st);
        break;
    case NODE_DELETE_REPLICA:
        in->kind = NODE_REPLICA_DELETED;
        in->err = stored_delete(m, st);
        if (!in->err)
            st->replica = 0;
        break;
    default: ASSERT(false);
    }
    return true;
}

/* As replica_store.c: the same again as long as it takes. Of a commit the node hears at once that it waits. */
static bool waits_for_space(const struct node_effect *e, enum rgkv_err err)
{
    return err == RGKV_NO_SPACE && (e->kind == NODE_COMMIT || e->kind == NODE_OPEN_REPLICA || e->kind == NODE_RESET_LOG ||
                                    e->kind == NODE_SNAPSHOT_INSTALL);
}

static void flushed_event(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    struct sim_stored *st = disk_stored(m, e->replica);
    if (!st || !st->table)
        return;
    bool full = !e->up && m->tables_full;
    if (!e->up && !full)
        stored_table_flush(stored_table(st));
    machine_step(s, m, &(struct node_input){.kind = NODE_FLUSHED, .replica = e->replica, .err = full ? RGKV_NO_SPACE : RGKV_OK});
}

static void job_drop(struct sim *s, struct sim_machine *m, struct sim_stored *st)
{
    struct sim_job *j = st->jobs;
    st->jobs = j->next;
    st->working = false;
    effect_release(&j->effect);
    mem_free(j);
    work(s, m, st);
}

void disk_event(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    if (e->kind == SIM_SAVED) {
        disk_save_ends(s, m, disk_stored(m, e->replica));
        return;
    }
    if (e->kind == SIM_FLUSHED) {
        flushed_event(s, m, e);
        return;
    }
    if (e->kind == SIM_SIZED) {
        sizing_ends(s, m, e);
        return;
    }
    if (e->kind == SIM_INSPECTED) {
        inspection_ends(s, m, disk_stored(m, e->replica));
        return;
    }
    if (e->kind == SIM_TRIMMED) {
        struct sim_stored *trimmed = disk_stored(m, e->replica);
        if (trimmed && trimmed->table) /* else it was deleted, which the daemon does after the trim */
            machine_step(s, m, &(struct node_input){.kind = NODE_TRIMMED, .replica = e->replica, .took_more = e->up});
        return;
    }
    if (e->kind == SIM_WARMED) {
        warm_ends(s, m, e);
        return;
    }
    if (e->kind == SIM_CHUNK) {
        read_ends(s, m, e);
        return;
    }
    struct sim_stored *st = disk_stored(m, e->replica);
    ASSERT(st && st->jobs && st->working);
    struct sim_job *j = st->jobs;
    if (st->ended && j->effect.kind != NODE_DELETE_REPLICA) { /* nor is it told: nobody listens */
        job_drop(s, m, st);
        return;
    }
    struct node_input in = {.replica = st->replica};
    struct wal_range range = {0};
    bool tell = job_do(s, m, st, &j->effect, &in, &range), again = waits_for_space(&j->effect, in.err) && !is_dying(st);
    if (in.err)
        sim_trace(s, "%s: disk: %s", m->addr, rgkv_err_name(in.err));
    st->ended |= in.err && is_dying(st);
    if (!again) {
        st->jobs = j->next;
        st->working = false;
    }
    in.disk_bytes = st->wal ? wal_bytes(st->wal) : 0;
    if (tell && !(again && (j->told || j->effect.kind != NODE_COMMIT)))
        machine_step(s, m, &in);
    wal_range_release(&range);
    if (again) {
        j->told = true;
        work_in(s, m, st, FULL_RETRY_US);
        return;
    }
    effect_release(&j->effect);
    mem_free(j);
    work(s, m, st);
}

/* ---- the process's end ---- */

/* The job that is being done when the process ends may be done in part. */
static void half_done(struct sim *s, struct sim_machine *m, struct sim_stored *st)
{
    struct sim_job *j = st->jobs;
    if (!j || !st->wal || (st->ended && j->effect.kind != NODE_DELETE_REPLICA))
        return;
    if (j->effect.kind == NODE_COMMIT)
        st->in_flight = MIN(st->in_flight, durable_lowest(&j->effect.batch));
    if (!prng_chance(&s->streams.disk, 1, 2))
        return;
    enum rgkv_err err = RGKV_OK;
    unsigned calls_max = m->spares && j->effect.kind == NODE_COMPACT ? 10 : 4; /* Up to the renames of old segments. */
    if (j->effect.kind != NODE_DELETE_REPLICA)
        vfs_mem_halt_after(m->disk, prng_below(&s->streams.disk, calls_max));
    if (j->effect.kind == NODE_DELETE_REPLICA) {
        err = stored_delete(m, st);
    } else if (j->effect.kind == NODE_COMMIT) {
        err = wal_commit(st->wal, &j->effect.batch);
    } else if (j->effect.kind == NODE_COMPACT) {
        err = wal_compact(st->wal, j->effect.index, NULL);
    } else if (j->effect.kind == NODE_SNAPSHOT_INSTALL && st->table_new && prng_chance(&s->streams.disk, 1, 2)) {
        table_replace(st);
        if (prng_chance(&s->streams.disk, 1, 2))
            err = wal_reset(st->wal, j->effect.index, j->effect.term);
    }
    (void)err;
}

static void stored_closed(struct sim_stored *st)
{
    while (st->jobs) {
        struct sim_job *j = st->jobs;
        st->jobs = j->next;
        effect_release(&j->effect);
        mem_free(j);
    }
    files_close(st);
    st->working = st->ended = false;
    st->save.under_way = false;
    st->inspection = NULL;
    st->replica = 0;
}

void disk_process_ended(struct sim *s, struct sim_machine *m, bool power)
{
    disk_tables_refuse(m, false);
    disk_tables_hold(m, false);
    reads_forget(m);
    for (unsigned i = 0; i < m->n_stored; i++)
        half_done(s, m, &m->stored[i]);
    for (unsigned i = 0; i < m->n_stored; i++)
        stored_closed(&m->stored[i]);
    if (power)
        vfs_mem_crash(m->disk, &s->streams.disk);
    else
        vfs_mem_process_ended(m->disk);
    for (unsigned call = 0; call < VFS_MEM_CALLS; call++)
        vfs_mem_fail(m->disk, (enum vfs_mem_call)call, 0, RGKV_OK);
    reuse_process_ended(s, m);
}
