/* Equality, member by member and by hand: a member that a codec forgets must be seen, so nothing of it is asked. */
#include "tests/unit/wire_random.h"

#define EQ(member) (a->member == b->member)
#define EQ_TEXT(member) (strcmp(a->member, b->member) == 0)
#define EQ_BYTES(member) (bytes_eq(a->member, b->member))

static bool envelope_eq(const struct msg_envelope *a, const struct msg_envelope *b)
{
    return EQ(gid) && EQ(incarnation) && EQ(from) && EQ(to);
}

static bool presence_eq(const struct presence *a, const struct presence *b)
{
    return EQ(node) && EQ_TEXT(host) && EQ(mount.mountpoint_hash) && EQ_TEXT(mount.options) &&
           EQ_TEXT(mount.directory) && EQ(mount.volume_token) && EQ(mount.volume_lost) && EQ(unmounted);
}

static bool entry_eq(const struct raft_entry *a, const struct raft_entry *b)
{
    return EQ(index) && EQ(term) && EQ(kind) && !a->payload == !b->payload &&
           bytes_eq(blob_bytes(a->payload), blob_bytes(b->payload));
}

static bool raft_message_eq(const struct raft_message *a, const struct raft_message *b)
{
    bool eq = EQ(kind) && EQ(from) && EQ(to) && EQ(term) && EQ(log_index) && EQ(log_term) && EQ(commit) && EQ(round) &&
              EQ(hint_index) && EQ(hint_term) && EQ(rejected) && EQ(transfer) && EQ(n_entries) &&
              EQ(position.member) && EQ(position.next) && EQ(snapshot_bytes) && EQ(order.target) && EQ(order.last);
    for (unsigned i = 0; eq && i < a->n_entries; i++)
        eq = entry_eq(&a->entries[i], &b->entries[i]);
    return eq;
}

static bool raft_eq(const struct msg_raft *a, const struct msg_raft *b)
{
    return envelope_eq(&a->envelope, &b->envelope) && EQ(epoch_tag) && EQ(leader_epoch_tag) && EQ(full) && EQ(disk.free_bytes) && EQ(disk.total_bytes) &&
           EQ(disk.volumes) && EQ(disk.returning_bytes) &&
           EQ(signs.flags) && EQ(signs.wait_us) && EQ(signs.write_min_us) && EQ(signs.write_max_us) &&
           raft_message_eq(&a->message, &b->message);
}

static bool snapshot_chunk_eq(const struct msg_snapshot_chunk *a, const struct msg_snapshot_chunk *b)
{
    return envelope_eq(&a->envelope, &b->envelope) && raft_message_eq(&a->header, &b->header) && EQ(snapshot_id) &&
           EQ(boot) && EQ(number) && EQ(done) && EQ(rows_total) && EQ(hash) && EQ_BYTES(rows);
}

static bool snapshot_ack_eq(const struct msg_snapshot_ack *a, const struct msg_snapshot_ack *b)
{
    return envelope_eq(&a->envelope, &b->envelope) && EQ(term) && EQ(snapshot_id) && EQ(next) && EQ(installed) &&
           EQ(refused) && EQ(log_index);
}

static bool range_eq(const struct msg_range *a, const struct msg_range *b)
{
    return envelope_eq(&a->envelope, &b->envelope) && raft_message_eq(&a->header, &b->header) && EQ(pass) && EQ(step) &&
           EQ(number) && EQ(bytes) && EQ_BYTES(from) && EQ_BYTES(to) && EQ_BYTES(data);
}

static bool range_reply_eq(const struct msg_range_reply *a, const struct msg_range_reply *b)
{
    return envelope_eq(&a->envelope, &b->envelope) && EQ(pass) && EQ(state) && EQ(attempt) && EQ(probe) && EQ(next) &&
           EQ_BYTES(cursor) && EQ(empty) && !memcmp(&a->received, &b->received, sizeof(a->received)) &&
           !memcmp(&a->wanted, &b->wanted, sizeof(a->wanted));
}

static bool room_eq(const struct msg_room *a, const struct msg_room *b)
{
    return envelope_eq(&a->envelope, &b->envelope) && EQ(data_bytes) && EQ(fits);
}

