/* A *sickness* is a lasting fault of a machine's disk. It outlives the process, and ends with sickness_cure() or with
 * the loss of the disk. *Damage* belongs to one replica's table or log, so it also ends when that table or log is
 * deleted or replaced. A node *meets* a sickness when one of its reads or writes runs into the fault.
 *
 * Only the product's reads of a table fail or wait: the simulator's checks still read all rows. A node serves recent
 * rows from memory without reading its table, so a scenario calls keys_leave_memory() first.
 * The controller keeps its state in memory, so its table never makes a read wait. */
#ifndef RGKV_TESTS_SIM_SICKNESS_H
#define RGKV_TESTS_SIM_SICKNESS_H

#include "rows/table.h"

#define SICKNESS_HANGS UINT64_MAX /* As a delay: until the cure. */
#define SICKNESS_CACHE_SLOTS 1024u
#define SICKNESS_MEMBERS_MAX 64u

struct sim;
struct sim_event;
struct sim_machine;
struct sim_stored;

/* ---- for scenarios ---- */

/* Each read or write of the disk takes `us` longer. If the node's event loop itself reads an uncached row, the whole
 * node pauses for that time. */
void sickness_delay_reads(struct sim *s, struct sim_machine *m, uint64_t us);
void sickness_delay_writes(struct sim *s, struct sim_machine *m, uint64_t us);
void sickness_fail_reads(struct sim *s, struct sim_machine *m);     /* Reading or opening any table gives IO. */
void sickness_fail_writes(struct sim *s, struct sim_machine *m);    /* Writing or syncing any log gives IO. */
void sickness_make_read_only(struct sim *s, struct sim_machine *m); /* Also the manifest and deletions give IO. */
void sickness_starve(struct sim *s, struct sim_machine *m);         /* Reading or opening any table gives NO_MEMORY. */
void sickness_fill(struct sim *s, struct sim_machine *m); /* The disk stays full even if the node deletes files. */

/* These damage the machine's replica of group `gid`, and return false if it has none. */
/* Reading a row whose key contains `text` gives DAMAGED, whether the row exists or not. "": all rows. */
bool sickness_damage_rows(struct sim *s, struct sim_machine *m, uint64_t gid, const char *text);
bool sickness_damage_table(struct sim *s, struct sim_machine *m, uint64_t gid); /* Its next opening gives DAMAGED. */
/* From now on the damaged rows and tables of this machine give IO in place of DAMAGED, as bad sectors do. */
void sickness_make_unreadable(struct sim *s, struct sim_machine *m);
/* Flips a bit in the batch `which`, so that the next opening of the log finds it. Also returns false if the log has no
 * such batch. */
enum damaged_batch { BATCH_BEFORE_OTHERS, BATCH_OF_LAST_ENTRY, BODY_OF_LAST_ENTRY };
bool sickness_damage_log(struct sim *s, struct sim_machine *m, uint64_t gid, enum damaged_batch which);
/* Announces that the caller damages the replica's files, and returns the replica or NULL. */
struct sim_stored *sickness_strike(struct sim *s, struct sim_machine *m, uint64_t gid);

void sickness_cure(struct sim *s, struct sim_machine *m); /* Ends all faults except a damaged log. */
bool sickness_is_damaged(const struct sim_machine *m);    /* True if a table or log is still damaged. */

/* ---- for the simulator ---- */

struct sickness { /* Of one machine. */
    uint64_t read_us, write_us;
    bool reads_fail, writes_fail, read_only, full, starved, damage_is_unreadable;
    bool loop_hangs;
    uint64_t met_us;                           /* When the node first met the sickness. 0: it has not. */
    bool ever;                                 /* The disk has had a sickness, so the process may end with an error. */
    uint64_t fetched_us[SICKNESS_CACHE_SLOTS]; /* By the hash of a key: when a slow read of it ends. 0: never. */
};
struct damage {       /* Of one replica. */
    bool fails_scrub; /* Each verification finds a wrong checksum. */
    bool rows, table, log;
    char text[32];
};
struct damaged_members { /* The members whose replica has ever been damaged. */
    unsigned n;
    uint64_t ids[SICKNESS_MEMBERS_MAX];
};
bool sickness_has_damaged(const struct sim *s, uint64_t member);

enum table_reader { READER_CHECK, READER_LOOP, READER_POOL };
struct sickness_scope {
    struct sim *sim;
    struct sim_machine *machine;
    enum table_reader reader;
};
/* Sets who reads tables from now on: a check of the simulator, or a node's event loop or thread pool. Returns the
 * previous scope, which the caller restores with another call. */
struct sickness_scope sickness_enter(struct sickness_scope scope);
struct sickness_scope sickness_current(void);
void sickness_meet(const struct sim *s, struct sim_machine *m); /* Sets met_us, unless it is set. */
void sickness_watch(struct table *t);                           /* Called for each new table in memory. */

/* Returns true if a slow or hanging disk delays the event `e`. A copy of the event is then scheduled for later. */
bool sickness_defers(struct sim *s, struct sim_machine *m, const struct sim_event *e);
enum rgkv_err sickness_open_error(const struct sim_machine *m, const struct sim_stored *st);
enum rgkv_err sickness_recheck(struct sim_machine *m, const struct sim_stored *st); /* As disk_errors_recheck(). */
void sickness_keep_full(struct sim_machine *m); /* Called before the node learns its free space. */

#endif
