/* How a mirror works. A *task* handles one name. It is a chain of *steps*: each step ends with exactly one of the
 * task_… functions below, which names the next step. An unexpected error fails the mirror. A task *holds* a file while
 * it has a lookup reference to the file's inode in the volume.
 *
 * Source and target are both listed by KV_LIST, because only the store knows the files' versions. So a pass begins with
 * a sync of the volume, and changes a name only after listing that name. */
#ifndef RGKV_CLIENT_MIRROR_TASKS_H
#define RGKV_CLIENT_MIRROR_TASKS_H

#include "base/hash_table.h"
#include "client/mirror/mirror.h"
#include "kv/mode.h"

#define LARGE_FILE_BYTES MIRROR_CLONED_BYTES_MIN
#define NAME_WORK_BYTES 4096u /* The weight of one name in the progress. */

struct task;
typedef void step(struct task *t);

struct page { /* Of the listing of one side. */
    struct buf entries, last_name;
    size_t used_bytes;
    bool more;
};

struct listing {
    struct page source, target;
    struct buf found;    /* The differences (listing.c) between the two current pages. */
    struct bytes rest;   /* The differences that have no task yet. */
    struct buf recorded; /* All differences so far, if `records` is set. */
    bool records;
    step *then;
};

struct contents {
    uint64_t at;           /* The bytes before this offset are done. */
    struct kv_span source; /* The source's current data extent. */
    uint64_t target_to;    /* From `at` up to here the target has data if `compares` is set, and otherwise none. */
    bool compares;
    bool reserves;         /* The target has a reserved range beyond its end. */
    bool met_damage;       /* A read has met damaged data, so the copy has begun again with an empty target. */
    bool punches_all;      /* Punch the source's holes even where SEEK_DATA finds no data in the target. */
    uint64_t old_size;     /* Of the target. */
    struct buf piece, old; /* The bytes of the source and of the target from `at` on. */
    size_t piece_done;
    step *then;    /* Next step after ask_bases(). */
    step *cleared; /* Next step, once the target has no data or reservation in the source's holes. */
};

struct xattr_work {
    struct buf wanted; /* The source's extended attributes, encoded for xattr_next(). */
    struct buf names;  /* The attribute names of source or target, each ended by a NUL. */
    struct bytes rest; /* The part of `names` or `wanted` that is not done. */
    struct bytes name;
};

struct task {
    struct mirror *m;
    struct task *parent;           /* NULL for the top directory. */
    struct kv_attr source, target; /* As they were listed. The type is 0 if that side lacks the name. */
    uint64_t ino;                  /* The file of the volume that the task holds, or 0. */
    uint64_t work_bytes;           /* The task's share of the progress that is not done yet. */
    struct bytes way;              /* In a directory above the source's `path`: the rest of that path. Else empty. */
    unsigned n_children;
    bool joins; /* The task waits for its children. */

    step *then;
    enum volume_op op; /* Of the waiting call, or 0. */
    uint64_t request;  /* The id of the request in flight, or 0. */
    bool reads_source; /* That request goes to the snapshot. */
    bool may_fail;     /* The next step handles errors. */
    struct {
        enum rgkv_err err;
        struct buf data;
        struct kv_attr attr;
        uint64_t number;
        bool more;
    } reply; /* To the last request or call. */

    struct listing listing;
    struct contents contents;
    struct xattr_work xattrs;
    struct task *prev, *next; /* In one of the mirror's queues. */
    struct task *prev_of_all, *next_of_all;
    struct bytes name;
    uint8_t name_room[];
};

struct place { /* A name in a held directory of the volume. `dir` is 0 if there is none. */
    uint64_t dir;
    struct buf name;
};

/* Pairs an inode of the source with an inode of the target, if either has hard links. */
struct pair {
    uint64_t source, target; /* Inode numbers. `target` is 0 until `place` is set. */
    struct place place;      /* A name of the target's file that will not be removed. */
    bool counted;            /* The file's bytes have been added to the cost. */
    bool filled;             /* A task has begun to create or fill the file. */
    bool same_data;          /* The prune has made the data equal. */
    UT_hash_handle by_source, by_target;
};

struct mirror {
    struct volume *volume;
    struct mirror_source source; /* It borrows from the next two members. */
    struct buf source_name, source_path;
    struct mirror_status status;
    struct buf why;
    uint64_t now_us;
    int64_t now_ns;

