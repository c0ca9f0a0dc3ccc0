/* The operations on a shard, with their properties and their functions. Other files read a column instead of listing
 * operations. A missing row or column is an error of the compiler. src/README.md says how to add an operation. */
#ifndef RGKV_KV_OPS_H
#define RGKV_KV_OPS_H

#include "base/base.h"
#include "base/format.h"

enum kv_op {
    KV_PUT = 1, /* `data` becomes the value. An existing file keeps its mode and owner. */
    KV_APPEND,  /* Adds `data` at the end; creates the file. */
    KV_PATCH,   /* Writes `ranges`, whose bytes follow each other in `data`. The file must exist. */
    KV_DELETE,  /* Removes a file or symlink. */
    KV_SETATTR, /* Changes the attributes in `set`. An empty key means the root (root.h). */
    KV_MKDIR,
    KV_RMDIR,
    KV_SYMLINK, /* `data` is the target. */
    /* Renames `key` to `key2` like rename(2); KV_CREATE_ONLY is RENAME_NOREPLACE. A file or symlink may go to another
     * shard, and so may a directory that gets a top-level name (cross/). Such a request is PENDING until a retry finds
     * its result. CONFLICT: the target is being renamed itself. */
    KV_RENAME,
    KV_EXCHANGE, /* RENAME_EXCHANGE, within a shard. */

    /* A multipart upload (P27) is invisible until a KV_PUT with KV_UPLOADED commits it. `key` is any of the shard. */
    KV_UPLOAD_OPEN,  /* The version in the reply is the id of the new upload. */
    KV_UPLOAD_WRITE, /* Like KV_PATCH, for `upload.id`. STALE: it is not open, or belongs to another client. */
    KV_UPLOAD_DROP,  /* Aborts `upload.id`, if it is open. */

    KV_XATTR_SET,    /* `xattr_name` gets the value `data`. KV_CREATE_ONLY: EXISTS; KV_MUST_EXIST: NO_DATA. */
    KV_XATTR_REMOVE, /* NO_DATA: the file has no attribute `xattr_name`. */

    /* Steps of a cross-shard rename (P6). They belong to `intent`, not to a session; so does KV_RELEASE. */
    KV_RENAME_TARGET, /* At the target: one range of the file in `target`. Without a range it aborts the rename. */
    KV_SETTLE,        /* At the source: the rename has ended with `intent.outcome`. */

    /* `key2` becomes another name of the file. EXISTS; NOT_PERMITTED: it is a directory; CROSS_SHARD: the names are in
     * different top-level directories. */
    KV_HARD_LINK,
    KV_NUMBERS, /* Reserves `n_numbers` inode numbers; the reply has the first. `key` is any of the shard. */
    /* At the shard of a top-level name: removes the redirect `intent.redirect`. At the shard that a redirect leads to:
     * see kv_redirect_dangles. */
    KV_RELEASE,

    /* Locks (FORMAT_LOCKS). Their data is in lock/protocol.h. Only a KV_LOCK that opens a claim has a key. */
    /* The reply has the claim's status. Opening: NOT_FOUND if the file is gone and nobody claims it; NO_LOCKS;
     * STALE if the file is in the root and the update's epoch is barred. */
    KV_LOCK,
    /* Deletes the client's own session with its claims, if it exists. With token 0 it is MOVING while an earlier rename
     * of the client from this shard to another is open. */
    KV_LOCK_CLOSE,
    KV_LOCK_END, /* An operator ends all sessions of a client in the shard; the token is 0. */
    /* Steps of a leader, which belong to no client's session. Each may be repeated. */
    KV_LOCK_EXPIRE, /* Ends a session. One in the root is lost from now on, but keeps its holdings until … */
    KV_LOCK_BARRED, /* … all shards have barred its epoch. */
    KV_LOCK_BAR,    /* At each shard: bars an epoch (lock/fence.h). */

    /* A step of a leader, without a key: removes the file `ino` if its lifetime is over (lifetime.h). */
    KV_EXPIRE,

    /* Transactions (FORMAT_WATCHES). All their fields are in `data`. */
    KV_TXN,      /* txn/txn.h. With lines in several shards it is PENDING until it is decided. */
    KV_TXN_STEP, /* A step of two-phase commit (txn/steps.h). It comes from a leader, and belongs to no session. */

