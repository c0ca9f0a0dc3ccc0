/* The operations on files and names within one shard. Each section calls only those above it. A row that cannot be read
 * sets the overlay's error, and counts as missing. Results of type struct bytes point into the room that was passed. */
#ifndef RGKV_KV_FS_FS_H
#define RGKV_KV_FS_FS_H

#include "kv/value/chunk_counts.h"
#include "kv/value/holes.h"
#include "kv/value/row_list.h"
#include "kv/value/tally.h"
#include "kv/cache/recorder.h"
#include "kv/machine.h"
#include "kv/snapshot/keep.h"

/* The position of a name's meta row (dentry.c). */
struct dentry {
    struct bytes key;    /* Empty if the name cannot exist. */
    struct bytes parent; /* Dentry key of the directory; empty for the root. */
    enum rgkv_err err;   /* Why the name cannot exist: NOT_FOUND, NOT_DIR, NAME_TOO_LONG. */
    struct bytes failed; /* NOT_FOUND, NOT_DIR: dentry key of the name on the path that is missing or no directory. */
};

/* A transaction checks all its requests before it executes any. PUT, APPEND, MKDIR and RENAME support OP_CHECK. */
enum op_phase {
    OP_WHOLE,
    OP_CHECK,   /* Nothing is changed. */
    OP_EXECUTE, /* The check has passed, so no limit of the shard may refuse the request any more. */
};

/* One request that is being executed. */
struct op {
    struct kv *k;
    struct overlay *rows; /* k->rows */
    struct shard *shard;
    const struct kv_request *q;
    enum op_phase phase;
    bool guarded;           /* It has passed guard_change (kv/guard.h), so it may store and remove meta rows. */
    bool nameless;          /* op_find_file has found a removed or nameless file (kv/pin/protocol.h). */
    bool batched;           /* It is a change of a batch (kv/volume/batch.h), which has checked its number and pins. */
    bool prepaid;           /* The batch's credit covers it, so no limit refuses it. */
    uint64_t holds;         /* If this file loses its last name, it becomes nameless with a pin of the client. */
    struct dentry at, at2;  /* Of key and key2. */
    uint64_t revision;      /* The shard's next revision, if the request changes anything. */
    struct kv_attr attr;    /* For the reply; type 0 if there are none. */
    uint64_t base_before;   /* For the reply, with KV_BASE_BEFORE. */
    uint64_t margin_bytes;  /* For the reply, with `asks_margin`. */
    struct bytes path_dirs; /* KV_PATH_LOOKUP: the end of q->key whose directories are added to `path_reply`. */
    struct buf *path_reply;
    struct kv_shard_hint moved; /* The shard that the requested file has moved to. */
};

/* ---- sharers.c: the references to a shared generation ---- */
struct sharers {
    uint32_t count;      /* 0: the generation is not shared. */
    uint64_t died;       /* For snapshots: the latest revision at which a sharer ended, or 0. */
    uint64_t base, size; /* For snapshots: of the value that wrote the rows, or 0. */
};
struct sharers sharers_read(struct kv *k, uint32_t shard, uint64_t generation);
void sharers_store(struct kv *k, uint32_t shard, uint64_t generation, const struct sharers *s);
void sharers_begin(struct kv *k, uint32_t shard, const struct meta *m); /* The value's own generation gets a count. */
/* True if the value holds a reference to its own generation. That happens to a removed file that is pinned while a
 * snapshot holds its rows, if the file has no room for one more shared generation (pin/pin_commands.c). */
bool sharers_include_writer(struct kv *k, uint32_t shard, const struct meta *m);
struct shared sharers_own_rows(const struct kv *k, const struct meta *m); /* Describes the value's own generation. */

/* ---- value.c, value_read.c: the bytes of a file ---- */
struct value {
    struct kv *k;
    uint32_t shard;
    uint64_t revision; /* Of the command. */
    struct meta *meta;
};
static inline bool range_touches_chunk(const struct kv_range *r, uint64_t chunk)
{
    return r->len && r->offset / VALUE_CHUNK_BYTES <= chunk && chunk < chunks_of(r->offset + r->len);
}
void value_put(struct value *v, struct bytes data); /* Begins a new generation. */
void value_append(struct value *v, struct bytes data);
void value_patch(struct value *v, struct bytes key, const struct kv_request *q);
void value_write_ranges(struct value *v, const struct kv_request *q); /* Patches a value that has no readers yet. */
void value_lengthen(struct value *v, uint64_t size);                  /* Adds zeros; since FORMAT_LARGE a hole. */
void value_shrink(struct value *v, uint64_t size);
void value_write(struct value *v, uint64_t offset, struct bytes data); /* The bytes must not reach into the tail. */
void value_tail_to_rows(struct value *v); /* Must precede the command's other rows in the chunks of the tail. */
void value_take(struct meta *m, const struct meta *from); /* `m` gets the size, the holes and the tail. */
/* Keeps the current version readable for a while. If the value is `gone`, its rows are collected after that. */
void value_keep_old(struct value *v, struct bytes key, bool gone);
/* Appends up to `len` bytes from `offset` to `out`, as they were at revision `at`. Returns the smallest span of the
 * value that includes all lost bytes among them (P135), or {0} if there are none. */
