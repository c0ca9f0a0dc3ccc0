#include "store/table_mem.h"
#include "tests/sim/sim.h"

#define RECHECK_US 250000u  /* A hanging job notices the cure within this time. */
#define CACHED_US 1000000u  /* A fetched row stays cached for this time plus CACHED_FOR_READS slow reads. */
#define CACHED_FOR_READS 8u /* One request needs several rows, so the first must outlast the other reads. */

static struct sickness_scope current;

/* ---- falling sick ---- */

static struct sickness *fall_sick(struct sim *s, struct sim_machine *m, const char *what)
{
    sim_trace(s, "%s: sick: %s", m->addr, what);
    m->sickness.ever = true;
    return &m->sickness;
}

void sickness_meet(const struct sim *s, struct sim_machine *m)
{
    if (!m->sickness.met_us)
        m->sickness.met_us = s->now_us;
}

void sickness_delay_reads(struct sim *s, struct sim_machine *m, uint64_t us)
{
    fall_sick(s, m, us == SICKNESS_HANGS ? "reads hang" : "reads are slow")->read_us = us;
}

void sickness_delay_writes(struct sim *s, struct sim_machine *m, uint64_t us)
{
    fall_sick(s, m, us == SICKNESS_HANGS ? "writes hang" : "writes are slow")->write_us = us;
}

void sickness_fail_reads(struct sim *s, struct sim_machine *m) { fall_sick(s, m, "reads fail")->reads_fail = true; }

void sickness_fail_writes(struct sim *s, struct sim_machine *m)
{
    fall_sick(s, m, "writes fail")->writes_fail = true;
    vfs_mem_fail_writes(m->disk, true);
}

void sickness_make_read_only(struct sim *s, struct sim_machine *m)
{
    sickness_fail_writes(s, m);
    m->sickness.read_only = true;
}

void sickness_starve(struct sim *s, struct sim_machine *m) { fall_sick(s, m, "no descriptors")->starved = true; }

void sickness_make_unreadable(struct sim *s, struct sim_machine *m)
{
    fall_sick(s, m, "damage is unreadable")->damage_is_unreadable = true;
}

void sickness_keep_full(struct sim_machine *m)
{
    if (!m->sickness.full)
        return;
    vfs_mem_set_capacity(m->disk, MAX(vfs_mem_used(m->disk), 1u));
    disk_tables_refuse(m, true);
}

void sickness_fill(struct sim *s, struct sim_machine *m)
{
    fall_sick(s, m, "the disk is full")->full = true;
    sickness_keep_full(m);
    sickness_meet(s, m); /* The node measures its free space, so it notices without a write. */
}

bool sickness_has_damaged(const struct sim *s, uint64_t member)
{
    for (unsigned i = 0; i < s->damaged.n; i++)
        if (s->damaged.ids[i] == member)
            return true;
    return member == s->damaged_member;
}

/* The newest replica of the group, or NULL. */
static struct sim_stored *replica_to_damage(struct sim *s, struct sim_machine *m, uint64_t gid, const char *what)
{
    struct sim_stored *found = NULL;
    for (struct sim_stored *st = m->stored; st < m->stored + m->n_stored; st++)
        if (st->gid == gid && st->table && (!found || st->member > found->member))
            found = st;
    if (!found)
        return NULL;
    fall_sick(s, m, what);
    if (!sickness_has_damaged(s, found->member)) {
        ASSERT(s->damaged.n < SICKNESS_MEMBERS_MAX);
        s->damaged.ids[s->damaged.n++] = found->member;
    }
    return found;
}

struct sim_stored *sickness_strike(struct sim *s, struct sim_machine *m, uint64_t gid)
{
    struct sim_stored *st = replica_to_damage(s, m, gid, "its disk goes bad");
    if (st)
        st->is_struck = true;
    return st;
}

bool sickness_damage_rows(struct sim *s, struct sim_machine *m, uint64_t gid, const char *text)
{
    struct sim_stored *st = replica_to_damage(s, m, gid, "rows are damaged");
    if (!st)
        return false;
    ASSERT(strlen(text) < sizeof(st->damage.text));
    memcpy(st->damage.text, text, strlen(text) + 1);
    st->damage.rows = true;
    return true;
}

bool sickness_damage_table(struct sim *s, struct sim_machine *m, uint64_t gid)
{
    struct sim_stored *st = replica_to_damage(s, m, gid, "a table is damaged");
    if (st)
        st->damage.table = true;
    return st != NULL;
}

bool sickness_damage_log(struct sim *s, struct sim_machine *m, uint64_t gid, enum damaged_batch which)
{
    struct sim_stored *st = replica_to_damage(s, m, gid, "a log is damaged");
    if (st && !st->damage.log)
        st->damage.log = rot_newest_segment(m, st, which);
    return st && st->damage.log;
}

void sickness_cure(struct sim *s, struct sim_machine *m)
{
    sim_trace(s, "%s is cured", m->addr);
    if (m->sickness.full) {
        vfs_mem_set_capacity(m->disk, 0);
        disk_tables_refuse(m, false);
    }
    vfs_mem_fail_writes(m->disk, false);
    m->sickness = (struct sickness){.ever = m->sickness.ever};
    for (struct sim_stored *st = m->stored; st < m->stored + m->n_stored; st++)
        st->damage.rows = st->damage.table = false;
}

bool sickness_is_damaged(const struct sim_machine *m)
{
    for (const struct sim_stored *st = m->stored; st < m->stored + m->n_stored; st++)
        if (st->table && (st->damage.rows || st->damage.table || st->damage.log))
            return true;
    return false;
}

/* ---- tables ---- */