static bool request_eq(const struct kv_request *a, const struct kv_request *b)
{
    bool eq = EQ(client) && EQ(seq) && EQ(floor) && EQ(born_us) && EQ(shard) && EQ(op) && EQ(flags) && EQ(set) &&
              EQ(asks_margin) && EQ(acknowledged) && EQ(hold) && EQ(parent_ns) && EQ(follows) && EQ(target.origin) &&
              EQ_BYTES(key) && EQ_BYTES(key2) && EQ_BYTES(data) && EQ(version) && EQ(offset) && EQ(length) && EQ(mode) &&
              EQ(uid) && EQ(gid) && EQ(atime_ns) && EQ(mtime_ns) && EQ(now_ns) && EQ(n_ranges) && EQ(within) &&
              EQ(local.token) && EQ(local.batch) && EQ(local.version) && EQ(omits_zeros) &&
              EQ(opened.shard) && EQ(opened.time_us) && EQ(opened.wall_ns) && EQ(target.version) &&
              EQ(target.base) && EQ(root_changes) && EQ(ino) && EQ(new_ino) && EQ(new_size) && EQ(n_numbers) && EQ(list.names_max) &&
              EQ(list.path_dirs) && EQ(upload.id) && EQ(upload.pieces) && EQ(upload.length) && EQ(upload.hash) && EQ(clone.ino) &&
              EQ(clone.version) && EQ(key2_hint.known) && EQ(key2_hint.shard) && EQ(intent.source) && EQ(intent.number) &&
              EQ(intent.floor) && EQ(intent.outcome) && EQ(intent.redirect) && EQ(target.type) && EQ(target.ino) && EQ(target.size) &&
              EQ_BYTES(fence) && EQ_BYTES(lease) && EQ(batch_files);
    for (unsigned i = 0; eq && i < a->n_ranges; i++)
        eq = EQ(ranges[i].offset) && EQ(ranges[i].len);
    return eq;
}

static bool attr_eq(const struct kv_attr *a, const struct kv_attr *b)
{
    return EQ(type) && EQ(mode) && EQ(uid) && EQ(gid) && EQ(size) && EQ(version) && EQ(base) && EQ(origin) &&
           EQ(ino) && EQ(atime_ns) &&
           EQ(mtime_ns) && EQ(ctime_ns) && EQ(links) && EQ(indexed);
}

static bool kv_reply_eq(const struct kv_reply *a, const struct kv_reply *b)
{
    return EQ(err) && EQ(shard_time_us) && attr_eq(&a->attr, &b->attr) && EQ(has_attr) && EQ(more) && EQ_BYTES(data) &&
           EQ(leader_member) && EQ_TEXT(leader_addr) && EQ(base_before) && EQ_BYTES(facts) && EQ(unwatched) && EQ(margin_bytes);
}

static bool pull_eq(const struct msg_pull *a, const struct msg_pull *b)
{
    return EQ(gid) && EQ(incarnation) && EQ(shard) && EQ(epoch) && EQ(round) && EQ_BYTES(after) && EQ(received) && EQ(granted);
}

static bool pull_reply_eq(const struct msg_pull_reply *a, const struct msg_pull_reply *b)
{
    return EQ(err) && EQ_TEXT(leader_addr) && EQ(shard) && EQ(epoch) && EQ(round) && EQ(pulled.done) && EQ(pulled.last) && EQ(pulled.count) &&
           EQ(pulled.hash) && EQ(pulled.revision) && EQ(pulled.clock_us) && EQ(sent) && EQ(demand) && EQ_BYTES(after) && EQ_BYTES(rows);
}

bool kv_command_eq(const struct kv_command *a, const struct kv_command *b)
{
    return EQ(kind) && EQ(time_us) && request_eq(&a->request, &b->request) && EQ(shard) && EQ(epoch) && EQ(from) && EQ(round) && EQ(done) &&
           EQ(reclaim) && EQ(renumber) && EQ(recovery_id) && EQ_BYTES(after) && EQ_BYTES(rows) && EQ(count) && EQ(hash) && EQ(revision) && EQ(clock_us) &&
           EQ(holder.client) && EQ(holder.kernel) && EQ(listed) && EQ(fs_snapshot) && EQ(cover) && EQ(check_id) &&
           EQ_BYTES(silences);
}