struct kv_span value_read(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t at, uint64_t offset,
                          uint64_t len, struct buf *out);
/* The same for a command. Before FORMAT_HISTORIES it reports no lost bytes, because older members see none. */
struct kv_span value_read_for_command(const struct value *v, uint64_t offset, uint64_t len, struct buf *out);
/* True if a value of `size` bytes fits into the tail, and its first `kept` bytes, which stay, include no lost byte. */
bool value_fits_tail(const struct value *v, uint64_t size, uint64_t kept);

/* ---- sparse.c: holes (FORMAT_LARGE) ---- */
void value_put_sparse(struct value *v, struct bytes data); /* Like value_put, but chunks of zeros become holes. */
void value_allocate(struct value *v, struct bytes key, const struct kv_request *q); /* KV_PUNCH, KV_GROW */
/* The first run of data from `offset` on, up to `len_max` bytes of it. It is empty and at the end if there is none. */
struct kv_span value_extent(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, uint64_t len_max);

/* ---- totals.c: the root's attributes ---- */
static inline int64_t name_change_ns(const struct kv_request *q) { return q->parent_ns ? q->parent_ns : q->now_ns; }
void root_name_changed(struct op *o);
enum rgkv_err root_setattr(struct op *o);
void root_read(const struct kv *k, struct buf *out); /* Appends the data that kv/root.h describes. */

/* ---- numbers.c: inode numbers ---- */
uint64_t number_take(struct op *o);              /* For the file that the request creates. Nothing may fail after it. */
bool number_was_never_given(const struct op *o); /* KV_AS_INO names a number that this shard has yet to give out. */
/* For the file that a KV_RENAME_TARGET brings. It keeps its number, unless another file here has it or will get it.
 * `replaced` is the file at its new name, or NULL. */
uint64_t number_take_arriving(struct op *o, const struct meta *replaced);
bool number_is_taken(const struct op *o, uint64_t ino);
uint64_t numbers_take(struct op *o, uint64_t count); /* Reserves so many, and returns the first. */
#define LOST_NUMBERS_MAX (1ull << 32) /* Inode numbers that a shard has given out in the changes that it has lost. */
/* Moves the shard's next number above all earlier ones, to the place that `random` chooses. The shard must have the
 * revision of its new life already (move/life.c). */
void numbers_jump(struct shard *s, uint32_t nshards, uint64_t random);
enum rgkv_err op_numbers(struct op *o);
void numbers_forget_grants(struct op *o, uint64_t dir); /* For a directory that is removed. */
void numbers_prefetch(struct op *o);

/* ---- meta.c: meta rows and conditions ---- */
struct op op_begin(struct kv *k, const struct kv_request *q); /* For a change. */
void op_advance(struct op *o);                                /* The shard gets o->revision. */
bool op_find(struct op *o, struct bytes dentry, struct meta *ret_m);
void op_store(struct op *o, struct bytes dentry, const struct meta *m);
void op_remove(struct op *o, struct bytes dentry);
void op_touch_parent(struct op *o, const struct dentry *p); /* Must follow each change of what the name leads to. */
struct value op_value(struct op *o, struct meta *m);
enum rgkv_err op_missing(const struct dentry *p);                    /* The reason why nothing is there. */
enum rgkv_err op_elsewhere(struct op *o, uint32_t shard);            /* Returns ELSEWHERE, with the shard in o->attr. */
enum rgkv_err op_redirect_if_moved(struct op *o, enum rgkv_err err); /* Turns NOT_FOUND into ELSEWHERE. */
bool op_by_number(const struct op *o); /* kv_by_number, and the group has the format for it. */
bool op_wants_other_file(const struct kv_request *q, const struct meta *m);
enum rgkv_err op_conditions(const struct op *o, bool found, const struct meta *m);

