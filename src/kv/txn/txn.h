/* A transaction as clients, nodes and rows have it (FORMAT_WATCHES): the data of a KV_TXN, and its result.
 *
 * Conditions see the state before the transaction. Changes are executed in order, each with its own revision. Two lines
 * may not change the same name or inode (REPEATED), with these exceptions:
 *
 *   - A name that an earlier line has removed or renamed away is free again.
 *   - Extended attributes may be set on a file that another line creates or writes, and several on one file.
 *   - A path may lead through a directory that an earlier line makes, if both lines spell it alike.
 *
 * Of its request a KV_TXN uses the session, `now_ns`, `within` and `fence`. The fence must cover the shards of all
 * lines, and `lease` must be empty. `key` is ignored. The request goes to the shard of any line, which coordinates the
 * others (steps.h). Transactions collide least if that is always the lowest shard. */
#ifndef RGKV_KV_TXN_TXN_H
#define RGKV_KV_TXN_TXN_H

#include "kv/kv.h"

#define TXN_LINES_MAX 256u
#define TXN_GROUPS_MAX 256u
#define TXN_BYTES_MAX (DATA_BYTES_MAX - 64u) /* Encoded. The rest is for the head of a step. */
#define TXN_LINE_HEAD_BYTES 25u              /* An encoded line has these, its keys and its data. */

enum txn_verb {
    TXN_IF_VERSION = 1, /* The file or directory has `version`; 0: it is absent. */
    TXN_IF_ABSENT,
    TXN_IF_EXISTS,
    TXN_IF_VALUE, /* A regular file has exactly the bytes `data`. */
    TXN_PUT,
    TXN_APPEND,
    TXN_REMOVE, /* IS_DIR for a directory. */
    TXN_MKDIR,
    TXN_SET_XATTR, /* `xattr_name` gets the value `data`. */
    TXN_RENAME,    /* To `key2`. IS_DIR for a directory; CROSS_SHARD if the names are in different shards. */
    TXN_IF_ETAG,   /* `data` is the txn_etag of the file or directory. */
};
static inline bool txn_verb_changes(enum txn_verb verb) { return verb >= TXN_PUT && verb <= TXN_RENAME; }

/* A version counts the changes of one shard, so a file in another shard may have the same. An etag is a text that also
 * has the inode number. The result borrows from `room`. */
#define TXN_ETAG_BYTES_MAX 40u
struct bytes txn_etag(const struct kv_attr *a, char room[static TXN_ETAG_BYTES_MAX]);
bool txn_etag_valid(struct bytes text);

/* Bytes are borrowed. A key is a path, or a directory's number and a path below it (rows/key.h). */
struct txn_line {
    enum txn_verb verb;
    uint32_t number; /* The line's number in the user's text, for the result. Not 0. */
    uint32_t shard;  /* Of `key`: kv_key_shard, or the shard that an ELSEWHERE has named. */
    bool names_dir;  /* The path ended with a slash, so anything but a directory is NOT_DIR. */
    union {
        uint64_t version;    /* TXN_IF_VERSION */
        uint64_t file_token; /* All other verbs: as in a fence (lock/fence.h), for the file at `key`. */
    };
    struct bytes key;
    union {
        struct bytes key2, xattr_name;
    };
    struct bytes data;
};

enum txn_power {
    TXN_DAC_OVERRIDE = 1 << 0,
    TXN_DAC_READ_SEARCH = 1 << 1,
    TXN_FOWNER = 1 << 2,
};

/* The process that runs the transaction. A shard checks modes for it as the kernel does for an ordinary call (DENIED,
 * or NOT_PERMITTED in a sticky directory). New files belong to it; they get 0666 or 0777 without the umask. */
struct txn_caller {
    uint32_t uid, gid, umask;
    bool checks_modes; /* False for root, and where the kernel checks no modes. */
    uint8_t powers;    /* The capabilities that relax those checks: enum txn_power. */
    /* The number of leading names of each path that lead to the mount's directory. The directories above that one need
     * no permission. It does not count for a key that begins with a number. */
    uint32_t mount_depth;
    uint32_t root_mode, root_uid, root_gid; /* The store's root as the mount shows it, because one shard has these. */
    struct bytes groups;                    /* Supplementary groups, a le32 each. Borrowed. */
    /* The mount does not know those groups, so a right needs both the group's bit and that of others. Shards ignore
     * this before FORMAT_RECOVERY. */
    bool groups_unknown;
};
uint32_t txn_path_depth(struct bytes path); /* The `mount_depth` of a mount of this directory. */

struct txn {
    struct txn_caller caller;
    struct bytes lines; /* Encoded, borrowed. */
};

/* A transaction is its caller, followed by its lines. Keys and names must not be longer than KEY_BYTES_MAX. */
void txn_caller_put(struct buf *out, const struct txn_caller *c);
MUST_USE bool txn_caller_read(struct reader *r, struct txn_caller *ret_c); /* False: malformed. */
void txn_line_put(struct buf *out, const struct txn_line *l);
/* False: malformed, without a line, or beyond the limits. The lines of a parsed transaction pass txn_line_check, and
 * their shards are not checked. */
MUST_USE bool txn_parse(struct bytes in, struct txn *ret_t);
struct txn txn_of(struct bytes valid);                           /* Of bytes that txn_parse has accepted. */
bool txn_next(struct bytes *lines, struct txn_line *ret_l);      /* Takes the first line. False: none is left. */
MUST_USE enum rgkv_err txn_line_check(const struct txn_line *l); /* OK, INVALID, NAME_TOO_LONG, RANGE */
/* The ordinary request that a line stands for, with the session of `txn`. A condition is a KV_STAT or a KV_GET. */
struct kv_request txn_line_request(const struct kv_request *txn, const struct txn_line *l);
bool txn_grows(struct bytes txn); /* A line needs disk space. */

/* Every error means that nothing was changed, unless it says that the outcome is unknown. Besides the errors of the
 * ordinary calls:
 *
 *   CONDITION   The condition in `line` does not hold.
 *   CONFLICT    A rename would take a locked file out of its top-level directory.
 *   REPEATED    An earlier line changes the same name or inode.
 *   ABORTED     The transaction met another one or an open rename, or a shard did not reply in time.
 *   ELSEWHERE   The top-level name of the key in `line` is in `shard`.
 *
 * A condition that does not hold is reported rather than a failed change, wherever the two lines are.
 * After the last two the client sends it again as a new request; after ABORTED it first waits for a random time.
 * PENDING is no result: the same request is sent again. */
struct txn_result {
    enum rgkv_err err;
    uint32_t line;  /* Its `number`; 0 if no single line is the reason. */
    uint32_t shard; /* ELSEWHERE */
};
/* A result travels in the part of a reply that a session records. */
struct txn_result txn_result_of(const struct kv_reply *r);
void txn_result_reply(const struct txn_result *result, struct kv_reply *r); /* Sets `err`, `attr` and `has_attr`. */

/* A node's gate refuses a request without a reply. That message has had a fixed shape since release 0.1.0, so the line
 * travels at the beginning of its text. The first function writes that, and returns its length; line 0 writes nothing.
 * The second removes it from `*text`, and returns the line or 0. */
size_t txn_refusal_put_line(uint32_t line, char *text, size_t size);
uint32_t txn_refusal_take_line(const char **text);

#endif
