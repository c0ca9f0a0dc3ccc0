/* What the controller stores about verification: the run in progress, the last result, and the findings. */
#ifndef RGKV_CTRL_VERIFY_RECORD_H
#define RGKV_CTRL_VERIFY_RECORD_H

#include "ctrl/ctrl.h"

#define VERIFY_PERIOD_S (UINT64_C(30) * 86400)
#define VERIFY_RETRY_S UINT64_C(86400)            /* After an incomplete run. */
#define VERIFY_AUTOMATIC_RATE (UINT64_C(8) << 20) /* Bytes per second. */
#define FINDING_SHARDS_MAX 8u

enum verify_result {
    RESULT_NONE, /* No run has ended yet. */
    RESULT_AGREE,
    RESULT_DIFFER,
    RESULT_INCOMPLETE, /* Some members were not checked; the others agree. */
    RESULT_STOPPED,
    RESULT_COUNT
};

/* One fault of one member. It lasts until the member leaves its group, or until a later run finds the member sound. */
struct verify_finding {
    uint64_t gid, member, run;
    enum verify_fault fault;
    bool repair;       /* An administrator has ordered the member's replacement. */
    uint32_t n_shards; /* The shards that differ. The array has the first of them. */
    uint32_t shards[FINDING_SHARDS_MAX];
    bool has_open_shard; /* `n_shards` includes the shard of the run's cursor. */
    uint64_t bad_rows;   /* FAULT_BAD_ROWS */
};

struct verify_record {
    uint64_t run; /* Number of the newest run, from 1. */
    bool running;
    uint32_t next_shard;
    struct verify_cursor cursor; /* In that shard, during a run. */
    uint64_t rate;
    uint64_t started_s, ended_s; /* Wall clock: start of the newest run, and end of the last one that has ended. */
    uint64_t due_s;              /* Start of the next automatic run. 0: not scheduled yet. */
    enum verify_result result;   /* Of the last run that has ended. */
    unsigned n_findings;
    struct verify_finding *findings;
};

void verify_record_release(struct verify_record *r);
void verify_record_encode(const struct verify_record *r, struct buf *out);
void verify_record_decode(struct reader *in, struct verify_record *r); /* `r` is empty. Errors clear in->ok. */

/* Applies a logged command. A refusal leaves its sentence in `why`, and the record unchanged. */
MUST_USE enum rgkv_err verify_record_apply(struct verify_record *r, const struct ctrl_view *v,
                                           const struct verify_command *c, struct buf *why);
bool verify_is_due(const struct verify_record *r, uint64_t wall_s); /* True if an automatic run should start. */

/* The finding's member, or NULL if it has left its group. */
const struct ctrl_member *verify_finding_member(const struct ctrl_view *v, const struct verify_finding *f);
/* False if the member has left, or if the texts show the finding as a damage (ctrl/repair/damages.h). */
bool verify_finding_is_shown(const struct ctrl_view *v, const struct verify_finding *f);
const struct verify_finding *verify_find(const struct verify_record *r, uint64_t member, enum verify_fault fault);
bool verify_is_faulty(const struct verify_record *r, uint64_t member); /* It differs or is damaged. */
bool verify_is_sound(const struct verify_record *r, uint64_t member);  /* It was checked, and agrees. */
/* True if the sound members are a majority of the group, so that they can rebuild the others. */
bool verify_can_repair(const struct verify_record *r, const struct ctrl_group *g);

#endif