/* ---- dentry.c: directory prefixes, and the indexes from inode numbers to dentry keys ---- */
void dir_prefix_init(const struct kv *k, struct meta *dir);
bool dir_prefix_is_number(const struct meta *dir);
/* `to` may hold `dentry`. */
struct bytes dir_prefix(const struct meta *dir, struct bytes dentry, uint8_t to[KEY_BYTES_MAX]);
void dir_prefix_pin(struct op *o, struct bytes dentry, struct meta *m); /* Must precede a rename of `m`. */
void index_put(struct op *o, struct bytes dentry, struct meta *m);      /* Must precede op_store of `m` at a new key. */
void index_remove(struct op *o, struct bytes dentry, const struct meta *m);
/* Records that a file went to another shard, so that requests by its number are redirected. */
void index_put_moved(struct op *o, uint64_t ino, uint32_t shard);
void index_remove_moved(struct kv *k, uint32_t shard, uint64_t ino);
/* Empty if the index has no dentry key for the number. Sets o->moved if the file went to another shard. */
struct bytes dentry_of_ino(struct op *o, uint64_t ino, uint8_t room[KEY_BYTES_MAX]);
bool index_has(struct op *o, uint64_t ino);
void link_index_add(struct kv *k, uint32_t shard, uint64_t ino, struct bytes name);
void link_index_remove(struct op *o, uint64_t ino, struct bytes name);
/* Queues the indexing of files from older formats, unless that was done or the shard is `empty`. */
void index_backfill_begin(struct kv *k, uint32_t shard, bool empty);
void index_backfill_row(struct kv *k, uint32_t shard, struct bytes dentry, struct bytes meta_row);
/* These two return the dentry key of a directory, which is empty for the root. `room` may hold the argument. */
struct bytes dentry_of_prefix(struct op *o, struct bytes prefix, uint8_t room[KEY_BYTES_MAX]);
struct bytes dentry_parent(struct op *o, struct bytes dentry, uint8_t room[KEY_BYTES_MAX]);
void dentry_find_parent(struct op *o, struct dentry *p, struct dentry_room *room);

/* ---- ancestors.c: the directories above a name, at a cost that does not follow its depth ---- */
#define WALK_LEVELS_MAX 16u
/* The directory above the name at that level; a top-level directory has the level 0. Empty: there is none. It fills a
 * cache, so the caller first walks up WALK_LEVELS_MAX levels. `room` may hold `dentry`, and stays if there is none. */
struct bytes dentry_ancestor(struct op *o, struct bytes dentry, uint64_t level, uint8_t room[KEY_BYTES_MAX]);
bool dentry_below(struct op *o, struct bytes dentry, struct bytes dir); /* Also true for `dir` itself. */
/* Writes the dentry key of the top-level directory, and returns its length; 0 for the root. */
size_t dentry_top(struct op *o, struct bytes dentry, uint8_t to[KEY_BYTES_MAX]);

/* ---- alias.c: files with several names ---- */
struct bytes shared_dentry(uint64_t ino, uint8_t to[KEY_NUMBER_BYTES + 1]);
/* If *m is an alias, *dentry and *m become those of the file. False: the rows are damaged. */
bool link_follow(struct op *o, uint8_t room[KEY_BYTES_MAX], struct bytes *dentry, struct meta *m);
struct kv_attr link_attr(struct op *o, const struct meta *name); /* Of the file that has the name. */
enum rgkv_err op_name_conditions(struct op *o, bool found, const struct meta *name); /* op_conditions of that file. */
bool link_has_name_below(struct op *o, uint64_t ino, struct bytes dir);
/* If *m is the file's only alias, the file's row replaces it and becomes *m. */
void link_unshare(struct op *o, struct bytes name, struct meta *m);

/* ---- confine.c: requests with `within`. All but the first allow everything to other requests. ---- */
enum rgkv_err confine_route(struct op *o); /* OK in the directory's shard; else ELSEWHERE or NOT_FOUND. */
bool confine_allows(struct op *o, struct bytes dentry);
bool confine_allows_number(struct op *o, uint64_t ino);
void confine_dentry(struct op *o, struct dentry *p); /* A dentry outside becomes NOT_FOUND. */
enum rgkv_err confine_check(struct op *o);           /* After op_lookup: the directory exists, and keeps its name. */

