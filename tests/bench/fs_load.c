#include "tests/bench/fs_load.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"

#define PATH_BYTES 512u

struct worker {
    const struct load *load;
    const char *dir;
    unsigned number;
    pthread_t thread;
    uint64_t calls, errors;
    char *data;
    struct hist ns;
};

static const char *const names[LOAD_OPS] = {"create", "overwrite", "read", "stat", "append"};
const char *load_op_name(enum load_op op) { return names[op]; }

uint64_t load_now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

void load_name(const struct load *l, unsigned thread, uint64_t i, char name[LOAD_NAME_BYTES])
{
    if (l->op == LOAD_CREATE)
        snprintf(name, LOAD_NAME_BYTES, "bench-%u-%lu-%lu", thread, l->run, i);
    else
        snprintf(name, LOAD_NAME_BYTES, "bench-%u-%lu", thread, i % LOAD_FILES);
}

static bool write_file(const struct worker *w, const char *path, int flags)
{
    int fd = open(path, O_WRONLY | O_CREAT | flags, 0644);
    if (fd < 0)
        return false;
    bool ok = write(fd, w->data, w->load->bytes) == (ssize_t)w->load->bytes;
    return !close(fd) && ok;
}

static bool read_file(const struct worker *w, const char *path)
{
    int fd = open(path, O_RDONLY);
    bool ok = fd >= 0 && read(fd, w->data, w->load->bytes) == (ssize_t)w->load->bytes;
    if (fd >= 0)
        close(fd);
    return ok;
}

static void path_of(const struct worker *w, uint64_t i, char path[PATH_BYTES])
{
    char name[LOAD_NAME_BYTES];
    load_name(w->load, w->number, i, name);
    snprintf(path, PATH_BYTES, "%s/%s", w->dir, name);
}

static bool run_once(const struct worker *w, uint64_t i)
{
    char path[PATH_BYTES];
    struct stat st;
    path_of(w, i, path);
    switch (w->load->op) {
    case LOAD_CREATE: return write_file(w, path, w->load->plain ? O_TRUNC : O_EXCL);
    case LOAD_OVERWRITE: return write_file(w, path, O_TRUNC);
    case LOAD_READ: return read_file(w, path);
    case LOAD_STAT: return !stat(path, &st);
    case LOAD_APPEND: return write_file(w, path, O_APPEND);
    case LOAD_OPS: break;
    }
    return false;
}

static void *work(void *arg)
{
    struct worker *w = arg;
    uint64_t start = load_now_ns(), end = start + (uint64_t)(w->load->seconds * 1e9);
    for (uint64_t before = start, after; before < end; before = after) {
        bool ok = run_once(w, w->calls++);
        after = load_now_ns();
        if (ok)
            hist_add(&w->ns, after - before);
        else
            w->errors++;
    }
    return NULL;
}

/* True if the file ends with so many copies of the worker's data. Only an appended file may hold more. */
static bool ends_with_data(const struct worker *w, const char *path, uint64_t copies)
{
    size_t bytes = w->load->bytes, length = copies * bytes;
    char *found = mem_alloc(length);
    int fd = open(path, O_RDONLY);
    off_t start = fd < 0 ? -1 : lseek(fd, 0, SEEK_END) - (off_t)length;
    bool ok = (w->load->op == LOAD_APPEND ? start >= 0 : start == 0) && pread(fd, found, length, start) == (ssize_t)length;
    for (uint64_t i = 0; ok && i < copies; i++)
        ok = !memcmp(found + i * bytes, w->data, bytes);
    if (fd >= 0)
        close(fd);
    mem_free(found);
    return ok;
}

static void *verify(void *arg)
{
    struct worker *w = arg;
    enum load_op op = w->load->op;
    uint64_t files = op == LOAD_CREATE ? w->calls : MIN(w->calls, LOAD_FILES);
    for (uint64_t i = 0; i < files && !w->errors; i++) {
        char path[PATH_BYTES];
        path_of(w, i, path);
        if (!ends_with_data(w, path, op == LOAD_APPEND ? (w->calls - i + LOAD_FILES - 1) / LOAD_FILES : 1)) {
            fprintf(stderr, "fs-bench: %s does not hold what was written\n", path);
            w->errors++;
        }
    }
    return NULL;
}

/* Each run writes other data, so a lost overwrite shows. */
static char *filling(const struct load *l)
{
    char *data = mem_alloc(l->bytes + 1);
    memset(data, 'b', l->bytes);
    memcpy(data, &l->run, MIN(l->bytes, sizeof l->run));
    return data;
}

static void run_threads(struct worker *workers, unsigned n, void *(*function)(void *))
{
    for (unsigned i = 0; i < n; i++) {
        int failed = pthread_create(&workers[i].thread, NULL, function, &workers[i]);
        ASSERT(!failed);
    }
    for (unsigned i = 0; i < n; i++)
        pthread_join(workers[i].thread, NULL);
}

void fs_load_run(const char *dir, const struct load *l, struct load_result *r)
{
    struct worker *workers = mem_zalloc(l->threads * sizeof *workers);
    for (unsigned i = 0; i < l->threads; i++) {
        struct worker *w = &workers[i];
        w->load = l;
        w->dir = dir;
        w->number = i;
        w->data = filling(l);
    }
    uint64_t before = load_now_ns();
    run_threads(workers, l->threads, work);
    r->seconds += (double)(load_now_ns() - before) / 1e9;
    if (l->verify && l->op != LOAD_READ && l->op != LOAD_STAT)
        run_threads(workers, l->threads, verify);
    for (unsigned i = 0; i < l->threads; i++) {
        hist_merge(&r->ns, &workers[i].ns);
        r->errors += workers[i].errors;
        mem_free(workers[i].data);
    }
    mem_free(workers);
}

bool fs_load_prepare(const char *dir, unsigned threads, size_t bytes)
{
    const struct load l = {.op = LOAD_OVERWRITE, .bytes = bytes};
    struct worker w = {.load = &l, .dir = dir, .data = filling(&l)};
    bool ok = true;
    for (w.number = 0; w.number < threads && ok; w.number++)
        for (uint64_t i = 0; i < LOAD_FILES && ok; i++)
            ok = run_once(&w, i);
    mem_free(w.data);
    return ok;
}