static bool join_group_eq(const struct ctrl_join_group *a, const struct ctrl_join_group *b)
{
    bool eq = EQ(gid) && EQ(n);
    for (unsigned i = 0; eq && i < a->n; i++)
        eq = EQ_TEXT(addrs[i]);
    return eq;
}

static bool cursor_eq(const struct verify_cursor *a, const struct verify_cursor *b)
{
    return a && b ? EQ(horizon) && EQ(bytes) && verify_cursor_cmp(a, b) == 0 : a == b;
}

static bool reading_range_eq(const struct reading_range *a, const struct reading_range *b)
{
    return EQ(is_set) && EQ(is_short) && EQ(has_unmended) && EQ(steps) && EQ(held_us) && EQ(bad_rows) && EQ(end.shards) &&
           cursor_eq(&a->end.cursor, &b->end.cursor);
}

static bool verify_command_eq(const struct verify_command *a, const struct verify_command *b)
{
    bool eq = EQ(action) && EQ(wall_s) && EQ(rate) && EQ(run) && EQ(gid) && EQ(first) && EQ(count) && EQ(n_verdicts);
    for (unsigned i = 0; eq && i < a->n_verdicts; i++)
        eq = EQ(verdicts[i].member) && EQ(verdicts[i].fault) && EQ(verdicts[i].shards);
    return eq && cursor_eq(a->cursor, b->cursor);
}

static bool verify_eq(const struct msg_verify *a, const struct msg_verify *b)
{
    return EQ(gid) && EQ(incarnation) && EQ(member) && EQ(check.id) && EQ(check.first) && EQ(check.count) && EQ(check.rate) &&
           EQ(check.budget) && EQ(check.audits_counters) && cursor_eq(&a->check.from, &b->check.from);
}

static bool verify_reply_eq(const struct msg_verify_reply *a, const struct msg_verify_reply *b)
{
    return EQ(id) && EQ(member) && EQ(reading.state) && EQ(reading.index) && EQ(reading.bytes) &&
           reading_range_eq(&a->reading.range, &b->reading.range) &&
           memcmp(a->reading.digests, b->reading.digests, sizeof(a->reading.digests)) == 0;
}

bool ctrl_command_eq(const struct ctrl_command *a, const struct ctrl_command *b)
{
    bool eq = EQ(op) && EQ(time_us) && EQ(client) && EQ(seq) && EQ(born_us) && EQ(n_groups) && EQ(n_gids) && EQ(gid) &&
              EQ(incarnation) && EQ(member) && EQ(node) && EQ(epoch) && EQ(cluster) && EQ(shard) && EQ(nshards) &&
              EQ_TEXT(addr) && EQ(snapshot.id) && EQ(snapshot.time_s) && EQ(snapshot.err) && verify_command_eq(&a->verify, &b->verify);
    eq = eq && EQ(machines.action) && EQ(machines.force) && EQ(machines.copies) && EQ(machines.heal_s) && EQ(machines.silent_s) &&
         EQ(machines.successor) && EQ(machines.second_member) && EQ(machines.view_version) && EQ_TEXT(machines.name) &&
         EQ_TEXT(machines.successor_name);
    eq = eq && EQ(backup.action) && EQ(backup.run) && EQ(backup.wall_s) && EQ(backup.period_s) &&
         EQ(backup.exit_status) && EQ_TEXT(backup.host);
    eq = eq && EQ(repair.mended.boot) && EQ(repair.mended.rows);
    eq = eq && EQ(repair.action) && EQ(repair.cause) && EQ(repair.wall_s) && EQ(repair.spare) && EQ(repair.check_id) &&
         bytes_eq(a->repair.audit, b->repair.audit) &&
         EQ(repair.witnesses.n) && memcmp(a->repair.witnesses.ids, b->repair.witnesses.ids, a->repair.witnesses.n * sizeof(uint64_t)) == 0;
    eq = eq && EQ(growth.action) && EQ(growth.view_version) && growth_step_eq(&a->growth.step, &b->growth.step);
    eq = eq && EQ(snapshot.scope.ino) && EQ(snapshot.scope.shard) && EQ_TEXT(snapshot.scope.directory);
    if (a->op == CTRL_SNAPSHOT_SCHEDULE)
        eq = eq && memcmp(&a->snapshot.schedule, &b->snapshot.schedule, sizeof(a->snapshot.schedule)) == 0;
    else
        eq = eq && EQ_TEXT(snapshot.name);
    for (unsigned i = 0; eq && i < a->n_groups; i++)
        eq = join_group_eq(&a->groups[i], &b->groups[i]);
    for (unsigned i = 0; eq && i < a->n_gids; i++)
        eq = EQ(gids[i]);
    return eq && EQ_BYTES(inventory);
}

