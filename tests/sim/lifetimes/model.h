/* What the mounts of lifetimes.h did, for their workload and their scenarios. */
#ifndef RGKV_TESTS_LIFETIMES_MODEL_H
#define RGKV_TESTS_LIFETIMES_MODEL_H

#include "client/owner/owner.h"
#include "tests/sim/lifetimes/lifetimes.h"

#define OWNERS 2u
#define OWNER_FILES_MAX 64u
#define OWNER_CALLS_MAX 64u
#define US_PER_S UINT64_C(1000000)
#define LATE_US (2 * US_PER_S)

enum life_step { LIFE_IDLE, LIFE_CREATE, LIFE_SET, LIFE_TOUCH, LIFE_RENAME, LIFE_UNSET };

struct mortal_file {
    struct sim_owner *mount;
    uint32_t ttl_s;      /* 0: it is ephemeral. */
    enum life_step step; /* The request in flight. */
    uint64_t sent_us;
    unsigned renames; /* They are part of its name. */
    uint64_t ino, created_us;
    bool mortal;         /* It may have its lifetime. */
    bool unsure;         /* A request has an unknown outcome. */
    uint64_t changed_us; /* Its last change was sent then. */
    uint64_t acked_us;   /* The reply to that change came then. */
    uint64_t removed_us; /* 0: no KV_EXPIRE has removed it. */
};

struct sim_owner {
    struct sim *sim;
    struct sim_caller *caller;
    struct owner *owner;
    uint64_t calls[OWNER_CALLS_MAX]; /* The ids of its owner's requests in flight. 0: the slot is free. */
    uint64_t call_sent_us[OWNER_CALLS_MAX];
    uint64_t heard_us[SIM_NSHARDS_MAX]; /* The last renewal that the shard's group answered was sent then. */
    uint64_t silent_us;                 /* The last time at which a session may have been expiring. 0: never. */
    uint64_t reported_us;               /* Of its last report of a loss. */
    bool stopped;
    unsigned n_files;
    struct mortal_file files[OWNER_FILES_MAX];
};

struct sim_lifetimes {
    struct prng prng;
    bool random;      /* The mounts act by themselves. */
    uint64_t calm_us; /* Files that changed since then are held to LATE_US. */
    struct sim_owner mounts[OWNERS];
};

/* ---- mount.c ---- */
void owners_new(struct sim *s);
struct mortal_file *mortal_create(struct sim_owner *m, uint32_t ttl_s); /* LIFE_SET follows by itself. */
void mortal_send(struct mortal_file *f, enum life_step step);
bool mortal_is_ready(const struct mortal_file *f); /* It has its lifetime for sure, and no request is in flight. */
void sim_owner_tick(struct sim_owner *m);
void sim_owner_stop(struct sim_owner *m);
void sim_owner_upgrade(struct sim_owner *m); /* Unless a request for a file is in flight. */

/* ---- checks.c ---- */
void mortal_check_not_early(const struct mortal_file *f);
void owner_note_silence(struct sim_owner *m);
void owner_check_not_late(const struct sim_owner *m);
void owner_loss_reported(struct sim_owner *m);
bool owners_files_are_gone(struct sim *s);
void owners_check_reports(struct sim *s);

#endif
