/* What the files of this folder share. */
#ifndef RGKV_TESTS_SIM_VOLUMES_MODEL_H
#define RGKV_TESTS_SIM_VOLUMES_MODEL_H

#include "tests/sim/calls.h"
#include "tests/sim/volumes/files.h"
#include "tests/sim/volumes/volumes.h"

#define VOLUME_NAME "vol"
#define OWNER_NAMES (MODEL_NAMES - 1) /* Only the intruder uses the last name. */
#define MOUNTS_MAX 22u
#define PROGRAMS 3u /* The first makes all changes, so their order is known. The others read and sync. */
#define US_PER_S UINT64_C(1000000)
#define SAFE_US 100000u
#define TAKEOVER_US (10 * US_PER_S)
#define NEVER UINT64_MAX

enum volumes_event { EVENT_PROGRAMS, EVENT_DEADLINE, EVENT_STRIKE, EVENT_RECONNECT, EVENT_OTHERS, EVENT_DIRECTOR };

struct program {
    bool busy;
    uint64_t began_us;
    struct model_call call;
    struct buf answers; /* The right ones. A read gets one more with each change that overlaps it. */
    unsigned position;  /* The state that a sync or a durable change must find stored. */
};

/* The owner's files after each of its changes. The first is what it has found. */
struct state {
    struct model *files; /* NULL: the store is two or more states further. */
    uint64_t made_us;    /* NEVER: the change shows in no file that has a name. */
    int64_t made_ns;     /* The time in the call. */
    unsigned snapshot;   /* The first of sim_volumes.snapshots that has it. */
};

struct volume_mount {
    struct sim *sim;
    struct sim_caller *caller;
    struct volume *volume;
    struct volume_options options;
    struct flight *flights;
    uint64_t started_us, deadline_us;
    enum volume_state state;
    bool stopped;
    unsigned batches;      /* It has sent so many. */

    uint64_t token;    /* By the log. 0: it has never owned the volume. */
    uint64_t ended_us; /* The log has ended that token then. 0: it has not. */
    bool expired;      /* It has ended by silence. */
    uint64_t heard_us; /* The last renewal that was confirmed was sent then. */

    struct state *states;
    unsigned n_states, states_cap;
    unsigned stored; /* The store has this state. */
    bool tentative;  /* The last state is that of a change without a result. */
    bool undecided;  /* That change was cancelled, and the store decides. */
    struct program programs[PROGRAMS];
    struct kernel_file {
        uint64_t holds;
        bool open;
        unsigned changed; /* The state after its last change. */
    } kernel[MODEL_FILES];
};

/* A fault of the owner waits for a moment in the life of one of its batches. */
enum moment { MOMENT_QUEUED, MOMENT_SENT, MOMENT_STORED, MOMENT_CONFIRMED, MOMENTS };
struct strike {
    struct volume_mount *mount; /* NULL: none is waiting. */
    enum moment moment;
    unsigned batch; /* Counts from 1 for each mount. */
    void (*fault)(struct volume_mount *m);
    uint64_t struck_us; /* 0: it has not happened yet. */
};

struct snapshot { /* What the observer's reads would return after one entry of the log. 0: anything. */
    uint64_t hashes[MODEL_NAMES];
};

struct other_client {
    struct call call; /* First field. */
    struct sim_caller *caller;
    uint64_t tenure; /* sim_volumes.tenure when the call began. */
    unsigned name, floor;
};

struct sim_volumes {
    struct prng prng;
    struct volume_mount *mounts[MOUNTS_MAX];
    unsigned n_mounts;
    const uint8_t *key;  /* The credential of the mounts, or NULL. */
    uint32_t file_bytes; /* The largest offset, and the longest write. */
    uint64_t gap_us;     /* The longest pause of the programs. */
    bool paused;         /* The programs and the other clients begin nothing. */
    bool syncs;          /* The programs may sync. */
    bool limited;        /* The directory has a limit. */
    bool limit_is_late;  /* A batch was applied without that limit. */
    uint64_t used_bytes; /* Of that limit, after the last command. */
    int64_t clock_ns;    /* Each change has a time of its own, so no state comes twice. */
    uint64_t roomy_us;   /* No disk has been full since then. */
    uint64_t starved_us; /* A scenario has left no room for accepted changes since then. 0: it has not. */
    uint64_t sound_us;   /* The cluster has been sound since then. */
    struct buf closed;   /* The numbers of the files that writers have closed, a le64 each. */
    struct strike strike;
    struct volume_mount *keeper; /* It must still be the owner at the end; or NULL. */

