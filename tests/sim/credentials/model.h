/* What the files of this folder share.
 *
 * All that a tenant must not see is marked: it belongs to SECRET_UID, and its name, contents or attribute has the word
 * SECRET. So one check of replies serves for all operations. */
#ifndef RGKV_TESTS_SIM_CREDENTIALS_MODEL_H
#define RGKV_TESTS_SIM_CREDENTIALS_MODEL_H

#include "auth/access.h"
#include "kv/lock/range_set.h"
#include "tests/sim/calls.h"
#include "tests/sim/credentials/credentials.h"

#define SECRET "SECRET"
#define SECRET_UID 4711u
#define XATTR_NAME "user.a"
#define PATH_BYTES 64u
#define OUTSIDE_MAX 12u
#define TENANT_SLOTS 2u

/* The writers share one credential. The invite is exchanged for the guest's, which is removed during the run. */
enum role { WRITER, OTHER_WRITER, READER, GUEST, INVITE, ROLES };

struct known_file {
    char path[PATH_BYTES]; /* Empty: only its number names it. */
    uint64_t ino, version; /* As it was made. */
    bool is_dir;
};

struct tenant_slot { /* One request in flight. */
    struct call call;
    struct tenant *tenant;
    bool outside;   /* It names something outside the directory, so it must fail. */
    bool two_names; /* Its other name may be the reason of any error. */
    bool changes;   /* A read-only credential must not get it through. */
    bool redeems;
};

struct tenant {
    enum role role;
    struct sim_caller *caller;
    uint8_t key[ED25519_BYTES];
    bool confined;       /* False: the reader's credential is for all files. */
    uint64_t removed_us; /* The list has lacked its key since then. 0: it was not removed. */
    struct tenant_slot slots[TENANT_SLOTS];

    /* Results of earlier replies, for later requests. */
    struct kv_attr file;      /* Of the file that it has seen last, */
    char name[PATH_BYTES];    /* at this key. */
    struct kv_upload upload;  /* id 0: none is open. */
    uint64_t free_number;     /* From KV_NUMBERS. */
    uint64_t token, revision; /* Of its lock session, and of its watch. */
    uint64_t snapshot;        /* The leased one that it scans, or 0. */
    bool redeemed;
};

enum chore_kind { CHORE_TOUCH, CHORE_EVICT, CHORE_RENAME, CHORE_REMOVE, CHORES };

struct chore { /* A few requests of the administrator, one after the other. */
    struct call call;
    enum chore_kind kind;
    unsigned step;
    bool over;
};

struct audit {       /* Of the shard of a request. */
    uint64_t inside; /* A hash of the directory and all below it. */
    uint64_t outside;
    uint64_t used_bytes; /* As the manual counts them. */
};

struct sim_credentials {
    struct prng prng;
    uint64_t max_bytes;
    uint8_t key_for_all[ED25519_BYTES];

    struct known_file dir; /* Its path is that of the credentials, also after a rename. */
    char sibling[PATH_BYTES];
    struct known_file outside[OUTSIDE_MAX];
    unsigned n_outside;
    struct known_file loan, loan_file; /* A directory inside that the administrator moves out, and its file. */
    bool loan_is_out;

    struct sim_caller *admin;
    bool admin_locks; /* It holds a lock on a file outside. */
    struct call call; /* For call_and_wait. */
    struct chore chores[CHORES];

    struct tenant tenants[ROLES];
    unsigned requests_left;
    bool finishing; /* The run waits for the last requests and chores. */

    uint64_t revisions[SIM_NSHARDS_MAX]; /* The highest that an audit has seen. */
    const struct tenant *audited;        /* The sender of the request that is being applied; or NULL. */
    struct audit before;
};

static inline unsigned credentials_draw(struct sim *s, uint64_t below)
{
    return (unsigned)prng_below(&s->credentials->prng, below);
}

/* ---- admin.c ---- */

void admin_prepare(struct sim *s);
void admin_step(struct sim *s, struct chore *chore);
void admin_unlock(struct sim *s);
bool admin_is_done(struct sim *s);
/* Fails the run unless the request ends with `expected`. The outcome is in s->credentials->call. */
void expect(struct sim *s, struct sim_caller *c, const struct kv_request *q, enum rgkv_err expected, const char *what);
/* The request that stores the list which `read` has, without the credential `name`. It borrows from `room`. */
struct kv_request list_without(const struct call *read, const char *name, struct buf *room);

/* ---- requests.c ---- */

struct drawn_request {
    struct kv_request q; /* It borrows from the fields below. */
    char keys[2][PATH_BYTES];
    struct kv_range range;
    struct buf data;
};
extern const char *const tenant_files[6]; /* All names of files that tenants make, below the directory. */
/* The key of the name `below` in the directory `f`, or with "" of `f` itself. */
struct bytes known_file_key(const struct known_file *f, bool by_number, const char *below, char to[static PATH_BYTES]);
/* Draws a request, and says in the slot what it is. */
void request_draw(struct sim *s, struct tenant_slot *slot, struct drawn_request *r);
void request_lock(struct sim *s, uint64_t ino, enum lock_type type, struct kv_request *q, struct buf *data);
void request_learn(struct tenant *t, const struct client_effect *e); /* From a success. */

/* ---- audit.c ---- */

void audit_begin(void);
uint64_t audit_estimated_bytes(void); /* Leaders have admitted so much by an estimate, because a count was late. */
/* Finds the replica that leads the directory's group. NULL: there is none, and the run has failed. */
const struct sim_machine *audit_leader(struct sim *s, struct node_replica_info *ret_r);
uint64_t audit_used_bytes(struct sim *s); /* By the leader of the directory's group. */

/* ---- calm.c ---- */

/* These run in this order. */
void calm_check_confinement(struct sim *s);
void calm_check_limit(struct sim *s);
void calm_check_removal(struct sim *s);

#endif
