/* Finds the bytes of rows in the payloads of log entries. The search goes by content and compares every byte, so no
 * state machine has to say where its rows come from. The module is pure. */
#ifndef RGKV_STORE_EXTENTS_MATCH_H
#define RGKV_STORE_EXTENTS_MATCH_H

#include "store/wal/places.h"

struct matcher;

struct matcher *matcher_new(size_t row_bytes_min);
void matcher_free(struct matcher *m);
/* Borrows the payload. All calls come before the first search. */
void matcher_add(struct matcher *m, struct bytes payload, struct wal_payload_place place);
/* `data` has at least row_bytes_min. Equal rows get different places, which may still overlap by a few bytes. The time
 * of a search is bounded, so it may miss a row. */
bool matcher_find(struct matcher *m, struct bytes data, struct wal_payload_place *ret_place);

/* An estimate from samples: true for encrypted or compressed bytes. `data` has at least 128. */
bool looks_incompressible(struct bytes data);

#endif
