/* A volume as its owner sees it (V5 to V9 in RULES.md): the one interface for the mount and the simulator. Pure.
 *
 *     volume_call ──▶ checked against memory ──▶ applied ──▶ its result, at once
 *                       │ a name is missing         └──▶ queue.h ──▶ the store
 *                       ▼
 *                     loaded from the store, and checked again ──▶ VOLUME_DONE
 *
 * After any input, and at volume_deadline_us(), the caller takes effects from volume_next() until that is false.
 *
 * A file is named by its stored inode number. It stays in memory while it is *held*. Each lookup, creation or link that
 * returns a file adds one hold, like the kernel's lookup count, and volume_forget() drops holds. A call may name only
 * the root and held files; others are STALE. The caller checks permissions. Reads change no atime. */
#ifndef RGKV_CLIENT_VOLUME_VOLUME_H
#define RGKV_CLIENT_VOLUME_VOLUME_H

#include <sys/stat.h>

#include "base/archive.h"
#include "client/client.h"
#include "kv/volume/batch.h"

#define VOLUME_IO_BYTES_MAX (512u << 10) /* The limit for one write. A read may have DATA_BYTES_MAX. */

struct volume;

struct volume_options {
    const char *name, *host; /* Both are copied. */
    uint32_t mode, uid, gid; /* Of the directory, if it has to be created. */
    int64_t now_ns;          /* The wall clock, for the times of a created directory. */
    uint64_t wait_us;        /* How long another owner is waited for. UINT64_MAX: for ever. */
    uint64_t cache_bytes;    /* The bound for names, attributes and prefetched data. */
    bool evict;              /* Takes the volume at once: an earlier owner is surely dead (embedded store). */
    bool creates_private;    /* A created directory gets the private flag (kv/private.h). */
    bool must_exist;         /* A missing directory is refused, and not created. */
    bool commit_each;        /* Each change waits for the store (`commit=write`, `sync`). */
    bool for_rollback;       /* Takes it also if it has a rollback's mark, and allows VOLUME_MARK. */
};

/* Begins to take ownership of the volume. `engine` must outlive the result. The volume submits nothing to it, and only
 * reports which bytes have changed (extents/extents.h). */
struct volume *volume_new(struct client *engine, const struct volume_options *o, uint64_t now_us);
void volume_free(struct volume *v); /* Waiting calls and requests in flight are forgotten. */
void volume_set_cache(struct volume *v, uint64_t cache_bytes);

/* ---- state ---- */

enum volume_state {
    VOLUME_TAKING,      /* Calls wait. */
    VOLUME_OWNED,       /* Calls are served. */
    VOLUME_UNCONFIRMED, /* No renewal was confirmed lately, so another mount may own it. Calls wait. */
    VOLUME_REFUSED,     /* The take has failed. This state and the next two are final; all calls are FENCED. */
    VOLUME_LOST,
    VOLUME_RELEASED, /* After volume_stop: the store has all changes. `why` is "" if the release is confirmed. */
};

struct volume_status {
    enum volume_state state;
    enum rgkv_err err;       /* REFUSED, LOST: the cause. */
    const char *why;         /* A sentence, or "". It may quote the host of another owner, and borrows from `v`. */
    uint64_t root;           /* The directory's inode number; 0 until it is taken. */
    uint64_t token;          /* The fencing token; 0 until the volume is taken. */
    uint64_t confirmed_us;   /* When the newest confirmed renewal was sent, or 0. */
    uint64_t queued, stored; /* Counts of changes, which only grow. They are equal if the store has all. */
    uint64_t memory_bytes;   /* What counts against `cache_bytes`. */
    uint64_t files;          /* The number of files in memory. */
    unsigned waiting_calls;
};
struct volume_status volume_status(const struct volume *v, uint64_t now_us);
uint64_t volume_root(const struct volume *v);
bool volume_is_for_rollback(const struct volume *v);

/* Drains the queue, and then releases the volume. Calls that have changed nothing yet, and later ones, are STOPPED. */
void volume_stop(struct volume *v);
void volume_retry_release(struct volume *v, bool retries); /* See volume_lease_retry_release(). */

/* ---- calls ---- */

struct volume_stat {
    uint64_t ino;      /* As stored; kv_ino_shown() has the number for programs. */
    uint32_t mode;     /* With the type, as st_mode. With an access control list it is the safe mode (kv/rights.h). */
    uint16_t security; /* SECURITY_… */
    uint32_t uid, gid;
    uint32_t links; /* 0: removed. A large directory shows 1 until all its names have been loaded. */
    uint64_t size, allocated_bytes;
    int64_t atime_ns, mtime_ns, ctime_ns;
};

/* Each comment lists the fields of struct volume_call that the operation reads besides `ino`, and after the arrow what
 * its result has. Errors are those of ext4, by rgkv_err_errno(). */
