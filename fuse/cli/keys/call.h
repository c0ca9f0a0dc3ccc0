/* What `rgkvfs get`, `put`, `del`, `export` and `import` share: their options, their store, and their exit status. */
#ifndef RGKV_FUSE_KEYS_CALL_H
#define RGKV_FUSE_KEYS_CALL_H

#include "fuse/cli/frame/args.h"
#include "fuse/cli/keys/store.h"

/* import and del end a transaction once its paths have this total number of components. A node walks each path several
 * times, and must apply the transaction between two heartbeats. */
#define KEYS_TXN_LEVELS 4096u

enum keys_option {
    KEYS_CLUSTER,
    KEYS_STALE,
    KEYS_JSON,
    KEYS_TTL,
    KEYS_IF,
    KEYS_IF_ABSENT,
    KEYS_TREE,   /* --prefix, without a value */
    KEYS_PREFIX, /* --prefix TEXT */
    KEYS_OVERWRITE,
    KEYS_OPTIONS,
};

/* A running command. */
struct keys_call {
    const char *options[KEYS_OPTIONS]; /* NULL if the option was not given, and "" if it has no value. */
    const char *path;                  /* The first operand. */
    const char *operand;               /* The second one, or NULL. */
    struct store *store;
    struct bytes key; /* Of `path`. It is valid, or empty for the root. */
    bool names_dir;   /* `path` ends with a slash. */
    /* The line number in the last transaction error, or 0. Only the command's first transaction is guaranteed to count
     * its lines from 1. */
    unsigned long failed_line;
    uint64_t n_reports; /* The number of calls of keys_report(). */
};

struct keys_command {
    const char *usage; /* The operands, for a message. */
    unsigned options;  /* A bit for each keys_option that the command takes. */
    bool takes_operand;
    bool follows; /* A symbolic link in the last name of the path is followed. */
    /* Returns 0, or an errno with a message in the store's `why`. `why` is empty if the error was already printed. */
    int (*run)(struct keys_call *c);
};

/* Runs the command, prints its error, and returns the exit status. */
int keys_run(const struct keys_command *v, const struct invocation *in);
/* Prints "rgkvfs: NAME: SENTENCE". The name may be empty. */
void keys_complain(struct bytes name, struct bytes sentence);
/* Reports a problem with one key. The command continues, but exits with an error status. */
void keys_report(struct keys_call *c, struct bytes name, const char *format, ...) PRINTF(3, 4);

/* Appends one line of a transaction, such as `rm "a b"`. `rest` follows the key, and may be "". */
void keys_put_line(struct buf *text, const char *command, struct bytes key, const char *rest);
/* Like keys_put_line(), for a line that ends with a keyword and a user-supplied word, which is quoted. */
void keys_put_line_with(struct buf *text, const char *command, struct bytes key, const char *keyword, const char *word);
/* Appends a line `mkdir` for each directory of the key beyond its first `existing_len` bytes. Returns their number. */
unsigned keys_put_parents(struct buf *text, struct bytes key, size_t existing_len);
/* Appends the line `put`, and the value. */
void keys_put_value(struct buf *text, struct bytes key, struct bytes value);
/* Appends `commit` to each text, runs the transactions as store.h says, and empties the texts. On an error, the line
 * number moves from the message to c->failed_line. */
MUST_USE int keys_commit(struct keys_call *c, struct buf *texts, unsigned n);
/* Returns the key of `path` below the call's key. It may borrow from `room`. */
struct bytes keys_key_below(const struct keys_call *c, struct bytes path, struct buf *room);
/* Finds the length of the longest prefix of `key` that names an existing directory or file. The length may be 0. */
MUST_USE int keys_find_existing(struct keys_call *c, struct bytes key, size_t *ret_len);
/* Reads a file to its end. Returns 0 or an errno; EFBIG as soon as more than `bytes_max` bytes have been read. */
MUST_USE int keys_read_all(int fd, size_t bytes_max, struct buf *out);
MUST_USE int keys_write_all(int fd, struct bytes data); /* Returns 0 or an errno. */
/* Writes the text to the standard output, and empties it. */
MUST_USE int keys_print(struct keys_call *c, struct buf *text);

#endif
