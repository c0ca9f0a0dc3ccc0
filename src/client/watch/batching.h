/* Decides when a stream asks for its events in batches (WATCH_BATCH_US).
 *
 * A poll for each event gives the least delay, but under steady writes its round trips take processor time from the
 * writers. So a stream tries a batch when most pages come promptly, and goes on while batches are large.
 * A small batch shows that the writer is slow, or waits for the watcher; the next try then comes much later. */
#ifndef RGKV_CLIENT_WATCH_BATCHING_H
#define RGKV_CLIENT_WATCH_BATCHING_H

#include "base/base.h"

#define BATCHING_PAGES_MIN 16u    /* Prompt pages before the first try. Each failed try quadruples that number. */
#define BATCHING_FAILURES_MAX 4u  /* The most failed tries that count. */
#define BATCHING_REVISIONS_MIN 3u /* Revisions in a batch that was worth its delay. */
#define BATCHING_CREDIT 3u        /* Small batches that may follow a large one, because disks and writers stall. */

struct batching {
    unsigned prompt_pages; /* Less two for each other page. */
    unsigned failures, credit;
};

static inline bool batching_is_on(const struct batching *p)
{
    return p->prompt_pages >= BATCHING_PAGES_MIN << 2 * p->failures;
}

/* A batch that is not prompt has a backlog behind it, which must not wait. */
static inline void batching_note_page(struct batching *p, bool prompt, unsigned n_revisions)
{
    if (!batching_is_on(p))
        p->prompt_pages = prompt && n_revisions ? p->prompt_pages + 1 : p->prompt_pages - MIN(p->prompt_pages, 2);
    else if (prompt && n_revisions >= BATCHING_REVISIONS_MIN)
        *p = (struct batching){.prompt_pages = BATCHING_PAGES_MIN, .credit = BATCHING_CREDIT};
    else if (prompt && p->credit)
        p->credit--;
    else
        *p = (struct batching){.failures = MIN(p->failures + 1, BATCHING_FAILURES_MAX)};
}

#endif