static bool fs_snapshot_eq(const struct msg_fs_snapshot *a, const struct msg_fs_snapshot *b)
{
    bool eq = EQ(gid) && EQ(incarnation) && EQ(step) && EQ(id) && EQ(pause_us) && EQ(cover) && EQ(shard) && EQ(n_kept);
    for (unsigned i = 0; eq && i < a->n_kept; i++)
        eq = EQ(kept[i]);
    return eq;
}

static bool fs_snapshot_reply_eq(const struct msg_fs_snapshot_reply *a, const struct msg_fs_snapshot_reply *b)
{
    bool eq = EQ(err) && EQ_TEXT(leader_addr) && EQ_BYTES(shards) && EQ(dropping) && EQ(n_usage) && EQ_BYTES(shard_notes);
    for (unsigned i = 0; eq && i < a->n_usage; i++)
        eq = EQ(usage[i].id) && EQ(usage[i].held_bytes);
    return eq;
}

static bool admin_reply_eq(const struct msg_admin_reply *a, const struct msg_admin_reply *b)
{
    return EQ(result.err) && EQ(result.config_num) && EQ_TEXT(result.why) && EQ(result.duplicate) && EQ_TEXT(leader_addr);
}

static bool directory_eq(const struct ctrl_report_directory *a, const struct ctrl_report_directory *b)
{
    return EQ(fact) && EQ(shard) && EQ(used_bytes) && EQ(limit_bytes) && EQ_TEXT(name) && EQ_TEXT(snapshot);
}

static bool replica_facts_eq(const struct ctrl_report_replica *a, const struct ctrl_report_replica *b)
{
    bool eq = EQ(disk_flags) && EQ(awaits_space) && EQ(returning_stamp_us) && EQ(fork.parent) && EQ(fork.index) &&
              EQ(fork.term) && EQ(dropped_epoch) && EQ(n_directories);
    for (unsigned i = 0; eq && i < a->n_directories; i++)
        eq = directory_eq(&a->directories[i], &b->directories[i]);
    return eq;
}

static bool node_facts_eq(const struct ctrl_report *a, const struct ctrl_report *b)
{
    return EQ(format) && EQ(machine_id) && EQ(mended_boot) && EQ(write_min_us) && EQ(write_max_us) && EQ(waits_for_read) &&
           EQ(copies_on_write) && EQ(n_old_copies) &&
           (!a->n_old_copies || !memcmp(a->old_copies, b->old_copies, a->n_old_copies * sizeof(*a->old_copies)));
}

static bool replica_eq(const struct ctrl_report_replica *a, const struct ctrl_report_replica *b)
{
    bool eq = EQ(gid) && EQ(incarnation) && EQ(member) && EQ(leader) && EQ(term) && EQ(applied) && EQ(leader_member) &&
              EQ(log_bytes) && EQ(disk_bytes) && EQ(n_shards) && EQ(lost) && EQ(configured) && EQ(n_members) &&
              EQ(has_sizes) && EQ(table_bytes);
    for (unsigned i = 0; eq && i < a->n_members; i++)
        eq = EQ(members[i].id) && EQ(members[i].behind) && EQ(members[i].voter) && EQ(members[i].recent);
    for (unsigned i = 0; eq && i < a->n_shards; i++)
        eq = EQ(shards[i].shard) && EQ(shards[i].state) && EQ(shards[i].epoch) && EQ(shards[i].keys) && EQ(shards[i].bytes) &&
             EQ(shards[i].progress) && EQ(shards[i].table_bytes) && EQ(shards[i].lineage.life) &&
             EQ(shards[i].lineage.parent) && EQ(shards[i].lineage.parent_epoch);
    return eq;
}

