/* Saves and loads state as tagged fields, so that a release reads what another one wrote. One function describes a
 * struct for both directions:
 *
 *     static void range_archive(struct archive *a, struct range *r)
 *     {
 *         ARCHIVE_NUMBER(a, 1, r->first);
 *         ARCHIVE_NUMBER(a, 2, r->last);
 *     }
 *
 * A tag keeps its meaning for ever. A field that is 0 or empty is not written, and a missing field loads as that. A
 * field that the loader does not take fails the load, unless its tag is ARCHIVE_OPTIONAL or above. Pure. */
#ifndef RGKV_BASE_ARCHIVE_H
#define RGKV_BASE_ARCHIVE_H

#include "base/bytes.h"

#define ARCHIVE_OPTIONAL 48u
#define ARCHIVE_TAGS 64u /* Tags are below this. */

/* One pass over all records. */
struct archive_pass {
    bool loading;
    struct buf out;         /* The result of saving. */
    struct buf descriptors; /* An int for each archive_descriptor. */
    char failure[512];      /* The first failure as a sentence, or "". */
};

/* One record: the fields of a struct. */
struct archive {
    struct archive_pass *pass;
    const char *name;                   /* For messages; a literal. */
    size_t start;                       /* Saving: the place of the content in pass->out. */
    uint64_t unread;                    /* Loading: a bit for each tag that has a field left, */
    const uint8_t *field[ARCHIVE_TAGS]; /* the next such field, */
    const uint8_t *end;                 /* and the end of the record. */
};

/* These begin a pass and its outermost record. Loading borrows `saved`. */
void archive_save(struct archive_pass *p, struct archive *ret_a);
void archive_load(struct archive_pass *p, struct bytes saved, struct archive *ret_a);
void archive_pass_release(struct archive_pass *p);

static inline bool archive_is_loading(const struct archive *a) { return a->pass->loading; }
static inline bool archive_has_failed(const struct archive *a) { return a->pass->failure[0] != '\0'; }
/* Returns `holds`, and fails the pass if it is false. After a failure all fields load as missing. */
bool archive_check(struct archive *a, bool holds, const char *what);
/* Fails the pass for a cause that the user can mend, so the sentence gets no record's name. */
void archive_fail(struct archive *a, const char *sentence);

/* Saving writes `value` and returns it. Loading ignores it and returns the field; bytes are borrowed. */
uint64_t archive_number(struct archive *a, unsigned tag, uint64_t value);
struct bytes archive_bytes(struct archive *a, unsigned tag, struct bytes value);
void archive_buf(struct archive *a, unsigned tag, struct buf *b);
void archive_text(struct archive *a, unsigned tag, char *text, size_t size);
void archive_string(struct archive *a, unsigned tag, char **text); /* On the heap, and not empty. */
void archive_descriptor(struct archive *a, unsigned tag, int *fd); /* -1: none. */

/* Begins a record inside `a`. Records with the same tag that follow each other are a list. */
void archive_enter(struct archive *a, unsigned tag, const char *name, struct archive *ret_part);
void archive_leave(struct archive *part);                /* Also for the outermost record. */
bool archive_has(const struct archive *a, unsigned tag); /* Loading, and such a field is left. */

/* For any integer, enum, bool or bit field. */
#define ARCHIVE_NUMBER(a, tag, field) ((field) = (typeof((field) + 0))archive_number(a, tag, (uint64_t)(field)))

/* Calls `describe(part, …)` for a record inside `a`. */
#define ARCHIVE_PART(a, tag, describe, ...)                                                                            \
    do {                                                                                                               \
        struct archive part_;                                                                                          \
        archive_enter(a, tag, #describe, &part_);                                                                      \
        describe(&part_, __VA_ARGS__);                                                                                 \
        archive_leave(&part_);                                                                                         \
    } while (0)

/* For `n` elements that exist already. */
#define ARCHIVE_ARRAY(a, tag, describe, array, n)                                                                      \
    for (size_t i_ = 0; i_ < (n); i_++)                                                                                \
    ARCHIVE_PART(a, tag, describe, &(array)[i_])

/* For a heap array, which loading makes of an empty one. `n` is its count. */
#define ARCHIVE_VECTOR(a, tag, describe, array, n)                                                                     \
    do {                                                                                                               \
        if (archive_has(a, tag)) {                                                                                     \
            (n) = archive_count(a, tag);                                                                               \
            (array) = mem_zalloc((n) * sizeof *(array));                                                               \
        }                                                                                                              \
        ARCHIVE_ARRAY(a, tag, describe, array, n);                                                                     \
    } while (0)
unsigned archive_count(const struct archive *a, unsigned tag); /* The records of a list that are left to load. */

#endif
