#include "fuse/core/caller/reader.h"

#include <malloc.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <time.h>
#include <unistd.h>

#include "fuse/core/caller/procfs.h"

#define READERS_MAX 16u
#define STACK_BYTES (256u << 10)
#define NS_PER_SECOND 1000000000
#define CHECK_NS 1000000
#define ASLEEP_CHECKS_MAX 12u /* An ordinary read of `syscall` may sleep for a tick of the kernel: up to 10 ms. */
#define AVOID_NS NS_PER_SECOND

struct reader_thread {
    _Atomic int tid; /* 0 until it has begun. */
    sem_t go, done;  /* Between these two the thread owns the next four members. */
    reader_work *work;
    alignas(max_align_t) uint8_t arg[READER_ARG_BYTES_MAX];
    struct buf out;
    enum answer answer;
    bool given_up; /* The loop has yet to take `done`. */
    int avoided_process;
    int64_t avoided_until_ns;
};

static struct reader_thread readers[READERS_MAX];
static unsigned n_readers;

/* ---- in a reader ---- */

/* Not all waits end with SIGKILL. A reader with the connection to the kernel would keep it open after kill -9, and so
 * wait for ever. Linux before 5.9 has no close_range(2). */
static void drop_descriptors(void)
{
    if (!close_range(0, ~0u, CLOSE_RANGE_UNSHARE) || unshare(CLONE_FILES))
        return;
    for (long fd = sysconf(_SC_OPEN_MAX); fd-- > 0;)
        close((int)fd);
}

static void *serve(void *arg)
{
    struct reader_thread *r = arg;
    r->tid = gettid();
    drop_descriptors();
    for (;;) {
        if (sem_wait(&r->go))
            continue;
        buf_clear(&r->out);
        r->answer = r->work(r->arg, &r->out);
        sem_post(&r->done);
    }
    return NULL;
}

/* ---- on the loop ---- */

static int64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * NS_PER_SECOND + now.tv_nsec;
}

/* The thread must not take the signals that an upgrade keeps pending. A heap of its own would take 64 MiB of the
 * mount's address space for good. */
bool reader_start_thread(void *(*run)(void *arg), void *arg)
{
    sigset_t all, before;
    pthread_attr_t attributes;
    pthread_t thread;
#ifdef M_ARENA_MAX
    (void)mallopt(M_ARENA_MAX, 1);
#endif
    if (pthread_attr_init(&attributes))
        return false;
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    (void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = !pthread_create(&thread, &attributes, run, arg);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    return started;
}

static bool is_blocked(struct reader_thread *r)
{
    r->given_up = r->given_up && sem_trywait(&r->done);
    return r->given_up;
}

bool readers_are_blocked(void)
{
    for (unsigned i = 0; i < n_readers; i++)
        if (is_blocked(&readers[i]))
            return true;
    return false;
}

static bool is_avoided(int process)
{
    for (struct reader_thread *r = readers; r < readers + n_readers; r++)
        if (r->avoided_process == process && (is_blocked(r) || now_ns() < r->avoided_until_ns))
            return true;
    return false;
}

static struct reader_thread *idle_reader(void)
{
    for (unsigned i = 0; i < n_readers; i++)
        if (!is_blocked(&readers[i]))
            return &readers[i];
    struct reader_thread *r = &readers[n_readers];
    if (n_readers == READERS_MAX || sem_init(&r->go, 0, 0) || sem_init(&r->done, 0, 0))
        return NULL;
    return reader_start_thread(serve, r) ? &readers[n_readers++] : NULL;
}

/* Only the reader's sleep counts, so a lack of processor time changes no result. */
static bool await_result(struct reader_thread *r)
{
    for (unsigned asleep = 0; asleep < ASLEEP_CHECKS_MAX;) {
        int64_t until_ns = now_ns() + CHECK_NS;
        struct timespec until = {until_ns / NS_PER_SECOND, until_ns % NS_PER_SECOND};
        if (!sem_clockwait(&r->done, CLOCK_MONOTONIC, &until))
            return true;
        asleep += r->tid && !procfs_own_thread_runs(r->tid);
    }
    return !sem_trywait(&r->done);
}

enum answer reader_run(int process, reader_work *work, struct bytes arg, struct buf *out)
{
    ASSERT(arg.len <= READER_ARG_BYTES_MAX);
    struct reader_thread *r = process > 0 && !is_avoided(process) ? idle_reader() : NULL;
    if (!r)
        return ANSWER_UNKNOWN;
    r->work = work;
    memcpy(r->arg, arg.data, arg.len);
    sem_post(&r->go);
    if (!await_result(r)) {
        r->given_up = true;
        r->avoided_process = process;
        r->avoided_until_ns = now_ns() + AVOID_NS;
        return ANSWER_UNKNOWN;
    }
    if (out)
        buf_put(out, buf_bytes(&r->out));
    return r->answer;
}
