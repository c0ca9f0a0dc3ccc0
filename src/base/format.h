/* Data formats, and the window of releases that work together.
 *
 * A cluster has a format, a number that only grows. The format decides what the nodes log, store and send.
 *
 * THE WINDOW. A release works together with the previous release only. That release's newest format is the
 * *floor*, FORMAT_FLOOR.
 *
 * At and above the floor, a cluster is upgraded node by node:
 *
 *     each node reports the newest format that it knows
 *         ──▶ when all of them know a newer one, the controller logs it (CTRL_FORMAT): ctrl_view()->format
 *             ──▶ each node writes it into its manifest, so that an older release refuses the data directory
 *             ──▶ the leader of each group logs it in its group (KV_FORMAT): kv_format()
 *
 * Until the controller has logged the new format, every node can go back to the previous release. `status` names the
 * nodes that delay the switch.
 *
 * Below the floor, a replica only replays and replicates its log, by the rules of each entry's own format. Every log
 * begins in FORMAT_FIRST, so new clusters and new groups take the same steps as the data of an old release (P153):
 *
 *     a node raises its manifest to the floor when it starts; in a cluster, the user must agree (rgkvd/datadir.h)
 *         ──▶ a leader logs the floor, and serves nobody until that entry is applied (node/core/floor.h)
 *
 * Programs that are older than the previous release are refused at their HELLO (net/handshake.c). Therefore no manifest
 * in use, no view, and no replica that serves has a format below the floor. Only the state machines, the rows, the
 * store and the manifest's reader may name the formats at or below the floor, and tests/source/check-floor.sh enforces
 * that. *Rows* that were written in an old format remain after the format is raised, so keep the code that recognises
 * such a row, or a field that such rows lack.
 *
 * How to add a format:
 *   1. Append a line to FORMATS, with the coming release and a few words for `status`, and raise the version
 *      (configure.ac, man/). A released format never changes.
 *   2. Check the format before anything new is written or decided: in src/kv `k->format >= FORMAT_X`, in src/ctrl
 *      `c->view.format >= FORMAT_X`. A replica's decisions may depend on that, but not on its release or its options.
 *   3. Give a new operation or flag of a request its format in kv_request_format (src/kv/request.c). A group without
 *      that format lets such a request wait. A client sends it only if its newest view has the format.
 *   4. Accept a new row of an arriving shard only if the group has its format (src/kv/move/row_check.c), because the
 *      other group may have switched first. The piece is then sent again.
 *   5. Send a new message or field to a node only if the view has the format, and to a client only in reply to
 *      something new, because mounts of the previous release stay connected after the switch.
 *   6. Test it. The replay hashes of the archives in tests/data, of test_kv_format1 and of test_ctrl_format1 must not
 *      change. rig_format() (tests/unit/kv_help.h) switches a machine.
 *
 * How to raise the floor, after a release:
 *   1. Record the archives of that release (tests/README.md).
 *   2. Set FORMAT_FLOOR to that release's last format.
 *   3. Run tests/source/check-floor.sh. Delete each condition that it names, and the branch for the older formats.
 *   4. Replace the scripts of tests/releases with those for the new previous release. */
#ifndef RGKV_BASE_FORMAT_H
#define RGKV_BASE_FORMAT_H

