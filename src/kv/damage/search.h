/* The leader's side of KV_DAMAGE_LIST (protocol.h). The search reads no extent. */
#ifndef RGKV_KV_DAMAGE_SEARCH_H
#define RGKV_KV_DAMAGE_SEARCH_H

#include "kv/kv.h"
#include "rows/rows.h"

struct lost_row {
    uint32_t shard;
    struct data_id id;
};

struct lost_rows {
    const struct lost_row *rows; /* Borrowed. Sorted by key. */
    size_t n;
};

/* Serves the request like kv_read_now(), or like kv_read() if `misses` is NULL. */
MUST_USE enum rgkv_err kv_damage_list(struct kv *k, const struct kv_request *q, struct lost_rows lost, struct buf *out,
                                      struct kv_reply *ret_r, struct buf *misses);

/* For src/kv: appends the data of the reply to a request that kv_read() has accepted. */
void damage_page_read(struct kv *k, const struct kv_request *q, struct lost_rows lost, struct buf *out);

#endif
