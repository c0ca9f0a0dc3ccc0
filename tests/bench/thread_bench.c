/* thread-bench: puts or gets a second of a program with several threads, on a mount or on etcd. compare.sh runs it.
 *
 *     thread-bench DIRECTORY|PORT put|get THREADS SECONDS BYTES
 *
 * A path that begins with a slash is a directory, and a number is the port of etcd on 127.0.0.1. Both get the same
 * load: each thread has eight keys of its own, all with one prefix, and waits for each reply. On a mount, a put is
 * open(2) with O_CREAT and O_TRUNC, write(2) and close(2), and a get is open(2), read(2) and close(2). With etcd, each
 * thread has its own connection.
 *
 * All keys are written before the clock starts. Each put has a new value, each get checks its value, and all keys are
 * read back at the end. The program prints the rate, or fails at the first error. */
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "tests/bench/etcd_kv.h"

#define KEYS_PER_THREAD 8u
#define THREADS_MAX 1024u
#define LOAD_BYTES_MAX 4096u

struct load {
    const char *dir; /* NULL: etcd. */
    uint16_t port;
    bool puts;
    unsigned threads, seconds;
    size_t value_bytes;
    pthread_barrier_t barrier;
};

struct worker {
    struct load *load;
    unsigned number;
    pthread_t thread;
    struct etcd_kv *etcd;
    uint64_t stamps[KEYS_PER_THREAD]; /* The value of each key begins with its stamp. */
    uint64_t calls, started_ns, ended_ns;
};

static uint64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static bool file_put(const char *path, struct bytes value)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (fd < 0)
        return false;
    bool written = write(fd, value.data, value.len) == (ssize_t)value.len;
    return !close(fd) && written;
}

static bool file_holds(const char *path, struct bytes value)
{
    uint8_t found[LOAD_BYTES_MAX + 1];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t n = read(fd, found, sizeof found);
    return !close(fd) && n >= 0 && bytes_eq(bytes_of(found, (size_t)n), value);
}

/* Puts a new value, or gets the value and checks it. A failure ends the program. */
static void run_once(struct worker *w, bool puts, unsigned index)
{
    char key[PATH_MAX];
    uint8_t data[LOAD_BYTES_MAX];
    const struct bytes value = bytes_of(data, w->load->value_bytes);
    (void)snprintf(key, sizeof key, "%s/%u-%u", w->etcd ? "bench" : w->load->dir, w->number, index);
    if (puts)
        w->stamps[index] = now_ns();
    memset(data, 'v', value.len);
    memcpy(data, &w->stamps[index], sizeof w->stamps[index]);
    errno = 0;
    bool ok = w->etcd ? (puts ? etcd_kv_put : etcd_kv_holds)(w->etcd, bytes_str(key), value)
                      : (puts ? file_put : file_holds)(key, value);
    if (!ok)
        errx(1, "%s of %s: %s", puts ? "put" : "get", key, errno ? strerror(errno) : "wrong reply");
}

static void run_all_keys(struct worker *w, bool puts)
{
    for (unsigned i = 0; i < KEYS_PER_THREAD; i++)
        run_once(w, puts, i);
}

static void *work(void *arg)
{
    struct worker *w = arg;
    struct load *l = w->load;
    if (!l->dir && !(w->etcd = etcd_kv_new(l->port)))
        err(1, "port %u", l->port);
    run_all_keys(w, true);
    pthread_barrier_wait(&l->barrier);
    w->started_ns = now_ns();
    while ((w->ended_ns = now_ns()) < w->started_ns + l->seconds * 1000000000ull)
        run_once(w, l->puts, w->calls++ % KEYS_PER_THREAD);
    pthread_barrier_wait(&l->barrier);
    run_all_keys(w, false);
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

int main(int argc, char **argv)
{
    static struct load l;
    if (argc != 6 || (strcmp(argv[2], "put") != 0 && strcmp(argv[2], "get") != 0))
        errx(2, "write thread-bench DIRECTORY|PORT put|get THREADS SECONDS BYTES");
    if (argv[1][0] == '/')
        l.dir = argv[1];
    else
        l.port = (uint16_t)number(argv[1], 1, UINT16_MAX);
    l.puts = !strcmp(argv[2], "put");
    l.threads = number(argv[3], 1, THREADS_MAX);
    l.seconds = number(argv[4], 1, 600);
    l.value_bytes = number(argv[5], sizeof(uint64_t), LOAD_BYTES_MAX);
    printf("%.0f\n", measure(&l));
    return 0;
}