static bool report_eq(const struct ctrl_report *a, const struct ctrl_report *b)
{
    bool eq = EQ(node) && EQ_TEXT(addr) && EQ_TEXT(version) && EQ(boot_us) && EQ(disk_free) && EQ(disk_total) && EQ(memory_bytes) && EQ(stall_us) && EQ(n_replicas);
    for (unsigned i = 0; eq && i < a->n_replicas; i++)
        eq = replica_eq(&a->replicas[i], &b->replicas[i]) && replica_facts_eq(&a->replicas[i], &b->replicas[i]);
    eq = eq && node_facts_eq(a, b) && EQ(n_metrics);
    for (unsigned i = 0; eq && i < a->n_metrics; i++)
        eq = EQ(metrics[i].scope) && EQ(metrics[i].id) && EQ(metrics[i].label) && EQ(metrics[i].value);
    return eq;
}

static bool poll_eq(const struct msg_poll *a, const struct msg_poll *b)
{
    return EQ(version) && EQ(hold_us) && EQ(delta) && EQ(fields) && EQ(has_report) && report_eq(&a->report, &b->report);
}

static bool members_eq(const struct ctrl_member *as, const struct ctrl_member *bs, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const struct ctrl_member *a = &as[i], *b = &bs[i];
        if (!(EQ(id) && EQ(node) && EQ(founding) && EQ(state) && EQ(non_voter) && EQ(unsound) && EQ(shares_machine) &&
              EQ(paced) && EQ_TEXT(addr)))
            return false;
    }
    return true;
}

static bool group_eq(const struct ctrl_group *a, const struct ctrl_group *b)
{
    return EQ(gid) && EQ(incarnation) && EQ(in_config) && EQ(founded) && EQ(recovery.id) && EQ(recovery.running) &&
           EQ(n) && members_eq(a->members, b->members, a->n);
}

static bool shard_eq(const struct ctrl_shard *a, const struct ctrl_shard *b)
{
    return EQ(holder) && EQ(epoch) && EQ(target) && EQ(active) && EQ(wanted);
}

static bool tombstone_eq(const struct ctrl_tombstone *a, const struct ctrl_tombstone *b)
{
    return EQ(gid) && EQ(incarnation) && EQ(member) && EQ(node);
}

static bool view_eq(const struct ctrl_view *a, const struct ctrl_view *b)
{
    bool eq = EQ(cluster) && EQ(version) && EQ(format) && EQ(config_num) && EQ(nshards) && EQ(n_groups) && EQ(n_controllers) &&
              EQ(founding_format) && EQ(abandon_version) && EQ(balancing_target) && EQ(recovery.id) &&
              EQ(recovery.running) && EQ(n_tombstones) &&
              members_eq(a->controllers, b->controllers, a->n_controllers);
    for (unsigned i = 0; eq && i < a->nshards; i++)
        eq = shard_eq(&a->shards[i], &b->shards[i]);
    for (unsigned i = 0; eq && i < a->n_groups; i++)
        eq = group_eq(&a->groups[i], &b->groups[i]);
    for (unsigned i = 0; eq && i < a->n_tombstones; i++)
        eq = tombstone_eq(&a->tombstones[i], &b->tombstones[i]);
    return eq;
}

static bool msg_view_eq(const struct msg_view *a, const struct msg_view *b)
{
    return EQ(err) && EQ_TEXT(leader_addr) && EQ(time_us) && EQ(changed) && EQ(fields) && view_eq(&a->view, &b->view) && EQ(changes.digest) &&
           (!a->changes.digest || bytes_eq(bytes_of(a->changes.numbers, a->view.nshards * 4), bytes_of(b->changes.numbers, b->view.nshards * 4)));
}

