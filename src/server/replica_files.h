/* The files of one replica: its log, its table, the table that a snapshot is received into. Every call blocks.
 *
 *     DIR/wal/        the write-ahead log
 *         table.N/    the table: RocksDB
 *         table.N/extents/   hard links to the segments that hold rows of that table (P113)
 *         current     small file: N, le64; absent: 1
 *
 * A snapshot is received into table.(N+1), flushed, and becomes the table when `current` is replaced (atomically,
 * durably); then the log is reset (P23). A crash before leaves a stray directory, which the next open removes; a crash
 * between the two leaves a log that lacks the table's position: the node sees that at open and asks for
 * NODE_RESET_LOG. No directory is ever renamed below an open database. A deleted replica's directory is renamed to
 * DIR.dead first, so that half of it is never opened again.
 *
 * On an error `why` has a sentence. */
#ifndef RGKV_SERVER_REPLICA_FILES_H
#define RGKV_SERVER_REPLICA_FILES_H

#include "node/log/inspection.h"
#include "store/extents/extent_table.h"
#include "store/rocks/table_rocks.h"
#include "store/wal/wal.h"

#define REPLICA_DEAD ".dead"

struct replica_files {
    struct vfs *vfs;
    struct table_rocks_shared *shared;
    struct extents_shared *extents; /* May be NULL. */
    struct wal_identity identity;
    char dir[VFS_PATH_BYTES];
    uint64_t segment_bytes;         /* of the log; 0: its default */
    struct wal_spares *spares;      /* NULL: the log reuses no segment. */
    bool blank;                     /* it has promised nothing yet: a missing log is a new one */
    bool sealed, salvages;          /* As in struct manifest_replica. */
    struct wal *wal;                /* these: NULL or 0 until opened */
    struct wal_places *places;
    struct table *table;            /* Each table is an extent table around one of RocksDB. */
    struct table *incoming;         /* a snapshot's, at number + 1 */
    struct table *old;              /* the one before, at number - 1, until it is retired */
    struct table *supplier;         /* See replica_files_supplier(). */
    bool switched;                  /* the table is a snapshot's, and the log does not begin after it yet */
    uint64_t number;                /* table.N */
};

/* The set's directory: made if need be, and what deletions left there is cleared away. */
MUST_USE enum rgkv_err replica_files_prepare(struct vfs *v, const char *dir, struct buf *why);
/* A log that is missing and was not blank is told as created, and nothing is opened or made in its place: else the next start would take
 * what was made for the log that was lost (P1). DAMAGED: no data was deleted (P120). */
MUST_USE enum rgkv_err replica_files_open(struct replica_files *f, struct wal_recovered *ret_recovered, struct buf *why);
/* The same without a table (P133). No table is touched, unless `deletes_tables`: then all go first, even if the log is damaged. */
MUST_USE enum rgkv_err replica_files_open_log(struct replica_files *f, bool deletes_tables, struct wal_recovered *ret_recovered,
                                              struct buf *why);
/* Returns the table from which to supply rows to other members (P131), or NULL. A copy whose log is damaged has no open
 * table, and opens it here only for reading. Several threads may call this at once. */
struct table *replica_files_supplier(struct replica_files *f);
/* The first function opens the table read-only, and the second reads the log's entries after the index `applied`. They
 * change no file, so another process may have the replica open. The caller owns the results. NOT_FOUND may come without
 * a sentence. */
MUST_USE enum rgkv_err replica_files_view_table(struct replica_files *f, struct table **ret_t, struct buf *why);
MUST_USE enum rgkv_err replica_files_view_log(struct replica_files *f, uint64_t applied,
                                              struct wal_recovered *ret_recovered, struct buf *why);
/* Runs an inspection of the replica in `dir`, whose files may be open elsewhere. It changes no file. */
void replica_files_inspect(struct vfs *v, struct table_rocks_shared *shared, const char *dir, struct inspection *j);
void replica_files_close(struct replica_files *f);
/* Closes, and removes all. One that is gone already is OK. */
MUST_USE enum rgkv_err replica_files_delete(struct replica_files *f, struct buf *why);

/* One step of extent_table_collect(), or else of table_rocks_trim_garbage(). */
MUST_USE enum rgkv_err replica_table_collect(struct table *t, enum table_pressure pressure, uint64_t now_us, bool *ret_more,
                                             struct buf *why);
/* As table_rocks_scrub(), and also for the range's part of the index of the extents. */
MUST_USE enum rgkv_err replica_table_scrub(struct table *t, struct bytes from, struct bytes to, struct buf *why);

/* A blank table beside the real one; an older such is discarded. */
MUST_USE enum rgkv_err replica_files_incoming(struct replica_files *f, struct buf *why);
MUST_USE enum rgkv_err replica_files_discard(struct replica_files *f, struct buf *why);
/* The incoming table is the table now. Nobody uses the old one meanwhile. It stays open, for whoever has yet to hear of the new one, until
 * replica_files_retire; but where the log finds no space it is retired here, for the space that it holds.
 * Without an incoming table, the real one has been rebuilt in place: it is flushed, and the log is reset.
 * After an error: if f->switched, the new table is in place and only the log failed. After NO_SPACE it may be called again, and goes on. */
MUST_USE enum rgkv_err replica_files_install(struct replica_files *f, uint64_t index, uint64_t term, struct buf *why);
/* Closes and removes the old table; OK if there is none. */
MUST_USE enum rgkv_err replica_files_retire(struct replica_files *f, struct buf *why);

#endif
