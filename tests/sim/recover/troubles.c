#include "node/internal.h"
#include "tests/sim/bad_disks/bad_disks.h"
#include "tests/sim/extents/tables.h"
#include "tests/sim/recover/model.h"

enum trouble { DEAD, PARTITION, BAD_LOG, SHORT_LOG, NO_LOG, BAD_FILE, BAD_TABLE, BAD_ROWS, BAD_BLOCK, FULL, HALF_FULL };

/* ---- machines ---- */

/* A log notices the loss only of sealed entries (P117), and a node seals them within a second. */
static void stop(struct sim *s, struct sim_machine *m)
{
    const bool seals = m->node;
    ARRAY_FOR_EACH(struct sim_stored, st, m->stored, m->n_stored)
        if (st->wal)
            wal_seal(st->wal);
    machine_down(s, m->index);
    if (seals)
        s->recovery->sealed_boots[m->index] = m->boot;
}

/* The administrators are on the side that is not cut off. The writer reaches both sides. */
static void set_partition(struct sim *s, unsigned cut_off)
{
    struct sim_recovery *r = s->recovery;
    if (cut_off != r->cut_off)
        sim_trace(s, "the machines %#x are cut off", cut_off);
    r->cut_off = cut_off;
    for (unsigned a = 0; a < s->n_machines; a++) {
        for (unsigned b = 0; b < s->n_machines; b++)
            s->network.cut[a][b] = (cut_off >> a ^ cut_off >> b) & 1;
        ARRAY_FOR_EACH(const struct recover_admin, admin, r->admins, r->n_admins)
            s->network.cut[SIM_MACHINES_MAX + admin->caller->index][a] = cut_off >> a & 1;
    }
}

void troubles_bring_back(struct sim *s, unsigned machine)
{
    s->recovery->dead &= ~(1u << machine);
    s->machines[machine].unplugged = false;
    set_partition(s, s->recovery->cut_off & ~(1u << machine));
    machine_up(s, machine);
}

void troubles_free_space(struct sim *s, struct sim_machine *m)
{
    if (!m->sickness.full)
        return;
    sim_trace(s, "%s gets free space", m->addr);
    m->sickness.full = false;
    vfs_mem_set_capacity(m->disk, 0);
    disk_tables_refuse(m, false);
}

/* Stops machines one after another, with writes in between. The last writes may find no quorum. */
void troubles_let_members_lag(struct sim *s)
{
    const unsigned laggards = draw(s, s->n_controllers / 2 + 2);
    for (unsigned stopped = 0; stopped <= laggards; stopped++) {
        if (stopped)
            stop(s, &s->machines[draw(s, s->n_machines)]);
        for (unsigned n = draw(s, 2 * stopped < s->n_controllers ? 5 : 2); n; n--) {
            changes_write(s);
            changes_await(s);
        }
        if (2 * stopped < s->n_controllers && !s->recovery->has_had_troubles && !draw(s, 3))
            changes_write_setting(s);
        pass(s, draw(s, 30));
    }
}

/* ---- disks ---- */

static void strike_log(struct sim *s, struct sim_machine *m, struct sim_stored *st, enum trouble trouble)
{
    char dir[96];
    struct prng p = sim_stream(s, "recover", draw(s, UINT32_MAX));
    struct known_copy *c = known_copy(s, m, st);
    if (c->log_is_struck) /* A log that has lost both its seal and its end cannot know that. */
        return;
    if (s->recovery->sealed_boots[m->index] != m->boot) /* A mishap has ended the node before it sealed its logs. */
        return;
    c->log_is_struck = true;
    disk_dir(st, dir, sizeof(dir));
    if (trouble == BAD_LOG)
        sickness_damage_log(s, m, st->gid, (enum damaged_batch)draw(s, BODY_OF_LAST_ENTRY + 1));
    else if (trouble == SHORT_LOG)
        bad_disk_lose_tail(s, m, st, draw(s, 1000));
    else if (trouble == BAD_FILE)
        bad_disk_strike(s, m, st->gid, &p);
    else if (!m->disk->ops->remove_tree(m->disk, dir))
        check(s, !vfs_sync_parent(m->disk, dir), "a log is removed");
}

/* The block's segment may still belong to the log. */
static void strike_block(struct sim *s, struct sim_machine *m, struct sim_stored *st)
{
    const unsigned file = draw(s, LARGE_FILES);
    const struct bytes block = bytes_of(s->recovery->large[file], LARGE_FILE_BYTES);
    char path[VFS_PATH_BYTES];
    uint64_t offset;
    if (!trial_find_block(st, st->table, block, path, &offset) || trial_block_is_bad(m->disk, st, st->table, block))
        return;
    sim_trace(s, "%s: the block at %lu of %s goes bad", m->addr, offset, path);
    known_copy(s, m, st)->log_is_struck = true;
    ARRAY_FOR_EACH(struct known_copy, c, s->recovery->copies, s->recovery->n_copies)
        c->decayed |= c->left_at ? CHANGE(file) : 0;
    vfs_mem_damage(m->disk, path, DAMAGE_GARBAGE, offset + draw(s, LARGE_FILE_BYTES - 64), 64);
}