/* ---- lookup.c ---- */
void path_lookup(struct op *o, struct bytes path, struct dentry_room *room, struct dentry *ret_p);
void op_lookup(struct op *o); /* Sets `at` and `at2`. */
/* Finds the file at `at`, or the file of KV_IF_INO. `at` then leads to that file's own row. */
bool op_find_file(struct op *o, struct meta *ret_m);
void op_report_dir(struct op *o, struct bytes name, const struct kv_attr *dir); /* If KV_PATH_LOOKUP wants that name. */
bool op_dir_empty(struct op *o, struct bytes dentry, const struct meta *dir);

/* ---- upload.c ---- */
enum rgkv_err op_upload(struct op *o);                             /* Open, write, drop. */
enum rgkv_err upload_find(struct op *o, struct upload_row *ret_s); /* STALE: the upload does not match the commit. */
void upload_commit(struct op *o, const struct upload_row *s, struct meta *m); /* Makes it the value of `m`. */
/* True: the upload was idle for too long; its row is deleted, and the caller collects its data. Else *ret_due_us is the
 * time of the next check, or 0 if the upload has ended. */
bool upload_expired(struct kv *k, uint32_t shard, uint64_t id, uint64_t *ret_due_us);
enum rgkv_err upload_evict(struct kv *k, uint32_t shard, uint64_t id); /* KV_EVICT */
void upload_evict_probe(struct kv *k, uint32_t shard, uint64_t id);
void upload_reload(struct op *o); /* Updates the list of open uploads after a piece or a commit was undone. */
void upload_touch(struct op *o);  /* Renews the upload of a piece that must wait. The piece is not added. */
void uploads_load(struct kv *k, uint32_t shard, struct scan *s);

/* ---- clone.c ---- */
/* STALE if key2 cannot be cloned. `m` is the file that the copy will replace, or NULL. */
enum rgkv_err clone_find(struct op *o, const struct meta *m, struct meta *ret_source);
void clone_become(struct op *o, struct meta *source, struct meta *m); /* The old value of `m` must have been kept. */
bool clone_may_freeze(const struct kv *k, const struct meta *m); /* A copy may share the own rows of this live file. */
/* The value's own generation becomes its newest shared one. Stores nothing. */
void clone_share_own_rows(const struct kv *k, struct meta *m);

/* ---- xattr.c ---- */
enum rgkv_err op_xattr(struct op *o); /* Set, remove. */
/* Checks a KV_XATTR_SET of the file `m`, whose attributes will have grown by `pending_bytes` before. */
enum rgkv_err xattr_check_after(struct op *o, const struct meta *m, size_t pending_bytes);
enum rgkv_err read_xattr(struct op *o, struct buf *out, struct kv_reply *r);
enum rgkv_err xattrs_reply(const struct kv_request *q, struct bytes all, struct buf *out); /* From an xattr row. */
void xattrs_drop(struct op *o, struct meta *m);                                            /* Must follow op_remove. */

/* ---- links.c ---- */
void link_probe(struct op *o, const struct meta *file); /* Reads the rows that op_link checks. */
enum rgkv_err op_link(struct op *o);
void op_drop(struct op *o, struct bytes name, struct meta *m); /* Removes a name, and the file with its last one. */

/* ---- format1.c: checked renames before FORMAT_DIR_PREFIXES. CROSS_SHARD: too much is below; NAME_TOO_LONG. ---- */
enum rgkv_err format1_rename(struct op *o, struct meta *from, struct meta *to, bool replaces);
enum rgkv_err format1_exchange(struct op *o, struct meta *a, struct meta *b);

/* ---- rename.c ---- */
enum rgkv_err op_rename(struct op *o);
enum rgkv_err op_exchange(struct op *o);
void op_move(struct op *o, struct meta *m); /* From `at` to `at2`, which must be free. */

/* ---- op.c, read.c: the dispatchers ---- */
enum rgkv_err op_execute(struct op *o);
enum rgkv_err read_execute(struct op *o, struct buf *out, struct kv_reply *r);
/* The version that a KV_GET reads. *ret_old: it is not the value that the file has. */
enum rgkv_err read_find_version(struct op *o, struct meta *ret_m, bool *ret_old);
enum rgkv_err read_value(struct op *o, const struct meta *m, struct buf *out, struct kv_reply *r); /* KV_GET of `m`. */
#define DIRENT_BYTES_MAX (2u + ATTR_BYTES_MAX + KEY_COMPONENT_BYTES_MAX)                           /* dirent.c */
/* KV_LIST with KV_ALL_SHARDS. `page` appends names of the root in its request's shard, and tells if there are more. */
void list_parts(const struct op *o, bool (*page)(struct op *part, struct buf *out), struct buf *out);

#endif