    KV_WATCH, /* Makes the shard keep a history of its changes (watch/protocol.h; FORMAT_WATCHES). */

    KV_STAT = 32,
    /* Attributes, and the bytes [offset, offset + length) or a symlink's target. With KV_IF_VERSION it reads that
     * version or is STALE; if the value has only grown since, the bytes may go beyond that version's end. */
    KV_GET,
    KV_LIST, /* Children of `key` after `list_after`. An empty key lists this shard's part of the root. */
    /* Returns only the shard's logged time: a client's first request (P5). Since FORMAT_HEALTH `data` may hold logged
     * times of the group, le64 each. The reply then holds only one le64 for each of these times: the disk space that
     * the deletions after that time will free. */
    KV_TIME,
    KV_XATTR_GET,   /* The value of `xattr_name`, or NO_DATA. */
    KV_XATTR_LIST,  /* The names in byte order, each with its NUL. */
    KV_LOCK_RENEW,  /* Renews the client's lease with the group of `shard`. */
    KV_LOCK_LIST,   /* For operators: the locks in the shards of that group. */
    KV_CACHE_RENEW, /* Renews the client's read leases in that group (cache/read_lease.h; FORMAT_READ_LEASES). */
    KV_OWNER_RENEW, /* Renews the client's owner sessions in that group (lifetime.h). */
    KV_WATCH_POLL,  /* The next events of that history. It has no key. */
    KV_WATCH_JOIN,  /* As KV_WATCH, for a shard that has a history. NO_DATA: it has none. */

    /* Pins (pin/protocol.h; FORMAT_LARGE). */
    /* Needs KV_NAMELESS. Pins the file `ino`, or with KV_IF_VERSION that version; the size in the reply is the shard.
     * EXISTS: the file has a name, or that is its version. NOT_FOUND, STALE: it is too late. FULL. */
    KV_PIN,
    KV_UNPIN,     /* Ends the client's pin that `data` names, if it exists. */
    KV_PIN_RENEW, /* NOT_FOUND: the client has no pin session in the shard. */
    KV_PIN_POLL,  /* A read for the whole group of `shard`. */
    KV_TMPFILE,   /* Makes an empty, removed file. `key` is any name in its directory, which is not the root. */

    /* Volumes (FORMAT_VOLUMES). volume/protocol.h has their fields and errors. */
    KV_VOLUME_TAKE,
    KV_VOLUME_RELEASE,
    KV_VOLUME_END,
    KV_VOLUME_BATCH, /* The owner's changes, in `data` (volume/batch.h). */
    KV_VOLUME_RENEW,
    KV_VOLUME_STAT,
    KV_VOLUME_LIST,
    KV_VOLUME_TAKE_ANY, /* FORMAT_ROLLBACK */

    KV_DAMAGE_LIST, /* A page of the search for the files that have lost rows (damage/protocol.h). It has no key. */
    KV_HOLD_NOTICE, /* Ends holds of the client in the group of `shard` (hold.h; FORMAT_HOLDS). It has no key. */

    /* Reads of a whole tree (scan/protocol.h; FORMAT_KEYS). */
    KV_SCAN,
    KV_SNAPSHOT_LEASE,

    KV_OP_END, /* The numbers are sent and logged, so a new operation of any kind comes right before this. */
};

enum kv_effect {
    KV_DOES_EDIT,   /* A change that adds and removes no name, or leaves that to its lines or its rename. */
    KV_DOES_WRITE,  /* It creates the file `key` if that is missing. */
    KV_DOES_CREATE, /* It adds the name `key`. */
    KV_DOES_LINK,   /* It adds the name `key2`. */
    KV_DOES_REMOVE, /* It removes a name. */
    KV_DOES_MOVE,   /* It removes the name `key`, and adds or replaces `key2`. */
    KV_DOES_SWAP,   /* Both names get the other's file. */
    KV_DOES_READ,   /* It is never logged. Only reads come from here on. */
    KV_DOES_RENEW,  /* A read that renews a lease, or ends holds, in the leader's memory. */
};

