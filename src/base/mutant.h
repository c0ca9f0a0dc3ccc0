/* Known bugs, compiled in on demand: `make check-mutants` shows that the simulator catches each of them.
 *
 * Where one of them lives, the code says MUTANT(name): false, and gone, in every program but rgkv-sim-mutants, which is
 * compiled with -DRGKV_MUTANTS and turns one of them on (mutant_now, defined in the simulator). B1 and so on: the class of bugs that
 * it belongs to, as the tests number them. */
#ifndef RGKV_BASE_MUTANT_H
#define RGKV_BASE_MUTANT_H

/*    name                   what is wrong                                                                      */
#define RGKV_MUTANTS_ALL(X)                                                                                      \
    X(vote_unsynced,         "B14: a vote is answered before it is durable")                                     \
    X(vote_forgotten,        "B14: a restarted member does not remember for whom it voted")                      \
    X(vote_twice,            "B9: a member votes for whoever asks")                                              \
    X(term_forgotten,        "a restarted member knows no later term than that of its last entry")               \
    X(pre_vote_counts,       "who would vote has voted")                                                         \
    X(old_leader_obeyed,     "entries of a leader of an older term are taken")                                   \
    X(leads_for_ever,        "a leader that hears of no quorum goes on leading")                                 \
    X(transfer_lagging,      "leadership is handed to one who has not caught up")                                \
    X(vote_for_ignorant,     "a member votes for one whose log lacks what its own holds")                        \
    X(peer_unchecked,        "a member is believed to be who it says, though another node has proven to say it")     \
    X(tag_proves_peer,       "P1: once nodes have boot epochs, any node may speak for a member whose tag it knows") \
    X(mend_takes_first_reply, "P131: a row counts as lost once one member lacks it")                             \
    X(entry_awaits_no_mend,  "P131: an entry that needs a bad row halts its member at once")                     \
    X(lost_row_written,      "P132: a change that needs a lost row is logged")                                   \
    X(lost_row_forgotten,    "P132: a restart forgets the lost rows")                                            \
    X(ack_unsynced,          "B15: entries are acknowledged before they are durable")                            \
    X(ack_by_index,          "an acknowledgement of an older term is matched by index alone")                    \
    X(own_unsynced,          "B15: the leader counts its own entries before they are durable")                   \
    X(persisted_by_index,    "what was written in an older term counts as this leader's")                        \
    X(old_term_counted,      "B22: an entry of an old term is committed by counting (figure 8)")                 \
    X(commit_unverified,     "a follower commits entries that its leader has not verified")                      \
    X(heartbeat_unverified,  "a heartbeat commits whatever is there")                                            \
    X(relayed_any_leader,    "P107: relayed entries of a leader with another boot epoch are taken")              \
    X(relayed_is_heartbeat,  "P107: relayed entries count as a sign of the leader's life")                       \
    X(relay_acks_for_target, "P107: the acknowledgement of a relay also counts for its target")                  \
    X(serves_below_floor,    "P153: a group serves before it has logged the floor")                              \
    X(relay_unmeasured,      "P108: a slow follower relays")                                                     \
    X(relay_unwilling,       "P108: a member that avoids leading relays")                                        \
    X(relay_never_late,      "P108: a target waits for its relay without end")                                   \
    X(relay_overtakes,       "P108: relayed entries overtake direct ones")                                       \
    X(relay_is_writer,       "P108: the machine of the writer relays")                                           \
    X(commit_back,           "a late message moves the commit index back")                                       \
    X(truncate_always,       "B21: a late append cuts off entries that came after it")                           \
    X(truncated_unwritten,   "B21: what replaces truncated entries is not written to the log")                   \
    X(quorum_of_one,         "B9: one member less than a majority is enough")                                    \
    X(config_two_at_once,    "B29: a change of the members begins before the last one is committed")             \
    X(config_old_term,       "a new leader changes the members before it has committed anything of its own")     \
    X(config_when_committed, "a configuration counts only once it is committed")                                 \
    X(config_old_wish,       "a leader with an old view undoes what a newer one did")                            \
    X(bound_again,           "B29: a wiped machine takes its old place as if it remembered")                     \
    X(clone_accepted,        "P60: a copy of a node is accepted while the original runs")                        \
    X(clone_reports,         "P60: the controller believes the reports of a copy that no node has accepted")     \
    X(set_back_counts,       "B8: a member whose disk was set back to an older copy votes as if it remembered")  \
    X(lost_counts,           "a node that was given up as lost for ever takes part again when it comes back")    \
    X(old_address_stays,     "a node that has a new address is looked for at its old one")                       \
    X(buried_early,          "a member deletes what it holds before its group has done without it")              \
    X(learner_counted,       "what a learner holds counts towards a majority of voters")                         \
    X(config_not_undone,     "a configuration stays in force when its entry is truncated")                       \
    X(hint_believed,         "the hint of a refusal is taken for an acknowledgement")                            \
    X(no_back_up,            "the leader never goes back behind a refused entry")                                \
    X(lost_not_resent,       "entries that were lost are never sent again")                                      \
    X(no_noop,               "a new leader appends no entry of its own")                                         \
    X(read_at_once,          "B1: a leader answers reads without asking anybody whether it still leads")         \
    X(read_old_round,        "B2: any answer of a follower confirms the newest round of reads")                  \
    X(read_before_noop,      "B4: a new leader reads before it knows what is committed")                         \
    X(read_unapplied,        "B3: a read is answered before its index is applied")                               \
    X(read_what_is_at_hand,  "a read that may not wait for a disk takes what it has for all there is")            \
    X(entry_passed_over,     "an entry whose rows are on a disk is taken for applied")                           \
    X(session_unprobed,      "the probe of a request leaves out its session row, which the loop then reads from disk") \
    X(install_stale,         "B25: a snapshot replaces what is newer")                                           \
    X(install_under_queue,   "B27: what waits to be applied is applied on top of a newer snapshot")              \
    X(snapshot_rows_lost,    "B28: rows of a snapshot are lost on the way and nobody counts them")               \
    X(snapshot_no_sessions,  "B10: a snapshot leaves the sessions out")                                          \
    X(snapshot_in_next_term, "a chunk goes out in the term of who leads since it was read")                      \
    X(install_forgets,       "B26: an installed snapshot forgets who voted and in which term")                   \
    X(held_at_once,          "the node sends promises while the log is being written")                           \
    X(answer_uncommitted,    "B8: a write is answered when it is proposed")                                      \
    X(answer_any_term,       "who waits for an entry is told of another leader's entry at its place")            \
    X(flush_noted_after,     "B24: the log forgets entries that were applied after the flush began")             \
    X(applied_ahead,         "B3: the row `applied` is ahead of the data")                                       \
    X(wal_unsynced,          "B8: the log is written but not synced")                                            \
    X(wal_sync_failure,      "B19: a failed sync of the log is no failure")                                      \
    X(wal_torn_taken,        "B16: a torn batch is taken for whole")                                             \
    X(wal_cache_trusted,     "P116: a start believes the cached pages of a failed sync")                         \
    X(wal_unsealed,          "P117: a running log never writes its seal")                                        \
    X(wal_seal_ignored,      "P117: a log that ends before its seal passes for whole")                           \
    X(wal_seal_optional,     "P117: a missing seal is made anew")                                                \
    X(wal_loss_forgotten,    "P118: a restart forgets that entries were lost")                                   \
    X(wal_loss_keeps_term,   "P118: a member that may have lost its vote stays in its term")                     \
    X(loser_votes_freely,    "P118: a member that has lost entries votes for one that lacks them")               \
    X(loser_campaigns,       "P118: a member that has lost entries may lead")                                    \
    X(loss_unnoticed,        "P118: a follower ignores that it lacks acknowledged entries")                      \
    X(stalled_counted,       "P84: a member that takes no entries counts for \"can lose\"")                      \
    X(wal_middle_cut,        "B17: damage in the middle of the log is cut off like a torn end")                  \
    X(extent_link_late,      "P113: a segment is linked after the batch that names it")                          \
    X(extent_link_unsynced,  "P113: a row names an extent before its link is durable")                           \
    X(extent_old_link_trusted, "P113: a link from before the start gets new extents")                            \
    X(extent_unchecked,      "P113: an extent is read without its checksum")                                     \
    X(extent_punched_unflushed, "P114: an extent is freed before its deletion is durable")                       \
    X(extent_punched_in_log, "P114: a segment is swept while the log needs it")                                  \
    X(extent_punched_under_reader, "P114: an extent is freed while a reader can see it")                         \
    X(extent_first_sweep_takes_dead, "P114: the first sweep of a segment frees its dead extents")                \
    X(extent_range_takes_newer, "P114: a deleted range frees the extents of later writes")                       \
    X(extent_late_death_forgotten, "P115: an extent that dies during a sweep keeps its space")                   \
    X(older_table_opened,    "P120: a table that has lost flushed rows is opened, and deletes its extents")      \
    X(own_block_shared,      "P130: an append begins in the last block of the append before")                    \
    X(own_bytes_unsynced,    "P130: a row names appended bytes before they are durable")                         \
    X(own_failed_sync_trusted, "P130: a row names appended bytes whose sync has failed")                         \
    X(own_name_unsynced,     "P130: a row names an own segment before its name is durable")                      \
    X(own_orphans_stay,      "P130: a start leaves the reserved segments open")                                  \
    X(own_punched_under_snapshot, "P130: a snapshot pins no own segment")                                        \
    X(own_refused_bytes_stay, "P130: an own segment stays open after a failure")                                 \
    X(own_reservation_unflushed, "P130: an own segment is created before its number is durable")                 \
    X(own_swept_while_open,  "P130: an own segment gets rows during its sweep")                                  \
    X(mend_keeps_extent,     "P131: the extent of a mended row keeps its space")                                 \
    X(mend_revives_row,      "P131: a mend brings a deleted row back")                                           \
    X(mend_shows_newer_row,  "P131: a snapshot takes any newer row for the mend of its bad row")                 \
    X(mend_unproven,         "P131: a table takes a mend that does not match its reference")                     \
    X(extent_hole_unsynced,  "P115: a sweep is recorded before its holes are durable")                           \
    X(extent_unlink_unsynced, "P115: a sweep is recorded before its unlink is durable")                          \
    X(wal_spare_unsynced,    "P109: a spare gets a segment's name before its new header is durable")             \
    X(wal_old_batch_counts,  "P109: a batch of a file's earlier life counts as a later batch")                   \
    X(wal_damage_as_old,     "P109: damage in a reused segment is taken for old bytes")                          \
    X(wal_segment_no_vote,   "B14: a new segment of the log does not begin with the vote")                       \
    X(log_read_truncated,    "what was truncated is read from the log's files, and sent")                        \
    X(replayed_from_log,     "a restarted member applies again what its table holds")                            \
    X(applied_aliases,       "applied state shares its bytes with the log's entry")                              \
    X(apply_reads_table,     "apply does not see what the unfinished batch holds")                               \
    X(saving_unread,         "what is being saved is not seen until it is")                                      \
    X(deletion_unsaved,      "a deleted row stays in the table")                                                 \
    X(gone_rows_stay,        "rows in memory outlive the range that took them")                                  \
    X(saved_early,           "the log forgets entries whose rows are still being saved")                         \
    X(dedup_off,             "B10: a request that was executed is executed again")                               \
    X(below_floor,           "B10: a copy of a request that comes when its answer was heard is executed")        \
    X(dedup_in_memory,       "B10: a member that restarts forgets its sessions")                                  \
    X(dedup_not_moved,       "B10: sessions do not travel with their shard")                                     \
    X(frozen_writes,         "B31: a frozen shard accepts writes")                                               \
    X(pull_unfrozen,         "a shard is copied while it is served and never frozen")                            \
    X(import_uncleared,      "B34: an import begins on what was there before")                                   \
    X(piece_resent,          "a repeated request sends the pieces in flight again")                              \
    X(round_asked_early,     "the next round is requested before the last one is applied")                       \
    X(relay_is_source,       "the source of a move also relays its pieces")                                      \
    X(copy_rests_idle,       "a copy rests although no program waits")                                           \
    X(throttle_from_start,   "a move slows its writers although its rounds get shorter")                         \
    X(copy_never_yields,     "a copy keeps its whole window beside busy programs")                               \
    X(chunk_twice,           "a piece of a shard is taken at any place")                                         \
    X(chunk_lost,            "an import is prepared without its last rows")                                      \
    X(change_unrecorded,     "what changes while a shard is copied is not copied again")                         \
    X(deletion_unrecorded,   "B34: a row that is deleted while its shard is copied stays at the destination")    \
    X(last_difference_skipped, "what changed between the last round of a copy and the freeze is left out")       \
    X(foreign_number_refused, "the row check refuses rows of a file that has its number from another shard")     \
    X(thaw_stale,            "a shard is thawed at an old epoch")                                                \
    X(drop_stale,            "B35: a shard is dropped because an old view says so")                              \
    X(revision_not_moved,    "versions begin anew when a shard has moved")                                       \
    X(commit_unprepared,     "B30: a move is committed though its destination is not prepared")                  \
    X(abort_same_epoch,      "B30: an aborted move leaves the epoch as it is")                                   \
    X(active_unreported,     "B33: the next move begins before the last one's destination serves")               \
    X(stage_unchecked,       "a staged value is committed whatever pieces of it have come")                      \
    X(intent_unlogged,       "a rename to another shard is remembered by the leader only")                       \
    X(intent_unlocked,       "a file that is being renamed to another shard can be changed meanwhile")           \
    X(number_unlocked,       "a write by number changes a file that is being renamed to another shard")          \
    X(number_unconfined,     "a confined request follows a number out of its directory")                         \
    X(versions_restart,      "a file's versions begin anew in another shard")                                    \
    X(counters_not_moved,    "the counters of inode numbers and of the root stay behind in a move")              \
    X(land_twice,            "a file that landed lands again when it is asked again")                            \
    X(source_first,          "a rename to another shard removes the source before the target is there")          \
    X(pointer_any,           "a pointer to a renamed directory goes because of an older rename")                 \
    X(elsewhere_unrecorded,  "a rename that was sent on to another shard can still be done in the first")        \
    X(nofence,               "a shard accepts a request whose lock session has ended")                           \
    X(forget,                "a shard accepts any token of a client that has no lock session there")             \
    X(fencefirst,            "a shard checks the fence before it looks for a recorded result")                   \
    X(rowsleft,              "lock sessions and claims stay behind when their shard moves")                      \
    X(bar_unchecked,         "a shard accepts a request of a barred root epoch")                                 \
    X(target_unfenced,       "the target shard of a rename does not check the fence")                            \
    X(noround,               "a leader confirms a renewal without a read round")                                 \
    X(frozenrenew,           "a group confirms lock sessions in a shard that it does not serve")                 \
    X(hot,                   "a new leader takes all leases for expired")                                        \
    X(hotmove,               "the new group of a shard takes all its leases for expired")                        \
    X(silence_kept,          "P42: a renewal is confirmed while the log has its session as silent")              \
    X(margin,                "a lease expires while its mount still trusts it")                                  \
    X(norecall,              "a change recalls no read lease")                                                   \
    X(pending,               "a read is answered while its shard has open recalls")                              \
    X(deposed,               "a deposed leader answers changes whose recalls have not ended")                    \
    X(nohold,                "a new leader does not wait for the read leases of the old one")                    \
    X(cache_noround,         "a leader confirms read leases without a read round")                               \
    X(freezenow,             "a shard is frozen while clients have read leases there")                           \
    X(flagsoon,              "a client is unlisted while it has read leases")                                    \
    X(noflag,                "a client gets read leases without being listed")                                   \
    X(short,                 "a recall ends by time while its lease is still used")                              \
    X(unlisted,              "a client's own change recalls none of its leases")                                 \
    X(extend,                "a renewal extends a stream that has an unacknowledged recall")                     \
    X(root_unbarred,         "a lock session in the root ends before the other shards have barred it")           \
    X(barrier_nohold,        "a leader keeps applying after its barrier")                                        \
    X(barrier_early,         "a group resumes before all groups have logged their barriers")                     \
    X(zombie,                "a leader that has resumed early, or is new, confirms a barrier")                   \
    X(barrier_noround,       "a leader confirms its barrier without a read round")                               \
    X(movecommit,            "a snapshot is complete although no group has reported a shard")                    \
    X(oldcopy,               "a barrier reports a frozen shard")                                                 \
    X(drop_newer,            "an old list of snapshots drops those that were taken since")                       \
    X(rejoin_anew,           "a group that left and still holds shards begins anew when it joins again")         \
    X(results_evicted,       "a session remembers its newest result only")                                       \
    X(admin_twice,           "an administrator's command is executed again when it is asked again")              \
    X(clock_restarts,        "a shard's time is the time of the group that holds it")                            \
    X(revision_reused,       "a shard that was given up begins at its first revision again")                     \
    X(retry,                 "a lease counts from the reply to a renewal, not from its first copy")              \
    X(noclock,               "a mount grants locks however old its lease is")                                    \
    X(early,                 "a mount gives holdings back before its writes are applied")                        \
    X(newfile,               "the fence of a change leaves lost sessions out")                                   \
    X(nostamp,               "a lock in the root does not fence other shards")                                   \
    X(unlock_unfences,       "a write that is sent after the unlock has no fence")                               \
    X(lock_expands,          "P149: a lone locker gets the whole file, and loses its locks to any other one")    \
    X(lock_hoards,           "P149: a mount keeps the holdings of locks that were released long ago")            \
    X(upload_short_lived,    "P27: the upload of a sleeping mount is collected after five minutes")              \
    X(upload_unwanted,       "P27: a writer at a limit does not have a silent upload evicted")                   \
    X(unsettled,             "holdings go back while a timed-out change may still be applied")                   \
    X(nonumber,              "facts that are older than a recall are cached")                                    \
    X(ownlate,               "a read that an own change has overtaken is cached")                                \
    X(giveup,                "a client keeps its stream after it gave up on a change")                           \
    X(renewany,              "the leases of an old stream go on in a new one")                                   \
    X(unsuspended,           "a client uses a lease while its own change is in flight")                          \
    X(own_name_unsuspended,  "a client answers for a name while its own change of that name is in flight")       \
    X(ownversion,            "an old row is named by its own version, not by the revision that ended it")        \
    X(moveforgets,           "a shard moves without its snapshots")                                              \
    X(nooldest,              "a dropped snapshot can still be read")                                             \
    X(scope_takes_all,       "a snapshot of one directory holds the data of other shards")                       \
    X(off_takes_along,       "a schedule leaves out the neighbour of a directory with snapshots=off")            \
    X(left_out_empty,        "a directory that a snapshot has left out looks empty in it")                       \
    X(left_out_stays,        "a shard that was left out keeps the id of a dropped snapshot")                     \
    X(dropall,               "dropping a snapshot deletes what an older one needs")                              \
    X(leak,                  "the hold list of a dropped snapshot stays")                                        \
    X(cut_takes_newer,       "the range of a truncation or a hole is deleted with rows that were written later") \
    X(half_hidden_row_goes,  "a row is collected although newer ones hide only a part of it")                    \
    X(list_ignores_version,  "a small read of an old version gets the newest rows")                              \
    X(hole_shows_old_rows,   "a write into a hole brings back the bytes that were there before")                 \
    X(cells_stay,            "the cell rows of a deleted old row stay")                                          \
    X(chunkall,              "overwritten chunks are deleted although a snapshot needs them")                    \
    X(sharedearly,           "shared rows go when the last sharer to be collected needs no hold")                \
    X(restoreany,            "a file is cloned from a snapshot although its rows changed since")                 \
    X(restores_pile_up,      "V16: each restore of a removed file leaves one more copy of its rows")             \
    X(txn_noyes,             "P51: a coordinator commits after the first yes")                                   \
    X(txn_finish_early,      "P52: participants finish before the coordinator's recalls have ended")             \
    X(txn_nodrain,           "P53: transactions go on committing while a snapshot waits for them")               \
    X(txn_noout,             "a participant does not record that it has finished a transaction")                 \
    X(txn_nofloor,           "a prepare below the coordinator's floor is accepted")                              \
    X(txn_nocancel,          "an abort that overtakes its prepare is not recorded")                              \
    X(txn_rowstay,           "a prepared transaction is lost when its shard moves or restarts")                  \
    X(txn_readold,           "a name that a participant is prepared to change is read")                          \
    X(txn_unclean,           "a snapshot is taken while a commit has not reached its participants")              \
    X(txn_unreserved,        "a reserved name is changed by another request")                                    \
    X(sick_counted,          "P84: a member that is heard counts for \"can lose\", whatever its disk does")      \
    X(read_hangs_unseen,     "P84: a read that the disk does not finish is no sign of sickness")                 \
    X(damaged_by_silence,    "P86: a read gives EIO although a voter has not answered")                          \
    X(outage_is_damage,      "P122: errors count as damage although the whole disk fails")                       \
    X(bad_block_passes,      "P122: a block that stays unreadable never counts as damage")                       \
    X(shortage_blames_disk,  "P122: a lack of file descriptors counts as an error of the disk")                  \
    X(damage_never_doubted,  "P122: copies without a sound majority are never audited again")                    \
    X(entries_not_supplied,  "P133: a log-only member keeps its entries from a candidate")                       \
    X(halted_stays_silent,   "P133: a halted member never goes on with its log")                                 \
    X(log_only_forgets,      "P133: a log-only member forgets its uncommitted entries")                          \
    X(rescue_retires,        "P133: a member retires although the witnesses are no majority")                    \
    X(rescue_unforced,       "P133: a table is deleted for room without --force")                                \
    X(unusable_disk_stays,   "P123: a machine with an unusable disk is not replaced while it reports")           \
    X(repair_unverified,     "P50: a damaged copy is deleted without a fresh verification of the others")        \
    X(check_awaits_no_reboot, "P127: a check gives up on a member whose machine reboots")                         \
    X(audit_not_saved,       "P128: a new leader of the controller begins the audit anew")                       \
    X(verify_early,          "P50: a member digests its table before the check's entry is saved")                \
    X(watch_skips_copy,      "a shard records no events while it is copied")                                     \
    X(watch_skips_crossing,  "a rename to another shard has no events")                                          \
    X(watch_repeats,         "a poll gets the events of its own position again")                                 \
    X(watch_before_recall,   "an event leaves before the recalls of its change have ended")                      \
    X(watch_unconfined,      "a watcher gets paths from outside its directory")                                  \
    X(watch_rewinds_all,     "a watch that resumes takes the other watches of its stream back")                  \
    X(watch_old_filter,      "a new watch relies on a poll whose filter lacks it")                               \
    X(ttl_unrenewed,         "a change does not renew a TTL")                                                    \
    X(expire_unchecked,      "a file is removed although it was renewed after the leader proposed that")         \
    X(jump_counts,           "a jump of the leader's clock counts for a TTL")                                    \
    X(time_unlogged,         "an idle group with a TTL does not log its time, so a new leader loses it")         \
    X(lifetimes_unloaded,    "a restart or a move forgets the lifetimes of files")                               \
    X(lifetime_left_behind,  "a rename to another shard drops the lifetime")                                     \
    X(orphans_stay,          "ephemeral files stay after their owner session has ended")                         \
    X(pins_unrenewed,        "a mount does not renew its pin sessions")                                          \
    X(pins_unloaded,         "a restart or a move forgets the pins")                                             \
    X(pin_keeps_no_chunks,   "a change in place frees the rows of a pinned version")                             \
    X(revived_collected,     "the rows of a removed file go although it was pinned")                             \
    X(owner_unheard,         "a renewal does not extend an owner session")                                       \
    X(lost_revisions_reused, "a revived shard gives out the revisions of its lost changes again")                \
    X(lost_sessions_stay,    "a revived shard executes a request whose result it has lost")                      \
    X(lost_numbers_twice,    "a file whose rename was missed has one inode number in two shards")                \
    X(lost_redirects_missing, "a directory stays hidden if a recovery has lost its redirect")                    \
    X(lost_any_copy,         "a recovery takes the first copy of a shard, and not the newest")                   \
    X(lost_discards_early,   "a survivor deletes a copy that the recovery may still need")                       \
    X(lost_placement_believed, "a recovered controller believes its old placement")                              \
    X(lost_group_rejoined,   "P34: a join overtakes the adoption of a missed group")                             \
    X(lost_members_unadopted, "a recovered controller ignores the groups that it has missed")                    \
    X(lost_snapshot_ids,     "a recovered controller gives out the ids of lost snapshots again")                 \
    X(gate_unconfined,       "the gate does not confine a credential's request to its directory")                \
    X(target_unconfined,     "the second key of a confined request may be outside its directory")                \
    X(line_unconfined,       "the lines of a confined transaction are not confined")                             \
    X(reader_writes,         "a credential for reading may write")                                               \
    X(removed_key_kept,      "a node keeps a key that the list has lost")                                        \
    X(keys_unpolled,         "a node reads the list of keys only when a mount connects")                         \
    X(quota_unenforced,      "a request beyond the limit is admitted")                                           \
    X(count_loses_writes,    "a count of a directory forgets what was admitted while it ran")                    \
    X(account_kept,          "a member that leads again uses its old account of a directory")                    \
    X(pass_skips_subdirs,    "P69: a usage pass leaves the subdirectories with their old owner")                 \
    X(acknowledged_refused,  "P144: a limit refuses an acknowledged write within the overdraft")                 \
    X(limit_unenforced,      "P70: a change that exceeds a limit is not undone")                                 \
    X(positions_unshared,    "P61: a follower keeps no log for an absent voter")                                 \
    X(kept_log_fills_disk,   "P61: the log for an absent voter is kept whatever space is left")                  \
    X(rebuild_unmarked,      "P63: ranges are replaced in a table that has no mark")                             \
    X(cursor_of_any_pass,    "P64: a new pass continues from the cursor of an older one")                        \
    X(marked_leads,          "P65: a member campaigns while its table is being replaced")                        \
    X(mark_uncommitted,      "P65: a new leader does not learn from a mark that its entry is committed")         \
    X(range_size_suffices,   "P129: a range of the right size agrees, whatever its digest")                      \
    X(pass_skips_mend,       "P129: a pass that meets a bad row starts over")                                    \
    X(pass_repeats_lost_row, "P129: one pass after another reads up to a lost row")                              \
    X(emptied_counts,        "P67: a range that was emptied for lack of room counts as replaced")                \
    X(txn_value_prefix,      "a condition on a value holds for a longer value, too")                             \
    X(txn_append_puts,       "an append in a transaction replaces the value")                                    \
    X(batch_reordered,       "V6: a batch is executed although an earlier one is missing")                       \
    X(batch_repeated,        "V6: a batch that comes again as a new request is executed again")                  \
    X(batch_dropped,         "V8: a batch that finds no space counts as stored")                                 \
    X(batch_unsaved,         "V7: an upgrade in place forgets the open batch")                                   \
    X(batch_unfenced,        "V6: the batch of a former owner is executed")                                      \
    X(batch_delayed,         "V6: each change postpones the open batch")                                         \
    X(room_unchecked,        "V8: a change is queued beyond the room that was promised")                         \
    X(sync_early,            "V7: the sync of a file does not wait for the store")                               \
    X(dir_sync_partial,      "V7: the sync of a directory waits only for its own changes")                       \
    X(durable_early,         "V7: a change with O_SYNC does not wait for the store")                             \
    X(release_early,         "V7: an unmount releases the volume before its queue is stored")                    \
    X(settled_early,         "V5: memory forgets changes that the store lacks")                                  \
    X(unconfirmed_serves,    "V9: calls are served while the lease is not confirmed")                            \
    X(volume_unwanted,       "V2: a silent owner loses a volume that nobody wants")                              \
    X(foreign_by_name,       "V3: another client changes a name in a volume")                                    \
    X(foreign_by_number,     "V3: another client changes a file in a volume by its number")                      \
    X(foreign_line,          "V3: a transaction changes a volume")                                               \
    X(take_early,            "V3: a volume is taken while a transaction or a rename in it is open")              \
    X(local_lagging,         "V14: a replica serves a local read without the owner's last batch")                \
    X(local_newer_version,   "P150: a replica serves a local read from any version that is at least the named one") \
    X(local_ignores_own_changes, "P150: a local read names the leased version though an own change overlaps it") \
    X(maps_ignore_own_changes, "V17: the maps of a file outlive an own patch of their bytes")                     \
    X(local_tokenless,       "V14: a replica serves a local read whose token it does not have")                  \
    X(local_any_client,      "V14: a local read may name the token of another client")                           \
    X(local_unsound,         "V14: a replica that has failed verification serves local reads")                   \
    X(local_unconfined,      "V14: the gate of a follower does not confine local reads")                         \
    X(local_old_keys,        "V14: an old list of keys admits local reads")                                      \
    X(local_error_final,     "V14: the error of a local read is its outcome")                                    \
    X(local_awaited,         "V14: a read waits for a silent local node")                                        \
    X(local_never_avoided,   "V14: each read tries a local node that keeps losing")                              \
    X(commit_unwanted,       "V14: a follower that lags waits for the next heartbeat")                           \
    X(mark_taken,            "V15: any mount takes a volume with a mark")                                        \
    X(mark_needs_owner,      "V15: the guard skips a shard without owners")                                      \
    X(mark_not_loaded,       "V15: a shard that is loaded forgets that it has marks")                            \
    X(second_machine_votes,  "P80: a member gets its vote alone, and makes the number even")                     \
    X(two_voters_rest,       "P80: an even number of voters stays")                                              \
    X(second_copy_on_machine, "P93: a successor is chosen on the machine of another member")                     \
    X(successor_votes_beside, "P93: a successor gets its vote before its predecessor on that machine loses one") \
    X(growth_ignores_room, "P100: a step copies to a disk without room for it")                                  \
    X(drain_fills_other_group, "P136: a drain fills the disks of an existing group, and makes no room")          \
    X(growth_doubles_machine, "P100: a step puts two copies on one machine")                                     \
    X(drain_drops_member, "P100: a draining member leaves without a successor")                                  \
    X(growth_while_degraded, "P101: data is balanced while a member is missing")                                 \
    X(move_never_waits, "P137: a stalled move is aborted although its shard is served")                          \
    X(drain_cancels_step, "P137: a drain cannot run beside a step")                                              \
    X(joiner_not_redirected, "P137: a new member replaces a healthy member beside a dead one")                   \
    X(move_outruns_voter, "P137: a balancing move ends before each voter has its rows")                          \
    X(dead_joiner_blocks, "P137: a step whose new machine is dead keeps other machines unused")                  \
    X(move_ignores_voter, "P137: balancing moves a shard into a group that lacks a voter")                       \
    X(silence_unlogged, "P137: an election shortens the silence of a machine")                                   \
    X(growth_undoes_command, "P102: balancing goes on after a command by hand")                                  \
    X(move_ignores_room, "P103: a move begins although it cannot fit")                                           \
    X(heals_heard_member,    "P81: a member that its group hears is replaced")                                   \
    X(outage_counted,        "P81: silence counts while a group has no majority")                                \
    X(silence_forgotten,     "P81: a new leader counts silence from zero")                                       \
    X(healing_not_cancelled, "P81: a member that returns in time is replaced")                                   \
    X(removed_admitted,      "P80: a removed machine becomes a member again")                                    \
    X(manual_edit_undone,    "P80: the planner undoes a command for one member")                                 \
    X(hold_unconfirmed,      "a node that shuts down counts on others before they can see that it leaves")       \
    X(recover_ignores_stamp, "P147: a copy obeys an order although it has changed since its inspection")         \
    X(recover_trusts_promise, "P145: the copy whose log was longest before its damage continues")                \
    X(recover_skips_aside,   "P147: a copy continues before the others have stepped aside")                      \
    X(former_copy_deleted,   "P146: a tombstone deletes a copy from before a recovery")                          \
    X(old_copy_never_ahead,  "P146: an old copy is deleted although it has later changes")                       \
    X(old_copy_goes_unread,  "P146: an old copy is deleted before the survivor was read")                        \
    X(twin_history_ids,      "P151: two recoveries in one second have the same id")                              \
    X(twin_revisions,        "P151: two recoveries give out the same revisions")                                 \
    X(twin_inode_numbers,    "P151: two recoveries give out the same inode numbers")                             \
    X(twin_empty_shards,     "P151: a shard that begins empty in two histories has the same numbers")            \
    X(twin_controllers,      "P151: two recovered controllers give out the same ids")                            \
    X(twin_lives,           "P151: two recoveries give a shard the same life")                                   \
    X(rival_chosen,         "P151: a shard continues with another history's copy")                               \
    X(rival_unnoticed,      "P151: a recovery ends although a shard has a rival")                                \
    X(rival_dropped,        "P151: a frozen copy is dropped during a recovery")                                  \
    X(rival_serves,         "P151: a rival is still served")                                                     \
    X(lost_node_marks,       "P151: a node obeys the marks of a node that it has given up")                      \
    X(lost_node_orders,      "P151: a node obeys the orders of a node that it has given up")                     \
    X(lost_marks_relayed,    "P151: an earlier history retires the copies of a later one")                       \
    X(lost_marks_kept,       "P151: a node keeps the marks of the history that it has left")                     \
    X(hold_read_unheld,      "P154: a read of a held file does not wait")                                        \
    X(hold_leased,           "P154: another client gets a read lease on a held file")                            \
    X(hold_write_unheld,     "P154: another writer of a held file does not wait")                                \
    X(hold_txn_unheld,       "P154: a transaction does not wait for a held file")                                \
    X(hold_rename_unheld,    "P154: a rename to another shard ignores the file's hold")                          \
    X(hold_barrier_unheld,   "P154: a snapshot's barrier does not wait for holds")                               \
    X(hold_export_unheld,    "P162: a leased snapshot does not wait for holds")                                  \
    X(hold_freeze_unheld,    "P154: a shard's freeze does not wait for holds")                                   \
    X(hold_leader_only,      "P154: only the leader notes a hold")                                               \
    X(hold_notice_once,      "P154: a client does not repeat the notice that ends a hold")                       \
    X(retry_renumbered,      "B11: a retry goes out under a new sequence number")                                \
    X(refusal_is_final,      "B6: one refused copy means not done, whatever other copies are out")               \
    X(silence_is_not_done,   "B13: no answer in time means not done")

#ifdef RGKV_MUTANTS
enum mutant {
    MUTANT_none,
#define X(name, what) MUTANT_##name,
    RGKV_MUTANTS_ALL(X)
#undef X
    MUTANT_COUNT
};
extern enum mutant mutant_now;
#define MUTANT(name) (mutant_now == MUTANT_##name)
#else
#define MUTANT(name) 0
#endif

#endif
