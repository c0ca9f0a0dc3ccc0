/* One request of the kernel on its way: begun by an operation, perhaps asked of the cluster (several times), answered
 * exactly once, gone with the answer.
 *
 *     struct call *c = call_begin(m, req, "unlink", sizeof *c);
 *     call_ask(c, &request, unlink_done);          // later: unlink_done(c, effect)
 *     call_reply_err(c, effect->err, effect->why); // the answer; c is freed
 *
 * An operation that needs more state embeds struct call as the first member of its own and gives the larger size. Memory that it
 * owns is released by `release`, called when the call ends. A call without a req (work that nobody waits for) is ended
 * the same way; its answers go nowhere but into the error log. */
#ifndef RGKV_FUSE_CALL_H
#define RGKV_FUSE_CALL_H

#include "fuse/core/state/mount.h"
#include "fuse/core/inode/tree.h"

struct call;
typedef void call_done(struct call *c, const struct client_effect *e);
typedef void call_then(struct call *c, enum rgkv_err err, const char *why); /* something that the call waited for is over */

/* A read of a buffered creation, which may have to be repeated (ask_node.c). */
struct creation_read {
    uint64_t node_id;
    enum kv_op op;
    uint32_t flags;
    uint64_t offset, length;
    call_done *done;
};

struct call {
    struct mount *m;
    fuse_req_t req;                /* NULL: nobody waits */
    struct buf request;            /* a copy of it, if an upgrade may have to repeat it (handover/quiet.h) */
    const char *op;
    char *path;                    /* for people; owned */
    enum { PATH_PRIVATE, PATH_OF_NODE, PATH_PUBLIC } path_kind; /* who may learn it, besides the caller (inode/audience.h) */
    uint32_t uid;                  /* of the caller; UID_UNKNOWN in the background, and on mounts that allow idmapping */
    int thread;                    /* the result of call_thread(), which stays valid here after the reply */
    uint64_t id, started_us;
    uint64_t since_us;             /* the timeout counts from here: one for all that the call asks */
    uint64_t patience_us;          /* 0: the mount's timeout */
    struct inode *node, *node2;    /* references, dropped when the call ends */
    uint64_t node_id;              /* the id by which the kernel names `node`; 0: it named none */
    uint64_t about;                /* the store's number of the file that the last request was for (call_ask_node); 0: it was for a name */
    bool about_creation;           /* that request was for a buffered creation (inode/creation.h) */
    int64_t root_changed_ns;       /* the last request changes a name in the cluster's root at this time; 0: it does not */
    bool clears_suid;              /* a write by this caller clears setuid and setgid */
    bool changes;                  /* it may change the store: a lock passes on only after its end (lock/flush.h) */
    bool (*has_shard)(struct call *c, uint32_t shard); /* may it change that shard? NULL: only that of `node` */
    bool renames;                  /* it may rename a file, and then waits for the claims on that file */
    bool is_getattr;               /* the kernel's GETATTR, whose reply may carry a timeout */
    bool seeks_end;                /* the GETATTR has a file handle, as it has for lseek(2) with SEEK_END */
    bool needs_name;               /* call_ask_node must not reach a nameless file (open/held.h) */
    bool reaches_removed;          /* call_ask_node also reaches a removed file that is not open (open/replaced.h) */
    bool asked_nameless;           /* its last request could reach a nameless or removed file */
    bool droppable;                /* a background read that an upgrade need not wait for (handover/quiet.h) */
    uint64_t stamp;                /* locker_stamp() when its change was accepted */
    bool fenced;                   /* the request in flight has a fence */
    struct kv_opened opened;       /* of the descriptor through which it changes a file; {0}: there is none */
    struct {
        double name_s, attr_s;
    } timeouts;                    /* for the kernel, in the reply (kernel/timeouts.h) */
    call_done *done;               /* gets the reply to the request in flight */
    call_done *asked;              /* the `done` of the last call_ask or call_ask_node */
    struct creation_read creation_read;
    struct join *join;             /* while it decides whether a buffered creation joins another file (join.h) */
    struct owned_search *owned_search; /* while it waits for the name of a volume's owner (owned.h) */
    uint64_t ticket;               /* of net_client; 0: nothing is asked */
    void (*cancel)(struct call *c); /* ends a wait that is not a ticket, by answering EINTR; or NULL */
    void (*release)(struct call *c); /* or NULL */
    bool bypasses_buffer;          /* its request in flight changes file data without the write buffer */
    bool skips_space_wait;         /* a full disk refuses its request at once, even if deleted data is about to free space */
    void *waits;                   /* what it waits for: of whoever set `cancel` */
    int number;                    /* errno of the answer */
    bool aborted;                  /* by mount/abort: ECANCELED, for EINTR without a signal makes programs ask again */
    bool interrupted;              /* the kernel asked; interrupt.c watches it */
    bool by_design;                /* it waits for what people or programs do, not for the cluster: any caught signal ends it */
    bool ignores_handlers;         /* as on a disk, a signal that the caller is known to catch does not end it */
    bool fail_fast;                /* a call before it has just timed out (fail_fast.h); interrupt.c checks it */
    bool given_up;                 /* for that reason: EHOSTDOWN, or ETIMEDOUT if a change may be applied */
    bool awaits_writes;            /* it has waited for buffered writes, whose commit may have no timeout */
    bool timed_out;                /* the mount's timeout has ended that wait, so the call fails with ETIMEDOUT */
    uint64_t signalled_us;         /* since when a signal that asks to end is pending; 0: none is */
    struct call *prev, *next;      /* of all */
};

