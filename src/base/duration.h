/* Lengths of time as systemd.time(7) and people write them. Pure.
 *
 * Later releases may accept more spellings, so replicated commands contain the parsed number and never the text. */
#ifndef RGKV_BASE_DURATION_H
#define RGKV_BASE_DURATION_H

#include "base/bytes.h"

/* The unit, in microseconds, of a number that is written without one. */
enum bare_number { BARE_REFUSED = 0, BARE_MILLISECONDS = 1000, BARE_SECONDS = 1000000 };

/* Parses 30min, "1h 30min", "2 hours", 1.5d, day or daily. A time that is too long becomes UINT64_MAX, and so does
 * `infinity`. INVALID appends the cause to `why`, which may be NULL. */
MUST_USE enum rgkv_err duration_parse(struct bytes text, enum bare_number bare, uint64_t *ret_us, struct buf *why);
/* Also refuses a fraction of a second. A time that is too long becomes UINT32_MAX. */
MUST_USE enum rgkv_err duration_parse_s(struct bytes text, enum bare_number bare, uint32_t *ret_s, struct buf *why);
/* Returns a clause to append to the caller's own error message if `text` has the ambiguous unit M or a decimal comma.
 * Otherwise "". */
const char *duration_hint(const char *text);

#endif
