/* Usage counters: the names and the allocated bytes below each top-level directory (FORMAT_LARGE, P69 to P71).
 *
 * Each meta row has an *owner*: the top-level directory whose counter includes it, or 0. The *tag* of the row's prefix
 * (fs/dentry.c) names the owner, so one lookup finds it, at any depth. op_store and op_remove change the counter.
 *
 *     meta row ── its prefix ──▶ tag ── owner ──▶ counter, limit
 *
 * A directory should belong to the owner of its name, or to itself if that name is in the root. When a rename changes
 * that, a *pass* goes through the directory's children in the background. It moves each from the old owner to the new
 * one, and begins the passes of the subdirectories. The tag has the cursor of the pass, so each row has exactly one
 * owner at every moment, and no change or further rename disturbs a pass. Directories of older formats have no tag, and
 * so the owner 0. One pass through the root begins their passes.
 *
 * The row of a file with several names has its own prefix, and so its own tag. It follows one of the names. A
 * nameless file (pin/protocol.h) has such a row, too, and stays with the top-level directory of its last name.
 *
 * The sections are in the order of their calls. A row that cannot be read sets the overlay's error. */
#ifndef RGKV_KV_USAGE_USAGE_H
#define RGKV_KV_USAGE_USAGE_H

#include "kv/fs/fs.h"
#include "kv/usage/usage_rows.h"

/* ---- ledger.c: the rows of one shard ---- */
struct ledger {
    struct kv *k;
    uint32_t shard;
};
static inline struct ledger ledger_of(const struct op *o) { return (struct ledger){o->k, o->q->shard}; }

/* An element of k->usage_growth, for limits.c. */
struct growth {
    uint64_t top;
    int64_t charge;         /* Of the files. */
    bool began_count;       /* The change itself has begun the directory's count, so it cannot wait for that. */
    bool uploaded;          /* An upload has grown. */
    uint64_t upload_excess; /* The charge that its commit would add. */
    /* For the margin of a piece: the charge of a new name, less that of the file that the commit would replace. */
    int64_t upload_name_charge;
};
struct growth *growth_of(struct kv *k, uint64_t top); /* NULL: no limit is being checked. */

struct usage_counter counter_read(struct ledger l, uint64_t top);
void counter_add(struct ledger l, uint64_t top, struct amount a);
void counter_add_uploading(struct ledger l, uint64_t top, uint64_t bytes);
/* Adds to the used part of the overdraft, and returns that part. It never exceeds the bytes beyond `limit`, so it
 * falls after deletions or with a higher limit. */
uint64_t counter_overdraw(struct ledger l, uint64_t top, uint64_t limit, uint64_t added_bytes);
bool tag_read(struct ledger l, struct bytes prefix, struct usage_tag *ret_t);    /* False: no row, and all is 0. */
void tag_store(struct ledger l, struct bytes prefix, const struct usage_tag *t); /* Keeps the counters' `passes`. */
void tag_create(struct ledger l, struct bytes prefix, uint64_t owner); /* For a new prefix: it reads nothing. */
void tag_delete(struct ledger l, struct bytes prefix);
uint64_t owner_of(struct ledger l, struct bytes dentry);
bool upload_charge_read(struct ledger l, uint64_t id, struct usage_upload *ret_u); /* False: no row, and all is 0. */
void upload_charge_store(struct ledger l, uint64_t id, const struct usage_upload *u);
uint64_t limit_read(struct ledger l, uint64_t top); /* 0: none. */
/* The lower one of the directory's limit and a credential's. 0 stands for none. */
uint64_t limit_with_credential(struct ledger l, uint64_t top, uint64_t max_bytes);
void limit_store(struct ledger l, uint64_t top, uint64_t bytes);
bool snapshots_off_read(struct ledger l, uint64_t top);
void snapshots_off_store(struct ledger l, uint64_t top, bool off);
void settings_forget(struct ledger l, uint64_t top); /* The limit and snapshots=off. */
void usage_load(struct kv *k, uint32_t shard, struct scan *s);
bool usage_is_counting(struct ledger l, struct bytes dentry,
                       const struct meta *top); /* Its counter is not exact yet. */

/* ---- spread.c: files with names in several top-level directories. Nothing happens before FORMAT_VOLUMES. ---- */
void spread_note(struct ledger l, uint64_t top); /* The directory may have such a file from now on. */
void spread_forget(struct ledger l, uint64_t top);
/* For a top-level directory. CROSS_SHARD: it has such a file. MOVING: a count, the indexing of files from older formats
 * or the search has not ended. */
MUST_USE enum rgkv_err spread_check(struct op *o, struct bytes dentry, const struct meta *dir);
void spread_probe(struct op *o, struct bytes dentry, const struct meta *dir); /* Only reads the rows for that. */

/* ---- owners.c: the hooks of fs/, and the passes ---- */
/* Must precede each change of the meta row. `m` is NULL for a removal. */
void usage_note(struct op *o, struct bytes dentry, const struct meta *m);
void usage_forget_dir(struct op *o, struct bytes dentry, const struct meta *dir); /* For one that is removed. */
void usage_adopt(struct op *o, uint64_t ino, uint64_t top); /* Must precede op_store of a file that becomes nameless. */
/* For each meta row that the filling of the alias index has passed. Nothing happens before FORMAT_HEALTH. */
void usage_name_indexed(struct ledger l, struct bytes dentry, struct bytes meta_row);
void usage_probe_top(struct ledger l, uint64_t top);
void usage_probe(struct op *o, struct bytes dentry);  /* Reads the rows for a change of that meta row. */
void usage_count_begin(struct kv *k, uint32_t shard); /* For a serving shard. It does nothing the second time. */
void usage_count_anew(struct kv *k, uint32_t shard);  /* Keeps the settings. The shard is not being copied. */
/* Continues the pass of a QUEUE_USAGE item, and subtracts its rows from the budget. */
void usage_count_some(struct kv *k, uint32_t shard, struct bytes prefix, unsigned *budget);

/* ---- uploads.c: an open upload counts for the directory of its key, apart from the files ---- */
uint64_t usage_owner_for_write(const struct op *o); /* The directory whose limits apply to a value at o->at. */
void usage_upload_grew(struct op *o, const struct meta *upload); /* After a KV_UPLOAD_WRITE. */
void usage_upload_ended(struct kv *k, uint32_t shard, uint64_t id);
void usage_upload_probe(struct op *o);

/* ---- usage_xattrs.c: names.h ---- */
bool op_is_about_usage(const struct op *o);
enum rgkv_err usage_xattr_change(struct op *o, const struct meta *m);
enum rgkv_err usage_xattr_read(struct op *o, const struct meta *m, struct buf *out);

#endif
