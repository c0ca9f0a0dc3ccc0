/* The grammar of one line of a transaction; rgkv-txn-spec(7) describes it for users. Pure.
 *
 *     if PATH etag TAG | version N | absent | exists | = VALUE
 *     put PATH = VALUE | put PATH COUNT          and the same for append
 *     rm PATH | mkdir PATH | mv PATH PATH | setfattr PATH NAME [=] VALUE
 *     commit
 *
 * Words are bare or quoted (base/quote.h). A comment begins with `#` where the line could end. */
#ifndef RGKV_FUSE_TXN_LINE_H
#define RGKV_FUSE_TXN_LINE_H

#include "kv/txn/txn.h"

struct mount_names {
    const char *mountpoint; /* An absolute path must begin with it. */
    const char *snapdir;    /* The name of the snapshots in the root, or "". */
};

struct parsed_line {
    enum { LINE_EMPTY, LINE_STATEMENT, LINE_COMMIT } kind;
    enum txn_verb verb;
    struct buf path;    /* A valid key, relative to the mount's root. */
    bool names_dir;     /* It was written with a slash at its end. */
    struct buf operand; /* The target of a rename, in the same form; or the name of an attribute. */
    struct buf value;
    uint64_t value_bytes; /* The COUNT: a value of this length follows the line. */
    uint64_t version;
};

/* `text` has no line ending. INVALID, NAME_TOO_LONG or NOT_PERMITTED, with a sentence in `why`. */
MUST_USE enum rgkv_err line_parse(struct bytes text, const struct mount_names *names, struct parsed_line *ret_line,
                                  struct buf *why);
void parsed_line_release(struct parsed_line *l);
/* Turns a path from the mount's root into its key, which is empty for the root. It has the errors of line_parse(). */
MUST_USE enum rgkv_err line_key_of(struct bytes path, const char *snapdir, struct buf *key, struct buf *why);
bool line_is_command(struct bytes word); /* Can a line begin with this word? */

/* Appends the line for an error message. The value is left out, because it may be a secret. */
void line_print(const struct txn_line *l, struct buf *out);

#endif