    uint32_t shard;
    uint64_t revision, dir, last_token;
    struct model *store;        /* As it was read last. */
    struct volume_mount *owner; /* By the log; or NULL. */
    uint64_t tenure;            /* It grows whenever `owner` changes. */
    struct snapshot *snapshots;
    unsigned n_snapshots, snapshots_cap;
    unsigned floor; /* A read that begins now must not return an older snapshot. */

    struct other_client intruder, observer, admin;
};

static inline unsigned volumes_draw(struct sim_volumes *z, uint64_t below)
{
    return (unsigned)prng_below(&z->prng, below);
}
static inline struct model *mount_files(const struct volume_mount *m) { return m->states[m->n_states - 1].files; }
static inline bool mount_is_over(const struct volume_mount *m) { return m->caller->outage.dead; }

/* ---- mount.c ---- */

void volumes_later(struct sim *s, const struct sim_caller *c, enum volumes_event event, uint64_t delay_us);
struct volume_mount *mount_start(struct sim *s, uint64_t wait_us);
void mount_free(struct volume_mount *m);
struct volume_mount *mount_of_client(const struct sim *s, uint64_t client); /* Or NULL. */
void mount_take_volume_effects(struct volume_mount *m);
void mount_run(struct volume_mount *m); /* The same, and the client engine's. */
void mount_unmount(struct volume_mount *m);
void mount_upgrade_in_place(struct volume_mount *m);

/* ---- draw.c ---- */

bool draw_change(struct volume_mount *m, struct model_call *ret_c); /* False: none this time. */
bool draw_read(struct volume_mount *m, struct model_call *ret_c);

/* ---- program.c ---- */

void programs_step(struct volume_mount *m);
void program_begin(struct volume_mount *m, struct program *p, const struct model_call *c); /* Takes `c->data`. */
void program_done(struct volume_mount *m, struct program *p, const struct volume_result *r);
void programs_cancel(struct volume_mount *m);
void programs_applied(struct volume_mount *m); /* VOLUME_APPLIED */
void programs_evict(struct volume_mount *m, uint64_t dir, struct bytes name);

/* ---- store.c ---- */

void states_add(struct volume_mount *m, struct model *files); /* Takes `files`. */
void states_release(struct volume_mount *m);
void states_note_load(struct volume_mount *m); /* A change whose call waits for a load is made only after that. */
bool state_is_stored(const struct volume_mount *m, unsigned position);
bool mount_loads_since(const struct volume_mount *m, uint64_t us); /* True if a load sent since then has no reply. */
void mount_heard(struct volume_mount *m, uint64_t sent_us);        /* A renewal was confirmed. */

/* ---- others.c ---- */

void others_begin(struct sim *s);
void others_step(struct sim *s);
struct kv_request observer_request(unsigned name);
uint64_t observer_hash(const struct kv_reply *r);
void operator_take_away(struct volume_mount *m);

/* ---- scenarios.c ---- */

struct volume_mount *begin_with_idle_owner(struct sim *s);     /* Only the scenario makes calls. */
void owner_calls(struct volume_mount *m, struct model_call c); /* Waits for the result. */

/* ---- workload.c ---- */

void volumes_new(struct sim *s);
void strike_at(struct volume_mount *m, enum moment moment, unsigned batch, void (*fault)(struct volume_mount *m));
void strike_moment(struct volume_mount *m, enum moment moment, unsigned batch);
void fault_kill(struct volume_mount *m);
void fault_freeze(struct volume_mount *m); /* This and the next two outlast the lease. */
void fault_cut(struct volume_mount *m);
void fault_delay(struct volume_mount *m); /* Its frames arrive after the takeover. */
void volumes_await_owner(struct volume_mount *m, uint64_t until_us);
void volumes_await_strike(struct sim *s);

#endif
