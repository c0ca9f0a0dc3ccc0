/* The scenarios of shardctrler (C1 … C12) and shardkv (S1 … S14), and rules of the protocol by number, as scripts over the simulator, each over any number of seeds. A
 * seed draws delays, who boots first, whether a crash is a power cut, and the script's own choices.
 *
 * The test bed: machines 0 to 2 are the controllers, group 100 may have the machines 3 to 5, 101 6 to 8, 102 9 to 11. Caller 0 is the
 * administrator. Each key has one writer: what it must hold is known exactly, and every read is compared with it. Whatever clients saw is
 * checked for linearizability as well, and all invariants of the simulator hold meanwhile.
 *
 * Once something has failed all of these do nothing, so scripts need not ask. */
#ifndef RGKV_TESTS_SCENARIO_H
#define RGKV_TESTS_SCENARIO_H

#include "tests/sim/sim.h"

#define BED_KEYS_MAX 30u
#define BED_ADMINS 10u
#define BED_JOINS_MAX 10u
#define BED_RANDOM_CLIENTS 10u

struct scenario {
    const char *number, *name;
    unsigned machines;
    int64_t snapshot_bytes;
    void (*run)(struct sim *s);
    const char *run_name;      /* SCRIPT() fills both fields. */
    bool as_daemons;           /* they save and send as much at once as daemons do */
    bool caches;               /* As in struct sim. */
    unsigned extra_s;          /* It may take so much longer than others. */
    bool one_founder;          /* Machine 0 alone founds the controller. */
    bool host_names;           /* The machines are host0, host1, …, so the inventory runs. */
    bool grows;                /* Only the controllers boot, and all disks are small (growth/growth.h). */
    bool reuses_segments;      /* The logs have spare segments (reuse.h). */
    bool has_extents;          /* The shard groups have extent tables (extents/tables.h). */
    bool previous_release;     /* The previous release founds the cluster (upgrades.c). */
    unsigned controllers, nshards; /* 0: three and ten. */
    void (*vary)(struct scenario *copy, uint64_t seed); /* Changes these fields for one seed. May be NULL. */
};
/* The function of a scenario, and its name for --scenario. Only rows with the same function may share a name. */
#define SCRIPT(function) function, #function
extern const struct scenario scenarios_ctrl[], scenarios_shard[], scenarios_rule[], scenarios_time[], scenarios_refusal[], scenarios_locks[], scenarios_caching[], scenarios_snapshots[], scenarios_verify[]; /* ended by a row without number */
extern const struct scenario scenarios_third[], scenarios_lifetimes[], scenarios_recovery[], scenarios_txns[], scenarios_clone[];
extern const struct scenario scenarios_absent[], scenarios_rebuild[], scenarios_holes[], scenarios_shutdown[];
extern const struct scenario scenarios_pages[], scenarios_repair[], scenarios_rescue[], scenarios_relay[], scenarios_reuse[];
extern const struct scenario scenarios_sick[], scenarios_watches[], scenarios_growth[], scenarios_extents[];
extern const struct scenario scenarios_mending[], scenarios_progress[];
extern const struct scenario scenarios_pins[], scenarios_volumes[], scenarios_machines[], scenarios_credentials[];
extern const struct scenario scenarios_local_reads[], scenarios_scopes[], scenarios_marks[], scenarios_bad_disks[];
extern const struct scenario scenarios_late_catch_up[], scenarios_late_deposed[], scenarios_late_elections[];
extern const struct scenario scenarios_late_formats[], scenarios_late_log[], scenarios_late_logged_time[];
extern const struct scenario scenarios_late_members[], scenarios_late_reads[], scenarios_late_renames[];
extern const struct scenario scenarios_late_requests[], scenarios_late_shard_copy[], scenarios_late_views[];
extern const struct scenario scenarios_move_speed[], scenarios_guided[], scenarios_uploads[], scenarios_holds[];

/* ---- the administrator ---- */

struct bed_admin {             /* one of ten, each with a command of its own under way */
    struct sim_op op;
    struct ctrl_join_group groups[BED_JOINS_MAX];
    uint64_t gids[BED_JOINS_MAX];
    unsigned step;
    enum rgkv_err err;
};
#define GIDS(...) (const uint64_t[]){__VA_ARGS__, 0} /* ends with a 0 */

/* One new config each; nobody waits for the shards. The members of a group are its machines, or, of a scenario without such machines, addresses
 * where nobody listens. */