enum kv_subject {
    KV_ON_GROUP,  /* The group's time, read leases, holds or lost rows. */
    KV_ON_FILE,   /* Files and names, as mounts cache them and snapshots keep them. */
    KV_ON_UPLOAD, /* Uploads and inode numbers that no file has yet. No rename or transaction delays these. */
    KV_ON_CROSS,  /* A cross-shard rename. The request is numbered by its `intent`. */
    KV_ON_LOCK,   /* Lock sessions and owner sessions. */
    KV_ON_WATCH,
    KV_ON_PIN,
    KV_ON_TXN, /* The keys are in the lines in `data`. Each line counts as its own operation. */
    KV_ON_VOLUME,
    KV_ON_TREE, /* All files below a key. Nothing caches them. */
};

/* The permitted senders (auth/access.c). An admin credential may send all but the first two, which are "steps". */
enum kv_sender {
    KV_BY_LEADER,   /* Nobody: the group's own leader proposes it. */
    KV_BY_PEER,     /* A node. */
    KV_BY_ANYONE,   /* Any credential. */
    KV_BY_READER,   /* A credential whose directory has the key. */
    KV_BY_WRITER,   /* The same with the right to write. */
    KV_BY_PARENT,   /* The same for the parents of the keys, so not for the credential's directory itself. */
    KV_BY_HOLDER,   /* A client for its own locks and leases. */
    KV_BY_OBSERVER, /* A credential whose directory's number can confine the reply. */
    KV_BY_OPERATOR, /* A credential that may write everywhere. */
    KV_BY_LINES,    /* A credential that may send each line. */
};

enum kv_keys { KV_KEYS_NONE, KV_KEYS_MAY /* `key` may be empty. */, KV_KEYS_ONE, KV_KEYS_TWO };

/* Whether the request may have KV_IF_INO. The value is the format that brought that. */
enum kv_ino_use {
    KV_INO_NO = FORMAT_NONE,
    KV_INO_ANY = FORMAT_FIRST,
    KV_INO_HINT = FORMAT_DIR_PREFIXES, /* The request may fall back on its key. */
    KV_INO_ONLY = FORMAT_INODES,       /* Only as kv_by_number. */
};

/* What a credential's quota is charged (auth/quota.h). */
enum kv_quota {
    KV_QUOTA_NONE,
    KV_QUOTA_ADDS,  /* A name and the data. */
    KV_QUOTA_PUTS,  /* The same, and the old value goes. */
    KV_QUOTA_PATCH, /* The size up to the end of the ranges. */
    KV_QUOTA_FREES, /* Nothing, and a file may go. */
};

struct kv_op_info {
    enum format format; /* The oldest format that has the operation. */
    enum kv_effect effect;
    enum kv_subject subject;
    enum kv_sender sender;
    enum kv_keys keys;
    enum kv_ino_use ino;
    enum kv_quota quota;
    bool disk;   /* It may need disk space, so a full disk refuses it. */
    bool fence;  /* A mount adds its fence (lock/fence.h). Attributes stay readable after a lost lock, for `ls -l`. */
    bool urgent; /* A lease depends on it (client/urgent.h). */
    bool load;   /* It counts as a read or a write in the cluster's traffic (ctrl/traffic.h). */
};
enum { KV_OP_NO, KV_OP_YES };

/* clang-format off */
/*    op             name            format        effect  subject sender    keys  ino   quota  disk fence urgent load
 */
