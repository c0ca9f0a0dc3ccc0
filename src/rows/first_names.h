/* A cache of the first names of recently listed directories.
 *
 * A scan steps over deleted rows until the table has compacted them away, and a queue leaves thousands between its few
 * names. With this cache only one scan steps over them. It is in memory only, and changes no result.
 *
 * `dir` is a key of row_children(); the other keys are those of rows. {0} is empty. */
#ifndef RGKV_ROWS_FIRST_NAMES_H
#define RGKV_ROWS_FIRST_NAMES_H

#include "base/bytes.h"

#define FIRST_NAMES_SLOTS 256u
#define FIRST_NAMES_MAX 16u

/* The directory has no other names before the key `rest`. A range deletion may have removed some of these. */
struct dir_note {
    struct buf dir, rest;
    struct buf names; /* n of them, in order, each with a NUL */
    unsigned n;
};
struct first_names {
    struct dir_note slots[FIRST_NAMES_SLOTS]; /* by the hash of `dir` */
};

void first_names_release(struct first_names *f);
/* A new note evicts that of another directory. */
struct dir_note *first_names_of(struct first_names *f, struct bytes dir);
/* Must be called for every meta row that is written or deleted. */
void first_names_change(struct first_names *f, struct bytes key, bool there);
void first_names_forget(struct first_names *f, struct bytes key); /* For a meta row that may have come or gone. */

/* Records that a scan from `rest` found nothing before `key`, which is a row or the end of the directory. True: the
 * note has room for more. */
bool dir_note_extend(struct dir_note *d, struct bytes key, bool is_row);
static inline struct bytes dir_note_name(const struct dir_note *d, size_t offset)
{
    return bytes_str((const char *)d->names.data + offset);
}

#endif
