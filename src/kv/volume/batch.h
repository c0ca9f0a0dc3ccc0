/* A batch: the changes of a volume's owner, as one request and one log entry (KV_VOLUME_BATCH).
 *
 * The key of the request is the number of the volume's directory (key_for_ino). Its data is a head and the changes. A
 * batch is executed only with the live token and the next number, and its changes run in order as ordinary operations.
 *
 * Each reply promises *room*: a number of bytes that the owner may still add. Changes within that promise are not
 * refused for a limit, even if the limit has been lowered. So an error in an ordinary batch means that the owner's
 * memory is wrong: the batch stops there, and the token ends. A *checked* batch has one change, whose caller waits for
 * the outcome. Its error changes nothing, and the token stays. The write-back of a mapping needs no promise and is
 * never checked: it may exceed a limit by OVERDRAFT_BYTES instead (V10).
 *
 * A batch that was executed, now or earlier, has used up its number (batch_was_executed). Any other reply means that
 * this attempt has changed nothing:
 *
 *     VERSION    an earlier batch is missing
 *     DISOWNED   the token is not the live one
 *     another    the leader did not log it, because of a full disk or of the credential
 *
 * The replies also hand out the inode numbers for new files, BATCH_NUMBERS at a time. */
#ifndef RGKV_KV_VOLUME_BATCH_H
#define RGKV_KV_VOLUME_BATCH_H

#include "kv/kv.h"
#include "kv/usage/margin.h"

#define BATCH_CHANGES_MAX 1024u            /* Bounds the time for which one batch holds a node's loop. */
#define CHANGE_DATA_BYTES_MAX (512u << 10) /* A longer write needs several changes. */
#define BATCH_ROOM_BYTES_MAX (256u << 20)  /* The largest promise. */
#define BATCH_NUMBERS 2048u
#define BATCH_HELD_FILES_MAX 131072u /* The most removed files that an owner may hold. A further one is FULL. */

/* A pipe or a socket is stored as a symlink whose setgid or setuid bit gives its type. Its real bits move to these. */
#define CHANGE_MODE_SPECIAL_SETGID 020000u
#define CHANGE_MODE_SPECIAL_SETUID 040000u

/* Each kind lists its fields. `now_ns` becomes the ctime of what changes, the mtime of written files and of directories
 * whose names change, and all times of a new file. "attrs" are the fields that `set` names; they are applied last.
 * Access control lists and capabilities follow each change as for ordinary requests (kv/rights.h). */
enum change_kind {
    CHANGE_CREATE = 1,   /* dir, name, ino, mode, uid, gid: an empty file. */
    CHANGE_MKDIR,        /* As CHANGE_CREATE: an empty directory. */
    CHANGE_SYMLINK,      /* As CHANGE_CREATE, and data: the target. The mode is 0777, but for a pipe or a socket. */
    CHANGE_TMPFILE,      /* dir, ino, mode, uid, gid: an empty file without a name, which the owner holds. */
    CHANGE_WRITE,        /* ino, offset, data, attrs. */
    CHANGE_TRUNCATE,     /* ino, offset (the new size), attrs. */
    CHANGE_ALLOCATE,     /* ino, offset, length, attrs. It needs CHANGE_PUNCHES, _GROWS or _RESERVES. */
    CHANGE_SETATTR,      /* ino, attrs. The store clears no setuid or setgid by itself. */
    CHANGE_XATTR_SET,    /* ino, name, data. */
    CHANGE_XATTR_REMOVE, /* ino, name. */
    CHANGE_LINK,         /* ino, dir, name. A held file is no longer held afterwards. */
    CHANGE_UNLINK,       /* dir, name. */
    CHANGE_RMDIR,        /* dir, name. */
    CHANGE_RENAME,       /* dir, name, to_dir, to_name. It replaces what is there. */
    CHANGE_EXCHANGE,     /* The same fields. */
    CHANGE_CLOSE,        /* ino: a writer has closed a regular file. Only watchers notice. */
    CHANGE_RELEASE,      /* ino: the owner no longer holds the file, so its data goes. */
    /* Since FORMAT_ROLLBACK: */
    CHANGE_MARK, /* ino: the volume's directory; data: its rollback_mark.h, or empty to clear that. No time changes. */
    /* ino, source, data (the source's key in the snapshot), length, attrs: the first `length` bytes of the source
     * replace the data of a file with a name, as with KV_CLONE. The batch must be checked. */
    CHANGE_CLONE,
    CHANGE_KIND_END,
};

enum change_flag {
    /* UNLINK, RENAME: the regular file `ino` loses its last name, and the owner holds it. It can still be changed, and
     * read with KV_NAMELESS, until CHANGE_RELEASE or the end of the ownership. */
    CHANGE_HOLDS = 1 << 0,
    CHANGE_PUNCHES = 1 << 1,     /* ALLOCATE: as KV_PUNCH. */
    CHANGE_GROWS = 1 << 2,       /* ALLOCATE: as KV_GROW. */
    CHANGE_ONLY_NEW = 1 << 3,    /* XATTR_SET: XATTR_CREATE. */
    CHANGE_ONLY_KNOWN = 1 << 4,  /* XATTR_SET: XATTR_REPLACE. */
    CHANGE_CLEARS_SGID = 1 << 5, /* XATTR_SET: as KV_CLEAR_SGID. The batch needs `acls`. */
    CHANGE_WRITES_BACK = 1 << 6, /* WRITE: the kernel's write-back of a mapping (FORMAT_RESERVES). */
    CHANGE_RESERVES = 1 << 7,    /* ALLOCATE: the range counts as allocated afterwards (V11; FORMAT_RESERVES). */
};

