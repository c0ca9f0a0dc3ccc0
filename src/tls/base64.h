/* Base64 with the alphabet for URLs and without padding (RFC 4648, 5), which needs no quotes in a shell. */
#ifndef RGKV_TLS_BASE64_H
#define RGKV_TLS_BASE64_H

#include "base/bytes.h"

void base64_encode(struct bytes data, struct buf *out);
/* Appends the data. False: base64_encode() gives no such text; `out` is unchanged then. */
bool base64_decode(struct bytes text, struct buf *out);

/* Base64 with the standard alphabet and padding, as etcd and Consul use it. Both functions append to `out`. */
void base64_padded_encode(struct bytes data, struct buf *out);
MUST_USE bool base64_padded_decode(struct bytes text, struct buf *out);

#endif
