/* What the files of this folder share. */
#ifndef RGKV_TESTS_SIM_SNAPSHOTS_MODEL_H
#define RGKV_TESTS_SIM_SNAPSHOTS_MODEL_H

#include "ctrl/snapshot/list.h"
#include "tests/sim/snapshots/snapshots.h"

#define CHAIN_FILES 4u
#define MOVER_NAMES 2u
#define FILE_NAME_BYTES 16u
#define SNAPSHOT_NAMES 4u /* The administrator's snapshots are "s0" to "s3". */
#define LISTED_MAX 16u

/* Each has the caller's sim_op of this index, except that the tenant has a caller of its own. */
enum actor { ACTOR_ADMIN, ACTOR_CHAIN, ACTOR_MOVER, ACTOR_TENANT };

/* The chain writes 1, 2, 3, … in turn to files in different shards, each after the reply to the one before. The mover
 * renames one file back and forth between two shards. */
struct writers {
    char chain[CHAIN_FILES][FILE_NAME_BYTES], mover[MOVER_NAMES][FILE_NAME_BYTES];
    uint64_t acknowledged; /* The last number of the chain. */
    bool mover_exists;
    unsigned mover_at;
    bool in_doubt;                      /* An outcome was unknown, so the order is no longer known. */
    unsigned hurried;                   /* So many changes follow each other without a pause. */
    uint64_t due_us[ACTOR_MOVER + 1];   /* An event at another time is void. */
    uint64_t chain_sent_us, longest_us; /* The longest time that a write of the chain has taken. */
};

struct writers_seen { /* What one snapshot has of their files. */
    uint64_t chain[CHAIN_FILES];
    unsigned mover_names;
};

struct snapshot_inspection { /* A client reads each shard's root, and then the writers' files. */
    struct fs_snapshot snapshot;
    unsigned step;
    struct writers_seen seen;
};

struct script {           /* The state of a scenario's filter of frames. */
    uint64_t blocked_gid; /* Its barriers are lost. */
    uint64_t pause_us;    /* Of the newest barrier that was sent. */
    unsigned steps_left;  /* Messages of the protocol until the victim's end. */
    uint64_t victim_gid;
    enum fs_snapshot_step recorded_step;
};

struct tenant_directory {       /* The tenant's directory at a barrier (tenant.h). */
    char name[FILE_NAME_BYTES]; /* "": it did not exist. */
    bool is_marked;
    struct buf tree; /* A line for each file, with all that a rollback restores. */
};

struct shard_copy {
    uint64_t id;
    uint32_t shard;
    bool is_left_out;   /* The snapshot must have nothing of the shard. */
    bool mover_existed; /* The creation of the mover's file was acknowledged before this shard's barrier. */
    struct buf text;
    struct tenant_directory directory;
};

enum admin_state { ADMIN_IDLE, ADMIN_COMMANDING, ADMIN_LISTING, ADMIN_INSPECTING };

struct sim_snapshots {
    struct sim_caller *caller;
    bool scripted; /* The administrator begins nothing by itself. */
    struct writers writers;
    struct tenant *tenant; /* Or NULL. */
    struct shard_copy *copies;
    unsigned n_copies, copies_cap;

    enum admin_state state;
    struct {
        bool exists;
        uint64_t acknowledged; /* The chain's last number when the take began. */
    } names[SNAPSHOT_NAMES];
    unsigned name; /* Of the last take or drop. */
    uint64_t sent_us, took_us;
    struct ctrl_result result;
    struct fs_snapshot_entry listed[LISTED_MAX];
    unsigned n_listed;
    struct snapshot_inspection inspection;
    struct script script;
};

/* ---- admin.c. Each call needs ADMIN_IDLE, and that state returns when the outcome is checked. ---- */

void snapshots_new(struct sim *s, bool scripted);
void snapshots_command(struct sim *s, enum ctrl_op op, unsigned name); /* Takes or drops, and then lists. */
void snapshots_schedule(struct sim *s, const char *text);
void snapshots_list(struct sim *s);
void snapshots_await(struct sim *s);       /* Runs the simulation until ADMIN_IDLE. */
void snapshots_inspect_all(struct sim *s); /* Lists and inspects, and waits for it. */

/* ---- writers.c ---- */

void snapshots_submit(struct sim *s, enum actor actor, struct client_request request);
void snapshots_later(struct sim *s, enum actor actor, uint64_t delay_us);
void writers_begin(struct sim *s);
void writers_hurry(struct sim *s, unsigned changes);
void writers_step(struct sim *s, enum actor actor);
void writers_done(struct sim *s, enum actor actor, const struct client_effect *e);
/* `acknowledged`: the chain had come so far when the take began. */
void writers_check(struct sim *s, const struct fs_snapshot *snapshot, const struct writers_seen *seen,
                   uint64_t acknowledged);

/* ---- copies.c ---- */

/* NULL: that shard has had no such barrier. The result is valid until the next one. */
const struct shard_copy *copies_find(const struct sim *s, uint64_t id, uint32_t shard);
void copies_compare_texts(struct sim *s, const char *what, struct bytes seen, struct bytes wanted);
void copies_compare(struct sim *s, uint64_t id, uint32_t shard); /* A replica must have that snapshot. */
bool copies_only_live_rows(struct sim *s, struct buf *why);      /* In all served shards. */
unsigned copies_most_shared_generations(struct sim *s);          /* Of any file in any replica. */
/* Reads a whole file in a snapshot, or with id 0 the live one, from its leader. The data is in `room`. */
struct kv_reply copies_read(struct sim *s, uint64_t id, const char *path, struct buf *room);
void copies_release(struct sim_snapshots *z);

#endif