#define KV_OPS(X)                                                                                                      \
    X(PUT,           "put",          FIRST,        WRITE,  FILE,   WRITER,   ONE,  ONLY, PUTS,  YES, YES,  NO,    YES) \
    X(APPEND,        "append",       FIRST,        WRITE,  FILE,   WRITER,   ONE,  HINT, ADDS,  YES, YES,  NO,    YES) \
    X(PATCH,         "patch",        FIRST,        EDIT,   FILE,   WRITER,   ONE,  ANY,  PATCH, YES, YES,  NO,    YES) \
    X(DELETE,        "delete",       FIRST,        REMOVE, FILE,   PARENT,   ONE,  NO,   FREES, NO,  YES,  NO,    YES) \
    X(SETATTR,       "setattr",      FIRST,        EDIT,   FILE,   WRITER,   ONE,  ANY,  NONE,  NO,  YES,  NO,    YES) \
    X(MKDIR,         "mkdir",        FIRST,        CREATE, FILE,   PARENT,   ONE,  NO,   ADDS,  YES, YES,  NO,    YES) \
    X(RMDIR,         "rmdir",        FIRST,        REMOVE, FILE,   PARENT,   ONE,  NO,   FREES, NO,  YES,  NO,    YES) \
    X(SYMLINK,       "symlink",      FIRST,        CREATE, FILE,   PARENT,   ONE,  NO,   ADDS,  YES, YES,  NO,    YES) \
    X(RENAME,        "rename",       FIRST,        MOVE,   FILE,   PARENT,   TWO,  NO,   FREES, NO,  YES,  NO,    YES) \
    X(EXCHANGE,      "exchange",     FIRST,        SWAP,   FILE,   PARENT,   TWO,  NO,   FREES, NO,  YES,  NO,    YES) \
    X(UPLOAD_OPEN,   "stage_open",   FIRST,        EDIT,   UPLOAD, WRITER,   ONE,  ONLY, NONE,  YES, YES,  NO,    YES) \
    X(UPLOAD_WRITE,  "stage_write",  FIRST,        EDIT,   UPLOAD, WRITER,   ONE,  ONLY, PATCH, YES, YES,  NO,    YES) \
    X(UPLOAD_DROP,   "stage_drop",   FIRST,        EDIT,   UPLOAD, WRITER,   ONE,  ONLY, NONE,  NO,  NO,   NO,    YES) \
    X(XATTR_SET,     "xattr_set",    FIRST,        EDIT,   FILE,   WRITER,   ONE,  ANY,  NONE,  YES, YES,  NO,    YES) \
    X(XATTR_REMOVE,  "xattr_remove", FIRST,        EDIT,   FILE,   WRITER,   ONE,  ANY,  NONE,  NO,  YES,  NO,    YES) \
    X(RENAME_TARGET, NULL,           FIRST,        EDIT,   CROSS,  PEER,     ONE,  NO,   NONE,  YES, NO,   NO,    YES) \
    X(SETTLE,        NULL,           FIRST,        EDIT,   CROSS,  LEADER,   ONE,  NO,   NONE,  NO,  NO,   NO,    YES) \
    X(HARD_LINK,     "hard_link",    DIR_PREFIXES, LINK,   FILE,   PARENT,   TWO,  ONLY, ADDS,  NO,  YES,  NO,    YES) \
    X(NUMBERS,       "numbers",      DIR_PREFIXES, EDIT,   UPLOAD, WRITER,   ONE,  NO,   NONE,  NO,  YES,  NO,    YES) \
    X(RELEASE,       NULL,           REDIRECTS,    EDIT,   CROSS,  PEER,     ONE,  NO,   NONE,  NO,  NO,   NO,    YES) \
    X(LOCK,          "lock",         LOCKS,        EDIT,   LOCK,   HOLDER,   MAY,  ONLY, NONE,  NO,  NO,   YES,   YES) \
    X(LOCK_CLOSE,    "lock_close",   LOCKS,        EDIT,   LOCK,   HOLDER,   NONE, NO,   NONE,  NO,  NO,   YES,   YES) \
    X(LOCK_END,      "lock_end",     LOCKS,        EDIT,   LOCK,   OPERATOR, NONE, NO,   NONE,  NO,  NO,   NO,    YES) \
    X(LOCK_EXPIRE,   NULL,           LOCKS,        EDIT,   LOCK,   LEADER,   NONE, NO,   NONE,  NO,  NO,   NO,    YES) \
    X(LOCK_BARRED,   NULL,           LOCKS,        EDIT,   LOCK,   LEADER,   NONE, NO,   NONE,  NO,  NO,   NO,    YES) \
    X(LOCK_BAR,      NULL,           LOCKS,        EDIT,   LOCK,   PEER,     NONE, NO,   NONE,  NO,  NO,   NO,    YES) \
    X(EXPIRE,        NULL,           WATCHES,      REMOVE, FILE,   LEADER,   NONE, ANY,  NONE,  NO,  NO,   NO,    YES) \
    X(TXN,           "txn",          WATCHES,      EDIT,   TXN,    LINES,    NONE, NO,   NONE,  YES, YES,  NO,    YES) \
    X(TXN_STEP,      NULL,           WATCHES,      EDIT,   TXN,    PEER,     NONE, NO,   NONE,  YES, NO,   NO,    NO)  \
    X(WATCH,         "watch",        WATCHES,      EDIT,   WATCH,  OBSERVER, MAY,  ONLY, NONE,  NO,  YES,  NO,    NO)  \
    X(PIN,           "pin",          LARGE,        EDIT,   PIN,    HOLDER,   ONE,  ONLY, NONE,  NO,  NO,   NO,    YES) \
    X(UNPIN,         "unpin",        LARGE,        EDIT,   PIN,    HOLDER,   NONE, NO,   NONE,  NO,  NO,   NO,    YES) \
    X(PIN_RENEW,     "pin_renew",    LARGE,        EDIT,   PIN,    HOLDER,   NONE, NO,   NONE,  NO,  NO,   NO,    NO)  \
    X(PIN_POLL,      "pin_poll",     LARGE,        READ,   PIN,    HOLDER,   NONE, NO,   NONE,  NO,  NO,   NO,    NO)  \
    X(TMPFILE,       "tmpfile",      LARGE,        EDIT,   UPLOAD, PARENT,   ONE,  NO,   ADDS,  YES, YES,  NO,    YES) \
    X(STAT,          "stat",         FIRST,        READ,   FILE,   READER,   ONE,  HINT, NONE,  NO,  NO,   NO,    YES) \
    X(GET,           "get",          FIRST,        READ,   FILE,   READER,   ONE,  ANY,  NONE,  NO,  YES,  NO,    YES) \
    X(LIST,          "list",         FIRST,        READ,   FILE,   READER,   MAY,  NO,   NONE,  NO,  NO,   NO,    YES) \
    X(TIME,          "time",         FIRST,        READ,   GROUP,  ANYONE,   NONE, NO,   NONE,  NO,  NO,   NO,    NO)  \
    X(XATTR_GET,     "xattr_get",    FIRST,        READ,   FILE,   READER,   ONE,  ANY,  NONE,  NO,  NO,   NO,    YES) \
    X(XATTR_LIST,    "xattr_list",   FIRST,        READ,   FILE,   READER,   ONE,  ANY,  NONE,  NO,  NO,   NO,    YES) \
    X(LOCK_RENEW,    "lock_renew",   LOCKS,        RENEW,  LOCK,   HOLDER,   NONE, NO,   NONE,  NO,  NO,   YES,   NO)  \
    X(LOCK_LIST,     "lock_list",    LOCKS,        READ,   LOCK,   OBSERVER, NONE, NO,   NONE,  NO,  NO,   NO,    YES) \
    X(CACHE_RENEW,   "cache_renew",  READ_LEASES,  RENEW,  GROUP,  HOLDER,   NONE, NO,   NONE,  NO,  NO,   YES,   NO)  \
    X(OWNER_RENEW,   "owner_renew",  WATCHES,      RENEW,  LOCK,   HOLDER,   NONE, NO,   NONE,  NO,  NO,   YES,   NO)  \
    X(WATCH_POLL,    "watch_poll",   WATCHES,      READ,   WATCH,  OBSERVER, NONE, NO,   NONE,  NO,  NO,   NO,    NO)  \
    X(WATCH_JOIN,    "watch_join",   WATCHES,      READ,   WATCH,  OBSERVER, MAY,  ONLY, NONE,  NO,  NO,   NO,    NO)  \
    X(DAMAGE_LIST,   "damage_list",  MENDING,      READ,   GROUP,  READER,   NONE, NO,   NONE,  NO,  NO,   NO,    NO)  \
    X(HOLD_NOTICE,   "hold_notice",  HOLDS,        RENEW,  GROUP,  HOLDER,   NONE, NO,   NONE,  NO,  NO,   YES,   NO)  \
    X(SCAN,          "scan",         KEYS,         READ,   TREE,   READER,   MAY,  NO,   NONE,  NO,  YES,  NO,    YES) \
    X(SNAPSHOT_LEASE, "snapshot_lease", KEYS,      EDIT,   WATCH,  OBSERVER, NONE, NO,   NONE,  NO,  NO,   NO,    NO)  \
    X(VOLUME_TAKE,    "volume_take",    VOLUMES,   EDIT,   VOLUME, WRITER,   ONE,  NO,   NONE,  NO,  NO,   NO,    YES) \
    X(VOLUME_RELEASE, "volume_release", VOLUMES,   EDIT,   VOLUME, WRITER,   ONE,  NO,   NONE,  NO,  NO,   NO,    YES) \
    X(VOLUME_END,     "volume_end",     VOLUMES,   EDIT,   VOLUME, OPERATOR, ONE,  NO,   NONE,  NO,  NO,   NO,    YES) \
    X(VOLUME_BATCH,   "volume_batch",   VOLUMES,   EDIT,   VOLUME, WRITER,   ONE,  NO,   NONE,  YES, NO,   NO,    YES) \
    X(VOLUME_RENEW,   "volume_renew",   VOLUMES,   RENEW,  VOLUME, HOLDER,   NONE, NO,   NONE,  NO,  NO,   YES,   NO)  \
    X(VOLUME_STAT,    "volume_stat",    VOLUMES,   READ,   VOLUME, READER,   ONE,  NO,   NONE,  NO,  NO,   NO,    YES) \
    X(VOLUME_LIST,    "volume_list",    VOLUMES,   READ,   VOLUME, READER,   NONE, NO,   NONE,  NO,  NO,   NO,    YES) \
    X(VOLUME_TAKE_ANY, "volume_take_any", ROLLBACK, EDIT,  VOLUME, WRITER,   ONE,  NO,   NONE,  NO,  NO,   NO,    YES)

