/* How the calls of volume.h are carried out.
 *
 * Each operation is one function that may run many times. If it needs a load (a read from the store) or room in the
 * queue, it returns PENDING before it has changed anything, and runs again from its start after any reply. A call makes
 * at most one struct change. The function changes memory once call_commit() has accepted that, and then cannot fail. */
#ifndef RGKV_CLIENT_VOLUME_CALLS_H
#define RGKV_CLIENT_VOLUME_CALLS_H

#include "client/extents/extents.h"
#include "client/volume/memory.h"
#include "client/volume/lease.h"
#include "client/volume/queue.h"
#include "client/volume/write_back.h"
#include "kv/rights.h"

enum call_stage {
    CALL_OPEN,     /* Nothing has changed. */
    CALL_CHECKING, /* The change is sent, and the call waits until the store accepts or refuses it. */
    CALL_ADMITTED, /* The store has the change, and memory is about to get it. */
    CALL_ENDED,    /* The call has its result, which is held back until `serial` is stored. */
};

struct call {
    struct volume_call args;
    void *tag;
    enum call_stage stage;
    struct file *file, *dir2; /* The files of `args.ino` and `args.dir2`. */
    struct file *found;       /* The file to which the result adds a hold. */
    struct file *by_number;   /* The file that need_file() or need_parent() has loaded. */
    struct change change;     /* After call_commit: `flags`, and the `ino` of a new file. */
    uint64_t serial;          /* The queue's serial of its change, or of the last change that it waits for. */
    bool has_serial;
    uint64_t load; /* The id of the load that it waits for. */
    enum rgkv_err load_err;
    bool lacks_hole_map; /* The load of the hole map has failed, so the change is not counted. */
    bool answered;       /* The request of need_answer() has its reply in the next three fields. */
    enum rgkv_err answer_err;
    struct kv_attr answer_attr;
    struct buf answer;
    struct volume_result result;
    bool waits;     /* The call has had to wait, so this is not its first run. */
    bool cancelled; /* The caller has cancelled the call, which stays until the store has decided. */
    bool accepted;  /* A write-back that has got its result early (write_back.h). Its tag is no longer valid. */
    uint64_t space_deadline_us; /* The disks had no room for its change, which is repeated until then. Or 0. */
    uint64_t first_refusal_us, last_refusal_us; /* When its change was first and last refused for lack of space. */
    struct buf copies;
    struct call *prev, *next;
};

static inline bool call_writes_back(const struct call *c)
{
    return c->args.op == VOLUME_WRITE && c->args.flags & VOLUME_WRITE_BACK;
}

struct load;

struct volume {
    struct client *engine;
    struct volume_lease *lease;
    struct queue *queue; /* NULL until the volume is taken. */
    struct memory memory;
    struct write_back write_back;
    uint64_t now_us;
    uint64_t clock_offset_ns; /* The wall clock minus `now_us`. */
    bool commit_each, for_rollback, stopping;
    enum volume_state reported;
    struct call *calls;   /* The waiting calls, oldest first. A *pass* runs each of them once. */
    struct call *cursor;  /* The next call of the current pass. */
    struct call *checked; /* The call in the stage CALL_CHECKING, or NULL. */
    struct call *handed;  /* The ended call into which the last effect points. The next effect frees it. */
    unsigned n_calls;
    bool woken;                  /* Another pass is due. */
    bool evicts_first;           /* Eviction runs before the next call, because it pauses during each check. */
    uint64_t space_wait_us;      /* The wait that the store's last NO_SPACE asked for (kv/space_refusal.h). */
    uint64_t space_retry_us;     /* Next retry of the calls that wait for space, or 0. */
    struct load *loads, *unsent; /* The reads from the store, oldest first; and the first that is not sent yet. */
    uint64_t last_load;
    struct buf out;     /* The bytes to which the last result points. */
    uint8_t *out_block; /* The block's data to which the result of the last read points instead, or NULL. */
};

/* ---- loads.c ----
 *
 * Each need_… function returns OK if memory has the data, PENDING while a load fetches it, or the load's error. */

enum rgkv_err need_attrs(struct volume *v, struct call *c, struct file *f);
enum rgkv_err need_stat(struct volume *v, struct call *c, struct file *f); /* Also the links of a directory. */
/* For file handles (V18). These find the file `args.ino`, and the parent of the call's directory, which has no name in
 * memory. STALE: the file is removed, or is not in the volume. */
