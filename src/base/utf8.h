/* Decoding of UTF-8. */
#ifndef RGKV_BASE_UTF8_H
#define RGKV_BASE_UTF8_H

#include "base/bytes.h"

#define UTF8_INVALID UINT32_MAX

/* Takes one character from the front of `text`, which is not empty. If the text does not begin with a valid character
 * (overlong forms and surrogates are invalid), the function takes one byte and returns UTF8_INVALID. */
uint32_t utf8_take(struct bytes *text);

#endif
