/* Requests that read a snapshot or clone from it; fs_snapshot.h says what they mean. Each section calls only those
 * above it. */
#ifndef RGKV_KV_SNAPSHOT_READ_H
#define RGKV_KV_SNAPSHOT_READ_H

#include "kv/fs/fs.h"

/* ---- walk.c ---- */
/* What a path leads to in a snapshot. */
struct found {
    struct meta meta;    /* Of the file itself, also if the path ends at one of several names. */
    struct bytes dentry; /* Of that row. Empty if the path is only the number of a directory: `meta` is then unset. */
    struct bytes prefix; /* Of a directory. */
    uint8_t room[KEY_BYTES_MAX], prefix_room[KEY_BYTES_MAX];
};
/* The request's snapshot in its shard. STALE: there is none. */
enum rgkv_err snapshot_view_open(const struct op *o, struct snapshot_view *ret_v);
/* The path is `key`, continued by `more`. NOT_FOUND, NOT_DIR, NAME_TOO_LONG, INVALID. */
enum rgkv_err snapshot_walk(struct op *o, const struct snapshot_view *v, struct bytes key, struct bytes more,
                            struct found *ret_f);
/* Finds the directory that has this number now. NOT_FOUND. */
enum rgkv_err snapshot_find_dir(struct op *o, const struct snapshot_view *v, uint64_t ino, struct found *f);
/* Finds a name in the directory with this prefix, which may be `f->prefix`. It has the errors of snapshot_walk(). */
enum rgkv_err snapshot_find_child(const struct snapshot_view *v, struct bytes prefix, struct bytes name,
                                  struct found *f);
/* Sets only `f->dentry` for that name. False: the key would be too long. */
bool snapshot_name_child(struct bytes prefix, struct bytes name, struct found *f);
/* Completes `f` from its `dentry` and the `meta` of that row. */
void snapshot_complete(const struct snapshot_view *v, struct found *f);
/* If *m is one of several names, it becomes the file, whose dentry key is returned. Else the result is empty. */
struct bytes snapshot_follow_link(const struct snapshot_view *v, struct meta *m, uint8_t room[KEY_BYTES_MAX]);
struct kv_attr snapshot_attr(const struct op *o, const struct meta *m); /* As a reply has them. */

/* ---- list.c ---- */
/* Appends a page of the directory with this prefix. True: there are more names. */
bool snapshot_list_page(const struct op *o, const struct snapshot_view *v, struct bytes prefix, struct buf *out);
/* Opens an iterator over the names after `after` in the directory with this prefix. `prefix` is borrowed, and no row
 * may change while the iterator is open. */
struct snapshot_names *snapshot_names_open(const struct snapshot_view *v, struct bytes prefix, struct bytes after);
/* Takes the next name, which is valid until the next call. `*ret_exists` is false for a name that only other revisions
 * have; otherwise `*ret_f` is its file. Returns false at the end. */
bool snapshot_names_next(struct snapshot_names *n, struct bytes *ret_name, bool *ret_exists, struct found *ret_f);
void snapshot_names_close(struct snapshot_names *n);

/* ---- read.c ---- */
enum rgkv_err snapshot_read(struct op *o, struct buf *out, struct kv_reply *r);

/* ---- restore.c ---- */
/* Like clone_find, for a source in a snapshot. It sets `at2` for clone_become. */
enum rgkv_err restore_find(struct op *o, const struct meta *m, struct meta *ret_source);

#endif
