/* An *inspection* finds out what a copy could continue with, and changes no file (P145). It reads the disk even if the
 * replica runs, because a recovery opens the files again. */
#ifndef RGKV_NODE_INSPECTION_H
#define RGKV_NODE_INSPECTION_H

#include "store/wal/wal.h"
#include "wire/recover.h"

/* The cluster is down while an inspection runs, so it checks only this many bytes of a table's rows. Most tables are
 * smaller, because the data of large files lies in extents, which other copies can repair later. */
#define INSPECTION_CHECK_BYTES (UINT64_C(4) << 30)

struct inspection {
    struct manifest_replica desc;
    uint64_t cluster;
    uint64_t check_bytes; /* Check this many bytes of the table's rows. */
    /* Set by inspection_read_table(). If the table does not open, the outer layer sets only the first. */
    enum rgkv_err table_err; /* NOT_FOUND: there is no table. */
    struct buf applied_row;  /* Empty: the table has applied no entry. */
    bool is_marked;          /* The table is being replaced range by range (P63). */
    enum rgkv_err check_err; /* PENDING: the table has more than `check_bytes`, and those are intact. */
    /* The result: */
    struct copy_findings found;
};

/* Reads the durable state of the table, without its extents. It may be repeated. Blocks. */
void inspection_read_table(struct inspection *j, struct table *t);
/* Completes an inspection whose table has been read, and releases `applied_row`. Blocks. */
void inspection_read_log(struct inspection *j, struct vfs *v, const char *log_dir);

#endif
