/* The files below /.ctrl, as a virtual tree.
 *
 *   control_tree.c   the table of files            control.c        names, attributes, listings
 *   control_file.c   open, read, write, release    control_text.c   texts that this mount knows by itself
 *   control_write.c  what is written, understood    control_metrics.c  this mount's part of metrics
 *   control_help.c   what the tree says of itself  control_status.c  the file status, and the directory json
 *   control_keys.c   the files keys and invite       control_locks.c  the file locks
 *   control_volumes.c  the file volumes            control_damaged.c  the file damaged
 *   invite_file.c    who reads a new key file      container.c      who may not administer */
#ifndef RGKV_FUSE_CONTROL_H
#define RGKV_FUSE_CONTROL_H

#include "fuse/core/call/virtual_tree.h"
#include "fuse/virtual/control/control_tree.h"

extern const struct virtual_tree control_tree;
static inline struct lock_file control_lock_file(uint64_t id) { return (struct lock_file){.id = id, .local = true}; }

/* control_file.c */
void control_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void control_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi);
void control_write(fuse_req_t req, fuse_ino_t ino, const char *data, size_t size, off_t off, struct fuse_file_info *fi);
void control_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct fuse_pollhandle *ph);
void control_lock(fuse_req_t req, fuse_ino_t ino, struct lock_call q);
void control_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void control_file_archive(struct archive *a, struct mount *m, void *file);
void control_file_release(void *file); /* It is freed after its last call. */

/* control_text.c */
struct client_request control_question(uint64_t id); /* whose answer is the text of a file that is neither local nor only written */
/* Adds CTRL_READ_DIRECTORIES to a read of the status, if that user may read `volumes`. */
void control_allow_directories(const struct mount *m, uint32_t uid, struct client_request *q);
/* False if the file is not local. */
bool control_local_text(const struct mount *m, enum control_kind kind, struct buf *out);
/* Some of those texts name users' files. `reader` gets only the names that modes do not hide; NULL gets all. */
bool control_has_paths(enum control_kind kind);
void control_print_paths(const struct mount *m, enum control_kind kind, const struct identity *reader, struct buf *out);

/* control_help.c */
void control_print_help(const struct mount *m, struct buf *out);
/* How to write to a file from which there is nothing else to read. False: it is another one. */
bool control_print_syntax(const struct mount *m, enum control_kind kind, struct buf *out);
void control_put_paths(const struct mount *m, struct bytes text, struct buf *out); /* a node's text, with whole paths */

/* control_metrics.c: this mount's own. `reached`: the cluster's part follows */
void control_print_metrics(const struct mount *m, bool reached, struct buf *out);

/* control_write.c: what a text means. The command's arrays live in `w`. */
struct control_written {
    struct ctrl_command command;   /* join, leave, move, members, leader */
    struct ctrl_join_group *groups; /* owned */
    uint64_t gids[GROUPS_MAX];
    int64_t query;
};
MUST_USE enum rgkv_err control_understand(uint64_t id, struct bytes text, struct control_written *ret_w, struct buf *why);
void control_written_release(struct control_written *w);
/* Nodes get the names that they have in the cluster: a person may have written another one. False: some have not said theirs yet. */
bool control_name_nodes(const struct mount *m, struct control_written *w);
/* Returns true for a comment, and for an empty line if `continued`: a shell writes each line of a text by itself. An empty
 * first line is more likely a variable that was not set. */
bool control_is_filler(struct bytes typed, bool continued);
/* Writes that this mount obeys by itself: error, mount/abort. */
MUST_USE enum rgkv_err control_obey(struct mount *m, enum control_kind kind, struct bytes text, struct buf *why);

/* A write(2) in progress. Its commands run in turn, each as a call of its own. The first failure is the reply, and the
 * remaining commands are dropped. */
struct control_write {
    struct mount *m;
    fuse_req_t req;
    uint64_t id;
    struct buf *reasons;        /* reasons.h */
    struct invite_file *invite; /* NULL for all files but `invite`. */
    void *file;
    void (*run)(struct control_write *w, struct bytes command); /* It calls control_write_begin() once. */
    void (*ended)(void *file);                                  /* `reasons` and `invite` must live until then. */
};
void control_write_start(const struct control_write *w, struct bytes text); /* Copies `w` and the text. */
/* Begins a command's call, as call_begin() does. The call's `release` must pass `w` to control_write_release(). */
void *control_write_begin(struct control_write *w, size_t bytes);
void control_write_release(struct control_write *w); /* `w` may be NULL. */
/* Ends the call of a command that has succeeded. Begins the next command, or else replies to the write. */
void control_write_done(struct control_write *w, struct call *c);

/* control_keys.c */
void control_keys_read(struct mount *m, fuse_req_t req, uint64_t id, size_t size, off_t off);
void control_keys_write(struct control_write *w, struct bytes text);

/* control_status.c. `text` is as for control_locks_read(). */
void control_status_read(struct mount *m, fuse_req_t req, uint64_t id, uint32_t opener_uid, struct buf *text,
                         size_t size, off_t off);

/* control_locks.c. `text` is the open file's copy of the list: a read at offset 0 replaces it. */
void control_locks_read(struct mount *m, fuse_req_t req, bool json, struct buf *text, size_t size, off_t off);
void control_locks_write(struct control_write *w, struct bytes text);

/* control_volumes.c. `text` is as for control_locks_read(). */
void control_volumes_read(struct mount *m, fuse_req_t req, bool json, struct buf *text, size_t size, off_t off);
void control_volumes_write(struct control_write *w, struct bytes text);

/* control_damaged.c. `text` is as for control_locks_read(). */
void control_damaged_read(struct mount *m, fuse_req_t req, struct buf *text, size_t size, off_t off);

#endif
