/* Input: the state that a mount saves for an upgrade in place. It is loaded as the trial of a new program loads it.
 *
 * Loading must end with a sentence or with a mount, in bounded time and memory. If that mount is quiet, it is
 * saved. The result must load, and be saved with the same size. Its bytes may differ, because tables have no order.
 *
 * A mount frees nothing after a refusal, and has static tables. So each load has its own process. The loop never runs,
 * so nothing is sent to the addresses in the state. */
#define main rgkvfs_main
#define successor_fail exit_refused
int rgkvfs_main(int argc, char **argv);
#include "fuse/main.c" /* NOLINT(bugprone-suspicious-include): load_program() and save_program() are static. */
#undef main

#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "fuse/mount/handover/quiet.h"
#include "tests/fuzz/fuzz.h"

#define STATE_BYTES_MAX (4u << 20)
#define CPU_S_MAX 20u
#define GROWTH_KIB_MAX (128 << 10)
#define DESCRIPTORS 64

/* The coverage counters of libFuzzer, or NULL. check-fuzz.sh defines these names, because clang uses the real ones. */
extern uint8_t counters_begin[] __attribute__((weak)), counters_end[] __attribute__((weak));

/* The result of a child, in shared memory. */
static struct result {
    bool loaded;
    size_t state_bytes;
    uint8_t state[STATE_BYTES_MAX];
    uint8_t coverage[];
} * result;

static bool accepted;

static size_t coverage_bytes(void) { return (uintptr_t)counters_end - (uintptr_t)counters_begin; }

/* The counters have no red zones, and memcpy would be checked. */
__attribute__((no_sanitize("address"))) static void copy_coverage(volatile uint8_t *to, const uint8_t *from)
{
    for (size_t i = 0, n = coverage_bytes(); i < n; i++)
        to[i] = from[i];
}

/* ---- the child ---- */

static long peak_kib(void)
{
    struct rusage usage;
    ASSERT(!getrusage(RUSAGE_SELF, &usage));
    return usage.ru_maxrss;
}

static long peak_before_kib;

[[noreturn]] static void exit_child(void)
{
    ASSERT(peak_kib() - peak_before_kib <= GROWTH_KIB_MAX);
    copy_coverage(result->coverage, counters_begin);
    _exit(0);
}

void exit_refused(const char *sentence)
{
    ASSERT(*sentence);
    exit_child();
}

/* One end of a socket pair stands in for the descriptors of the old program, and takes what libfuse writes. */
static void open_descriptors(void)
{
    int pair[2];
    ASSERT(!socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair));
    ASSERT(dup2(pair[1], DESCRIPTORS) >= 0);
    for (int fd = 0; fd < DESCRIPTORS; fd++)
        ASSERT(fd == STDERR_FILENO || dup2(pair[0], fd) == fd);
}

static void save(struct program *p)
{
    struct archive_pass pass;
    struct archive a;
    archive_save(&pass, &a);
    save_program(&a, &p->mount);
    ASSERT(!archive_has_failed(&a) && pass.out.len <= STATE_BYTES_MAX);
    memcpy(result->state, pass.out.data, pass.out.len);
    result->state_bytes = pass.out.len;
}

[[noreturn]] static void run_child(struct bytes state)
{
    struct program *p = mem_zalloc(sizeof *p);
    struct archive_pass pass;
    struct archive a;
    peak_before_kib = peak_kib();
    ASSERT(!setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_S_MAX, CPU_S_MAX}));
    open_descriptors();
    p->argv = (char *[]){"rgkvfs", "127.0.0.1:7400", "/mnt/kv", NULL};
    archive_load(&pass, state, &a);
    load_program(&a, p);
    if (archive_has_failed(&a))
        exit_refused(pass.failure);
    result->loaded = true;
    char *volume_argv[] = {"rgkvfs", "127.0.0.1:7400", "/mnt/kv", "-o", "volume=v", NULL};
    if (p->options.volume[0]) /* The saved command line decides whether the state may have a volume. */
        p->argv = volume_argv;
    if (quiet_is_reached(&p->mount, NULL)) /* A locker with files is quiet only after the loop has run. */
        save(p);
    exit_child();
}

/* ---- the parent ---- */

/* False: the state is refused. */
static bool load_and_save(struct bytes state, struct buf *saved)
{
    int status;
    result->loaded = false;
    result->state_bytes = 0;
    pid_t child = fork();
    ASSERT(child >= 0);
    if (!child)
        run_child(state);
    while (waitpid(child, &status, 0) < 0)
        ASSERT(errno == EINTR);
    ASSERT(WIFEXITED(status) && !WEXITSTATUS(status));
    copy_coverage(counters_begin, result->coverage);
    buf_put(saved, bytes_of(result->state, result->state_bytes));
    return result->loaded;
}

bool fuzz_was_accepted(void) { return accepted; }

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf first = {0}, second = {0};
    if (!result)
        result =
            mmap(NULL, sizeof *result + coverage_bytes(), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(result != MAP_FAILED);
    accepted = load_and_save(bytes_of(data, size), &first);
    if (first.len)
        ASSERT(load_and_save(buf_bytes(&first), &second) && second.len == first.len);
    buf_release(&first);
    buf_release(&second);
    return 0;
}
