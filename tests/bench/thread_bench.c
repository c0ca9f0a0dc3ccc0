/* thread-bench: the calls a second of a program with several threads, on a mount or on etcd. compare.sh runs it.
 *
 *     thread-bench DIRECTORY|PORT|idle:DIRECTORY create|put|append|get THREADS SECONDS BYTES [apart]
 *
 * A path that begins with a slash is a directory, and a number is the port of etcd on 127.0.0.1. `idle:` mounts a file
 * system that does nothing (fs_noop.h) on the directory, which shows the limit of any FUSE mount on this machine.
 *
 * All systems get the same load: each thread has eight keys of its own, and waits for each reply. `create` puts a new
 * key each time instead. The keys have one prefix, or with `apart` one for each thread. On a mount, a put is open(2)
 * with O_CREAT and O_TRUNC, write(2) and close(2), and an append and a get are the same with their own flags. With
 * etcd, which has no append, each thread has its own connection.
 *
 * The eight keys are written before the clock starts. Each put has a new value, each get checks its value, and the last
 * eight keys are read back at the end. The program prints the rate, or fails at the first error. */
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "tests/bench/etcd_kv.h"
#include "tests/bench/fs_noop.h"

#define KEYS_PER_THREAD 8u
#define THREADS_MAX 1024u
#define LOAD_BYTES_MAX 4096u
#define IDLE_PREFIX "idle:"

enum verb { VERB_CREATE, VERB_PUT, VERB_APPEND, VERB_GET, VERBS };
static const char *const verb_names[VERBS] = {"create", "put", "append", "get"};

struct load {
    const char *dir; /* NULL: etcd. */
    uint16_t port;
    enum verb verb;
    bool is_idle, is_apart;
    unsigned threads, seconds;
    size_t value_bytes;
    pthread_barrier_t barrier;
};

struct test_key {
    uint64_t stamp;   /* The last value begins with it. */
    uint64_t created; /* Not 0: the key is a new one, and has this number in its name. */
    size_t appended_bytes;
};

struct worker {
    struct load *load;
    unsigned number;
    pthread_t thread;
    struct etcd_kv *etcd;
    char prefix[PATH_MAX - 64];
    struct test_key keys[KEYS_PER_THREAD];
    uint64_t calls, started_ns, ended_ns;
};

static uint64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static bool file_write(const char *path, int flag, struct bytes value)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | flag, 0644);
    if (fd < 0)
        return false;
    bool written = write(fd, value.data, value.len) == (ssize_t)value.len;
    return !close(fd) && written;
}

/* True if the file ends with the value, at that offset. The idle mount stores nothing, so only its length counts. */
static bool file_holds(const struct load *l, const char *path, size_t offset, struct bytes value)
{
    uint8_t found[LOAD_BYTES_MAX + 1];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t n = pread(fd, found, sizeof found, (off_t)offset);
    return !close(fd) && n == (ssize_t)value.len && (l->is_idle || !memcmp(found, value.data, value.len));
}

/* Runs one call on one of the thread's keys. A failure ends the program. */
static void run_once(struct worker *w, enum verb verb, unsigned index)
{
    const struct load *l = w->load;
    struct test_key *k = &w->keys[index];
    char key[PATH_MAX];
    uint8_t data[LOAD_BYTES_MAX];
    const struct bytes value = bytes_of(data, l->value_bytes);
    k->stamp = verb == VERB_GET ? k->stamp : now_ns();
    k->created = verb == VERB_CREATE ? k->stamp : k->created;
    k->appended_bytes += verb == VERB_APPEND ? value.len : 0;
    if (k->created) /* The idle mount takes a name with three dashes for a new one. */
        (void)snprintf(key, sizeof key, "%s/new-%u-%u-%" PRIu64, w->prefix, w->number, index, k->created);
    else
        (void)snprintf(key, sizeof key, "%s/%u-%u", w->prefix, w->number, index);
    memset(data, 'v', value.len);
    memcpy(data, &k->stamp, sizeof k->stamp);
    errno = 0;
    bool ok = w->etcd            ? (verb == VERB_GET ? etcd_kv_holds : etcd_kv_put)(w->etcd, bytes_str(key), value)
              : verb == VERB_GET ? file_holds(l, key, k->appended_bytes, value)
                                 : file_write(key, verb == VERB_APPEND ? O_APPEND : O_TRUNC, value);
    if (!ok)
        errx(1, "%s of %s: %s", verb_names[verb], key, errno ? strerror(errno) : "wrong reply");
}

