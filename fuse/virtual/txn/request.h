/* Turns a parsed text into the data of a KV_TXN: adds the caller, and puts the mount's directory before each path. */
#ifndef RGKV_FUSE_TXN_REQUEST_H
#define RGKV_FUSE_TXN_REQUEST_H

#include "fuse/core/call/txn_caller.h"
#include "fuse/virtual/txn/text.h"

/* The key of a line's path. It may borrow from `room`. */
struct bytes txn_key_in(struct bytes top, struct bytes path, struct buf *room);
/* Appends the lines, with each path turned into a key by txn_key_in(). NAME_TOO_LONG comes with its line number. */
MUST_USE struct txn_result txn_put_lines(struct bytes lines, struct bytes top, struct buf *out);
/* Appends the data. NAME_TOO_LONG with its line, TOO_LARGE, STALE. */
MUST_USE struct txn_result txn_request_data(const struct mount *m, struct bytes lines, const struct identity *caller,
                                            struct buf *out);

/* The errno and the sentence of a failed transaction. `why` is the client's own sentence, and may be NULL or "". */
int txn_error_number(enum rgkv_err err);
const char *txn_error_sentence(enum rgkv_err err, uint32_t line, const char *why);

#endif
