#!/bin/sh
# Each member of a struct that outlives an upgrade in place is saved, or is listed here as not saved. So a new member
# needs a decision: see "Upgrading in place" in fuse/README.md.
cd "${top_srcdir:-.}" && exec python3 - <<'PY'
import re, sys

# The file that saves; then for each struct its file, its name, and the members that loading rebuilds or drops.
TABLE = """
fuse/mount/handover/state.c
    fuse/core/state/mount.h mount loop options session fuse inodes stats opstats health fail_fast started_us uid
        gid request_clears_suid calls last_call interrupts parked control_forgotten stopping snapshots watch_nodes
        volume volume_loss extent_reader extent_reason lists_attributes notifier disks space_waited_us embedded_death
    fuse/shared/open/state.h shared_mount lock_driver owner_driver held_files timeouts inotify replaced dirty idle
        renew_timer mapped ahead_bytes orphan_bytes refused_bytes multipart_bytes background
        resident_heads cached_heads write_buffers dir_rounds open_dirs growth holds margins waits_timer
    fuse/host/options.h options help version foreground debug fake sloppy remount embedded fsname data_dir snapdir
        kernel read_only allow_other nonempty poll_off inotify_off locks_local control given
        volume wait_us idmap dirsync nfs reexport names_source source_is_none snapshot stale
    fuse/shared/open/numbers.h numbers
    fuse/core/state/space.h space
    fuse/shared/open/state.h refresh_state cluster_locks checked_at paged programs
    fuse/core/state/kernel_cache.h kernel_cache ids stale_call
fuse/mount/handover/nodes.c
    fuse/core/inode/inode.h inodes by_id by_name by_ino nshards old_at old_until gone
    fuse/core/inode/inode.h inode names cached_ctime_ns refs writeback_blocks handles dirty chain refused has_hold
        mapping
    fuse/core/inode/inode.h alias n hh
    fuse/core/inode/inode.h name chain hash
    fuse/core/inode/inode.h inode_locks
    fuse/core/inode/inode.h lineage earlier_from earlier_to size
    fuse/core/inode/inode.h kept_pages
fuse/core/inode/creation.c
    fuse/core/inode/creation.h creation
fuse/core/inode/attr_archive.h
    src/rows/attr.h kv_attr xattrs alias
fuse/mount/handover/open_file.c
    fuse/shared/open/handle.h handle fh refs node_prev node_next mapped_prev mapped_next ahead cloned programs held
        direct heads margin hold
    fuse/shared/open/failed_direct.h failed_direct
    fuse/shared/open/batch.h batch ends_hold
    fuse/shared/open/dirty.h dirty charge growth listed prev node_prev node_next parent_ns
    fuse/shared/open/commit.h commit batch waking stall stalled
    fuse/shared/open/close_notice.h close_notice
    fuse/shared/open/write_buffer.h write_buffer packed
    fuse/shared/open/write_buffer.h truncated_file
    fuse/shared/open/write_buffer.h write_buffer_mark
    fuse/shared/open/deferred.h deferred
    fuse/shared/open/deferred.h deferred_attrs
    fuse/shared/open/pin.h pin awaits_end outdated
    fuse/shared/open/freshness.h freshness checking_at checked_at reader_process pages_dropped next
    fuse/shared/open/freshness.h file_state
    fuse/shared/open/version.h read_version reader
    fuse/core/caller/users.h users
    fuse/core/caller/uring.h uring_file resuming
    fuse/core/caller/uring.h uring_stream refused_at refusals
    fuse/core/caller/uring.h uring_write
fuse/mount/handover/open_files.c
    fuse/shared/ops/dirhandle.h dirhandle m fh released generation n_parts next_part parts
        in_flight failed why waiter then charge
    fuse/shared/ops/dirhandle.h dir_entry
fuse/virtual/snapshot/archive.c
    fuse/virtual/snapshot/internal.h snapshots list
    fuse/virtual/snapshot/internal.h snap_manifest
    fuse/virtual/snapshot/nodes.h snap_nodes by_key prefix dir dir_shard listings
    fuse/virtual/snapshot/nodes.h snap_node top children by_key
    fuse/virtual/snapshot/nodes.h snap_listing charge attrs attrs_shard
    fuse/virtual/snapshot/nodes.h snap_key
fuse/virtual/watch/archive.c
    fuse/virtual/watch/nodes.h watch_nodes dirs files
    fuse/virtual/watch/nodes.h watch_node by_path
    fuse/virtual/watch/nodes.h watch_target
    fuse/virtual/watch/line.h watch_position
fuse/virtual/watch/track.c
    fuse/virtual/watch/track.h watch_track before
fuse/virtual/watch/reader.c
    fuse/virtual/watch/reader.c watch_reader m fh opening reading held root
fuse/shared/inotify/subscriptions.c
    fuse/shared/inotify/subscriptions.c subscriptions replay told_refusal recorded_err hooks
    fuse/shared/inotify/subscriptions.c subscription all started_us seen_us
fuse/shared/inotify/steps.c
    fuse/shared/inotify/steps.h steps count
    fuse/shared/inotify/steps.h step came_back prev
    fuse/shared/inotify/steps.h step_place
fuse/shared/kernel/handover.c
    fuse/shared/kernel/state.h timeouts m notifier batches recalls removals suspended closed reply
fuse/volume/driver.c
    fuse/volume/state.h volume_mount m driver wakeup cache_bytes eviction
fuse/volume/dir_streams.c
    fuse/volume/dir_streams.h dir_streams
    fuse/volume/dir_streams.c dir_stream
fuse/volume/setid.c
    fuse/volume/setid.c writers
fuse/shared/lock/takers.c
    fuse/shared/lock/takers.c lock_takers survivors
    fuse/shared/lock/takers.c lock_taker cluster_locks
fuse/shared/open/multipart.c
    fuse/shared/open/multipart.c multipart first_key queue in_flight grew ended dropped waiters refused opens_accepted
        margin
fuse/shared/open/orphan.c
    fuse/shared/open/orphan.c orphan m
fuse/shared/open/refused_pages.c
    fuse/shared/open/refused_pages.c refused_pages m
    fuse/shared/open/refused_pages.c refused_page
fuse/shared/open/mapping.c
    fuse/shared/open/mapping.h mapping from to size queue sender
    fuse/shared/open/mapping.h map_lock got_page pages_wait call
fuse/shared/open/page_sums.c
    fuse/shared/open/page_sums.c sum_chunk
fuse/core/call/root.c
    fuse/core/call/root.c root m sources view_version waiters missing
fuse/virtual/control/control_file.c
    fuse/virtual/control/control_file.c control_file m fh held released
fuse/virtual/control/invite_file.c
    fuse/virtual/control/invite_file.c invites
    fuse/virtual/control/invite_file.c invite_file
fuse/virtual/control/invite_box.c
    fuse/virtual/control/invite_box.h invite_boxes
    fuse/virtual/control/invite_box.h invite_box
    fuse/virtual/control/invite_box.h invite_origin
fuse/core/state/errlog.c
    fuse/core/state/errlog.h errlog
    fuse/core/state/errlog.h errlog_line
fuse/core/inode/audience.c
    fuse/core/inode/audience.h audience
fuse/virtual/control/events.c
    fuse/virtual/control/events.c event_reader events waiting size prev next_reader
fuse/virtual/txn/file.c
    fuse/virtual/txn/file.c txn_file fh writing overlapped released
fuse/virtual/txn/text.c
    fuse/virtual/txn/text.h txn_text
fuse/virtual/txn/encoding.c
    fuse/virtual/txn/encoding.h txn_encoding
fuse/core/caller/record.c
    fuse/core/caller/record.h caller process used_us probes since_ms tick count has_instance adds_watches prev hh
    fuse/core/caller/record.h retry err found use
fuse/core/caller/identity.c
    fuse/core/caller/identity.h identity
src/client/handover.c
    src/client/engine.h client now_us prng timers requests ready waiting done handed n_hints hints locked_out poll
        open_holds hold_groups due_hold_groups listings
        polled_us contacts names links link_effects n_link_effects link_effects_given link_effects_cap message fence
        lease notices stats extents is_below_floor
    src/client/engine.h session shard window queue contact_wait contact
    src/ctrl/ctrl.h ctrl_view n_tombstones tombstones recovery founding_format abandon_version balancing_target
    src/ctrl/ctrl.h ctrl_group recovery
    src/ctrl/ctrl.h ctrl_member non_voter unsound shares_machine paced
    src/ctrl/ctrl.h ctrl_shard recovery
src/client/watch/watcher_archive.c
    src/client/watch/watcher.h watch_spec
    src/client/watch/internal.h watcher to_start streams n_streams awake pending cancelled reports reports_cap records
        serial room request number data path guards at to event why
    src/client/watch/internal.h watch present state must_log prev end err why
    src/client/watch/internal.h subscription watch start anchor prev visited
src/client/pin/pinner.c
    src/client/pin/pinner.c pinner engine polls stopping round_us renew_us ready failed calls
        n_changes groups n_groups groups_room data
    src/client/pin/pinner.c wanted_pin state busy prev
fuse/shared/open/held.c
    fuse/shared/open/held.c held_files m driver check_driver watched due checks checking
    fuse/shared/open/held.h held checked prev next due_prev due_next check
src/client/volume/volume.c
    src/client/volume/calls.h volume engine now_us clock_offset_ns commit_each reported cursor checked handed n_calls
        space_wait_us space_retry_us
        woken for_rollback evicts_first write_back loads unsent last_load out out_block
src/client/volume/memory_archive.c
    src/client/volume/volume.h volume_stat
    src/client/volume/memory.h memory unsettled_files unsettled_names cached_names blocks chores limit_bytes bytes
        block_bytes cached_extras extra_bytes n_cached n_asked pass map_bytes unreported
    src/client/volume/memory.h file serial calls loads n_parked names extras prev_chore next_chore
    src/client/volume/memory.h children names n_present n_dirs n_hits
    src/client/volume/memory.h contents blocks read_end run_bytes holes reserved_end reserved_end_known
        n_hole_map_loads
    src/client/volume/memory.h xattrs
    src/client/volume/memory.h name node prev_of_file next_of_file serial pass text
    src/client/volume/memory.h edit prev_of_file next_of_file serial
src/client/owner/owner.c
    src/client/owner/owner.c owner engine stopping round_us calls data
    src/client/owner/owner.c owned_shard last_id closed
src/client/lock/locker_archive.c
    src/client/lock/internal.h locker engine host timeout_us stopping woken timers waiters waiters_by_owner sweep_us
        fence barriers requests effects unused n_unused
    src/client/lock/internal.h own_session renewing awaited renew_us reported prev
    src/client/lock/internal.h own_file waiters reservation timer woken next_woken prev prev_unused next_unused
        recent
    src/client/lock/internal.h claim has_wants is_exact
    src/client/lock/internal.h unsettled prev
    src/client/lock/table.h lock
"""