/* Each operation is in one of the next three lists. The check (request.c) needs no state. The probe (cold.c) reads the
 * rows that the work will need. `done_above`: kv.c or the node does the work, which needs more than fs/ knows.
 *
 * A client's change is executed by fs/op.c, at most once, and after guard_change. */
/*    op            check              work         probe */
#define KV_CHANGE_FUNCTIONS(X)                                    \
    X(PUT,          put_check,         op_write,    probe_upload) \
    X(APPEND,       no_check,          op_write,    probe_append) \
    X(PATCH,        ranges_check,      op_write,    probe_patch)  \
    X(DELETE,       no_check,          op_delete,   probe_file)   \
    X(SETATTR,      no_check,          op_setattr,  probe_file)   \
    X(MKDIR,        no_check,          op_mkdir,    probe_file)   \
    X(RMDIR,        no_check,          op_rmdir,    probe_rmdir)  \
    X(SYMLINK,      symlink_check,     op_symlink,  probe_file)   \
    X(RENAME,       no_check,          op_rename,   probe_file)   \
    X(EXCHANGE,     no_check,          op_exchange, probe_file)   \
    X(UPLOAD_OPEN,  no_check,          op_upload,   probe_file)   \
    X(UPLOAD_WRITE, ranges_check,      op_upload,   probe_upload) \
    X(UPLOAD_DROP,  no_check,          op_upload,   probe_upload) \
    X(XATTR_SET,    xattr_check,       op_xattr,    probe_xattr)  \
    X(XATTR_REMOVE, xattr_check,       op_xattr,    probe_xattr)  \
    X(HARD_LINK,    no_check,          op_link,     probe_link)   \
    X(NUMBERS,      no_check,          op_numbers,  probe_file)   \
    X(PIN,          pin_check,         done_above,  probe_pin)    \
    X(UNPIN,        pin_check,         done_above,  probe_pin)    \
    X(PIN_RENEW,    pin_check,         done_above,  no_probe)     \
    X(TMPFILE,      no_check,          done_above,  probe_pin)    \
    X(LOCK,         lock_check,        done_above,  probe_lock)   \
    X(LOCK_CLOSE,   session_check,     done_above,  probe_file)   \
    X(LOCK_END,     session_check,     done_above,  probe_file)   \
    X(TXN,          txn_request_check, done_above,  probe_txn)    \
    X(WATCH,        watch_check,       op_watch,    probe_file)   \
    X(SNAPSHOT_LEASE, no_check,        done_above,  probe_file)   \
    X(VOLUME_TAKE,    volume_take_check, done_above, probe_volume_take) \
    X(VOLUME_TAKE_ANY, volume_take_check, done_above, probe_volume_take) \
    X(VOLUME_RELEASE, no_check,          done_above, probe_file)  \
    X(VOLUME_END,     no_check,          done_above, probe_file)  \
    X(VOLUME_BATCH,   batch_check,       done_above, probe_batch)