/* The name, the first release that has the format, and what is new, as people would call it. */
#define FORMATS(X)                                                                                                     \
    X(FIRST, "0.1.0", "")                                                                                              \
    X(GATE, "0.4.1", "data formats that change while the cluster runs")                                                \
    X(DIR_PREFIXES, "0.4.1", "renames of directories of any size; open files that follow renames")                     \
    X(LIMITS, "0.4.1", "any number of clients; a full node refuses to join more groups")                               \
    X(ROOT, "0.4.1", "listing the root group by group")                                                                \
    X(BOOT_EPOCHS, "0.4.1", "recognising a disk that was set back to an older copy")                                   \
    X(REDIRECTS, "0.4.1", "renames of top-level directories")                                                          \
    X(CLONES, "0.4.1", "copies of large files without their bytes; quicker changes within files")                      \
    X(PATH_LOOKUP, "0.4.1", "looking up whole paths at once")                                                          \
    X(OWNERS, "0.4.1", "a chown that clears setuid in the same step")                                                  \
    X(DELTAS, "0.4.1", "fewer and shorter messages in clusters with many shards")                                      \
    X(UNREAD, "0.4.1", "deleting overwritten data without reading it")                                                 \
    X(INODES, "0.8.0", "small inode numbers; files addressed by number; attributes of the root")                       \
    X(LOCKS, "0.8.0", "locks that hold across machines")                                                               \
    X(READ_LEASES, "0.8.0", "caches in mounts that are never stale")                                                   \
    X(REPORTS, "0.8.0", "progress of moves; naming machines that are slow or behind a firewall")                       \
    X(SNAPSHOTS, "0.8.0", "snapshots; verifying the replicas")                                                         \
    X(WATCHES, "0.8.0", "watches; files that expire or end with their mount; transactions")                            \
    X(RECOVERY, "0.12.0",                                                                                              \
      "complete recovery after a lost majority; recognising cloned machines; events for closed files")                 \
    X(LARGE, "0.12.0", "files of 16 TiB with holes; usage counters; keeping open files; recovery range by range")      \
    X(VOLUMES, "0.12.0", "volumes: directories that one mount owns")                                                   \
    X(MACHINES, "0.12.0", "tokens for new machines; spares and healing; host names, mounts and events in the status")  \
    X(APPLICATIONS, "0.12.0", "access control lists and file capabilities; the age of the last backup")                \
    X(RESERVES, "0.13.0", "reserves for volumes that are full; fallocate under a limit; private volumes")              \
    X(PAGES, "0.13.0", "reads of a volume from its owner's machine; overwritten pages that free their space")          \
    X(ROLLBACK, "0.13.0", "snapshots of one volume; rollbacks and clones; volumes that schedules leave out")           \
    X(HEALTH, "0.14.0", "sick machines that give way; damaged copies that repair themselves; one vote for a machine")  \
    X(RESTORES, "0.14.0", "rollbacks that always end; true sizes of held clones; schedules beside wrong clocks")       \
    X(GROWTH, "0.14.0", "machines that add room and speed; healing without a spare; moves that wait for room")         \
    X(DATA_PATH, "0.14.0", "followers that relay large writes; logs that reuse their files; local reads without TLS")  \
    X(EXTENTS, "0.14.0", "large files that are written to each disk once; volumes that read straight from the disk")   \
    X(BAD_DISKS, "0.15.0", "members that notice a shortened log; deleting damaged files; spares for failing disks")    \
    X(MENDING, "0.15.0", "mending single blocks; verifying in short steps; comparing copies by their checksums")       \
    X(UPKEEP, "0.15.0", "fast moves that outlive reboots; deletions that free space during a move")                    \
    X(SURVEY, "0.15.0", "finding closed ports; counting all bytes that volumes read; waiting for slower disks")        \
    X(MARGINS, "0.16.0", "buffered writes in place that are safe from limits and full disks")                          \
    X(GUIDED, "0.16.0", "comparing old copies with the survivor of a recovery")                                        \
    X(ABSENCES, "0.16.0", "locks and uploads that outlast an absence; exact block counts; unique file handles")        \
    X(LOCAL_FILES, "0.16.0", "shared directories that read from their own machine; holes that are not sent")           \
    X(HISTORIES, "0.17.0", "recoveries that never share an identity; restores and their rehearsals")                   \
    X(FIELDS, "0.17.0", "the protocol that the next release needs")                                                    \
    X(HOLDS, "0.17.0", "values that appear in one piece; new contents that are safe from limits and full disks")       \
    X(FOLLOWERS, "0.17.0", "open files that show the changes of other mounts; fencing without a gap")                  \
    X(KEYS, "0.17.0", "the commands get, del, export and import; small files that are read in batches")

enum format {
    FORMAT_NONE, /* not known yet */
#define X(name, release, what) FORMAT_##name,
    FORMATS(X)
#undef X
        FORMAT_END,
    FORMAT_NEWEST = FORMAT_END - 1,
    FORMAT_FLOOR = FORMAT_LOCAL_FILES, /* the format of the previous release */
};

/* The first release that has `format`, as a string. Messages name only releases that FORMATS lists. */
#define FORMAT_RELEASE(format) ((const char *const[]){FORMATS(FORMAT_RELEASE_ENTRY)}[format])
#define FORMAT_RELEASE_ENTRY(name, release, what) [FORMAT_##name] = (release),
/* The previous release, which is the oldest one whose programs work with ours. */
#define FLOOR_RELEASE FORMAT_RELEASE(FORMAT_FLOOR)
/* The arguments of printf that explain why a view below the floor is ignored. */
#define BELOW_FLOOR_SENTENCE                                                                                           \
    "the cluster's data format is older than release %s: upgrade its nodes as rgkv-upgrade(7) describes", FLOOR_RELEASE
/* The file in a node's data directory by which the user agrees to an upgrade from below the floor. */
#define UPGRADE_AGREED_NAME "upgrade-agreed"
/* The arguments of printf for a refusal. `subject` is like "snapshots need". */
#define FORMAT_NEEDED(subject, format)                                                                                 \
    subject " release %s on every node: .ctrl/status names the nodes to upgrade", FORMAT_RELEASE(format)

#endif