enum volume_op {
    /* name, which may be "." or "..". → a held file. With "." the file `ino` need not be held (V18). Look up the names
     * of a directory that was found in this way, and of its ancestors: until then a rename in it may be STALE. */
    VOLUME_LOOKUP = 1,
    VOLUME_GETATTR, /* VOLUME_MAY_ESTIMATE. → file. */
    VOLUME_SETATTR, /* set and its fields, clear_mode. → file. A size alone sets the mtime, too. */
    /* name, mode with its type, umask, uid, gid; `data` is a symlink's target. → a held file. A parent with setgid
     * passes on its group, and that bit to directories. A default ACL replaces the umask. NOT_PERMITTED: a device. */
    VOLUME_CREATE,
    VOLUME_TMPFILE,  /* mode, umask, uid, gid; `ino` is the directory. → a held file without a name. */
    VOLUME_LINK,     /* `ino` gets the name `name2` in `dir2`. → a held file. */
    VOLUME_UNLINK,   /* name. */
    VOLUME_RMDIR,    /* name. */
    VOLUME_RENAME,   /* name, dir2, name2, VOLUME_NOREPLACE or VOLUME_EXCHANGE. */
    VOLUME_READLINK, /* → data. */
    /* Up to `length` names after `name` in byte order, without "." and "..". → entries, parent. No entries mean the
     * end. A name is a stable offset, also after its removal. The empty name begins a listing. */
    VOLUME_READDIR,
    VOLUME_READ,        /* offset, length. → data, which is short only at the end of the file. */
    VOLUME_WRITE,       /* offset or VOLUME_APPEND, data, clear_mode. → file. It writes all or nothing. */
    VOLUME_FALLOCATE,   /* offset, length, VOLUME_PUNCH, VOLUME_RESERVE, VOLUME_KEEP_SIZE, clear_mode. → file. */
    VOLUME_SEEK_DATA,   /* offset. → number. NO_DATA stands for ENXIO. */
    VOLUME_SEEK_HOLE,   /* The same. */
    VOLUME_GETXATTR,    /* name. → data. The caller decides which namespaces exist. user.rgkv.* are read-only. */
    VOLUME_LISTXATTR,   /* → data: the names, each with its NUL. */
    VOLUME_SETXATTR,    /* name, data, VOLUME_NOREPLACE or VOLUME_REPLACE, clear_mode (only S_ISGID). */
    VOLUME_REMOVEXATTR, /* name. */
    VOLUME_SYNC,        /* Waits until the last change of `ino` is stored; for a directory, all changes so far. */
    /* `ino` is the root, and `data` is from rollback_mark_put(); empty `data` clears the mark. It is stored in order
     * with the other changes, and needs no room. NOT_PERMITTED: the volume was not taken `for_rollback`. */
    VOLUME_MARK,
    /* source, size, and in `data` the source's key in its snapshot, as for a KV_STAT; set and its fields. → file. The
     * first `size` bytes of the source, which is in the volume's shard, replace the data of the regular file `ino`. The
     * call waits for the store. An error has changed nothing, and the caller may copy the bytes: STALE (they cannot be
     * shared, or the source is not found), QUOTA, NO_SPACE. INVALID: the file has no name. */
    VOLUME_CLONE,
};

enum volume_flag {
    VOLUME_NOREPLACE = 1 << 0, /* EXISTS if the name or the attribute exists. */
    VOLUME_REPLACE = 1 << 1,   /* NO_DATA unless the attribute exists. */
    VOLUME_EXCHANGE = 1 << 2,
    VOLUME_APPEND = 1 << 3,
    VOLUME_PUNCH = 1 << 4, /* The range becomes zeros. */
    VOLUME_KEEP_SIZE = 1 << 5,
    VOLUME_DURABLE = 1 << 6, /* Any change: the result waits for the store, as for O_SYNC. */
    /* WRITE: the kernel's write-back of a mapping (V10). Its only error is FENCED, its result has no file, and it never
     * waits until it is stored. Cancelling it gives VOLUME_NOT_SAFE. */
    VOLUME_WRITE_BACK = 1 << 7,
    VOLUME_RESERVE = 1 << 8, /* No limit refuses a later write into the range (V11). */
    VOLUME_MAY_ESTIMATE = 1 << 9, /* GETATTR: estimate `allocated_bytes` rather than wait for queued changes. */
};
enum { VOLUME_SET_SIZE = KV_SET_ALL + 1 }; /* Beside KV_SET_MODE, _UID, _GID, _ATIME and _MTIME. */

struct volume_call {
    enum volume_op op;
    uint32_t flags;
    uint64_t ino, dir2;
    struct bytes name, name2, data; /* Copied if the call has to wait. */
    uint64_t offset, length;
    uint32_t set, mode, umask, uid, gid;
    uint32_t clear_mode; /* S_ISUID and S_ISGID, if the change clears them. A mode in `set` is applied after that. */
    uint64_t size;
    int64_t atime_ns, mtime_ns;
    int64_t now_ns; /* The wall clock, for each change. */
    struct change_source source;
    uint64_t timeout_us; /* The caller's time-out; a wait for space ends before it expires. 0: none. */
};