/* A step is applied by kv.c, and may be repeated. If it changes a file, it calls guard_change. */
/*    op             check                work              probe */
#define KV_STEP_FUNCTIONS(X)                                                     \
    X(RENAME_TARGET, rename_target_check, rename_target,    probe_rename_target) \
    X(SETTLE,        no_check,            intent_settle,    no_probe)            \
    X(RELEASE,       no_check,            redirect_release, no_probe)            \
    X(LOCK_EXPIRE,   session_check,       lock_end_lease,   no_probe)            \
    X(LOCK_BARRED,   session_check,       lock_end_lease,   no_probe)            \
    X(LOCK_BAR,      session_check,       lock_end_lease,   probe_bar)           \
    X(EXPIRE,        expire_check,        expire_apply,     probe_expire)        \
    X(TXN_STEP,      txn_request_check,   txn_step_apply,   probe_txn)

/* A read is executed by fs/read.c. Its probe is a dry run. */
/*    op           check                work */
#define KV_READ_FUNCTIONS(X)                             \
    X(STAT,        no_check,            read_stat)       \
    X(GET,         no_check,            read_get)        \
    X(LIST,        list_check,          read_list)       \
    X(TIME,        no_check,            read_times)      \
    X(XATTR_GET,   xattr_check,         read_xattr)      \
    X(XATTR_LIST,  no_check,            read_xattr)      \
    X(LOCK_RENEW,  session_check,       done_above)      \
    X(LOCK_LIST,   session_check,       done_above)      \
    X(CACHE_RENEW, cache_renewal_check, done_above)      \
    X(OWNER_RENEW, session_check,       done_above)      \
    X(PIN_POLL,    pin_check,           read_pin_poll)   \
    X(WATCH_POLL,  poll_check,          done_above)      \
    X(WATCH_JOIN,  watch_check,         read_watch_join) \
    X(DAMAGE_LIST, damage_list_check,   done_above)      \
    X(HOLD_NOTICE, hold_notice_check,   done_above)      \
    X(SCAN,        no_check,            done_above)      \
    X(VOLUME_RENEW, session_check,      done_above)      \
    X(VOLUME_STAT, no_check,            done_above)      \
    X(VOLUME_LIST, volume_list_check,   done_above)

