/* A replica's life, from the manifest's entry to the deletion of its files:
 *
 *     NEW ──▶ OPENING ──▶ (SAVING) ──▶ RUNNING ◀──▶ INSTALLING
 *                └──▶ REFUSED ◀── retired ──┘
 *     RUNNING, or OPENING with a marked table ──▶ REBUILDING ──▶ INSTALLING
 *     any of these but NEW ──▶ DELETING ──▶ DELETED
 *     a disk error ──▶ HALTING ──▶ REFUSED, and perhaps OPENING again (health/halt.h)
 *     OPENING without the table ──▶ LOG_ONLY (health/log_only.h)
 */
#include "node/lifecycle.h"

#include "base/mutant.h"
#include "node/core/recovery.h"
#include "node/internal.h"
#include "node/parts.h"

#define DELETE_RETRY_US 1000000u
#define REOPEN_US_MIN 1000000u
#define REOPEN_US_MAX 8000000u

/* ---- opening ---- */

static void refuse_replica(struct node *n, struct replica *r, enum rgkv_err err, const char *why)
{
    r->state = REPLICA_REFUSED;
    halt_replica(n, r, err, "member %lu cannot start: %s", r->desc.member, why);
}

/* A member whose log is gone may have voted or acknowledged entries, so it never votes again. It stays silent until the
 * controller has it deleted (P1). A blank member has done neither yet. */
static bool refuse_if_log_lost(struct replica *r, const struct wal_recovered *w)
{
    if (!w->created || r->desc.blank)
        return false;
    r->state = REPLICA_REFUSED;
    r->loss_unlogged = !r->desc.old;
    return true;
}

/* A crash during a deletion leaves a member without a log, too. The view then has its tombstone. */
void lifecycle_log_loss(struct node *n, struct replica *r)
{
    if (!r->loss_unlogged || r->state != REPLICA_REFUSED)
        return;
    r->loss_unlogged = false;
    if (halt_is_possible(n)) { /* P121 */
        halt_replica(n, r, RGKV_DAMAGED, "the log of member %lu is missing: it will not vote again", r->desc.member);
        return;
    }
    node_event(n,
               "group %llu: the log of member %llu is missing: it will not vote again. Replace it%s: see \"A machine "
               "died\" in rgkv-recovery(7)",
               (unsigned long long)r->desc.gid, (unsigned long long)r->desc.member,
               n->poll.complaint ? " if it is still a member" : "");
}

static bool log_fits_table(const struct replica *r, const struct wal_recovered *w)
{
    uint64_t last = w->compacted_index + w->n_entries;
    if (r->applied.index > last)
        return false;
    uint64_t term = r->applied.index == w->compacted_index ? w->compacted_term
                                                           : w->entries[r->applied.index - w->compacted_index - 1].term;
    return term == r->applied.term;
}

static bool is_first_founder(const struct replica *r, const struct wal_recovered *w)
{
    const struct raft_config *c = &r->desc.founding;
    uint64_t first = UINT64_MAX;
    for (unsigned i = 0; i < c->n; i++)
        first = MIN(first, c->members[i].id);
    return w->hard_state.term == 0 && first == r->desc.member;
}

static void start_raft(struct node *n, struct replica *r, const struct wal_recovered *w)
{
    struct raft_restored restored = {
        .hard_state = w->hard_state,
        .compacted_index = w->compacted_index,
        .compacted_term = w->compacted_term,
        .n_kept = w->n_kept,
        .config = r->applied.config,
        .applied = MUTANT(replayed_from_log) ? MIN(r->applied.index, w->compacted_index) : r->applied.index,
        .mark_index = r->rebuild.mark.index,
        .mark_term = r->rebuild.mark.term,
        .lost = w->lost,
        .n_entries = w->n_entries,
        .entries = w->entries,
    };
    /* The table is ahead of its log if entries were committed by other members' disks. The table then counts (P23). */
    if (!log_fits_table(r, w)) {
        restored.compacted_index = r->applied.index;
        restored.compacted_term = r->applied.term;
        restored.n_entries = 0;
        restored.n_kept = 0;
        compact_reset_log(n, r);
    }
    restored.hard_state.commit = MAX(restored.hard_state.commit, r->applied.index);
    restored.hard_state.term = MAX(restored.hard_state.term, r->applied.term);
    struct raft_options options = {
        .id = r->desc.member,
        .seed = prng_next(&n->prng),
        .election_us = n->options.election_us,
        .heartbeat_us = n->options.heartbeat_us,
        .now_us = n->now_us,
        .append_entries_max = n->options.append_entries_max,
        .relay_bytes_min = n->options.relay_bytes_min,
        .first = is_first_founder(r, w),
        .campaigns_last = n->options.avoid_leading,
        .log_only = r->log_only.use != USE_LOG_AND_TABLE,
    };
    r->raft = raft_new(&options, &restored);
    r->state = options.log_only                   ? REPLICA_LOG_ONLY
               : r->rebuild.phase == REBUILD_NONE ? REPLICA_RUNNING
                                                  : REPLICA_REBUILDING;
    r->dirty = true;
}

