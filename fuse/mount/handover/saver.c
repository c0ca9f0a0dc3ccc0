/* The child writes the descriptors to a pipe and exits with 0, or writes a sentence and ends in another way. */
#include "fuse/mount/handover/saver.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/program.h"

#define NOT_SAVED "the state cannot be saved: "

void offer_to_oom_killer(void) { program_set_oom_score("1000"); }

/* ---- the child ---- */

enum { CHILD_SAVED, CHILD_REFUSED, CHILD_FAILED };

static bool write_all(int fd, struct bytes data)
{
    for (ssize_t n; data.len; data = bytes_from(data, (size_t)n))
        if ((n = write(fd, data.data, data.len)) < 0)
            return false;
    return true;
}

[[noreturn]] static void child_exit(int code, struct bytes output)
{
    _exit(write_all(STDERR_FILENO, output) ? code : CHILD_FAILED);
}

/* The pipe is the standard error, so that it also gets the message of a failed allocation. */
static void child_begin(int output)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)signal(SIGXFSZ, SIG_IGN);
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
    offer_to_oom_killer();
    if (dup2(output, STDERR_FILENO) < 0)
        _exit(CHILD_FAILED);
}

[[noreturn]] static void child_end(const struct archive_pass *pass, int file)
{
    if (pass->failure[0])
        child_exit(CHILD_REFUSED, bytes_str(pass->failure));
    if (!write_all(file, buf_bytes(&pass->out)))
        child_exit(CHILD_FAILED, bytes_str(strerror(errno)));
    child_exit(CHILD_SAVED, buf_bytes(&pass->descriptors));
}

/* ---- the mount ---- */

static void read_all(int fd, struct buf *out)
{
    char part[4096];
    for (ssize_t n; (n = read(fd, part, sizeof part)) > 0 || (n < 0 && errno == EINTR);)
        buf_put(out, bytes_of(part, (size_t)MAX(n, 0)));
}

static bool has_saved(pid_t child, struct bytes output, struct buf *why)
{
    int status = 0;
    if (waitpid(child, &status, 0) < 0)
        return FAILURE(why, false, NOT_SAVED "%s", strerror(errno));
    if (WIFEXITED(status) && WEXITSTATUS(status) == CHILD_SAVED)
        return true;
    if (!WIFEXITED(status) || WEXITSTATUS(status) != CHILD_REFUSED)
        buf_printf(why, NOT_SAVED);
    if (!output.len && WIFSIGNALED(status))
        buf_printf(why, "%s", strsignal(WTERMSIG(status)));
    quote_text(why, bytes_take_word(&output, "\n"));
    return false;
}

bool saver_run(void (*save)(struct archive *a, struct mount *m), struct mount *m, struct saved_state *ret_s,
               struct buf *why)
{
    int fds[2];
    *ret_s = (struct saved_state){.file = memfd_create("rgkvfs-handover", 0)};
    if (ret_s->file < 0 || pipe2(fds, O_CLOEXEC))
        return FAILURE(why, false, NOT_SAVED "%s", strerror(errno));
    pid_t child = fork();
    if (!child) {
        struct archive_pass pass;
        struct archive a;
        child_begin(fds[1]);
        archive_save(&pass, &a);
        save(&a, m);
        child_end(&pass, ret_s->file);
    }
    if (child < 0)
        buf_printf(why, NOT_SAVED "%s", strerror(errno));
    close(fds[1]);
    read_all(fds[0], &ret_s->descriptors);
    close(fds[0]);
    return child > 0 && has_saved(child, buf_bytes(&ret_s->descriptors), why);
}

void saved_state_release(struct saved_state *s)
{
    if (s->file >= 0)
        close(s->file);
    buf_release(&s->descriptors);
}
