#include "rgkvd/dissent.h"

static void vote(struct dissent *d, const char *addr, enum dissent_vote v)
{
    for (unsigned i = 0; i < d->n; i++)
        if (!strcmp(d->controllers[i], addr))
            d->votes[i] = v;
}

static bool has_majority(const struct dissent *d, enum dissent_vote v)
{
    unsigned count = 0;
    for (unsigned i = 0; i < d->n; i++)
        count += d->votes[i] == v;
    return count > d->n / 2;
}

void dissent_init(struct dissent *d, const char controllers[][ADDR_BYTES_MAX], unsigned n, const char *self)
{
    *d = (struct dissent){.controllers = controllers, .n = n};
    vote(d, self, VOTE_SAME);
}

void dissent_agreed(struct dissent *d, const char *addr) { vote(d, addr, VOTE_SAME); }

enum dissent_verdict dissent_differed(struct dissent *d, const char *addr, uint64_t now_us)
{
    vote(d, addr, VOTE_OTHER);
    if (!d->since_us)
        d->since_us = now_us;
    if (has_majority(d, VOTE_OTHER))
        return DISSENT_SELF;
    if (has_majority(d, VOTE_SAME))
        return DISSENT_PEER;
    return now_us - d->since_us < DISSENT_WAIT_US ? DISSENT_WAIT : DISSENT_UNDECIDED;
}

bool dissent_has_lasted(const struct dissent *d, uint64_t now_us)
{
    return d->since_us && now_us - d->since_us >= 2ull * DISSENT_WAIT_US;
}