    step *visit;    /* The first step of each task in this pass. */
    step *finished; /* The step after this pass. It runs in a new task for the top directory. */
    struct task *all;
    struct task *ready;            /* Tasks whose next step can run. */
    struct task *asking;           /* Tasks with a request in flight. */
    struct task *parked;           /* A stack of directories that have more names to visit. */
    struct task *blocked;          /* Tasks that wait for another task to create a pair's file. */
    unsigned n_busy;               /* The tasks that are neither parked nor wait for children. */
    struct mirror_request request; /* The request that mirror_next() is about to return. Id 0: none yet. */
    uint64_t last_request;
    struct buf key, path;

    struct recording *recordings;
    uint64_t cache_bytes, cached_bytes;
    struct pair *by_source, *by_target;
    struct move *moves;
    unsigned n_surveys;
    bool has_moved;
};

static inline bool is_dir(const struct kv_attr *a) { return a->type == KV_DIR; }
static inline bool has_several_names(const struct kv_attr *a) { return a->links > 1 && !is_dir(a); }
static inline bool is_same_file(const struct task *t) { return t->source.type && t->source.ino == t->target.ino; }
static inline bool is_same_type(const struct task *t)
{
    return t->source.type && t->target.type && !((mode_shown(&t->source) ^ mode_shown(&t->target)) & S_IFMT);
}
/* Each change raises a file's version. Versions from different shards can be equal by chance, so the ctime is compared
 * too: a rename between shards sets the ctime. */
static inline bool is_unchanged(const struct kv_attr *source, const struct kv_attr *target)
{
    return source->ino == target->ino && source->version == target->version && source->ctime_ns == target->ctime_ns;
}

/* ---- tasks.c ---- */

struct task *task_new(struct mirror *m, struct task *parent, struct bytes name, step *first);
void task_free(struct task *t);
void task_read_source(struct task *t, struct kv_request q, step *then); /* Fills in the task's key and path. */
void task_read_target(struct task *t, struct kv_request q, step *then); /* The same, for the target's inode. */
void task_change_held(struct task *t, struct kv_request q, step *then); /* Changes a synced directory, unbatched. */
void task_must(struct task *t, struct volume_call c, step *then);       /* `ino` 0: the held file. */
void task_try(struct task *t, struct volume_call c, step *then);        /* `then` also runs after an error. */
void task_hold(struct task *t, step *then);                             /* Looks up and holds the task's file. */
void task_park(struct task *t, step *then);                             /* Waits until a child task may start. */
void task_join(struct task *t, step *then);                             /* Waits until all children have ended. */
void task_block(struct task *t, step *then);                            /* Waits for tasks_unblock(). */
void task_fail(struct task *t, enum rgkv_err err);
step task_end;

/* These do not end a step. */
void tasks_unblock(struct mirror *m);
void listing_release(struct listing *l);
void task_let_go(struct task *t); /* Drops the hold, if there is one. */
void task_count(struct task *t, uint64_t done_bytes);
struct volume_stat task_stat(const struct task *t); /* Of the held file. */
/* Returns the task's file in the snapshot as a key and a path below that key. Both are valid until the next request. */
void task_source_address(const struct task *t, struct bytes *ret_key, struct bytes *ret_path);

/* ---- listing.c ---- */

/* Runs a task for each name in the directory that may differ, and then `then`. A non-directory counts as empty. */
void task_descend(struct task *t, step *then);
void recordings_free(struct mirror *m);

/* ---- pairs.c ---- */

void place_set(struct place *p, const struct task *t); /* Sets `p` to the task's directory and name. */
void place_release(struct mirror *m, struct place *p);
struct pair *pair_find(const struct task *t); /* By the source's inode number. NULL: there is none. */
struct pair *pair_get(const struct task *t);  /* Adds the pair if it is missing. */
/* Pairs the source's inode with `target`, the inode at the task's name. False: either is paired with another inode. */
bool pair_claim(const struct task *t, uint64_t target);
void pairs_free(struct mirror *m);

/* ---- the passes, and their parts ---- */

step survey_visit, prune_visit, fill_visit;
step moves_make; /* Runs in a task for the top directory, and sets `has_moved`. */
void moves_free(struct mirror *m);
uint64_t fill_work_bytes(const struct task *t);
step contents_shrink;  /* These three steps need a task that holds its file. */
step contents_restore; /* Continues with attrs_restore. */
step attrs_restore;

#endif
