/* The texts of a watch: the lines that it prints, and the position in its name (man/rgkv-watch-spec.7.md). Pure.
 *
 *     OPERATION REVISION PATH [PATH]
 *
 * A path is quoted by quote_name(). The mount's root is ".". */
#ifndef RGKV_FUSE_WATCH_LINE_H
#define RGKV_FUSE_WATCH_LINE_H

#include "kv/watch/event.h"

/* These lines report no change. */
#define WATCH_LINE_READY "ready"
#define WATCH_LINE_LOST "lost"
#define WATCH_LINE_EXISTS "exists"

const char *watch_op_word(enum watch_op op);
/* `to` is NULL for a line with one path. An empty path is the mount's root. */
void watch_line_print(const char *word, uint64_t revision, struct bytes path, const struct bytes *to, struct buf *out);
/* Appends a line, given without its newline, as one line of JSON. False: it is malformed, and `out` is unchanged. */
MUST_USE bool watch_line_print_json(struct bytes line, struct buf *out);

/* The end of a name below .ctrl/watch. The values are saved. */
struct watch_position {
    enum {
        WATCH_FROM_NOW,      /* NAME */
        WATCH_FROM_READY,    /* NAME@: also from now, and the first line has the revision. */
        WATCH_FROM_REVISION, /* NAME@REVISION */
    } from;
    uint64_t after;
};

/* Splits NAME@ and NAME@REVISION; NAME may be empty. False: the name has neither form. */
MUST_USE bool watch_position_split(struct bytes name, struct bytes *ret_name, struct watch_position *ret_position);

#endif