/* ---- recovery after the loss of a majority, or from an older disk (boot_epoch.c) ---- */

static void latest_config(const struct replica *r, const struct wal_recovered *w, struct raft_config *ret_c)
{
    *ret_c = r->applied.config;
    for (unsigned i = w->n_entries; i-- > 0;)
        if (w->entries[i].kind == RAFT_CONFIG) {
            enum rgkv_err err = raft_config_decode(blob_bytes(w->entries[i].payload), ret_c);
            ASSERT(err == RGKV_OK); /* The entry was checked before it was logged. */
            return;
        }
}

/* Counts the other voters that were not given up. Those of a chosen replica have all stepped aside. */
static unsigned surviving_voters(const struct node *n, const struct replica *r, const struct raft_config *c)
{
    unsigned left = 0;
    for (unsigned i = 0; i < c->n && !r->order.is_chosen; i++)
        left += c->members[i].voter && c->members[i].id != r->desc.member && !boot_epoch_is_lost(n, c->members[i].node);
    return left;
}

static bool refuse_if_old(struct node *n, struct replica *r, const struct wal_recovered *w)
{
    struct raft_config c;
    latest_config(r, w, &c);
    if (!r->desc.old || (r->desc.alone && surviving_voters(n, r, &c) == 0 && r->rebuild.phase == REBUILD_NONE))
        return false;
    replica_close_machine(r);
    r->state = REPLICA_REFUSED;
    node_event(n,
               "group %llu: member %llu has an older copy of its data, or has failed verification: it is ignored "
               "until a new member replaces it",
               (unsigned long long)r->desc.gid, (unsigned long long)r->desc.member);
    return true;
}

static struct raft_entry_id last_entry(const struct replica *r, const struct wal_recovered *w)
{
    if (!w->n_entries || !log_fits_table(r, w))
        return (struct raft_entry_id){r->applied.index, r->applied.term};
    return (struct raft_entry_id){w->entries[w->n_entries - 1].index, w->entries[w->n_entries - 1].term};
}

/* An only voter can fetch its lost entries from nobody, so only an administrator may give them up (P119). */
static bool refuse_if_entries_lost(struct node *n, struct replica *r, const struct wal_recovered *w)
{
    struct raft_config c;
    latest_config(r, w, &c);
    if (w->shortened_segment)
        node_event(n, "group %lu: the end of wal/%016lx.wal of member %lu is damaged or missing", r->desc.gid,
                   w->shortened_segment, r->desc.member);
    if (!raft_entry_is_before(last_entry(r, w), w->lost) || r->desc.alone || raft_config_voters(&c) != 1 ||
        !raft_config_has_voter(&c, r->desc.member))
        return false;
    refuse_replica(n, r, RGKV_DAMAGED, "its log has lost entries, and the group has no other voter");
    return true;
}

void lifecycle_end_recovery(struct node *n, struct replica *r)
{
    if (r->desc.alone)
        r->desc.old &= r->state == REPLICA_REFUSED;
    recovery_end(n, r);
}

