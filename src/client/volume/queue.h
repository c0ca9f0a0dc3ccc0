/* The changes of a volume's owner on their way to the store (kv/volume/batch.h), in order. Pure.
 *
 *     queue_offer ──▶ the open batch ──20 ms, full, or queue_flush──▶ queue_next ──▶ queue_replied ──▶ queue_stored
 *
 * Each change gets a *serial*, which counts from 1. The store always has all changes up to some serial. A batch is sent
 * again until it is stored or the volume is lost. The queue makes no callbacks: its user looks at queue_stored,
 * queue_checked and queue_failure after each reply, and then offers the changes that had to wait.
 *
 * After any input, and at queue_deadline_us(), the caller submits requests from queue_next() until that is false. */
#ifndef RGKV_CLIENT_VOLUME_QUEUE_H
#define RGKV_CLIENT_VOLUME_QUEUE_H

#include "base/archive.h"
#include "client/client.h"
#include "kv/volume/batch.h"

#define QUEUE_DELAY_US 20000u       /* A batch is sent this long after its first change. */
#define QUEUE_BYTES_MAX (8u << 20)  /* The limit for unstored changes. A slow store gets a shorter queue. */
#define QUEUE_NO_SPACE_US 60000000u /* The queue fails if a batch finds no room on the disks for so long (V13). */

struct queue;

/* `dir` is the volume's inode number. An empty first batch is sent at once, to get promised room and inode numbers. */
struct queue *queue_new(uint64_t dir, uint64_t token);
void queue_free(struct queue *q); /* Requests in flight are forgotten. */

/* ---- changes ---- */

enum queue_verdict {
    QUEUE_ADDED, /* The caller applies the change to its memory, and answers. */
    /* The store must accept or refuse the change, because room is short or the offer has `must_check`. The caller
     * changes nothing until queue_checked has the outcome. All other offers get QUEUE_WAIT until then. */
    QUEUE_CHECKING,
    QUEUE_WAIT, /* Nothing was added: the queue is full, checking, failed, or out of inode numbers. */
};

struct queue_offer {
    struct change change;    /* It must be change_valid. The queue copies it, and chooses the `ino` of a new file. */
    struct change_file file; /* For WRITE, TRUNCATE and ALLOCATE. */
    bool must_check;         /* The caller cannot tell whether the store will accept it. */
    bool writes_back;        /* The write-back of a mapping, which never gets QUEUE_CHECKING (V10). */
};
struct queue_ticket {
    enum queue_verdict verdict;
    uint64_t serial;
    uint64_t ino; /* The inode number of the change. For a new file the queue has chosen it. */
};
/* A small change may be taken while a large write gets QUEUE_WAIT, so the caller goes on with other files' offers. */
struct queue_ticket queue_offer(struct queue *q, const struct queue_offer *o, uint64_t now_us);

/* True once for each QUEUE_CHECKING, when its outcome is known; the queue then takes offers again. An error has changed
 * nothing: QUOTA, NO_SPACE, FULL, or another error of the operation. */
bool queue_checked(struct queue *q, enum rgkv_err *ret_err);

/* Ignores the room that the replies up to this batch promise, past or future, because the limit has changed. */
void queue_forget_room(struct queue *q, uint64_t batch);
void queue_set_disk_room(struct queue *q, uint64_t bytes); /* Sets the disk room that a renewal has promised (V13). */

uint64_t queue_newest(const struct queue *q); /* The last serial that was given out, or 0. */
uint64_t queue_newest_deletion(const struct queue *q); /* The last change that may free space, or 0. */
uint64_t queue_stored(const struct queue *q); /* Changes up to this serial are stored, unless they were refused. */
void queue_flush(struct queue *q, uint64_t serial); /* Sends the changes up to `serial` without the usual delay. */
/* A caller waits until this file is stored. Bulk writes to other files then get a shorter queue for a while. */
void queue_note_sync(struct queue *q, uint64_t ino, uint64_t now_us);
uint64_t queue_stored_batch(const struct queue *q); /* The number of the last confirmed batch, or 0. */
bool queue_is_ready(const struct queue *q);         /* The first batch is stored. */
bool queue_is_idle(const struct queue *q);          /* All batches are stored. */
uint64_t queue_bytes(const struct queue *q);        /* The size of the batches that are not stored. */
uint64_t queue_progress_us(const struct queue *q);  /* When the present wait for the store began. UINT64_MAX: idle. */
bool queue_is_overdrawn(const struct queue *q);     /* Unchecked changes are under way beyond the promised room. */
/* OK, or why the queue has ended for good: DISOWNED, NO_SPACE, or the error of a change that the store refused. */
enum rgkv_err queue_failure(const struct queue *q);
/* OK, or why the oldest batch has to be sent again, such as NO_SPACE. It is for messages. */
enum rgkv_err queue_trouble(const struct queue *q);

/* ---- requests ---- */

struct queue_request { /* Its bytes are valid until the next call on the queue. It needs no timeout. */
    uint64_t id;       /* It counts from 1. */
    struct kv_request kv;
};
bool queue_next(struct queue *q, uint64_t now_us, struct queue_request *ret_r);
uint64_t queue_deadline_us(const struct queue *q); /* UINT64_MAX: none. */
void queue_replied(struct queue *q, uint64_t id, const struct client_effect *done, uint64_t now_us);

/* Saves, or loads into a new queue, whose `dir` and `token` are replaced. Batches in flight are sent again. */
void queue_archive(struct archive *a, struct queue *q);

#endif
