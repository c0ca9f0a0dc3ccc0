/* The *job* is all that growth has yet to copy: the rest of the running copies, and the steps that will follow.
 * The controller's leader keeps the estimate in memory. No decision depends on the estimate. */
#ifndef RGKV_CTRL_GROWTH_JOB_H
#define RGKV_CTRL_GROWTH_JOB_H

#include "ctrl/growth/forecast.h"
#include "ctrl/growth/growth.h"

struct fleet;

/* A copy of a group or a shard counts once, however many members receive it. */
struct job_estimate {
    unsigned steps; /* With the running steps, but without steps for empty shards. 0: there is no job. */
    uint64_t left_bytes;
    uint64_t left_us; /* At the recent rate, without waits. 0: no rate is known. */
    bool is_partial;  /* The figures are lower bounds. */
};

/* {0} is valid. */
struct job_watch {
    struct job_estimate estimate;
    struct steps_forecast later;
    struct growth_step forecast_after; /* The step that ran when `later` was computed. */
    uint64_t forecast_due_us;
    double bytes_per_second; /* A moving average over the times in which something was copied. */
    unsigned rate_samples;
    struct backlog_sample { /* Of the new member of the step in each slot. */
        uint64_t member, term, at_us, total_bytes, left_bytes;
        bool is_outrun;
    } backlogs[SLOT_COUNT];
};

void job_follow(struct job_watch *w, const struct fleet *f); /* Call it in each round of growth. */
/* True if programs have lately written more than the new member of a step has copied. */
bool job_is_outrun(const struct job_watch *w, uint64_t member);

#endif