/* Such a member may have committed entries that this one lacks, and would later join the group with them. */
static bool refuse_if_others_survive(struct node *n, const struct replica *r, const struct raft_config *c)
{
    for (const struct raft_member *m = c->members; m < c->members + c->n; m++) {
        if (!m->voter || m->id == r->desc.member || boot_epoch_is_lost(n, m->node))
            continue;
        node_event(n,
                   "group %llu does not continue, because its member at %s is not declared lost, and only one member "
                   "can continue. Run rgkvfs recover",
                   (unsigned long long)r->desc.gid, m->addr);
        return true;
    }
    return false;
}

static bool refuse_if_rebuilding(struct node *n, const struct replica *r)
{
    if (r->state == REPLICA_REBUILDING)
        node_event(n, "group %llu does not continue, because member %llu was catching up and has no whole copy",
                   (unsigned long long)r->desc.gid, (unsigned long long)r->desc.member);
    return r->state == REPLICA_REBUILDING;
}

static void recover_alone(struct node *n, struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    if (!r->desc.alone)
        return;
    unsigned votes = surviving_voters(n, r, c);
    if (votes || !raft_lacks_entries(r->raft)) /* A member that has lost entries votes only for others. */
        votes += raft_config_has_voter(c, r->desc.member);
    /* An old copy needs a new history even if it is its own quorum, because its group may have continued elsewhere. */
    const bool just_resumes = votes * 2 > raft_config_voters(c) && !r->order.is_chosen && !r->desc.old;
    if (just_resumes || !raft_config_member(c, r->desc.member)) {
        lifecycle_end_recovery(n, r);
        return;
    }
    if (refuse_if_rebuilding(n, r) || (!r->order.is_chosen && refuse_if_others_survive(n, r, c))) {
        lifecycle_end_recovery(n, r);
        return;
    }
    struct raft_status status;
    raft_status(r->raft, &status);
    node_event(n,
               "group %lu: %s were given up as lost for ever: "
               "it continues with the data of member %lu, up to entry %lu",
               r->desc.gid, raft_lacks_entries(r->raft) ? "the last entries of its log" : "most of its members",
               r->desc.member, status.last_index);
    recovery_go_on_alone(n, r);
}

/* Each open log has a seal (P117). The log of an old release gets one when it is opened. */
static void follow_log(struct node *n, struct replica *r)
{
    if (!r->desc.sealed) {
        r->desc.sealed = true;
        replica_save_flags(n, r);
    }
    if (r->faults.lacks_entries == raft_lacks_entries(r->raft))
        return;
    r->faults.lacks_entries = !r->faults.lacks_entries;
    node_event(n, "group %lu: member %lu %s", r->desc.gid, r->desc.member,
               r->faults.lacks_entries ? "has lost entries of its log, and waits for a member that has them"
                                       : "has caught up after its loss of entries");
    node_report_soon(n);
}

static bool log_is_empty(const struct wal_recovered *w)
{
    return w->n_entries == 0 && w->compacted_index == 0 && w->hard_state.term == 0;
}

static void start(struct node *n, struct replica *r, const struct wal_recovered *w)
{
    /* The store of an exported copy has a new controller. It needs a recovery although it has its quorum, because only
     * a recovery adopts a group that exists already. */
    r->order.is_chosen |= r->desc.alone && r->ctrl && r->desc.founding.n == 1 && log_is_empty(w);
    if (r->order.is_chosen ? r->desc.alone && r->order.gives_blocks_up : r->desc.salvages)
        r->mender.salvage_index = last_entry(r, w).index;
    start_raft(n, r, w);
    recover_alone(n, r);
    follow_log(n, r);
    node_report_soon(n);
}

/* The configuration was in the table. A member that never campaigns needs none, and is no survivor (P34). */
static void start_log_only(struct node *n, struct replica *r, struct wal_recovered w)
{
    r->state = REPLICA_REFUSED;
    lifecycle_end_recovery(n, r);
    node_report_soon(n);
    if (r->desc.old)
        return;
    node_event(n, "group %lu: member %lu goes on without its table: it votes and stores the log until it is replaced",
               r->desc.gid, r->desc.member);
    r->applied.index = w.compacted_index;
    r->applied.term = w.compacted_term;
    w.n_entries = MUTANT(log_only_forgets) ? 0 : w.n_entries;
    start(n, r, &w);
}