/* A regular file in a snapshot. */
struct change_source {
    uint64_t fs_snapshot;
    struct kv_clone file; /* Its number and version there. */
};

/* Bytes are borrowed. A field that the kind does not list is not encoded. */
struct change {
    enum change_kind kind;
    uint32_t flags;
    int64_t now_ns;
    uint64_t ino;
    uint64_t dir, to_dir; /* Inode numbers. */
    struct bytes name, to_name;
    uint64_t offset, length;
    struct bytes data;
    uint32_t set; /* KV_SET_… */
    uint32_t mode, uid, gid;
    int64_t atime_ns, mtime_ns;
    struct change_source source;
};

struct batch_head {
    uint64_t token;
    uint64_t number; /* It counts from 1 for each token. */
    bool checked;
    bool withdraws; /* The batch is empty, and tries to use up the number of a checked batch whose fate is unknown. */
};

struct batch_reader {
    struct batch_head head;
    struct reader changes;
};

/* ---- batch.c: bytes ---- */

#define BATCH_HEAD_BYTES 17u
#define CHANGE_HEAD_BYTES_MAX 600u /* The largest size of an encoded change without its data. */
void batch_head_put(struct buf *out, const struct batch_head *h);
void change_head_put(struct buf *out, const struct change *c); /* All but the bytes of `data`, which follow. */
void change_put(struct buf *out, const struct change *c);
/* False if the head is malformed. The result borrows from `data`. */
MUST_USE bool batch_open(struct bytes data, struct batch_reader *ret_b);
bool change_next(struct reader *r, struct change *ret_c);           /* False: at the end, or r->ok is false. */
bool batch_checked_change(struct bytes data, struct change *ret_c); /* False: it is no checked batch. */
uint64_t batch_volume(const struct kv_request *q);                  /* The volume's inode number, from the key; or 0. */
bool change_valid(const struct change *c);                          /* The checks that need no state. */
bool batch_request_valid(const struct kv_request *q); /* The same checks for the key, the head and all changes. */
bool batch_changes_setting(struct bytes data);        /* True if a change names a limit (usage_is_setting). */
enum format batch_format(struct bytes data);          /* The oldest format that has all its changes. */
bool change_creates(const struct change *c);          /* True if `ino` is a new number. */

/* ---- batch.c: room ---- */

/* The file `ino` before a WRITE, TRUNCATE or ALLOCATE. */
struct change_file {
    uint64_t size;
    bool sparse; /* The file may have holes: it had some, or was punched or grown other than by writing. */
};
/* An upper bound of what the change adds to the volume's usage (usage/names.h), in bytes. */
uint64_t change_charge(const struct change *c, struct change_file file);
bool change_needs_disk(const struct change *c); /* False: the change is allowed on a full disk, too. */
bool batch_needs_disk(struct bytes data);

struct batch_reply {
    uint64_t room_bytes;   /* The promised room below the limits of the volume and of the credential. */
    uint64_t disk_bytes;   /* The promised room on the group's disks. The leader adds it as the data, le64. */
    uint64_t numbers_from; /* The start of the newest range of inode numbers, which are used in ascending order. */
};
struct kv_attr batch_reply_attr(const struct batch_reply *r, uint64_t revision); /* Encodes all but `disk_bytes`. */
static inline bool batch_was_executed(const struct kv_reply *r) { return r->has_attr; }
struct batch_reply batch_reply_of(const struct kv_reply *r); /* Decodes the reply to an executed batch. */

/* ---- batch.c: inode numbers ---- */

/* The inode numbers that an owner may give to new files. The owner and the shard each keep this struct. */
struct batch_numbers {
    uint64_t next;                    /* Lower numbers are used or skipped. */
    uint64_t older_from, newest_from; /* The starts of two ranges of BATCH_NUMBERS numbers; 0: no range. */
};
uint64_t batch_numbers_next(const struct batch_numbers *n); /* The lowest free number; 0: none is left. */
bool batch_numbers_have(const struct batch_numbers *n, uint64_t ino);
bool batch_numbers_are_short(const struct batch_numbers *n);    /* Half of the newest range is gone. */
void batch_numbers_add(struct batch_numbers *n, uint64_t from); /* It ignores a range that is not new. */

/* ---- batch.c: the part of the owner's row that batches change ---- */

/* All zeros for a new token. */
struct batch_state {
    uint64_t number;       /* The number of the last batch that was executed. */
    uint32_t outcome;      /* The enum rgkv_err of that batch. */
    bool limit_changed;    /* The limit has changed since the last checked batch. Renewals report this. */
    uint64_t credit_bytes; /* What is left of the promised room. */
    struct batch_numbers numbers;
};
#define BATCH_STATE_BYTES 48u
void batch_state_put(struct buf *out, const struct batch_state *s);
struct batch_state batch_state_read(struct reader *r); /* Clears r->ok if it is malformed. */

/* The reply to a KV_VOLUME_RENEW. Its data is one byte if the limit has changed, and otherwise empty. */
struct kv_reply batch_renewal_reply(uint64_t token, const struct batch_state *s, uint64_t disk_bytes);
/* Gives the disk room that a renewal promises, in place of the last batch's (V13). False: the leader is too old. */
bool batch_renewal_disk_bytes(const struct kv_reply *r, uint64_t *ret_bytes);
/* Returns the last batch whose promised room may be gone, since the limit has changed. 0: the promises hold. */
static inline uint64_t batch_renewal_outdates(const struct kv_reply *r) { return r->data.len ? r->attr.size : 0; }

#endif
