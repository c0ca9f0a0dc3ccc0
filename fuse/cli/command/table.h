/* The table of commands. Parsing, --help and suggestions all come from it. */
#ifndef RGKV_FUSE_COMMAND_TABLE_H
#define RGKV_FUSE_COMMAND_TABLE_H

#include "fuse/cli/command/command.h"

struct target;

/* What a command concerns. That decides whether it may choose among several mounts. */
enum command_subject {
    SUBJECT_CLUSTER,   /* Any mount of the cluster gives the same result. */
    SUBJECT_ALL_FILES, /* So does any mount without a prefix. */
    SUBJECT_MOUNT,     /* The command concerns one mount or its paths. */
};

struct command {
    const char *name;
    const char *topic;    /* In rgkvfs --help, a line with this label begins at this command; or NULL. */
    const char *operands; /* The words before MOUNTPOINT. NULL: there are none. They are optional if "[" comes first. */
    const char *summary;  /* One short line for rgkvfs NAME --help, and for rgkvfs --help before the first topic. */
    const char *details;  /* Further lines for it, or NULL. */
    unsigned syntax;      /* The options of the command, and how they may be written (frame/args.h). */
    int usage_status;     /* The exit code for a wrong option. 0 stands for COMMAND_WRONG. */
    bool own_operands;    /* The command gets no mount, and checks its operands. `operands` is the whole synopsis. */
    bool dead_mount;      /* The command also works on a mount whose process has ended. */
    bool without_ctrl;    /* The command also works on a mount with -o ctrl=none. */
    enum command_subject subject;

    /* Prints the help instead of `operands`, `summary` and `details`; or NULL. `word` is the next word, or NULL. */
    void (*help)(const char *word);
    /* For operands that may contain a slash: counts the words that are not MOUNTPOINT, or refuses them. Or NULL. */
    enum rgkv_err (*count_operands)(const struct invocation *in, int *ret_n, struct buf *why);
    void (*prepare)(const struct invocation *in); /* It runs before anything is printed or read. It may be NULL. */
    /* The command without a mount (unmounted.h), or NULL. Such a command has ARG_CLUSTER. */
    int (*unmounted)(const struct target *t, const struct invocation *in, struct buf *why);
    int (*run)(const struct invocation *in); /* Returns the exit code. */
};

extern const struct command commands[];
extern const size_t n_commands;

/* These commands are in the files of their names, but for `repair`, which is in verify.c. */
int command_connect(const struct invocation *in);
int command_resume(const struct invocation *in);
int command_going_down(const struct invocation *in);
int command_init(const struct invocation *in);
int command_invite(const struct invocation *in);
MUST_USE enum rgkv_err command_invite_operands(const struct invocation *in, int *ret_n, struct buf *why);
int command_notify(const struct invocation *in);
int command_page(const struct invocation *in);
int command_plugin(const struct invocation *in);
int command_recover(const struct invocation *in);
int command_repair(const struct invocation *in);
int command_restore(const struct invocation *in);
int command_settled(const struct invocation *in);
int command_snapshots(const struct invocation *in);
int command_token(const struct invocation *in);
int command_txn(const struct invocation *in);
int command_upgrade(const struct invocation *in);
int command_verify(const struct invocation *in);
int command_watch(const struct invocation *in);

#endif
