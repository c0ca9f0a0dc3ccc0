#include "fuse/cli/guard/deadline.h"

#include "kv/lock/protocol.h"

#define TERM_TO_KILL_US LEASE_TRUST_US
#define LEFTOVERS_US 1000000u

static_assert(LEASE_TRUST_US + TERM_TO_KILL_US < LEASE_EXPIRY_US, "the command is killed before its lock passes on");

struct deadlines deadlines_of(uint64_t confirmed_us)
{
    uint64_t term_us = confirmed_us + LEASE_TRUST_US;
    return (struct deadlines){.term_us = term_us, .kill_us = term_us + TERM_TO_KILL_US};
}

static void shorten(struct deadlines *d, uint64_t term_us, uint64_t kill_us)
{
    d->term_us = MIN(d->term_us, term_us);
    d->kill_us = MIN(d->kill_us, kill_us);
}

/* The status of a command that has exited in time stands, whatever happens to the lock afterwards. */
static void note_cause(struct deadlines *d, enum stop_cause cause)
{
    if (!d->cause && !d->command_exited)
        d->cause = cause;
}

void deadlines_tick(struct deadlines *d, uint64_t now_us)
{
    if (now_us >= d->term_us)
        note_cause(d, STOP_UNCONFIRMED);
}

void deadlines_lease(struct deadlines *d, struct lease lease, uint64_t now_us)
{
    if (lease.state == LEASE_HELD) {
        struct deadlines renewed = deadlines_of(lease.confirmed_us + lease.extra_us);
        if (!d->cause && !d->command_exited && renewed.term_us > d->term_us)
            *d = renewed;
    } else if (lease.state == LEASE_NO_MOUNT) { /* Its lease still has to expire. */
        note_cause(d, STOP_NO_MOUNT);
        shorten(d, now_us, UINT64_MAX);
    } else if (lease.state == LEASE_REVOKED) {
        note_cause(d, STOP_LOST);
        shorten(d, now_us, now_us + TERM_TO_KILL_US);
    } else if (lease.state != LEASE_UNKNOWN) {
        note_cause(d, STOP_LOST);
        shorten(d, now_us, now_us);
    }
}

void deadlines_parent_died(struct deadlines *d)
{
    note_cause(d, STOP_NO_PARENT);
    shorten(d, 0, 0);
}

void deadlines_command_exited(struct deadlines *d, uint64_t now_us)
{
    d->command_exited = true;
    shorten(d, now_us + LEFTOVERS_US, now_us + LEFTOVERS_US + TERM_TO_KILL_US);
}