/* Zeroed, `bytes` large. op is a literal. req may be NULL. */
void *call_begin(struct mount *m, fuse_req_t req, const char *op, size_t bytes);
void call_node(struct call *c, struct inode *n);   /* takes a reference and notes the path */
void call_node2(struct call *c, struct inode *n);
void call_path(struct call *c, struct bytes key);  /* a private one; a later call_node says that it lies in that directory */

/* Asks the cluster. `done` is called from the loop, never from inside. Client, fence and timeout are filled in, and the time if it is 0. */
void call_ask(struct call *c, const struct kv_request *q, call_done *done);
void call_ask_about(struct call *c, const struct kv_request *q, uint64_t ino, call_done *done); /* with the fence of the file `ino` */
/* The same for the file or directory `n` itself, wherever it is now (tree_address). NOT_FOUND: it is gone, and call_reply_err answers that as ESTALE.
 * If n's creation is buffered, a write can only create the file (else EXISTS), and a read reaches only a file that n may join. */
void call_ask_node(struct call *c, const struct inode *n, const struct kv_request *q, call_done *done);
/* The part of call_ask that adds the fence and sends. `q` must have its time. `ino` is the request's file, or 0. */
void call_send(struct call *c, const struct kv_request *q, uint64_t ino, call_done *done);
/* The same, but given up after so long, if that is before the timeout of the mount. */
void call_ask_within(struct call *c, const struct client_request *q, uint64_t within_us, call_done *done);
void call_ask_any(struct call *c, const struct client_request *q, call_done *done); /* admin, texts, views */
bool call_has_time(const struct call *c);          /* its timeout has not passed */
/* Has the group that holds its name answered anybody within the last 3 s? Then the call is slow, and does not hang. */
bool call_cluster_answers(const struct call *c);
/* Ends the wait for a cluster that does not answer: EHOSTDOWN, or ETIMEDOUT if a change may be applied. */
void call_give_up(struct call *c);
/* Makes the call's requests outlast the mount's timeout. They still end if the cluster refuses the mount's key. */
void call_outlast_timeout(struct call *c);
/* Ends the calls with `awaits_writes` whose timeout has passed. Call it regularly while writes are buffered. */
void calls_time_out(struct mount *m);
/* Ends the wait: EINTR if surely nothing was applied, for programs call again then; else ETIMEDOUT. */
void call_cancel(struct call *c);
/* The same by an administrator: ECANCELED. */
void call_abort(struct call *c);
void call_abort_all(struct mount *m);
/* Ending a call may end others with it, so first all are judged, and then `end` is called for each that is still there. */
void calls_end(struct mount *m, bool (*judge)(struct call *c), void (*end)(struct call *c));

/* The one answer; each ends the call. */
void call_reply_err(struct call *c, enum rgkv_err err, const char *why); /* OK: success without data. Cluster failures are recorded */
/* Returns EKEYREJECTED in place of EHOSTDOWN while the cluster refuses the mount's key, else `number`. */
int call_errno(const struct mount *m, int number);
void call_reply_errno(struct call *c, int number);
void call_refuse_errno(struct call *c, int number, const char *sentence); /* Records the sentence in /.ctrl/error. */
void call_refuse(struct call *c, enum rgkv_err err, const char *why);     /* The same. `why` may be NULL or "". */
void call_reply_attr(struct call *c, const struct stat *st);
void call_reply_write(struct call *c, size_t len);
void call_reply_data(struct call *c, struct bytes data);
void call_reply_entry(struct call *c, struct inode *n, uint64_t number, const struct stat *st); /* a lookup of that number was counted */
/* false: the kernel did not take it, undo what the answer promised. */
MUST_USE bool call_reply_open(struct call *c, const struct fuse_file_info *fi);
MUST_USE bool call_reply_create(struct call *c, struct inode *n, const struct stat *st, const struct fuse_file_info *fi);
void call_end(struct call *c);                     /* it was answered by other means (or nobody waits) */

/* Into /.ctrl/error. */
void call_record(struct call *c, int number, const char *sentence);
void call_print(const struct mount *m, const struct identity *reader, struct buf *out); /* /.ctrl/mount/inflight; NULL reads all */
struct call *call_find(const struct mount *m, uint64_t id);
/* The thread that asks; 0: it cannot be seen, and is nobody that has anything open. */
static inline int call_thread(const struct call *c) { return fuse_req_ctx(c->req)->pid; }
/* The process that uses the open file which the call names, as fstat(2) does (proc_user). */
int call_user(const struct call *c);

#endif
