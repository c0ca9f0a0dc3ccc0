/* Runs other programs. They end with this process, so that none works beside a repeated command. */
#ifndef RGKV_FUSE_HOST_PROGRAM_H
#define RGKV_FUSE_HOST_PROGRAM_H

#include <limits.h>
#include <sys/types.h>

#include "base/bytes.h"

enum program_output { PROGRAM_LOUD, PROGRAM_QUIET };

#define PROGRAM_NOT_RUN 127 /* The exit status if the program cannot be executed. */
#define PROGRAM_ARGV(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Starts a program without a standard input. Returns -1 after a failed fork. */
pid_t program_start(enum program_output output, const char *const *argv);
/* These are its two halves, for a child that needs another preparation. The first returns as fork(2) does. */
pid_t program_fork(void);
[[noreturn]] void program_exec(const char *const *argv);

bool program_has_ended(pid_t child);
/* Waits for the end, and reaps the child. Returns its exit status, or -1 after a signal or a failed fork. */
int program_wait(pid_t child);
/* True: the status is 0. */
#define PROGRAM_RUN(output, ...) (program_wait(program_start(output, PROGRAM_ARGV(__VA_ARGS__))) == 0)

/* Finds rgkvd or rgkvfs beside this program. Otherwise the path is the bare name. */
void program_find(const char *name, char ret_path[static PATH_MAX]);
bool program_has_systemd(void);

/* Blocks SIGCHLD and the signals that ask for an end. Returns a non-blocking signalfd(2) for them, or -1 with errno. */
int program_watch_signals(void);
void program_unblock_signals(void); /* For a child. */
/* Sets this process's oom_score_adj. Lowering it needs a capability; without one, the old value stays. */
void program_set_oom_score(const char *adjustment);

#endif