struct sickness_scope sickness_enter(struct sickness_scope scope)
{
    struct sickness_scope before = current;
    current = scope;
    return before;
}

struct sickness_scope sickness_current(void) { return current; }

static enum rgkv_err read_error(const struct sickness *k)
{
    return k->starved ? RGKV_NO_MEMORY : k->reads_fail || k->damage_is_unreadable ? RGKV_IO : RGKV_DAMAGED;
}

static bool is_unreadable(struct vfs *v, const char *dir, const char *name)
{
    char path[VFS_PATH_BYTES];
    struct vfs_file *f;
    struct buf data = {0};
    vfs_path(path, dir, name);
    if (v->ops->open_to_read(v, path, &f))
        return false;
    enum rgkv_err err = v->ops->read_uncached(f, 0, v->ops->size(f), &data);
    v->ops->close(f);
    buf_release(&data);
    return err == RGKV_IO;
}

/* Each file of the log counts as a suspect. */
enum rgkv_err sickness_recheck(struct sim_machine *m, const struct sim_stored *st)
{
    char dir[96];
    struct buf names = {0};
    if (m->sickness.reads_fail || m->sickness.writes_fail)
        return RGKV_IO;
    bool found = m->sickness.damage_is_unreadable && (st->damage.rows || st->damage.table);
    disk_dir(st, dir, sizeof(dir));
    if (m->disk->ops->list(m->disk, dir, &names) == RGKV_OK)
        for (size_t at = 0; !found && at < names.len; at += strlen((const char *)names.data + at) + 1)
            found = is_unreadable(m->disk, dir, (const char *)names.data + at);
    buf_release(&names);
    return found ? RGKV_DAMAGED : RGKV_OK;
}

enum rgkv_err sickness_open_error(const struct sim_machine *m, const struct sim_stored *st)
{
    return m->sickness.reads_fail || m->sickness.starved || st->damage.table ? read_error(&m->sickness) : RGKV_OK;
}

static bool is_damaged_row(const struct damage *d, struct bytes key)
{
    return d->rows && (!d->text[0] || memmem(key.data, key.len, d->text, strlen(d->text)));
}

/* Returns PENDING if the reader may not wait and the row is not cached. */
static enum rgkv_err read_slowly(struct sim *s, struct sim_machine *m, struct bytes key, bool may_wait)
{
    struct sickness *k = &m->sickness;
    uint64_t *fetched_us = &k->fetched_us[hash64(key) % SICKNESS_CACHE_SLOTS];
    bool hangs = k->read_us == SICKNESS_HANGS;
    if (!hangs && *fetched_us && s->now_us >= *fetched_us &&
        s->now_us < *fetched_us + CACHED_US + CACHED_FOR_READS * k->read_us)
        return RGKV_OK;
    if (!may_wait)
        return RGKV_PENDING;
    sickness_meet(s, m);
    if (!hangs && (*fetched_us <= s->now_us))
        *fetched_us = s->now_us + k->read_us;
    if (current.reader == READER_LOOP && hangs)
        k->loop_hangs = true;
    else if (current.reader == READER_LOOP && m->paused_until_us < s->now_us + k->read_us)
        machine_pause(s, m, k->read_us);
    return RGKV_OK;
}

static enum rgkv_err read_in_vain(const struct sim *s, struct sim_machine *m)
{
    sickness_meet(s, m);
    return read_error(&m->sickness);
}

/* As in RocksDB, a block that cannot be read is never cached. */
static enum rgkv_err row_read(const struct table *t, struct bytes key, bool may_wait)
{
    struct sim_machine *m = current.machine;
    if (current.reader == READER_CHECK || !m->sickness.ever || bytes_eq(key, bytes_str(TABLE_APPLIED_KEY)))
        return RGKV_OK;
    for (const struct sim_stored *st = m->stored; st < m->stored + m->n_stored; st++) {
        if (st->table != t)
            continue;
        if (m->sickness.reads_fail || m->sickness.starved || is_damaged_row(&st->damage, key))
            return may_wait ? read_in_vain(current.sim, m) : RGKV_PENDING;
        if (m->sickness.read_us && st->gid)
            return read_slowly(current.sim, m, key, may_wait);
    }
    return RGKV_OK;
}

void sickness_watch(struct table *t) { table_mem_before_read(t, row_read); }

/* ---- jobs ---- */

static uint64_t delay_of(struct sim_machine *m, const struct sim_event *e)
{
    const struct sickness *k = &m->sickness;
    switch (e->kind) {
    case SIM_WARMED:
    case SIM_CHUNK:
    case SIM_DIGESTED:
    case SIM_INSPECTED:
        return k->read_us;
    case SIM_FLUSHED:
    case SIM_TRIMMED:
    case SIM_MANIFEST:
        return k->write_us;
    case SIM_DISK: {
        const struct sim_stored *st = disk_stored(m, e->replica);
        enum node_effect_kind job = st && st->jobs ? st->jobs->effect.kind : NODE_COMMIT;
        return job == NODE_OPEN_REPLICA ? MAX(k->read_us, k->write_us)
               : job == NODE_READ_LOG   ? k->read_us
                                        : k->write_us;
    }
    default:
        return 0; /* SIM_SAVED, too, has no delay: a save goes only to the table's memory. */
    }
}

bool sickness_defers(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    uint64_t us = m->sickness.ever && !e->delayed ? delay_of(m, e) : 0;
    if (us || (e->kind == SIM_DISK && m->sickness.writes_fail))
        sickness_meet(s, m);
    if (!us)
        return false;
    struct sim_event later = *e;
    later.delayed = us != SICKNESS_HANGS;
    sim_at(s, later.delayed ? us : RECHECK_US, later);
    return true;
}