static bool raft_members_eq(const struct raft_member *as, const struct raft_member *bs, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const struct raft_member *a = &as[i], *b = &bs[i];
        if (!(EQ(id) && EQ(node) && EQ(voter) && EQ_TEXT(addr)))
            return false;
    }
    return true;
}

static bool founding_eq(const struct founding *a, const struct founding *b)
{
    return EQ(cluster) && EQ(nshards) && EQ(n) && raft_members_eq(a->members, b->members, a->n);
}

static bool starts_eq(const struct boot_epoch *a, const struct boot_epoch *b, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (a[i].node != b[i].node || a[i].number != b[i].number || a[i].boot != b[i].boot || strcmp(a[i].addr, b[i].addr) != 0)
            return false;
    return true;
}

bool manifest_eq(const struct manifest *a, const struct manifest *b)
{
    bool eq = EQ(format) && EQ(node) && EQ(cluster) && EQ(view) && EQ_TEXT(addr) && founding_eq(&a->founding, &b->founding) && EQ(n_controllers) && EQ(n_replicas);
    for (unsigned i = 0; eq && i < a->n_controllers; i++)
        eq = EQ_TEXT(controllers[i]);
    for (unsigned i = 0; eq && i < a->n_replicas; i++)
        eq = EQ(replicas[i].gid) && EQ(replicas[i].incarnation) && EQ(replicas[i].member) && EQ(replicas[i].nshards) &&
             EQ(replicas[i].blank) && EQ(replicas[i].old) && EQ(replicas[i].alone) && EQ(replicas[i].founding.n) &&
             EQ(replicas[i].rebuilding) && EQ(replicas[i].sealed) && EQ(replicas[i].salvages) &&
             EQ(replicas[i].log_only) && EQ(replicas[i].table_deleted) &&
             raft_members_eq(a->replicas[i].founding.members, b->replicas[i].founding.members, a->replicas[i].founding.n);
    return eq && EQ(n_epochs) && starts_eq(a->epochs, b->epochs, a->n_epochs);
}

