/* The state machine's side of pins; protocol.h explains the terms. Each section calls only those above it. Its rows:
 *
 *     'O' be64 ino                           file: le64 when it is collected, or 0 if nameless; le64 each field of
 *                                            struct origin; for a removed file then an old row (rows/rows.h)
 *     'P' 'c' be64 client                    session: le64 the shard's time of its last renewal
 *     'P' 'p' be64 id                        pin: le64 client, ino, version, `within`; for a version then its meta row
 *     'P' 'q' be64 generation, queue key     parked: garbage collection that waits, since it would hit a pinned version
 *
 * The meta row of a nameless file is at shared_dentry(), and no index leads there. */
#ifndef RGKV_KV_PIN_PINS_H
#define RGKV_KV_PIN_PINS_H

#include "kv/fs/fs.h"
#include "kv/pin/protocol.h"

struct pin_record {
    uint64_t id; /* The revision that made the pin. */
    uint64_t client;
    struct pin_target target;
    uint64_t within; /* The directory to which the credential of the pinning request is confined, or 0. */
};

/* ---- pin_rows.c: pins and sessions. They are also in memory while their shard is serving or frozen. ---- */
struct pins *pins_new(uint32_t nshards);
void pins_free(struct pins *p, uint32_t nshards);
void pins_forget_shard(struct pins *p, uint32_t shard);
void pins_load(struct kv *k, uint32_t shard, struct scan *s); /* It repositions `s`, a scan of this shard. */
bool pin_row_valid(struct bytes key, struct bytes value, struct meta *scratch);
bool pin_row_version(struct bytes key, struct bytes value, struct meta *ret_m); /* False: the row pins no version. */

/* These give NULL if there is no such pin. A pointer is valid until that pin is removed. */
const struct pin_record *pin_find(const struct kv *k, uint32_t shard, uint64_t client, struct pin_target t);
const struct pin_record *pin_of_session(const struct kv *k, uint32_t shard, uint64_t client); /* The oldest. */
const struct pin_record *pin_of_nameless(const struct kv *k, uint32_t shard, uint64_t ino);   /* The oldest. */
const struct pin_record *pin_within(const struct kv *k, uint32_t shard, uint64_t within,
                                    const struct pin_record *after);                /* `after` is NULL for the first. */
uint64_t pinned_version_bytes(const struct kv *k, uint32_t shard, uint64_t within); /* The sum over all these pins. */
bool file_is_nameless(const struct kv *k, uint32_t shard, uint64_t ino); /* True while the file itself is pinned. */
bool pin_fits(const struct kv *k, uint32_t shard, uint64_t client);
/* Adds a pin, and opens or renews its client's session. `version` is the meta row of a pinned version, else NULL. */
void pin_add(struct kv *k, uint32_t shard, const struct pin_record *p, const struct meta *version);
void pin_remove(struct kv *k, uint32_t shard, const struct pin_record *p); /* Its parked rows are queued again. */
bool pin_session_renew(struct kv *k, uint32_t shard, uint64_t client);     /* False: the client has no session. */
uint64_t pin_session_expiry_us(const struct kv *k, uint32_t shard, uint64_t client); /* 0: the client has no session. */
uint32_t pin_session_count(const struct kv *k, uint32_t shard, uint64_t client); /* The number of the client's pins. */
void pins_end_session(struct kv *k, uint32_t shard, uint64_t client);            /* Makes the session expire now. */
void pin_session_remove(struct kv *k, uint32_t shard, uint64_t client);          /* The session must have no pins. */
/* Finds the pinned version that a request with KV_IF_VERSION names. `reached`: the request may see the file itself. */
bool pinned_version_find(struct op *o, bool reached, struct meta *ret_m);

/* True if an item of the garbage collector's queue would delete rows of a pinned version. pins_park() defers it. */
bool pins_need(const struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value);
void pins_park(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value);
/* The keys of the parked rows of a QUEUE_UNPARK item, from its cursor on. A queue key follows the first *ret_head
 * bytes of each. */
void parked_range(uint32_t shard, const struct queue_item *i, struct rowkey *ret_from, struct rowkey *ret_to,
                  size_t *ret_head);

/* ---- changes.c: hints for KV_PIN_POLL, which are not stored ---- */
struct pin_changes *pin_changes_new(void); /* mem_free releases it. */
void pin_changes_note(struct kv *k, uint64_t ino);
void pin_changes_note_all(struct kv *k); /* Marks all slots, for a shard whose changes this replica has not seen. */
enum rgkv_err read_pin_poll(struct op *o, struct buf *out, struct kv_reply *r);

/* ---- removed.c: removed and nameless files ---- */
struct origin {      /* Where the last name of a file was. 0: the root. */
    uint64_t dir;    /* Inode number of its directory. */
    uint64_t top;    /* Inode number of its top-level directory. */
    uint64_t within; /* The directory to which the credential of the removing request is confined, or 0. */
};
struct removed {
    uint64_t due_us; /* When the grace period ends. 0: the file is nameless. */
    struct origin origin;
    struct old_row row; /* Empty for a nameless file. It borrows from k->row. */
};
bool removed_read(struct kv *k, uint32_t shard, uint64_t ino, struct removed *ret_r);
void removed_write(struct kv *k, uint32_t shard, uint64_t ino, const struct removed *r);
void removed_forget(struct kv *k, uint32_t shard, uint64_t ino);
bool removed_row_valid(struct bytes key, struct bytes value, struct meta *scratch);
struct origin origin_of(struct op *o, struct bytes dentry);
/* Begins the grace period of a file that loses its last name or pin. Call it while the xattr row still exists. */
void removed_keep(struct op *o, struct bytes dentry, const struct meta *m);
void removed_keep_probe(struct op *o, struct bytes dentry); /* Prefetches the rows that removed_keep() reads. */
/* Removes a file's last name, and pins the file for the request's client at once. Its data rows stay as they are. */
void removed_hold(struct op *o, struct bytes dentry, struct meta *m);
/* Finds the file of a request with KV_NAMELESS, and sets `at` and `nameless`. */
bool removed_find(struct op *o, struct meta *ret_m);

/* ---- pin_commands.c: above fs/ ---- */
/* Executes KV_PIN, KV_UNPIN, KV_PIN_RENEW, KV_TMPFILE, or a change with KV_NAMELESS. */
enum rgkv_err pin_execute(struct op *o);
void probe_pin(struct op *o); /* Reads the rows that pin_execute reads beyond those of op_execute. */
/* The work of a QUEUE_PIN_SESSION item. It spends the budget, and queues what is left. */
void pin_session_check(struct kv *k, uint32_t shard, uint64_t client, unsigned *budget);

#endif