enum rgkv_err need_file(struct volume *v, struct call *c, struct file **ret_f);
enum rgkv_err need_parent(struct volume *v, struct call *c, struct file **ret_f);
/* need_allocation() gives the allocated bytes of the call's file (allocation.h). need_hole_map() loads the part of that
 * file's hole map that `change` affects; it returns OK or PENDING, and never fails. */
enum rgkv_err need_allocation(struct volume *v, struct call *c, uint64_t *ret_bytes);
enum rgkv_err need_hole_map(struct volume *v, struct call *c, const struct change *change);
enum rgkv_err need_target(struct volume *v, struct call *c, struct file *f);
enum rgkv_err need_xattrs(struct volume *v, struct call *c, struct file *f);
enum rgkv_err need_page(struct volume *v, struct call *c, struct file *dir, struct bytes from, uint64_t names_max);
/* Loads a page of the directory's listing, to learn whether the name exists. It never returns OK. */
enum rgkv_err need_name(struct volume *v, struct call *c, struct file *dir, struct bytes text);
enum rgkv_err need_blocks(struct volume *v, struct call *c, struct file *f, struct kv_span span);
void prefetch_blocks(struct volume *v, struct file *f, struct kv_span span);
/* need_stored() waits until the store has the changes up to `serial`; the value from the call's first run counts.
 * need_answer() then also sends `q` for the call's file. With OK the reply is in `answer` and `answer_attr`. */
enum rgkv_err need_answer(struct volume *v, struct call *c, uint64_t serial, const struct kv_request *q);
enum rgkv_err need_stored(struct volume *v, struct call *c, uint64_t serial);

bool loads_next(struct volume *v, uint64_t *ret_id, struct kv_request *ret_q);
void loads_replied(struct volume *v, uint64_t id, const struct client_effect *done);
/* Removes the bytes of confirmed edits from the engine's maps. It must run before memory_settle(). */
void loads_report_edits(struct volume *v);
uint64_t loads_settled_serial(const struct volume *v);
void loads_release(struct volume *v);

/* ---- commits.c ---- */

/* Offers the change to the queue. OK: it is queued, and `c->serial` is set. Else PENDING, or the store's refusal. */
enum rgkv_err call_commit(struct volume *v, struct call *c, const struct change *change);
void call_stamp(struct volume *v, const struct call *c, struct file *f); /* After call_commit(): stamps the ctime. */
void call_give_stat(struct call *c, const struct file *f);
void chores_run(struct volume *v);

/* True if the store may have a change of the file that the memory still lacks. A load may then show that change. */
static inline bool is_being_checked(const struct volume *v, const struct file *f)
{
    return v->checked && v->checked->file == f;
}

/* ---- rights_calls.c: access control lists and capabilities ---- */

struct rights rights_of_file(const struct file *f);                        /* After need_xattrs. */
void file_take_rights(struct memory *m, struct file *f, struct rights *r); /* Releases `r`. */
/* A change of data or attributes calls need_rights() before call_commit(), and rights_follow() once `stat` has it. */
enum rgkv_err need_rights(struct volume *v, struct call *c, const struct change *change);
void rights_follow(struct memory *m, struct file *f, const struct change *change);
/* Gives the new file `f` the default ACL of `dir`. It needs an earlier need_xattrs() for `dir`. */
void rights_follow_creation(struct memory *m, struct file *f, const struct file *dir);

/* ---- the operations: name_calls.c, data_calls.c, xattr_calls.c ---- */

typedef enum rgkv_err call_function(struct volume *v, struct call *c);
call_function call_lookup, call_readdir, call_create, call_tmpfile, call_link, call_unlink, call_rename;
call_function call_getattr, call_setattr, call_readlink, call_read, call_write, call_fallocate, call_seek, call_sync;
call_function call_getxattr, call_listxattr, call_change_xattr, call_mark, call_clone;

/* ---- waiting_calls.c ---- */

/* Runs a new call. True: *ret_r is its result. False: the call waits. */
bool calls_begin(struct volume *v, const struct volume_call *args, void *tag, struct volume_result *ret_r);
bool calls_next(struct volume *v, struct volume_effect *ret_e); /* A VOLUME_DONE or VOLUME_APPLIED. */
void calls_checked(struct volume *v, enum rgkv_err err);        /* Takes the outcome of queue_checked. */
enum volume_cancelled calls_cancel(struct volume *v, void *tag, struct volume_result *ret_r);
void calls_release(struct volume *v);
enum volume_state volume_state_at(const struct volume *v, uint64_t now_us);

#endif
