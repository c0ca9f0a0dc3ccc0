/* Prints the entries of a scan as lines of JSON, in bounded memory. rgkv-keys-spec(7) has the format. Pure. */
#ifndef RGKV_FUSE_KEYS_RECORD_H
#define RGKV_FUSE_KEYS_RECORD_H

#include "kv/scan/protocol.h"

#define RECORD_MODE_BITS 01777u
#define RECORD_FILE_MODE 0644u /* A line leaves these modes out. */
#define RECORD_DIR_MODE 0755u
#define RECORD_TEXT_BYTES_MAX (4u << 20) /* A longer value is printed in base64, piece by piece. */

/* Initialise it with {0}. The caller may take the text from `out` at any time. */
struct record_printer {
    struct buf out;
    struct buf value; /* The bytes of the current value that are not printed yet. */
    bool is_in_line;  /* `out` ends in the middle of a long value. */
};

/* Prints the entry `e` under `key`. A value may arrive in several parts, one per call. The key of a directory ends with
 * a slash. */
void record_print(struct record_printer *p, struct bytes key, const struct scan_entry *e);
/* Ends the line of a value that cannot be read to its end. The line stays invalid JSON, so that no program takes it for
 * the whole value. */
void record_break_off(struct record_printer *p);
/* Prints the line that ends a top-level directory, or the export if `directory` is empty. Revision 0 is none. */
void record_print_revision(struct record_printer *p, struct bytes directory, uint64_t revision);
void record_printer_release(struct record_printer *p);

#endif
