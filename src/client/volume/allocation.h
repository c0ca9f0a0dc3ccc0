/* Counts a file's allocated bytes (st_blocks) as the store will count them, before the store has the change (V19).
 *
 * The owner keeps a *hole map* of each sparse file that it changes: one bit for each chunk, in regions of
 * HOLE_MAP_REGION_BYTES. A region is loaded before its first change. An unknown region therefore has no unsettled
 * change, and any reply of the store is right for it. A file without holes, or without data, needs no load.
 *
 * A change that the owner cannot count drops the map, and sets `holes_guessed`. `allocated_bytes` is then an upper
 * bound until need_allocation() has asked the store. */
#ifndef RGKV_CLIENT_VOLUME_ALLOCATION_H
#define RGKV_CLIENT_VOLUME_ALLOCATION_H

#include "client/volume/memory.h"

/* True if counting `change` needs a part of the store's hole map. *ret_span is the part to request. */
bool allocation_needs_load(const struct file *f, const struct change *change, struct kv_span *ret_span);
/* Adds a reply to KV_HOLE_MAP to the file's map. `from` is the request's offset. False: the reply is malformed. */
MUST_USE bool allocation_absorb(struct memory *m, struct file *f, uint64_t from, struct bytes reply);
/* Sets the file's size and allocated bytes after a WRITE, TRUNCATE, ALLOCATE or CLONE. */
void allocation_apply(struct memory *m, struct file *f, const struct change *change);

#endif