/* Takes `opened`. */
static enum rgkv_err open_table(struct node *n, struct replica *r, struct kv *opened)
{
    enum rgkv_err err = rebuild_load(n, r);
    if (err == RGKV_NOT_FOUND)
        return apply_open_machine(n, r, opened);
    kv_free(opened);
    return err ? err : apply_read_position(r);
}

void lifecycle_opened(struct node *n, struct replica *r, const struct node_input *i)
{
    if (r->state == REPLICA_DELETING) { /* The replica was deleted while this job waited for space. */
        kv_free(i->kv);
        return;
    }
    if (r->files != FILES_KEPT) {
        kv_free(i->kv);
        r->state = REPLICA_REFUSED;
        return;
    }
    if (i->err) {
        refuse_replica(n, r, i->err, i->why && i->why[0] ? i->why : rgkv_err_sentence(i->err));
        return;
    }
    const struct wal_recovered *w = i->recovered;
    r->table = i->table;
    r->disk_bytes = i->disk_bytes;
    if (refuse_if_log_lost(r, w)) {
        node_report_soon(n);
        kv_free(i->kv);
        return;
    }
    if (r->log_only.use != USE_LOG_AND_TABLE) {
        start_log_only(n, r, *w);
        return;
    }
    enum rgkv_err err = open_table(n, r, i->kv);
    if (err) {
        refuse_replica(n, r, disk_error_may_pass(err) ? err : RGKV_DAMAGED,
                       disk_error_may_pass(err) ? "its table cannot be read: see FAILURES in rgkvd(8)"
                                                : "its table cannot be read, it is damaged: see FAILURES in rgkvd(8)");
        return;
    }
    recovery_follow_history(n, r);
    if (refuse_if_old(n, r, w)) {
        lifecycle_end_recovery(n, r);
        return;
    }
    if (w->compacted_index > r->applied.index) {
        refuse_replica(
            n, r, RGKV_DAMAGED,
            "its table is older than the beginning of its log, so files are missing: see FAILURES in rgkvd(8)");
        return;
    }
    if (refuse_if_entries_lost(n, r, w))
        return;
    if (w->torn_bytes)
        node_event(n, "group %llu: removed %llu bytes of an unfinished write from the end of the log",
                   (unsigned long long)r->desc.gid, (unsigned long long)w->torn_bytes);
    if (r->desc.blank) { /* From here on a missing log means a lost disk, never a new member (P1). */
        r->desc.blank = false;
        r->desc.sealed = true;
        replica_save_flags(n, r);
    }
    /* A new member must not vote before the manifest's `blank` is durably cleared. */
    if (n->manifest_saving && log_is_empty(w)) {
        r->state = REPLICA_SAVING;
        return;
    }
    start(n, r, w);
}

static void open_files(struct node *n, struct replica *r)
{
    r->state = REPLICA_OPENING;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_OPEN_REPLICA,
                                              .replica = r->id,
                                              .descriptor = &r->desc,
                                              .use = log_only_begin_opening(n, r),
                                              .cluster = n->manifest.cluster});
}

/* A replica is opened only once the manifest that names it is durable, so that no log lacks its entry (P1). */
void lifecycle_start_saved(struct node *n)
{
    static const struct wal_recovered empty;
    for (unsigned i = 0; !n->failed && i < n->n_replicas; i++)
        if (n->replicas[i]->state == REPLICA_SAVING)
            start(n, n->replicas[i], &empty);
    for (unsigned i = 0; !n->failed && i < n->n_replicas; i++)
        if (n->replicas[i]->state == REPLICA_NEW)
            open_files(n, n->replicas[i]);
}

/* ---- halting (P87) ---- */

/* Only what the node knows about the files remains, so a later opening begins like a start of the process. */
static void finish_halt(struct node *n, struct replica *r)
{
    parts_release(n, r);
    replica_close_machine(r);
    if (r->raft)
        raft_free(r->raft);
    compact_count(n, r, 0);
    uint64_t pause_us = MIN(MAX(2 * r->halt.pause_us, REOPEN_US_MIN), REOPEN_US_MAX);
    *r = (struct replica){.id = r->id,
                          .state = REPLICA_REFUSED,
                          .desc = r->desc,
                          .files = r->files,
                          .elections = r->elections,
                          .disk_bytes = r->disk_bytes,
                          .faults = r->faults,
                          .log_only = r->log_only,
                          .mender = r->mender,
                          .inspector = r->inspector,
                          .order = r->order,
                          .halt = {.reopen_us = r->halt.may_pass ? n->now_us + pause_us : 0,
                                   .pause_us = pause_us,
                                   .mend = r->halt.mend}};
    node_report_soon(n);
}

