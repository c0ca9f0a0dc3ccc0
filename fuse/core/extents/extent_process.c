#include "fuse/core/extents/extent_process.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fuse/core/helper/helper.h"

#define SEGMENTS_MAX 512u
#define SWEEP_MS 3000 /* How often all cached descriptors are dropped, because their files may have been deleted. */
#define IDLE_SWEEPS_MAX 20u
#define STACK_BYTES (256u << 10)

enum { SOCKET_FD = STDERR_FILENO + 1, SLOTS_FD }; /* The descriptors that the helper inherits. */

struct segment {
    struct map_source source;
    uint32_t number;
    int fd;
    atomic_uint references;
};

static struct {
    struct extent_slot *slots;
    atomic_uint idle_sweeps;
    pthread_mutex_t lock;                   /* Guards `segments`. No system call runs under it. */
    struct segment *segments[SEGMENTS_MAX]; /* By their number, modulo the size. */
} process = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- descriptors ---- */

static void segment_unref(struct segment *s)
{
    if (!s || --s->references)
        return;
    close(s->fd);
    mem_free(s);
}

static void segment_replace(uint32_t number, struct segment *s)
{
    pthread_mutex_lock(&process.lock);
    struct segment *old = process.segments[number % SEGMENTS_MAX];
    process.segments[number % SEGMENTS_MAX] = s;
    pthread_mutex_unlock(&process.lock);
    segment_unref(old);
}

static struct segment *segment_find(struct map_source source, uint32_t number)
{
    pthread_mutex_lock(&process.lock);
    struct segment *s = process.segments[number % SEGMENTS_MAX];
    if (s && s->number == number && map_source_eq(s->source, source))
        s->references++;
    else
        s = NULL;
    pthread_mutex_unlock(&process.lock);
    return s;
}

/* Fetches a segment's descriptor from the node, and caches it. O_DIRECT avoids copying through the page cache: the
 * kernel or the mount caches the user's file anyway. If the file system refuses the flag, the reads are buffered. */
static struct segment *segment_fetch(const struct extent_slot *slot, uint32_t number)
{
    int fd = segment_socket_fetch(&(struct segment_request){slot->pass, slot->plan.source, number});
    if (fd < 0)
        return NULL;
    (void)fcntl(fd, F_SETFL, O_DIRECT | O_NOATIME);
    struct segment *s = mem_alloc(sizeof *s);
    *s = (struct segment){slot->plan.source, number, fd, .references = 2};
    segment_replace(number, s);
    return s;
}

/* ---- the threads ---- */

/* A short read is no error, since a run may pass the end of the segment. Missing data fails the checksums later. */
static bool read_run(struct extent_slot *slot, const struct plan_run *run)
{
    struct segment *s = segment_find(slot->plan.source, run->segment);
    s = s ? s : segment_fetch(slot, run->segment);
    bool has_read = s && pread(s->fd, slot->buffer + run->at, run->len, run->offset) > 0;
    segment_unref(s);
    return has_read;
}

static bool read_plan(struct extent_slot *slot)
{
    for (unsigned i = 0; i < slot->plan.n_runs; i++)
        if (!read_run(slot, &slot->plan.runs[i]))
            return false;
    return extent_plan_verify(&slot->plan, slot->buffer);
}

static void *serve_slot(void *arg)
{
    struct extent_slot *slot = arg;
    const uint8_t number = (uint8_t)(slot - process.slots);
    do {
        while (sem_wait(&slot->start))
            ;
        process.idle_sweeps = 0;
        slot->is_verified = read_plan(slot);
    } while (send(SOCKET_FD, &number, 1, MSG_NOSIGNAL) == 1);
    return NULL;
}

static bool start_threads(void)
{
    pthread_attr_t attributes;
    pthread_t thread;
    bool started = !pthread_attr_init(&attributes) && !pthread_attr_setstacksize(&attributes, STACK_BYTES) &&
                   !pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    for (unsigned i = 0; started && i < EXTENT_READS_MAX; i++)
        started = !pthread_create(&thread, &attributes, serve_slot, &process.slots[i]);
    return started;
}

/* ---- the process ---- */

/* The cached descriptors are also closed before the exit, because a thread that hangs in a read would keep them
 * open. */
void extent_process_main(void)
{
    uint8_t byte;
    pthread_setname_np(pthread_self(), EXTENT_PROCESS_NAME);
    process.slots = mmap(NULL, EXTENT_SLOTS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, SLOTS_FD, 0);
    bool runs = process.slots != MAP_FAILED && helper_receive(SOCKET_FD, &byte, 1) && start_threads();
    while (runs) {
        bool has_input = poll(&(struct pollfd){SOCKET_FD, POLLIN}, 1, SWEEP_MS) > 0;
        runs = has_input ? helper_receive(SOCKET_FD, &byte, 1) : ++process.idle_sweeps < IDLE_SWEEPS_MAX;
        for (uint32_t i = 0; i < SEGMENTS_MAX; i++)
            segment_replace(i, NULL);
    }
    _exit(0);
}

/* If the program cannot be executed, as without /proc, the forked copy does the work. */
void extent_process_start(int socket, int slots_fd, const char *mount_point)
{
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    helper_close_others(socket, slots_fd);
    socket = fcntl(socket, F_DUPFD_CLOEXEC, SLOTS_FD + 1);
    slots_fd = fcntl(slots_fd, F_DUPFD_CLOEXEC, SLOTS_FD + 1);
    if (dup2(socket, SOCKET_FD) < 0 || dup2(slots_fd, SLOTS_FD) < 0)
        _exit(1);
    helper_close_others(SOCKET_FD, SLOTS_FD);
    execl("/proc/self/exe", EXTENT_PROCESS_NAME, mount_point, "(helper)", NULL);
    extent_process_main();
}
