/* The records that application data travels in, one way of a TLS 1.3 connection (RFC 8446, 5.2), encrypted with AES-GCM. */
#ifndef RGKV_TLS_RECORD_H
#define RGKV_TLS_RECORD_H

#include "base/bytes.h"

#define RECORD_PLAIN_BYTES_MAX 16384u
#define RECORD_SECRET_BYTES_MAX 48u
#define RECORD_KEY_USES                                                                                                \
    (1u << 20) /* written with one key; then the next one is made from it. AES-GCM is safe for 2^24 */
#define RECORD_KEY_USES_MIN                                                                                            \
    1000u /* read with one key before the peer may take the next: a new key costs as much as 25 small records */

struct record_way;
/* `secret`: client_ or server_application_traffic_secret_0, of TLS_AES_128_GCM_SHA256 (32 bytes) or TLS_AES_256_GCM_SHA384 (48). */
struct record_way *record_way_new(struct bytes secret, bool writes);
void record_way_free(struct record_way *w); /* NULL is fine */

/* As few records as hold it. */
void record_write(struct record_way *w, struct bytes plain, struct buf *out);
/* What the records in `in` hold, as much as there is room for; they are taken from it. 0: `in` is empty, and the beginning of a record that was its end is
 * kept. PROTOCOL: it is not what was written, or not what comes next; the connection is lost, and what is in `to` is worth nothing. */
MUST_USE enum rgkv_err record_read(struct record_way *w, struct bytes *in, uint8_t *to, size_t room, size_t *ret_len);

#endif