def code_of(path):
    return re.sub(r"/\*.*?\*/", "", open(path).read(), flags=re.S)


def members_of(path, struct):
    """The names that the struct declares, those of structs inside it included."""
    code = code_of(path)
    start = end = re.search(rf"struct {struct} \{{", code).end()
    while code.count("}", start, end) <= code.count("{", start, end): end = code.index("}", end) + 1
    body = re.sub(r"\[[^]]*\]|: *\d+|enum \{[^}]*\}", "", code[start:end])
    body = re.sub(r"\(\*(\w+)\)\([^)]*\)", r"\1", body)
    return set(re.findall(r"(\w+) *[,;]", body))


def saved_by(path):
    """The members that the functions with an archive name."""
    function = r"^\w[^;{}]*struct archive \*a\b[^;{}]*(?:\{[^\n]*\}$|^\{.*?^\})"
    functions = re.findall(function, code_of(path), re.S | re.M)
    return set(re.findall(r"(?:->|\.)(\w+)", "".join(functions)))


complaints = []
for line in re.sub(r"\n {8}", " ", TABLE).strip().split("\n"):
    if not line.startswith(" "):
        saver = line
        continue
    path, struct, *unsaved = line.split()
    members = members_of(path, struct)
    complaints += [f"{path}: {saver} does not save `{name}` of struct {struct}"
                   for name in sorted(members - saved_by(saver) - set(unsaved))]
    complaints += [f"{path}: struct {struct} has no `{name}` any more" for name in sorted(set(unsaved) - members)]
print("\n".join(complaints) or "all state is saved, or listed as not saved")
sys.exit(bool(complaints))
PY