static void strike_copy(struct sim *s, struct sim_machine *m, uint64_t gid, enum trouble trouble)
{
    stop(s, m);
    struct sim_stored *st = sickness_strike(s, m, gid);
    if (!st)
        return;
    st->has_bad_rows = true;
    if (trouble == BAD_BLOCK)
        strike_block(s, m, st);
    else if (trouble == BAD_ROWS && gid)
        sickness_damage_rows(s, m, gid, FILE_PREFIX);
    else if (trouble == BAD_ROWS || trouble == BAD_TABLE)
        sickness_damage_table(s, m, gid);
    else
        strike_log(s, m, st, trouble);
}

/* ---- all troubles ---- */

static void strike(struct sim *s, struct sim_machine *m, uint64_t gid, enum trouble trouble)
{
    struct sim_recovery *r = s->recovery;
    const unsigned bit = 1u << m->index;
    sim_trace(s, "%s: trouble %d for group %lu", m->addr, trouble, gid);
    if (trouble == DEAD) {
        stop(s, m);
        m->unplugged = true;
        r->dead |= bit;
    } else if (trouble == PARTITION) {
        set_partition(s, r->cut_off | bit);
    } else if (trouble == FULL) {
        sickness_fill(s, m);
    } else if (trouble == HALF_FULL) {
        r->half_full |= bit;
    } else {
        strike_copy(s, m, gid, trouble);
    }
}

static enum trouble draw_trouble(struct sim *s)
{
    static const enum trouble troubles[] = {DEAD,      DEAD,     DEAD,      DEAD,     PARTITION,
                                            PARTITION, BAD_LOG,  BAD_LOG,   BAD_LOG,  SHORT_LOG,
                                            NO_LOG,    BAD_FILE, BAD_TABLE, BAD_ROWS, FULL};
    if (s->recovery->focus)
        return s->recovery->focus == FOCUS_BLOCKS ? DEAD : draw(s, 2) ? BAD_LOG : SHORT_LOG;
    return troubles[draw(s, ARRAY_LEN(troubles))];
}

/* The troubles hit successive machines of one group, so that they usually cost its quorum. */
void troubles_begin(struct sim *s)
{
    struct sim_recovery *r = s->recovery;
    const struct known_group *g = &r->groups[draw(s, 4) || r->focus ? 1 + draw(s, r->n_groups - 1) : 0];
    unsigned at = draw(s, g->n), left = g->n;
    for (unsigned n = r->focus == FOCUS_BLOCKS ? 2 : r->focus ? 3 : 2 + draw(s, 2); n; n--) {
        const enum trouble trouble = draw_trouble(s);
        for (unsigned hit = g->n / 2; hit && left; hit--, left--)
            strike(s, &s->machines[g->first + at++ % g->n], g->gid, trouble);
    }
    const bool has_bad_blocks = g->gid && sim_has_extents(s);
    const bool is_half_full = !draw(s, has_bad_blocks ? 2 : 4) || r->focus == FOCUS_BLOCKS;
    ARRAY_FOR_EACH(struct sim_machine, m, s->machines + g->first, g->n) {
        for (unsigned n = has_bad_blocks ? draw(s, 3) : 0; n; n--)
            strike(s, m, g->gid, BAD_BLOCK);
        if (is_half_full)
            strike(s, m, g->gid, HALF_FULL);
    }
    for (unsigned i = 0; i < s->n_machines; i++)
        machine_up(s, i);
    ARRAY_FOR_EACH(struct known_group, each, r->groups, r->n_groups)
        each->works_since_us = 0;
    r->has_had_troubles = true;
    r->mishaps = draw(s, 4);
    s->network.loss_percent = draw(s, 2) ? draw(s, 6) : 0;
    s->network.duplicate_percent = draw(s, 3);
}

bool troubles_draw_mishap(struct sim *s, unsigned one_in)
{
    const bool happens = s->recovery->mishaps && !draw(s, one_in);
    s->recovery->mishaps -= happens;
    return happens;
}

/* Tells the node whether the opening of a copy waits for space, as the daemon does. */
static void tell_space_wait(struct sim *s, struct sim_machine *m)
{
    bool waits = false;
    ARRAY_FOR_EACH(const struct sim_stored, st, m->stored, m->n_stored)
        waits |= st->jobs && st->jobs->told && st->jobs->effect.kind != NODE_COMMIT;
    if (m->node && m->node->waits_for_space != waits)
        machine_step(s, m, &(struct node_input){.kind = NODE_SPACE_WAIT, .full = waits});
}

/* A half-full disk has no space for a new copy while it holds a former copy of the first group. */
void troubles_tick(struct sim *s)
{
    const unsigned one_in = admins_have_plan(s) ? 15 : 200;
    ARRAY_FOR_EACH(struct sim_machine, m, s->machines, s->n_machines) {
        m->is_nearly_full = false;
        tell_space_wait(s, m);
    }
    for (struct stored_at at = {0}; next_stored(s, BED_FIRST_GROUP, &at);)
        if (s->recovery->half_full >> at.machine->index & 1 && known_copy(s, at.machine, at.stored)->left_at)
            at.machine->is_nearly_full = true;
    if (!troubles_draw_mishap(s, one_in))
        return;
    struct sim_machine *m = &s->machines[draw(s, s->n_machines)];
    if ((s->recovery->dead | s->recovery->cut_off) >> m->index & 1)
        troubles_bring_back(s, m->index);
    else if (m->sickness.full)
        troubles_free_space(s, m);
    else if (m->node)
        machine_end_soon(s, m, draw(s, 2));
}