/* An unknown operation has a row of zeros, which nobody may send. */
static inline const struct kv_op_info *kv_op_info(enum kv_op op)
{
#define X(op, name, format, effect, subject, sender, keys, ino, quota, disk, fence, urgent, load)                      \
    [KV_##op] = {FORMAT_##format, KV_DOES_##effect, KV_ON_##subject, KV_BY_##sender, KV_KEYS_##keys, KV_INO_##ino,     \
                 KV_QUOTA_##quota, KV_OP_##disk, KV_OP_##fence, KV_OP_##urgent, KV_OP_##load},
    static const struct kv_op_info rows[KV_OP_END] = {KV_OPS(X)};
#undef X
    return &rows[(uint32_t)op < KV_OP_END ? op : 0];
}
/* clang-format on */

static inline bool kv_op_known(uint32_t op) { return kv_op_info((enum kv_op)op)->format != FORMAT_NONE; }
static inline bool kv_op_does(enum kv_op op, enum kv_effect effect) { return kv_op_info(op)->effect == effect; }
static inline bool kv_op_is_on(enum kv_op op, enum kv_subject subject) { return kv_op_info(op)->subject == subject; }
static inline bool kv_op_reads(enum kv_op op) { return kv_op_does(op, KV_DOES_READ) || kv_op_does(op, KV_DOES_RENEW); }
static inline bool kv_op_renames(enum kv_op op) { return kv_op_does(op, KV_DOES_MOVE) || kv_op_does(op, KV_DOES_SWAP); }
static inline bool kv_op_is_step(enum kv_op op) { return kv_op_known(op) && kv_op_info(op)->sender <= KV_BY_PEER; }
static inline bool kv_op_between_shards(enum kv_op op) { return kv_op_is_on(op, KV_ON_CROSS); }
static inline bool kv_op_is_lock(enum kv_op op) { return kv_op_is_on(op, KV_ON_LOCK); }
static inline bool kv_op_is_pin(enum kv_op op) { return kv_op_is_on(op, KV_ON_PIN); }
static inline bool kv_op_is_volume(enum kv_op op) { return kv_op_is_on(op, KV_ON_VOLUME); }
static inline bool kv_op_takes_volume(enum kv_op op) { return op == KV_VOLUME_TAKE || op == KV_VOLUME_TAKE_ANY; }
static inline bool kv_op_is_watch(enum kv_op op) { return kv_op_is_on(op, KV_ON_WATCH); }

#endif
