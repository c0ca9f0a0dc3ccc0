/* Where the names of directories begin, as scans found it lately.
 *
 * A scan steps over deleted rows until the table has compacted them away, and a queue leaves thousands before its first name. With this note only
 * one scan steps over them. Notes are in memory only, and change no result.
 *
 * `dir` is a key of row_children(); the other keys are those of rows. {0} is empty. */
#ifndef RGKV_KV_FIRST_NAMES_H
#define RGKV_KV_FIRST_NAMES_H

#include "base/bytes.h"

#define FIRST_NAMES_SLOTS 256u

struct first_names {
    struct first_name {
        struct buf dir, key;
    } slots[FIRST_NAMES_SLOTS]; /* by the hash of `dir`; the newest note wins */
};

void first_names_release(struct first_names *f);
void first_names_note(struct first_names *f, struct bytes dir, struct bytes key); /* the directory has no row before `key` */
struct bytes first_names_of(struct first_names *f, struct bytes dir);             /* such a key, or `dir`; valid until the next call */
void first_names_put(struct first_names *f, struct bytes key);                    /* must hear of every meta row that is written */

#endif
