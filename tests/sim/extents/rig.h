/* A log with spare segments and an extent table, joined as in a replica. The model and the unit tests share it. */
#ifndef RGKV_TESTS_SIM_EXTENTS_RIG_H
#define RGKV_TESTS_SIM_EXTENTS_RIG_H

#include "rows/extent.h"
#include "store/extents/extent_table.h"
#include "store/wal/wal.h"
#include "tests/sim/vfs_mem.h"

#define RIG_SMALL_SIZES ((struct extent_sizes){128, 1, 1, VFS_MEM_BLOCK_BYTES, 4096, 4})
#define RIG_ROWS_END bytes_str(EXTENT_INDEX_KEYS) /* A range that ends here counts no dead extents. */

struct extent_rig {
    /* The user sets these fields, and owns what they point to. */
    struct vfs *vfs;
    const char *dir; /* It exists, and gets the directories "log", "links" and "spares". */
    struct table *inner;
    enum rgkv_err (*flush)(struct table *inner);
    struct extent_sizes sizes;
    uint64_t segment_bytes, cache_bytes;
    const char *table_name; /* If set, the log is checked against `applied`, and gives only later entries. */
    uint64_t applied;
    /* While the rig is open: */
    struct wal_spares *spares;
    struct wal_places *places;
    struct extents_shared *shared;
    struct table *table;
    struct wal *wal;
    unsigned starts;
};

/* Close the rig after an error, too. */
MUST_USE enum rgkv_err rig_open(struct extent_rig *r, struct wal_recovered *ret_recovered, struct buf *why);
void rig_close(struct extent_rig *r);
MUST_USE enum rgkv_err rig_commit(struct extent_rig *r, const struct raft_entry *entries, unsigned n);
/* Writes the changes of the entries, and the last index as the row `applied`, in one batch. */
MUST_USE enum rgkv_err rig_apply(struct table *t, const struct raft_entry *entries, unsigned n);
MUST_USE enum rgkv_err rig_save(struct extent_rig *r, const struct raft_entry *entries, unsigned n); /* Offers, too. */
/* As rig_apply(), with own segments, as a pass writes. The log need not have the entries. */
MUST_USE enum rgkv_err rig_receive(struct extent_rig *r, const struct raft_entry *entries, unsigned n);
uint64_t rig_extent_bytes(struct table *t, struct bytes from, struct bytes to); /* The extents' part of range_bytes. */
enum rgkv_err rig_flush_memory(struct table *inner);                            /* For a table_mem. */

/* An entry's payload is a sequence of changes. `second` is the value, or the end of the range. */
void rig_put_change(struct buf *payload, unsigned kind, struct bytes key, struct bytes second);
void rig_put_noise(struct buf *out, uint64_t name, size_t len); /* Incompressible bytes; the same for one name. */

#endif
