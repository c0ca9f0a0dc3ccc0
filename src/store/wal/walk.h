/* Reads everything that is readable in a log, also beyond damage, and changes no file. A salvage and an inspection use
 * the same walk, so an inspection reports exactly the entries that a salvage would keep (P145). */
#ifndef RGKV_STORE_WAL_WALK_H
#define RGKV_STORE_WAL_WALK_H

#include "store/wal/format.h"

struct wal_sighting {
    struct wal_record record;
    bool is_gap;   /* The entries up to record.index are unreadable or gone. Their changes have at most its term. */
    bool survives; /* A salvage keeps the log up to here: the table or the log has every earlier entry. */
};

struct wal_walk {
    uint64_t applied;      /* The table has the entries up to here. */
    bool skips_unreadable; /* A segment that the disk cannot read counts as a gap, not as an error. */
    void (*visit)(void *arg, const struct wal_sighting *s);
    void *arg;
    /* The results: */
    struct raft_entry_id reach; /* The last entry that survives. */
    struct raft_entry_id last;  /* The last entry that was seen. */
    uint64_t term;              /* The highest term in the readable parts. */
};

/* Walks through the `n` segments that `numbers` lists. After an error the vfs has the sentence. */
MUST_USE enum rgkv_err wal_walk(const struct wal *w, const uint64_t *numbers, size_t n, struct wal_walk *walk);

struct wal_findings {
    bool is_damaged;              /* The log opens only with `salvages`. */
    bool table_is_old;            /* The log lacks entries that the table needs, so no salvage helps. */
    struct raft_entry_id reach;   /* The last entry after an opening, with a salvage if the log is damaged. */
    struct raft_entry_id promise; /* The last entry that the log has ever held, or WAL_PROMISE_UNKNOWN. */
};
#define WAL_PROMISE_UNKNOWN ((struct raft_entry_id){.term = UINT64_MAX})

/* Finds what wal_open() would recover, changes no file, and runs `walk` over the log. NOT_FOUND: there is no log, and
 * no seal from which a salvage could begin one. The findings are set after an error, too. Defined in open.c. */
MUST_USE enum rgkv_err wal_inspect(struct vfs *v, const char *dir, const struct wal_identity *id,
                                   const struct wal_options *options, struct wal_walk *walk, struct wal_findings *ret_f,
                                   struct buf *why);
/* Returns what wal_open() would recover, but changes no file. NOT_FOUND: there is no log. Defined in open.c. */
MUST_USE enum rgkv_err wal_view(struct vfs *v, const char *dir, const struct wal_identity *id,
                                const struct wal_options *options, struct wal_recovered *ret_recovered,
                                struct buf *why);

#endif
