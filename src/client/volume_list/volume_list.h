/* Collects the top-level directories of a whole cluster, with one request for each page of each group. The pages are no
 * snapshot: a directory that is renamed between two requests may be missing or repeated. Pure.
 *
 *     while (volume_list_request(&list, &request))
 *         send it, and pass the reply to volume_list_reply, or call volume_list_skip_group after a timeout */
#ifndef RGKV_CLIENT_VOLUME_LIST_H
#define RGKV_CLIENT_VOLUME_LIST_H

#include "base/json.h"
#include "ctrl/ctrl.h"
#include "kv/request.h"
#include "kv/volume/protocol.h"

#define VOLUME_LIST_GROUP_US 3000000u /* A group that is silent for so long is skipped. */

struct volume_list {
    uint32_t nshards;
    bool *done;         /* One flag for each shard: it is listed or skipped. */
    uint32_t shard;     /* The shard of the next request; `nshards` at the end. */
    struct buf resume;  /* The last name of that shard so far. */
    struct buf entries; /* The result, for volume_entry_next. */
    uint64_t *silent;   /* The groups that were skipped. */
    size_t n_silent, cap_silent;
};

void volume_list_init(struct volume_list *l, uint32_t nshards);
void volume_list_release(struct volume_list *l); /* {0} is fine. */
/* False: all shards are listed. The request borrows from the list until the next call. */
bool volume_list_request(const struct volume_list *l, struct kv_request *ret_q);
MUST_USE bool volume_list_reply(struct volume_list *l, struct bytes data); /* False: it is malformed. */
/* Leaves out the shard of the last request, and all other shards of its group. */
void volume_list_skip_group(struct volume_list *l, const struct ctrl_view *v);

/* Returns the entries in the order of their names. They borrow from the list, and the caller frees the array. */
struct volume_entry *volume_list_sorted(const struct volume_list *l, size_t *ret_n);
/* Appends the time at which the owner took the volume, as 2027-01-31T14:00:00Z. */
void volume_entry_print_since(const struct volume_entry *e, struct buf *out);
json_t *volume_entry_json(const struct volume_entry *e); /* rgkvfs-ctrl(5) has the fields. */
json_t *volume_entry_json_detailed(const struct volume_entry *e); /* Adds those of rgkvfs-commands(8). */
uint64_t volume_entry_used_bytes(const struct volume_entry *e);   /* The amount that counts against the limit. */

#endif
