/* Prints the entries of a scan as lines of JSON, in bounded memory. rgkv-keys(7) has the format. Pure. */
#ifndef RGKV_FUSE_KEYS_RECORD_H
#define RGKV_FUSE_KEYS_RECORD_H

#include "kv/scan/protocol.h"

#define RECORD_FILE_MODE 0644u /* A line leaves these modes out. */
#define RECORD_DIR_MODE 0755u
#define RECORD_TEXT_BYTES_MAX (4u << 20) /* A longer value is printed in base64, piece by piece. */

/* {0} is ready. The caller takes the text from `out` at any time. */
struct record_printer {
    struct buf out;
    struct buf value; /* The bytes of the current value that are not printed yet. */
    bool is_in_line;  /* `out` ends in the middle of a long value. */
};

/* Takes the next part of the entry `e`, whose key is `key`. The key of a directory ends with a slash. */
void record_print(struct record_printer *p, struct bytes key, const struct scan_entry *e);
/* Ends a line whose value cannot be read to its end. That line stays invalid JSON, so no program can mistake it. */
void record_break_off(struct record_printer *p);
/* Prints the line that ends a directory. `directory` is empty for the one that is exported. */
void record_print_revision(struct record_printer *p, struct bytes directory, uint64_t revision);
void record_printer_release(struct record_printer *p);

/* Base64 with the standard alphabet and padding, as etcd and Consul have it. Both functions append. */
void record_base64_encode(struct bytes data, struct buf *out);
MUST_USE bool record_base64_decode(struct bytes text, struct buf *out);

#endif
