/* What the files of this folder share. All times are the simulator's. */
#ifndef RGKV_TESTS_LOCKS_MODEL_H
#define RGKV_TESTS_LOCKS_MODEL_H

#include "client/lock/locker.h"
#include "kv/lock/protocol.h"
#include "tests/sim/locks/locks.h"
#include "tests/sim/outages.h"

#define SECOND_US UINT64_C(1000000)
#define RECOVERY_US (3 * SECOND_US) /* After a fault a mount has reached its leaders within this time. */
#define MOUNTS_MAX 5u               /* Killed mounts keep their places. */
#define PROGRAMS 3u                 /* Of one mount. */
#define PATH_BYTES 32u

/* DIR_A and DIR_B share a shard. DIR_C is in another one, if there is one. */
enum dir { DIR_ROOT, DIR_A, DIR_B, DIR_C, DIRS, DIR_UNKNOWN };
#define FILE_NAMES 2u /* Of lockable files in a directory. */
#define NEIGHBOURS 4u /* Further files in a directory, which are only written. */

struct name {
    enum dir dir;
    unsigned number;
    unsigned dir_renames; /* Selects one of the names that the directory has had. */
};

/* A file has one position for flock and three for byte ranges. Each protects a slot with the serial of a write. */
#define POSITIONS 4u
#define POSITION_FLOCK (POSITIONS - 1)
#define SLOT_BYTES 8u

struct span {
    unsigned first, last; /* Positions. */
    enum lock_type type;
};
static inline bool types_conflict(enum lock_type a, enum lock_type b) { return a && b && MAX(a, b) == LOCK_EXCLUSIVE; }

/* ---- the truth, according to the applied log ---- */

enum session_end {
    SESSION_LIVE,
    SESSION_CLOSED,  /* By its mount. */
    SESSION_EXPIRED, /* By a leader. */
    SESSION_BROKEN,  /* Without a warning: by an operator, or by a leader whose clock has jumped. */
};

struct session {
    struct sim_mount *mount;
    uint32_t shard;
    uint64_t token;
    enum dir dir;
    uint64_t began_us;
    uint64_t confirmed_us; /* The mount submitted its newest confirmed renewal then. 0: never. */
    enum session_end end;
    uint64_t ended_us;
    /* The time until which the shard kept the session's holdings after an operator's end. UINT64_MAX: it still keeps
     * them. */
    uint64_t kept_until_us;
    /* The mount may grant locks after the end: a clock has jumped, or an operator has ended a session without P159. */
    bool may_grant_on;
    uint64_t replaced_us; /* The mount first granted a lock under a later session of the directory then. 0: never. */
    struct session *next; /* The older one. */
};

struct file {
    uint64_t ino;
    enum dir dir;
    unsigned n_names;
    unsigned n_renames;
    bool was_mapped;
    struct session *claims[MOUNTS_MAX];  /* The session of each mount's newest claim, or NULL. */
    struct session *lost[MOUNTS_MAX];    /* The same for its last earlier claim whose session was lost. */
    const struct sim_mount *last_holder; /* NULL: it was never locked. */
    const struct sim_mount *remover;     /* The mount that took its last name, or NULL. */
    /* For each slot and mount, the place of its newest write in the order of applying. */
    uint64_t written[POSITIONS][MOUNTS_MAX];
    uint64_t wanted_us[POSITIONS][LOCK_EXCLUSIVE + 1]; /* The end of the last call or lock of that type. */
    struct {
        bool valid;
        unsigned drops;
        uint64_t serials[POSITIONS];
    } caches[MOUNTS_MAX]; /* Each mount's page cache. */
    struct file *next;
};

enum write_kind {
    WRITE_SLOT,      /* Patches the program's open file. */
    WRITE_NEIGHBOUR, /* Puts the neighbour `to`. */
    WRITE_PUBLISH,   /* Renames the neighbour `from` to the neighbour `to`. */
    WRITE_MKDIR,     /* The others concern directories and lockable files. */
    WRITE_RENAME_DIR,
    WRITE_CREATE,
    WRITE_RENAME,
    WRITE_LINK,
    WRITE_REMOVE,
};

struct change {
    enum write_kind kind;
    struct name from, to;
    unsigned position; /* WRITE_SLOT */
};

struct write {
    struct change change;
    uint64_t serial; /* From 1 on. */
    struct sim_mount *mount;
    uint64_t accepted_us;
    bool is_buffered;                /* Its call has returned before it was sent. */
    struct file *file;               /* The program's open file, or NULL. */
    enum lock_type locks[POSITIONS]; /* The program's locks on that file, as far as they protect the write. */
    bool overtaken;                  /* Another mount has been granted a conflicting lock. */
    enum rgkv_err refusal;           /* The mount was told that the write is not applied. */
    uint64_t order;                  /* Its place in the order of applying. 0: it is not applied. */
};

