/* The write buffer of an open file. Pure.
 *
 * The buffer is a log of ranges in the order of the writes, on top of one of three bases:
 *
 *     whole       nothing: a new value (O_TRUNC, ftruncate to 0, creation). It is sent as one Put
 *     multipart   the pieces that were uploaded before (multipart.h). The log is sent as one more piece
 *     neither     the stored value. Only the ranges are sent, as one Patch
 *
 * A new value replaces whatever is stored at the commit. A file that is only truncated loses what it held at that time,
 * and nothing else: `truncated` describes that, and write_buffer_reconcile handles later changes.
 *
 * A value that begins on an empty or absent file without O_TRUNC is `whole` and `fresh`, and is sent as Put-if-empty.
 * If that loses the race, write_buffer_lost_race turns it into a Patch of the winner's value (unless it is multipart).
 *
 * A log makes it cheap to undo a failed write, and copies nothing until it is sent. */
#ifndef RGKV_FUSE_WRITE_BUFFER_H
#define RGKV_FUSE_WRITE_BUFFER_H

#include "kv/kv.h"

struct truncated_file {
    bool known;            /* False: the other fields are not set. */
    uint64_t version, ino; /* 0: there was no file. */
    uint64_t size;
    uint64_t expected; /* The version that the commit expects. */
};
struct write_buffer {
    struct truncated_file truncated; /* Only with `whole`. */
    bool whole, fresh, multipart;    /* `fresh` needs one of the others, which exclude each other. */
    bool resized;                    /* Without `whole`: the size is set to `length` before the ranges are written. */
    bool written;                    /* The buffer has data that a flush must send. */
    uint64_t length;                 /* With `whole`: the size of the value. */
    uint64_t set_size;               /* With `whole`: the size that a resize has set before the writes, or 0. */
    unsigned n, cap;
    struct kv_range *ranges;
    struct buf data;   /* The bytes of all ranges. */
    struct buf packed; /* Scratch space of write_buffer_request. */
    unsigned packs;    /* The number of times the log was packed, which invalidates older marks. */
};
static inline bool write_buffer_only_creates(const struct write_buffer *b)
{
    return b->whole && b->fresh && !b->written;
}
static inline bool write_buffer_empty(const struct write_buffer *b)
{
    return !b->whole && !b->multipart && !b->resized && !b->n;
}
static inline bool write_buffer_is_value(const struct write_buffer *b) { return b->whole || b->multipart; }
/* True if a whole value surely has bytes that were never written. */
static inline bool write_buffer_has_gaps(const struct write_buffer *b) { return b->whole && b->data.len < b->length; }
void write_buffer_release(struct write_buffer *b); /* Leaves it empty. */

/* True if the write is short, and so is committed at once: shells ignore the errors of close. */
bool write_buffer_is_short_write(uint64_t offset, size_t len);

void write_buffer_create(struct write_buffer *b, bool truncate); /* O_CREAT, with or without O_TRUNC */
void write_buffer_clear(struct write_buffer *b);                 /* O_TRUNC, ftruncate(0) */
/* The same, with the facts of the truncated file. */
void write_buffer_truncate(struct write_buffer *b, const struct truncated_file *what);
/* The file was truncated here and not written, and has changed before the commit. `a` has its attributes now, and
 * `appended` its bytes from truncated.size on. Appended bytes stay, and so does a value that replaced the truncated
 * one. Changes of the truncated bytes count as made before the truncation.
 * OK: commit again, unless *ret_done. CONFLICT: the appended bytes do not fit into one request; the buffer is
 * unchanged. */
MUST_USE enum rgkv_err write_buffer_reconcile(struct write_buffer *b, const struct kv_attr *a, struct bytes appended,
                                              bool *ret_done);
/* TOO_LARGE: the value would exceed its limit. BUSY: the buffer is full; commit a Patch, or else use
 * write_buffer_take. */
MUST_USE enum rgkv_err write_buffer_write(struct write_buffer *b, uint64_t offset, struct bytes data);
MUST_USE enum rgkv_err write_buffer_resize(struct write_buffer *b, uint64_t length); /* Errors as above. */

struct write_buffer_mark {
    unsigned n, packs;
    uint32_t last_len;
    size_t data_len;
    uint64_t length;
    bool written;
};
struct write_buffer_mark write_buffer_mark(const struct write_buffer *b);
/* The end of the furthest write before the mark, or 0. */
uint64_t write_buffer_end_at(const struct write_buffer *b, struct write_buffer_mark m);
/* Returns to the mark. Only writes may have followed it. */
void write_buffer_undo(struct write_buffer *b, const struct write_buffer_mark *m);

/* The size of the value after the buffer is committed on a value of `base` bytes. */
uint64_t write_buffer_size(const struct write_buffer *b, uint64_t base);
/* True if a commit of the buffer may change any of these bytes. */
bool write_buffer_touches(const struct write_buffer *b, uint64_t offset, uint64_t len);
/* The number of bytes that others have appended to the file `a` since it was truncated here. */
uint64_t write_buffer_appended(const struct write_buffer *b, const struct kv_attr *a);
/* Sets the op, flags, data, ranges and size of `q`, which borrows from the buffer until that changes. */
void write_buffer_request(struct write_buffer *b, struct kv_request *q);
/* Sets the condition for the Put of a value. write_buffer_request includes this; a multipart commit needs it, too. */
void write_buffer_condition(const struct write_buffer *b, struct kv_request *q);
void write_buffer_lost_race(struct write_buffer *b);
/* Moves the contents into `q` as a piece, and makes the buffer `multipart`. Not for a Patch. `q` borrows from
 * *ret_ranges and *ret_data, which the caller owns. */
void write_buffer_take(struct write_buffer *b, struct kv_request *q, struct kv_range **ret_ranges,
                       struct buf *ret_data);
/* Applies the buffer to a value in memory. */
void write_buffer_apply(const struct write_buffer *b, struct buf *value);

#endif