void lifecycle_follow_halts(struct node *n)
{
    for (unsigned i = 0; i < n->n_replicas && !n->failed; i++) {
        struct replica *r = n->replicas[i];
        if (r->state != REPLICA_HALTING)
            continue;
        if (!r->halt.stepped_down)
            parts_step_down(n, r);
        r->halt.stepped_down = true;
        if (!disk_watch_has_jobs(n, r))
            finish_halt(n, r);
    }
}

/* A survivor opens its files only after the manifest has recorded which nodes are given up. */
uint64_t lifecycle_deadline_us(const struct node *n, const struct replica *r)
{
    if (r->state != REPLICA_REFUSED || lifecycle_is_retiring(r) || (r->desc.alone && n->manifest_saving))
        return UINT64_MAX;
    if (mend_wait_has_ended(&r->halt.mend, &r->mender))
        return n->now_us;
    return r->halt.reopen_us ? r->halt.reopen_us : UINT64_MAX;
}

/* The opening finds any damage again that is still there, as it does after a restart. */
void lifecycle_continue_alone(struct node *n, struct replica *r)
{
    const bool has_stopped = r->state == REPLICA_REFUSED;
    r->desc.alone = true;
    replica_save_flags(n, r);
    r->faults.damaged = r->faults.recheck.found_damage = r->log_only.is_needed = false;
    r->halt = (struct halt){0};
    halt_to_reopen(n, r);
    r->halt.stepped_down = has_stopped;
}

/* ---- deleting ---- */

/* No disk job may be in flight, except one that waits for space: the deletion may be what frees that space (P29). */
static bool may_be_deleted(const struct replica *r)
{
    if (r->files == FILES_DISCARDING || r->state == REPLICA_HALTING || r->inspector.is_running)
        return false;
    if (!replica_votes(r))
        return r->state != REPLICA_NEW && r->state != REPLICA_DELETING && r->state != REPLICA_DELETED;
    return !r->save.running && !r->compact.flushing && !transfer_reads(r) && !r->reading.stepping &&
           !r->rebuild.job_number && (pipeline_is_idle(r) || r->pipeline.disk_full || r->compact.resetting);
}

static void end_work(struct node *n, struct replica *r)
{
    parts_step_down(n, r);
    transfer_free(r);
    pass_free(r);
    install_free(r);
    reading_release(r);
}

void lifecycle_delete(struct node *n, struct replica *r)
{
    if (!may_be_deleted(r))
        return;
    node_event(n, "group %llu: member %llu was removed from it: deleting its files", (unsigned long long)r->desc.gid,
               (unsigned long long)r->desc.member);
    end_work(n, r);
    replica_close_machine(r);
    r->state = REPLICA_DELETING;
    if (r->files == FILES_DISCARDED)
        lifecycle_deleted(n, r, RGKV_OK);
    else
        out_effect(&n->out, &(struct node_effect){.kind = NODE_DELETE_REPLICA, .replica = r->id});
}

bool lifecycle_is_retiring(const struct replica *r) { return r->desc.old && !r->desc.alone; }

/* An opening may wait for the space that the deletion frees. */
bool lifecycle_discard_files(struct node *n, struct replica *r)
{
    bool is_idle = r->state == REPLICA_REFUSED || (r->state == REPLICA_OPENING && n->waits_for_space);
    if (!is_idle || r->files != FILES_KEPT || n->manifest_saving || r->trim.running || r->inspector.is_running)
        return false;
    r->files = FILES_DISCARDING;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_DELETE_REPLICA, .replica = r->id});
    return true;
}

/* A leader halts, because an only voter would keep leading although it hears nobody. */
void lifecycle_step_aside(struct node *n, struct replica *r)
{
    r->desc.old = true;
    replica_save_flags(n, r);
    if (replica_votes(r) && replica_is_leader(r))
        halt_to_reopen(n, r);
}

