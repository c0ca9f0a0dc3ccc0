/* The extent tables of simulated machines (P113), driven as the daemon drives them. A quarter of the random seeds wrap
 * the tables of their shard groups, and values.c then uploads pieces that do not compress.
 *
 * All functions also accept a replica without an extent table. */
#ifndef RGKV_TESTS_SIM_EXTENTS_TABLES_H
#define RGKV_TESTS_SIM_EXTENTS_TABLES_H

#include "tests/sim/sim.h"

#define SIM_LARGE_ENTRY_BYTES 256u

bool sim_has_extents(const struct sim *s);
/* Begins and ends the time in which the replica's log is open. The result is for wal_open(), and may be NULL. */
struct wal_places *stored_extents_begin(const struct sim *s, struct sim_stored *st);
void stored_extents_end(struct sim_stored *st);
/* Wraps st->table, unless it is wrapped already. The wrapper must go before st->table does. */
MUST_USE enum rgkv_err stored_wrap(const struct sim_machine *m, struct sim_stored *st, struct buf *why);
void stored_unwrap(struct sim_stored *st);
void stored_remove_links(const struct sim_machine *m, const struct sim_stored *st);

struct table *stored_table(const struct sim_stored *st); /* The table that the node uses. */
void stored_table_flush(struct table *t);                /* The disk has space. */
void stored_offer(const struct sim_stored *st, const struct node_effect *save);
MUST_USE enum rgkv_err stored_save(struct sim *s, const struct sim_machine *m, struct sim_stored *st);
MUST_USE enum rgkv_err stored_range_job(struct range_job *j);
/* True: the next step may follow at once. */
bool stored_collect(struct sim *s, const struct sim_machine *m, struct sim_stored *st, enum table_pressure pressure);

/* ---- reads.c ---- */

/* Lets a new client engine read extents of files of any size, if the run has extents. */
void caller_allow_extent_reads(const struct sim *s, struct sim_caller *c, uint64_t cache_bytes);
/* Carries out a CLIENT_READ_EXTENTS. Some reads hang, each until the next one does. */
void caller_read_extents(struct sim *s, struct sim_caller *c, const struct client_effect *e);

#endif