static void run_all_keys(struct worker *w, enum verb verb)
{
    for (unsigned i = 0; i < KEYS_PER_THREAD; i++)
        run_once(w, verb, i);
}

/* Connects to etcd, or makes the thread's own directory. The idle mount has no directories. */
static void prepare(struct worker *w)
{
    const struct load *l = w->load;
    const bool has_own_prefix = l->is_apart && !l->is_idle;
    (void)snprintf(w->prefix, sizeof w->prefix, has_own_prefix ? "%s/%u" : "%s", l->dir ? l->dir : "bench", w->number);
    if (!l->dir && !(w->etcd = etcd_kv_new(l->port)))
        err(1, "port %u", l->port);
    if (l->dir && has_own_prefix && mkdir(w->prefix, 0755) && errno != EEXIST)
        err(1, "%s", w->prefix);
}

static void *work(void *arg)
{
    struct worker *w = arg;
    struct load *l = w->load;
    prepare(w);
    run_all_keys(w, VERB_PUT);
    pthread_barrier_wait(&l->barrier);
    w->started_ns = now_ns();
    while ((w->ended_ns = now_ns()) < w->started_ns + l->seconds * 1000000000ull)
        run_once(w, l->verb, w->calls++ % KEYS_PER_THREAD);
    pthread_barrier_wait(&l->barrier);
    if (!l->is_idle)
        run_all_keys(w, VERB_GET);
    etcd_kv_free(w->etcd);
    return NULL;
}

static unsigned number(const char *word, unsigned min, unsigned max)
{
    char *end;
    unsigned long n = strtoul(word, &end, 10);
    if (*end || n < min || n > max)
        errx(2, "%s is no number from %u to %u", word, min, max);
    return (unsigned)n;
}

/* Returns the calls a second, from the first thread's start to the last one's end. */
static double measure(struct load *l)
{
    static struct worker workers[THREADS_MAX];
    uint64_t calls = 0, started_ns = UINT64_MAX, ended_ns = 0;
    pthread_barrier_init(&l->barrier, NULL, l->threads);
    for (unsigned i = 0; i < l->threads; i++) {
        workers[i] = (struct worker){.load = l, .number = i};
        if (pthread_create(&workers[i].thread, NULL, work, &workers[i]))
            errx(1, "thread %u cannot be started", i);
    }
    for (unsigned i = 0; i < l->threads; i++) {
        pthread_join(workers[i].thread, NULL);
        calls += workers[i].calls;
        started_ns = MIN(started_ns, workers[i].started_ns);
        ended_ns = MAX(ended_ns, workers[i].ended_ns);
    }
    return (double)calls * 1e9 / (double)(ended_ns - started_ns);
}

static enum verb verb_named(const char *word)
{
    enum verb verb = 0;
    while (verb < VERBS && strcmp(word, verb_names[verb]) != 0)
        verb++;
    return verb;
}

int main(int argc, char **argv)
{
    static struct load l;
    l.is_apart = argc == 7 && !strcmp(argv[6], "apart");
    if (argc != 6 + l.is_apart || (l.verb = verb_named(argv[2])) == VERBS)
        errx(2, "write thread-bench DIRECTORY|PORT|idle:DIRECTORY create|put|append|get THREADS SECONDS BYTES [apart]");
    l.is_idle = bytes_starts(bytes_str(argv[1]), bytes_str(IDLE_PREFIX));
    if (l.is_idle || argv[1][0] == '/')
        l.dir = argv[1] + (l.is_idle ? strlen(IDLE_PREFIX) : 0);
    else
        l.port = (uint16_t)number(argv[1], 1, UINT16_MAX);
    if (!l.dir && l.verb == VERB_APPEND)
        errx(2, "etcd has no append");
    l.threads = number(argv[3], 1, THREADS_MAX);
    l.seconds = number(argv[4], 1, 600);
    l.value_bytes = number(argv[5], sizeof(uint64_t), LOAD_BYTES_MAX);
    const pid_t idle_mount = l.is_idle ? fs_noop_start(l.dir, NULL, l.value_bytes) : 0;
    if (idle_mount < 0)
        errx(1, "%s cannot be mounted", l.dir);
    printf("%.0f\n", measure(&l));
    if (idle_mount)
        fs_noop_stop(idle_mount);
    return 0;
}