/* ---- mounts and programs ---- */

struct hold {
    enum lock_type type;
    struct session *session; /* NULL: the lock is local. */
    enum dir dir;            /* The directory whose files it protects. */
    bool passed;             /* Another mount has been granted a conflicting lock. */
    uint64_t since_us;
    uint64_t exclusive_us; /* When it last became exclusive. */
    uint64_t must_see;     /* The place of the newest write of another mount to the slot at the time of the grant. */
};

enum interrupt { INTERRUPT_NEVER, INTERRUPT_BEFORE_STATUS, INTERRUPT_AFTER_STATUS };

struct call {
    bool active;
    uint64_t id; /* Of the locker. */
    enum lock_call_kind kind;
    struct span span;
    uint64_t began_us;
    unsigned n_renames; /* Of the file, at that time. */
    enum interrupt interrupt;
};

struct program {
    struct sim_mount *mount;
    unsigned index;
    struct file *file; /* NULL: none is open. */
    struct name name;  /* At the time of opening. */
    uint64_t owner;
    bool mapped;
    struct hold holds[POSITIONS];
    struct call call;
    struct request *request; /* The one that it waits for, or NULL. */
    int call_err;            /* Of the last lock call. */
    enum rgkv_err err;       /* Of the last request. */
    unsigned step;           /* Only the event with this number is valid. */
    unsigned steps_left;     /* Until a random program unlocks. */
};

enum request_kind { REQUEST_LOCKER, REQUEST_LOOKUP, REQUEST_READ, REQUEST_WRITE, REQUEST_END };

struct request {
    enum request_kind kind;
    bool sent; /* False: it is a buffered write. */
    bool has_fence;
    uint64_t stamp, began_us;
    struct program *program; /* NULL: nobody waits for it. */
    uint64_t locker_id;      /* REQUEST_LOCKER */
    struct buf renewals;     /* REQUEST_LOCKER: the data of a KV_LOCK_RENEW. */
    struct write *write;     /* REQUEST_WRITE */
    struct file *file;       /* REQUEST_READ */
    unsigned cache_drops;    /* REQUEST_READ: those of the file's cache when it began. */
    struct name name;        /* The key of a lookup, and of a request by number. */
    struct request *prev, *next;
};

struct flush {
    uint64_t id;
    uint64_t serial; /* It waits for no later write. */
    uint64_t ino;
    struct flush_scope scope;
    struct flush *next;
};

struct sim_mount {
    struct sim *sim;
    unsigned index;
    struct sim_caller *caller;
    struct locker *locker;
    uint64_t timeout_us; /* Of requests. 0: the mount is hard. */
    uint64_t tick_at_us;
    struct request *requests; /* The oldest one is first. */
    struct flush *flushes;
    struct program programs[PROGRAMS];
    uint64_t freeze_us; /* The mount freezes for so long after its next request. 0: it does not. */
};

struct workload { /* The mixture that a seed has drawn. */
    bool programs_on, faults_on;
    unsigned n_names;
    struct name names[DIRS * FILE_NAMES]; /* The programs lock these. */
    bool renames, maps, operator_ends;
    uint64_t pause_us;
};

struct sim_locks {
    struct prng prng;
    unsigned n_mounts;
    struct sim_mount mounts[MOUNTS_MAX];
    char dir_names[DIRS][PATH_BYTES];
    uint64_t owners;
    struct workload workload;

    uint64_t revisions[SIM_NSHARDS_MAX]; /* The newest ones that any replica has applied. */
    uint64_t dir_inos[DIRS];             /* 0: the root, or a directory that is not created yet. */
    unsigned dir_renames[DIRS];
    struct file *files, *names[DIRS][FILE_NAMES];
    struct session *sessions;
    struct write **writes; /* By serial - 1. */
    uint64_t n_writes, n_applied;

    uint64_t healed_us;    /* The end of the cluster's faults. UINT64_MAX: they go on. */
    uint64_t disturbed_us; /* The last election, move or fault of a mount. */
    uint64_t jumped_us;    /* The last jump of a machine's clock. 0: there was none. */
    uint64_t jumps_seen, disturbances_seen;
};

/* `replica` of a SIM_LOCKS event. The first ones belong to a mount, and wait while it is frozen. */
enum mounts_event {
    EVENT_TICK,
    EVENT_FREEZE,
    EVENT_BUFFER,
    EVENT_STEP,
    EVENT_FAULT,
    EVENT_RECONNECT,
    EVENT_WATCH,
    EVENT_UPGRADE
};

