/* Decoding of UTF-8, and conversion to it. */
#ifndef RGKV_BASE_UTF8_H
#define RGKV_BASE_UTF8_H

#include "base/bytes.h"

#define UTF8_INVALID UINT32_MAX

/* Takes one character from the front of `text`, which is not empty. If the text does not begin with a valid character
 * (overlong forms and surrogates are invalid), the function takes one byte and returns UTF8_INVALID. */
uint32_t utf8_take(struct bytes *text);

/* Appends the content of a text file as UTF-8, without a byte order mark. UTF-16 is recognized by its mark or by an
 * ASCII character at the beginning. All other text is copied. The result has at most 1.5 times as many bytes. */
void utf8_convert(struct bytes file, struct buf *out);

#endif
