/* Decoding of UTF-8, and conversion to it. */
#ifndef RGKV_BASE_UTF8_H
#define RGKV_BASE_UTF8_H

#include "base/bytes.h"

#define UTF8_INVALID UINT32_MAX

/* Takes one character from the front of `text`, which is not empty. If the text does not begin with a valid character
 * (overlong forms and surrogates are invalid), the function takes one byte and returns UTF8_INVALID. */
uint32_t utf8_take(struct bytes *text);

/* The saved state of a mount has these numbers. */
enum encoding { ENCODING_UNKNOWN, ENCODING_UTF8, ENCODING_UTF16_LE, ENCODING_UTF16_BE };

/* UTF-16 is recognized by its mark or by an ASCII character at the beginning. All other text counts as UTF-8. */
enum encoding encoding_detect(uint8_t first, uint8_t second);
/* Returns true if `units` is one character: a single unit, or two of which the first begins a surrogate pair. */
bool utf16_is_complete(struct bytes units, enum encoding e);
/* Appends whole units as UTF-8, which has at most 1.5 times as many bytes. A lone surrogate becomes invalid UTF-8. */
void utf16_convert(struct bytes units, enum encoding e, struct buf *out);

/* Appends the content of a text file as UTF-8, without a byte order mark. Text that is not UTF-16 is copied. */
void utf8_convert(struct bytes file, struct buf *out);

#endif