/* The member hears nothing from its group any more, so its disk jobs come to an end. The order is repeated, and
 * then deletes the files, so that the successor needs no space beside them (P68). */
void lifecycle_retire(struct node *n, struct replica *r)
{
    if (r->state == REPLICA_REFUSED && lifecycle_is_retiring(r))
        lifecycle_discard_files(n, r);
    bool halted = r->state == REPLICA_REFUSED && r->halt.pause_us;
    if ((!replica_votes(r) && !halted) || replica_is_leader(r) || r->desc.alone || r->desc.old)
        return;
    node_event(n, "group %llu: member %llu has failed verification: a new member replaces it",
               (unsigned long long)r->desc.gid, (unsigned long long)r->desc.member);
    r->desc.old = true;
    replica_save_flags(n, r);
}

/* The report then calls the member old, and the controller replaces it. */
static void finish_retiring(struct node *n, struct replica *r)
{
    if (n->manifest_saving || !may_be_deleted(r) || r->compact.resetting)
        return;
    end_work(n, r);
    replica_close_machine(r);
    r->state = REPLICA_REFUSED;
    node_report_soon(n);
}

/* A failed deletion is repeated: while the files exist, this node can hold no new member of the group. */
void lifecycle_tick(struct node *n, struct replica *r)
{
    if (n->poll.complaint)
        lifecycle_log_loss(n, r);
    if (replica_votes(r))
        follow_log(n, r);
    if (replica_votes(r) && lifecycle_is_retiring(r))
        finish_retiring(n, r);
    if (replica_votes(r) && log_only_must_reopen(n, r))
        halt_to_reopen(n, r);
    if (n->now_us >= lifecycle_deadline_us(n, r) || log_only_must_reopen(n, r)) {
        r->halt.reopen_us = 0;
        r->halt.mend.is_active = false;
        open_files(n, r);
    }
    if (r->state != REPLICA_DELETING || !r->delete_retry_us || n->now_us < r->delete_retry_us)
        return;
    r->delete_retry_us = 0;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_DELETE_REPLICA, .replica = r->id});
}

static void forget_in_manifest(struct node *n, const struct manifest_replica *desc)
{
    n->manifest.view = n->view.version; /* This view has the tombstone. */
    for (unsigned i = 0; i < n->manifest.n_replicas; i++) {
        struct manifest_replica *m = &n->manifest.replicas[i];
        if (m->gid == desc->gid && m->incarnation == desc->incarnation && m->member == desc->member) {
            *m = n->manifest.replicas[--n->manifest.n_replicas];
            node_save_manifest(n);
            return;
        }
    }
}

void lifecycle_deleted(struct node *n, struct replica *r, enum rgkv_err err)
{
    if (r->files == FILES_DISCARDING) {
        r->files = err ? FILES_KEPT : FILES_DISCARDED;
        node_report_soon(n);
        return;
    }
    if (err) {
        if (!r->deletion_failed)
            node_event(n, "group %llu: the files of a removed member could not be deleted: %s",
                       (unsigned long long)r->desc.gid, rgkv_err_sentence(err));
        r->deletion_failed = true;
        r->delete_retry_us = n->now_us + DELETE_RETRY_US;
        return;
    }
    r->state = REPLICA_DELETED;
    compact_count(n, r, 0);
    forget_in_manifest(n, &r->desc);
}

/* Only now may the report omit the replica, for the controller then forgets its tombstone (P4). */
void lifecycle_drop_deleted(struct node *n)
{
    for (unsigned i = n->n_replicas; i-- > 0;) {
        if (n->replicas[i]->state != REPLICA_DELETED)
            continue;
        lifecycle_free(n, n->replicas[i]);
        n->replicas[i] = n->replicas[--n->n_replicas];
        node_report_soon(n);
    }
}

void lifecycle_free(struct node *n, struct replica *r)
{
    parts_release(n, r);
    replica_close_machine(r);
    if (r->raft)
        raft_free(r->raft);
    mender_release(r);
    mend_supply_release(r);
    mem_free(r->inspector.job);
    mem_free(r);
}
