/* Decides when a stream asks for its events in batches (WATCH_BATCH_US).
 *
 * A poll for each event gives the least delay, but under steady writes its round trips take processor time from the
 * writers. So a stream tries a batch when most pages come promptly, and goes on while batches are large.
 * A small batch shows that the writer is slow, or waits for the watcher; the next try then comes much later. */
#ifndef RGKV_CLIENT_WATCH_PACE_H
#define RGKV_CLIENT_WATCH_PACE_H

#include "base/base.h"

#define PACE_PAGES_MIN 16u   /* Prompt pages before the first try. Each failed try makes them four times as many, */
#define PACE_FAILURES_MAX 4u /* so often. */
#define PACE_BATCH_MIN 3u    /* Revisions in a batch that was worth its delay. */
#define PACE_CREDIT 3u       /* Small batches that may follow a large one, because disks and writers stall. */

struct pace {
    unsigned prompt_pages; /* Less two for each other page. */
    unsigned failures, credit;
};

static inline bool pace_batches(const struct pace *p) { return p->prompt_pages >= PACE_PAGES_MIN << 2 * p->failures; }

/* A batch that is not prompt has a backlog behind it, which must not wait. */
static inline void pace_note_page(struct pace *p, bool prompt, unsigned n_revisions)
{
    if (!pace_batches(p))
        p->prompt_pages = prompt && n_revisions ? p->prompt_pages + 1 : p->prompt_pages - MIN(p->prompt_pages, 2);
    else if (prompt && n_revisions >= PACE_BATCH_MIN)
        *p = (struct pace){.prompt_pages = PACE_PAGES_MIN, .credit = PACE_CREDIT};
    else if (prompt && p->credit)
        p->credit--;
    else
        *p = (struct pace){.failures = MIN(p->failures + 1, PACE_FAILURES_MAX)};
}

#endif