void join(struct sim *s, const uint64_t *gids);
void leave(struct sim *s, const uint64_t *gids);
void move(struct sim *s, uint32_t shard, uint64_t gid);
enum rgkv_err transfer(struct sim *s, uint64_t gid, uint64_t member); /* Of leadership. */
enum rgkv_err abandon(struct sim *s, uint64_t gid);
enum rgkv_err bed_command(struct sim *s, const struct ctrl_command *command); /* Any other one. Waits for its result. */
/* Without waiting; `admin` 0 … BED_ADMINS - 1. */
void join_begin(struct sim *s, unsigned admin, const uint64_t *gids);
void leave_begin(struct sim *s, unsigned admin, const uint64_t *gids);
bool admin_busy(const struct sim *s, unsigned admin);

/* ---- what the controller says ---- */

struct bed_config {            /* as a client reads it */
    uint64_t num, shards[SIM_NSHARDS_MAX], gids[64];
    unsigned n_gids;
    struct buf text;
};
#define NEWEST UINT64_MAX
void config_read(struct sim *s, uint64_t num, struct bed_config *ret_c); /* released by config_release; blank after a failure */
void config_release(struct bed_config *c);
/* Exactly these groups; with at least one, every shard is on one of them, and max <= min + 1. */
void config_is_balanced(struct sim *s, const uint64_t *gids);
struct bytes text_read(struct sim *s, enum ctrl_read what, uint64_t number); /* Valid until the next call. */
bool text_has(struct sim *s, enum ctrl_read what, const char *words); /* a control file */
void settled(struct sim *s);                                          /* waits until placement equals config */
unsigned shards_at(const struct sim *s, uint64_t gid);                /* that it serves, one bit each */

/* ---- groups of machines ---- */

void group_crash(struct sim *s, const uint64_t *gids);
void group_start(struct sim *s, const uint64_t *gids);
void small_pieces(struct sim *s); /* Snapshots and moving shards are sent 1,000 bytes at a time. Restarts all groups' machines. */
void machine_down(struct sim *s, unsigned machine);
void machine_up(struct sim *s, unsigned machine);
unsigned leader_machine(const struct sim *s, uint64_t gid); /* 0: the controller's; UINT_MAX: nobody leads */
unsigned replicas_of(const struct sim *s, uint64_t gid);    /* on how many machines there is one */
uint64_t table_bytes(struct sim *s);                        /* keys and values of all tables */
void unreliable(struct sim *s);                             /* the network, from here on; until the end */
void reliable(struct sim *s);

/* ---- keys ---- */

void keys_choose(struct sim *s, unsigned per_shard); /* key i is in shard i / per_shard */
void key_put(struct sim *s, unsigned key, unsigned bytes);
void key_append(struct sim *s, unsigned key);
void key_check(struct sim *s, unsigned key);
void key_lost(struct sim *s, unsigned key); /* the administrator gave its shard up just now */
void keys_put(struct sim *s, unsigned bytes);
void keys_check(struct sim *s);
/* Saves all rows and restarts the machines of the group, so that the next read of each key reads a table. */
void keys_leave_memory(struct sim *s, uint64_t gid);
void keys_check_append(struct sim *s);
/* Reads of all keys that nobody waits for, by one caller (once); how many were answered since. */
void keys_ask(struct sim *s, unsigned caller);
unsigned keys_answered(const struct sim *s);
unsigned keys_failed(const struct sim *s);     /* … with an error */

/* One appender for each key, all the time, with a pause after each of its appends. */
void appenders_start(struct sim *s, uint64_t pause_us);
void appenders_progress(struct sim *s, unsigned n); /* waits until n more appends are done, of whichever keys */
void appenders_stop(struct sim *s);                 /* … and every key holds what was appended, in order, once */
/* Ten clients that append, put and read keys at random. */
void clients_start(struct sim *s);
void clients_progress(struct sim *s, unsigned n);
void clients_stop(struct sim *s);

/* ---- time, lies ---- */

void pass(struct sim *s, uint64_t ms);
void within(struct sim *s, uint64_t ms, bool (*over)(struct sim *s), const char *what); /* or it has failed */
void check(struct sim *s, bool fine, const char *what);
unsigned draw(struct sim *s, unsigned below);
/* A controller that lies: whoever is led to it hears that the placement is what it is now, whatever becomes of it; with `higher`, at
 * epochs of its own. Or, of another cluster, that the cluster's id is another. From LIE_ROWS on the source of a move lies: the
 * pieces of a shard arrive with a row cut short, with a wrong checksum, or never. */
enum bed_lie { LIE_NONE, LIE_PLACEMENT, LIE_HIGHER, LIE_CLUSTER, LIE_ROWS, LIE_CHECKSUM, LIE_NO_PIECES };
unsigned caller_new(struct sim *s, enum bed_lie lie); /* a client that has heard nothing else yet; its number */
void lie_to_group(struct sim *s, uint64_t gid, enum bed_lie lie);
void lie_about_now(struct sim *s);

#endif