static inline uint64_t locks_draw(struct sim *s, uint64_t below) { return prng_below(&s->locks->prng, below); }
static inline bool locks_chance(struct sim *s, unsigned one_in) { return locks_draw(s, one_in) == 0; }

/* ---- mount.c ---- */

struct sim_mount *mount_new(struct sim *s, uint64_t timeout_us);
void mount_release(struct sim_mount *m);
uint64_t mount_clock_us(const struct sim_mount *m);
void mount_later(struct sim_mount *m, uint64_t delay_us, enum mounts_event what, unsigned number, unsigned step);
void mount_event(struct sim_mount *m, const struct sim_event *e); /* EVENT_TICK, EVENT_FREEZE, EVENT_BUFFER */
void mount_drain(struct sim_mount *m); /* Must follow the functions below, and those of program.c. */

/* These return the new request, or NULL if it has ended already. */
struct request *mount_look_up(struct sim_mount *m, struct program *p, struct name name);
struct request *mount_read(struct sim_mount *m, struct program *p);
struct request *mount_write(struct sim_mount *m, struct program *p, struct write *w);
void mount_buffer(struct sim_mount *m, struct write *w, struct name name, uint64_t delay_us);
void mount_send_buffers(struct sim_mount *m);
void mount_end_locks_of(struct sim_mount *m, const struct sim_mount *other); /* As an operator does. */

void mount_renew(struct sim_mount *m);   /* A new client and locker replace the old ones and their requests. */
void mount_upgrade(struct sim_mount *m); /* upgrade.c. It does nothing while a program's request is in flight. */
void mount_freeze(struct sim_mount *m, uint64_t us);
bool mount_is_running(const struct sim_mount *m);
bool mount_is_healthy_since(const struct sim_mount *m, uint64_t us); /* The cluster is, too. */
static inline uint64_t recovery_before(uint64_t us) { return us - MIN(us, RECOVERY_US); }

/* ---- program.c: each action ends with workload_step_later ---- */

struct bytes dir_path(const struct sim_locks *l, struct name name, char to[PATH_BYTES]);
struct bytes name_path(const struct sim_locks *l, struct name name, bool is_neighbour, char to[PATH_BYTES]);
bool program_is_busy(const struct program *p);
bool program_holds(const struct program *p);
void program_open(struct program *p, struct name name); /* Creates the file if necessary. It may fail. */
void program_call(struct program *p, enum lock_call_kind kind, struct span span);
void program_submit_call(struct program *p); /* Gives p->call to the locker. */
void program_interrupt(struct program *p);
void program_read(struct program *p);
/* A write with a delay is buffered for so long, unless the locker has it flushed. */
const struct write *program_write(struct program *p, struct change change, uint64_t delay_us);
void program_exit(
    struct program *p); /* At any moment: it also stands for SIGKILL. The program can open a file again. */

void program_call_ended(struct program *p, const struct lock_result *r);
void program_request_ended(struct program *p, const struct request *r, enum rgkv_err err, const struct kv_reply *reply);

/* ---- workload.c ---- */

void mounts_new(struct sim *s); /* Sets s->locks, without any mount. */
void workload_step_later(struct program *p);

/* ---- check_sessions.c ---- */

void sessions_applied(struct sim *s, const struct kv *k, const struct kv_request *q);
void sessions_renewed(struct sim_mount *m, const struct request *r, struct bytes verdicts);
void sessions_check_grant(struct sim_mount *m, const struct file *f, struct session *session);
/* Fails the run unless the mount has lost a session that concerns the directories or the file, and had not replaced it
 * by `since_us`. `dirs` has a bit for each directory, and `f` may be NULL. */
void sessions_check_loss(struct sim_mount *m, unsigned dirs, const struct file *f, uint64_t since_us, const char *what);
void sessions_check_none_left(struct sim *s);
void sessions_watch_clocks(struct sim *s);

/* ---- check_calls.c ---- */

void calls_ended(struct program *p, const struct lock_result *r); /* Updates the program's holds. NULL: interrupted. */
void calls_unlock(struct program *p, struct span span);           /* Lowers the holds to the span's type. */
void calls_check_waits(struct sim *s);

/* ---- check_writes.c ---- */

struct file *file_of(const struct sim_locks *l, uint64_t ino); /* Or NULL. */
struct write *writes_accept(struct program *p, struct change change);
int64_t write_time_ns(const struct write *w); /* Identifies its request in the log. */
void writes_ended(struct write *w, enum rgkv_err err);
void writes_overtake(const struct program *p, unsigned position, enum lock_type type);
void writes_check_read(const struct program *p, const uint64_t serials[POSITIONS]);

#endif
