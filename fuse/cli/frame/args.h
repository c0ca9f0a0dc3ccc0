/* The parser of all commands' arguments. The table in command/table.c gives each command its syntax. Pure, but for the
 * state of getopt(3). */
#ifndef RGKV_FUSE_FRAME_ARGS_H
#define RGKV_FUSE_FRAME_ARGS_H

#include "base/bytes.h"
#include "base/limits.h"

#define WAIT_UNLIMITED UINT64_MAX

/* A syntax is a set of these bits. Each ARG_ stands for an option; args.c has its names. */
enum {
    ARG_JSON = 1 << 0,
    ARG_FORCE = 1 << 1,
    ARG_CLUSTER = 1 << 2,
    ARG_ADDRESS = 1 << 3,
    ARG_TAKE_OVER = 1 << 4,
    ARG_CLIENT = 1 << 5,
    ARG_FRESH = 1 << 6,
    ARG_TTL = 1 << 7,
    ARG_AFTER = 1 << 8, /* --after and --wait, which say where a watch begins. */
    ARG_LIST = 1 << 9,
    ARG_READY = 1 << 10,
    ARG_PROGRAM = 1 << 11,
    ARG_SAME_PATH = 1 << 12,
    ARG_EVERY = 1 << 13, /* All options of `backup` but --config. */
    ARG_LOCK = 1 << 14,  /* All options of `lock`. */
    ARG_HELP = 1 << 15,  /* The parser stops at this option. */
    ARG_ALL = 1 << 16,
    ARG_MOUNT_OPTIONS = 1 << 17,
    ARG_IGNORED_O = 1 << 18,
    ARG_CONFIG = 1 << 19,
    ARG_OUTDATED = 1 << 20,
    ARG_DATA = 1 << 21,
    ARG_SNAPSHOTS = 1 << 22,
    ARG_DEFAULT = 1 << 23,
    ARG_REGISTRY = 1 << 24,
    ARG_SPARE = 1 << 25,
    ARG_VERBOSE = 1 << 26,
    ARG_RECOVER = 1 << 27, /* All options that only `recover` has. */

    SYNTAX_PREFIXES = 1 << 28,      /* A long option may be abbreviated, and short ones may be joined. */
    SYNTAX_DASH = 1 << 29,          /* The word "-" is an operand. */
    SYNTAX_OPTIONS_FIRST = 1 << 30, /* The first operand ends the options, and a later "--" is an operand. */
};
#define SYNTAX_RAW (1u << 31) /* All words are operands. An enumerator cannot have this bit. */

/* A parsed command line. The strings are borrowed from argv. A pointer is NULL if its option was not given. */
struct invocation {
    const char *name;  /* The name of the command. */
    const char *mount; /* The mount point that was given or found. The parser does not set it. */
    char **words;      /* The operands. The parser ends them with NULL. */
    int n_words;
    int n_before_dashes; /* The number of operands before "--"; all, if there is no "--". */
    unsigned given;      /* The ARG_ bits of the options that were given. */

    bool json;
    const char *cluster;          /* The addresses of --cluster=HOST,…; "" for --cluster alone. */
    char address[ADDR_BYTES_MAX]; /* "" without --address. */
    const char *store;            /* The DIR of --take-over=DIR. */
    const char *data;             /* The DIR of --data. */
    const char *after, *program, *config, *registry;
    const char *lost, *discard, *export_dir;
    bool yes;
    bool awaits_path; /* The --wait of `watch`. */
    uint32_t ttl_s;
    uint32_t period_s; /* 0 without --every. */
    struct {
        bool now, replace, run;
    } backup;
    bool shared;
    uint64_t wait_us; /* 0 with -n. */
    int conflict_status;
    bool has_wait, has_conflict_status; /* -w and -E were given. */
    struct buf mount_options; /* All lists of -o, joined by commas. The caller releases it, also after an error. */
};

/* Parses the words after argv[0], which end with NULL, and moves the operands to the front. An error comes with a
 * sentence in `why`, and `ret_in` then has the options before the wrong one. */
MUST_USE enum rgkv_err args_parse(const char *name, char **argv, unsigned syntax, struct invocation *ret_in,
                                  struct buf *why);

#endif
