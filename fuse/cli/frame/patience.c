#include "fuse/cli/frame/patience.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

#define LIMIT_S 30u /* As a mount's default timeout, so that the mount's better message is seen. */
#define GRACE_S 10u /* A mount ends a call 3 s after the signal, and one system call may make several. */
#define STATUS_DOWN 2
#define END_SIGNAL SIGQUIT /* Of the signals that end a call, people send this one least. */

static uint64_t limit_s = LIMIT_S;
static int statuses[] = {[PATIENCE_READS] = STATUS_DOWN, [PATIENCE_CHANGES] = STATUS_DOWN};

void patience_extend(uint64_t timeout_s) { limit_s = MAX(limit_s, timeout_s); }

void patience_set_statuses(int reading, int changing)
{
    statuses[PATIENCE_READS] = reading;
    statuses[PATIENCE_CHANGES] = changing;
}

/* Waits second by second, so that a SIGSTOP of any length uses up only one second. */
static bool ends_within(struct patience *p, uint64_t seconds)
{
    for (struct timespec until; seconds; seconds--) {
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec++;
        if (!TEMP_FAILURE_RETRY(sem_clockwait(&p->ended, CLOCK_MONOTONIC, &until)))
            return true;
    }
    return false;
}

static void on_signal(int number) {}

static void *keep_time(void *arg)
{
    struct patience *p = arg;
    if (ends_within(p, limit_s))
        return NULL;
    p->expired = true;
    sigaction(END_SIGNAL, &(struct sigaction){.sa_handler = on_signal}, &p->action);
    for (unsigned i = 0; i < GRACE_S; i++) { /* Repeated: the caller may be in its next call. */
        pthread_kill(p->caller, END_SIGNAL);
        if (ends_within(p, 1))
            return NULL;
    }
    (void)dprintf(STDERR_FILENO, "rgkvfs: the mount or the cluster did not answer in time%s. See rgkvfs check\n",
                  p->kind == PATIENCE_CHANGES ? "; " PATIENCE_UNKNOWN : "");
    _exit(statuses[p->kind]);
}

/* The timer blocks all signals, so that those of the process still interrupt the caller. */
void patience_begin(struct patience *p, enum patience_kind kind)
{
    sigset_t all, mask;
    *p = (struct patience){.kind = kind, .caller = pthread_self()};
    sem_init(&p->ended, 0, 0);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &mask);
    p->has_timer = !pthread_create(&p->timer, NULL, keep_time, p);
    pthread_sigmask(SIG_SETMASK, &mask, NULL);
}

int patience_end(struct patience *p, int number)
{
    sem_post(&p->ended);
    if (p->has_timer)
        pthread_join(p->timer, NULL);
    sem_destroy(&p->ended);
    if (p->expired) {
        (void)signal(END_SIGNAL, SIG_IGN); /* This discards a signal that is still pending. */
        sigaction(END_SIGNAL, &p->action, NULL);
    }
    return errno = p->expired && number == EINTR ? EHOSTDOWN : number;
}
