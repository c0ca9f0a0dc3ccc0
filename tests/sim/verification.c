/* Replicas never differ in the simulator, so every finding but "unchecked" is a false alarm, unless a scenario has
 * damaged that member. */
#include "tests/sim/verification.h"

#include <inttypes.h>

#include "ctrl/verify/verify_text.h"
#include "rows/extent.h"
#include "store/extents/extent_table.h"

#define SEEDS_ONE_IN 3u
#define GAP_US 400000u
#define SMALL_STEP_BYTES 200u
#define SMALL_BUDGET_BYTES 500u

const struct ctrl *verification_controller(const struct sim *s)
{
    const struct ctrl *newest = NULL;
    uint64_t term = 0;
    struct node_replica_info i;
    struct raft_status status;
    for (unsigned m = 0; m < s->n_machines; m++)
        for (unsigned k = 0; s->machines[m].node && node_replica_info(s->machines[m].node, k, &i); k++) {
            if (!i.ctrl)
                continue;
            raft_status(i.raft, &status);
            if (status.role == RAFT_LEADER && status.term > term) {
                newest = i.ctrl;
                term = status.term;
            }
        }
    return newest;
}

const struct verify_record *verification_record(const struct sim *s)
{
    const struct ctrl *c = verification_controller(s);
    return c ? ctrl_verification(c) : NULL;
}

void verification_end(struct sim *s)
{
    const struct verify_record *r = verification_record(s);
    for (unsigned i = 0; r && i < r->n_findings; i++) {
        const struct verify_finding *f = &r->findings[i];
        if (f->fault != FAULT_UNCHECKED && !sickness_has_damaged(s, f->member))
            sim_fail(s, "verification calls the sound member %" PRIu64 " %s", f->member, verify_fault_word(f->fault));
    }
}

/* ---- the administrator ---- */

void verification_begin(struct sim *s)
{
    if (sim_one_in(s->seed, "has verification", SEEDS_ONE_IN))
        sim_at(s, GAP_US, (struct sim_event){.kind = SIM_VERIFY});
}

void verification_event(struct sim *s)
{
    const struct verify_record *r = verification_record(s);
    verification_end(s);
    if (!s->faults_on)
        return;
    if (r && !r->running)
        caller_admin_command(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = VERIFY_START});
    sim_at(s, GAP_US, (struct sim_event){.kind = SIM_VERIFY});
}

/* ---- the disk ---- */

static enum rgkv_err scrub_extents(struct digest *d, struct bytes from, struct bytes to, struct buf *why)
{
    if (table_unresolved(d->table) == d->table)
        return RGKV_OK;
    return extent_table_scrub(d->table, d->snapshot, from, to, &d->bad_rows, why);
}

/* The tables here are small, so the budgets and the steps are made small too. The steps differ between the members. */
void verification_digest(struct sim *s, struct sim_machine *m, const struct node_effect *e, uint64_t delay_us)
{
    e->digest->step_bytes = MIN(e->digest->step_bytes, (uint64_t)SMALL_STEP_BYTES << (3 * (m->index % 4)));
    if (!e->digest->check.rate)
        e->digest->check.budget = MIN(e->digest->check.budget, (uint64_t)SMALL_BUDGET_BYTES << e->digest->check.id % 7);
    enum rgkv_err err = digest_step(e->digest, &(struct digest_disk){.scrub_extents = scrub_extents}, NULL);
    s->checks.budget = e->digest->check.budget;
    s->checks.lowest_shard = MIN(s->checks.lowest_shard, e->digest->check.first);
    s->counts.digests += e->digest->stage == DIGEST_ENDED;
    sim_at(
        s, delay_us + s->checks.delay_us,
        (struct sim_event){.kind = SIM_DIGESTED, .who = m->index, .boot = m->boot, .replica = e->replica, .from = err});
}

void verification_digested(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    enum rgkv_err err = (enum rgkv_err)e->from;
    if (disk_stored(m, e->replica)->member == s->damaged_member || disk_stored(m, e->replica)->damage.fails_scrub)
        err = RGKV_DAMAGED;
    machine_step(
        s, m,
        &(struct node_input){.kind = NODE_DIGESTED, .replica = e->replica, .err = err, .why = rgkv_err_sentence(err)});
}