bool msg_eq(const struct msg *a, const struct msg *b)
{
    if (!(EQ(kind) && EQ(id) && EQ(cluster)))
        return false;
    switch (a->kind) {
    case MSG_CHANNEL:
        return EQ(channel.step) && EQ(channel.netns) && EQ(channel.parent) && EQ_TEXT(channel.addr) &&
               EQ_BYTES(channel.ticket) && EQ_BYTES(channel.proof);
    case MSG_HELLO: return EQ(hello.node) && EQ(hello.client) && EQ_TEXT(hello.addr) && EQ_TEXT(hello.version);
    case MSG_RAFT: return raft_eq(&a->raft, &b->raft);
    case MSG_SNAPSHOT_CHUNK: return snapshot_chunk_eq(&a->snapshot_chunk, &b->snapshot_chunk);
    case MSG_PRESENCE: return presence_eq(&a->presence, &b->presence);
    case MSG_RANGE: return range_eq(&a->range, &b->range);
    case MSG_ROOM: return room_eq(&a->room, &b->room);
    case MSG_RANGE_WIDE_REPLY:
    case MSG_RANGE_REPLY: return range_reply_eq(&a->range_reply, &b->range_reply);
    case MSG_SNAPSHOT_ACK: return snapshot_ack_eq(&a->snapshot_ack, &b->snapshot_ack);
    case MSG_KV_REQUEST: return EQ(kv_request.gid) && request_eq(&a->kv_request.request, &b->kv_request.request);
    case MSG_TRIAL:
        return envelope_eq(&a->trial.envelope, &b->trial.envelope) && EQ(trial.id) && EQ(trial.index) && request_eq(&a->trial.request, &b->trial.request);
    case MSG_MEND: case MSG_MEND_REPLY:
        return envelope_eq(&a->mend.envelope, &b->mend.envelope) && EQ(mend.id) && bytes_eq(a->mend.rows, b->mend.rows);
    case MSG_TRIAL_REPLY:
        return envelope_eq(&a->trial_reply.envelope, &b->trial_reply.envelope) && EQ(trial_reply.id) && EQ(trial_reply.err) && EQ(trial_reply.took_us);
    case MSG_KV_REPLY: return kv_reply_eq(&a->kv_reply, &b->kv_reply);
    case MSG_ADMIN_REQUEST: return ctrl_command_eq(&a->admin_request.command, &b->admin_request.command);
    case MSG_ADMIN_REPLY: return admin_reply_eq(&a->admin_reply, &b->admin_reply);
    case MSG_CTRL_READ: return EQ(ctrl_read.what) && EQ(ctrl_read.number);
    case MSG_CTRL_TEXT: return EQ(ctrl_text.err) && EQ_TEXT(ctrl_text.leader_addr) && EQ_BYTES(ctrl_text.text);
    case MSG_POLL: return poll_eq(&a->poll, &b->poll);
    case MSG_VIEW: return msg_view_eq(&a->view, &b->view);
    case MSG_PULL: return pull_eq(&a->pull, &b->pull);
    case MSG_PULL_REPLY: return pull_reply_eq(&a->pull_reply, &b->pull_reply);
    case MSG_RECOVER:
        return EQ(recover.step) && EQ(recover.gid) && EQ(recover.incarnation) && EQ(recover.member) && EQ(recover.since_us) &&
               EQ(recover.stamp) && EQ(recover.ticket) && EQ(recover.history) && bytes_eq(a->recover.lost, b->recover.lost);
    case MSG_SURVEY: return EQ(survey.node) && EQ_TEXT(survey.addr);
    case MSG_EXTENTS_READ: return EQ(extents_read.bytes);
    case MSG_FOUND_ASK: return EQ(found_ask.node) && EQ_TEXT(found_ask.addr) && EQ(found_ask.list_hash);
    case MSG_FOUND_STATE:
        return EQ(found_state.node) && EQ_TEXT(found_state.addr) && EQ(found_state.list_hash) &&
               founding_eq(&a->found_state.record, &b->found_state.record);
    case MSG_FOUND: return founding_eq(&a->found.record, &b->found.record);
    case MSG_FOUND_ACK: return EQ(found_ack.node) && EQ(found_ack.accepted);
    case MSG_TRANSFER: return EQ(transfer.gid) && EQ(transfer.incarnation) && EQ(transfer.member);
    case MSG_BOOT_EPOCHS: return EQ(epochs.node) && EQ(epochs.n) && starts_eq(a->epochs.epochs, b->epochs.epochs, a->epochs.n);
    case MSG_REFUSED: return EQ(refused.err) && EQ_TEXT(refused.why);
    case MSG_RECALL: return EQ_BYTES(recall.recalls);
    case MSG_NOTICE: return EQ_BYTES(notice.statuses);
    case MSG_FS_SNAPSHOT: return fs_snapshot_eq(&a->fs_snapshot, &b->fs_snapshot);
    case MSG_FS_SNAPSHOT_REPLY: return fs_snapshot_reply_eq(&a->fs_snapshot_reply, &b->fs_snapshot_reply);
    case MSG_VERIFY: return verify_eq(&a->verify, &b->verify);
    case MSG_VERIFY_REPLY: return verify_reply_eq(&a->verify_reply, &b->verify_reply);
    case MSG_IDENTITY:
        return EQ(identity.step) && starts_eq(&a->identity.holder, &b->identity.holder, 1) &&
               starts_eq(&a->identity.claimant, &b->identity.claimant, 1);
    case MSG_RETIRE: case MSG_DELETE_TABLE: return EQ(retire.gid) && EQ(retire.incarnation) && EQ(retire.member);
    case MSG_KIND_COUNT: break;
    }
    return false;
}

bool msg_is_canonical(const struct msg *m, struct bytes frame)
{
    struct buf again = {0};
    struct arena a = {0};
    struct msg same;
    msg_encode(m, &again);
    bool is_canonical = bytes_eq(buf_bytes(&again), frame);
    if (!is_canonical && m->kind == MSG_POLL && m->poll.has_report && !m->poll.fields)
        is_canonical = again.len <= frame.len && msg_decode(buf_bytes(&again), &a, &same) == RGKV_OK && msg_eq(m, &same);
    arena_release(&a);
    buf_release(&again);
    return is_canonical;
}