struct volume_dirent {
    struct bytes name; /* A NUL follows it. */
    struct volume_stat file;
    bool partial; /* Only the number and the type in `file` are right, so volume_hold() is not allowed. */
};

/* Its pointers are valid until the next volume_call(), volume_next(), volume_replied() or volume_forget(). */
struct volume_result {
    enum rgkv_err err;
    bool has_file;
    struct volume_stat file;
    struct bytes data;
    uint64_t number;
    const struct volume_dirent *entries;
    unsigned n_entries;
    uint64_t parent; /* Of the listed directory. The root is its own parent. */
};

/* True: *ret_r is the result. False: a VOLUME_DONE with `tag` follows. The tags of waiting calls must differ. */
bool volume_call(struct volume *v, const struct volume_call *c, void *tag, uint64_t now_us,
                 struct volume_result *ret_r);

enum volume_cancelled {
    VOLUME_NOT_DONE, /* The call has ended without any effect. */
    VOLUME_NOT_SAFE, /* It has ended with the result *ret_r, which the store does not have yet. */
    VOLUME_UNDECIDED /* The store is checking for space. The change may still be applied, but adds no hold. */
};
/* Ends a waiting call. No VOLUME_DONE follows. */
enum volume_cancelled volume_cancel(struct volume *v, void *tag, struct volume_result *ret_r);
/* True if all changes that may free space have reached the store, or never will. Otherwise the queue sends those
 * changes without delay. */
bool volume_flush_deletions(struct volume *v, uint64_t now_us);

/* These never wait, and ignore a file that is not in memory. */
void volume_hold(struct volume *v, uint64_t ino); /* For an entry of the last listing, or a held file. */
void volume_forget(struct volume *v, uint64_t ino, uint64_t count);
/* These two count open files, which get no VOLUME_EVICT. A removed file keeps its data while it is open or held. */
void volume_open(struct volume *v, uint64_t ino);
void volume_close(struct volume *v, uint64_t ino);
void volume_writer_closed(struct volume *v, uint64_t ino); /* Queues a close event for watchers on other mounts. */
/* Gives a file's attributes from memory, in every state. False: a VOLUME_GETATTR would have to load something. */
bool volume_peek(const struct volume *v, uint64_t ino, struct volume_stat *ret_s);
/* As volume_peek(), for the file with this name in `dir`. It is also false if that file is not held. */
bool volume_peek_held(const struct volume *v, uint64_t dir, struct bytes name, struct volume_stat *ret_s);
/* Gives an extended attribute from memory. False: it is absent or not loaded. The value is valid as a result is. */
bool volume_peek_xattr(const struct volume *v, uint64_t ino, struct bytes name, struct bytes *ret_value);
/* False: `s->allocated_bytes` is an estimate. A VOLUME_GETATTR then asks the store (V19). */
bool volume_allocation_is_exact(const struct volume *v, const struct volume_stat *s);
/* Calls `visit` for each held file and the root, to drop the kernel's caches after a loss. It must not change `v`. */
void volume_each_held(const struct volume *v, void (*visit)(void *arg, const struct volume_stat *file), void *arg);

/* ---- effects and replies ---- */

enum volume_effect_kind {
    VOLUME_SEND = 1, /* Submit `request` with `timeout_us` (0: none), and give its outcome to volume_replied(). */
    VOLUME_DONE,     /* The call `tag` has `result`. */
    VOLUME_EVICT,    /* Memory is short: the kernel should forget `ino`, which is `name` in `dir` and not open. */
    VOLUME_CHANGED,  /* The state is now `state`. */
    /* The change of a call that was cancelled as UNDECIDED has been applied. `call` is that call; the caller drops what
     * the kernel keeps of its files and names. */
    VOLUME_APPLIED,
};

struct volume_effect { /* Its pointers are valid as long as those of a struct volume_result. */
    enum volume_effect_kind kind;
    uint64_t id, timeout_us;
    struct kv_request request;
    void *tag;
    struct volume_result result;
    uint64_t ino, dir;
    struct bytes name; /* A NUL follows it. */
    enum volume_state state;
    const struct volume_call *call;
};
bool volume_next(struct volume *v, uint64_t now_us, struct volume_effect *ret_e);
uint64_t volume_deadline_us(const struct volume *v); /* When volume_next() has work again. UINT64_MAX: never. */
void volume_replied(struct volume *v, uint64_t id, const struct client_effect *done, uint64_t now_us);

/* Saves the volume for an upgrade in place, or loads it into a new one that has given no effect yet. Held files and the
 * queue stay; requests in flight are repeated. No call may be waiting (`waiting_calls`). */
void volume_archive(struct archive *a, struct volume *v);

#endif
