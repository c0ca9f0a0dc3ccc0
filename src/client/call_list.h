/* The background requests of owner.c and pinner.c, each from its creation to its reply. Zeroed memory is an empty
 * list. The caller frees `at`. */
#ifndef RGKV_CLIENT_CALL_LIST_H
#define RGKV_CLIENT_CALL_LIST_H

#include "kv/request.h"

struct listed_call {
    uint64_t id; /* Set by call_list_add. */
    enum kv_op op;
    uint32_t shard;
    uint64_t gid;           /* Of a request to a whole group, or 0. */
    uint64_t token;         /* Of KV_LOCK_CLOSE. */
    struct wanted_pin *pin; /* Of KV_PIN and KV_UNPIN. */
    bool sent;
};

struct call_list {
    struct listed_call *at;
    unsigned n, room;
    uint64_t last_id;
};

static inline void call_list_add(struct call_list *l, struct listed_call call)
{
    call.id = ++l->last_id;
    ARRAY_RESERVE_ONE(l->at, l->n, l->room);
    l->at[l->n++] = call;
}

/* Marks one unsent call as sent and returns it, valid until the list changes. NULL: all calls are sent. */
static inline const struct listed_call *call_list_send(struct call_list *l)
{
    for (unsigned i = 0; i < l->n; i++) {
        if (!l->at[i].sent) {
            l->at[i].sent = true;
            return &l->at[i];
        }
    }
    return NULL;
}

/* Removes the call with this id, which must be in the list. */
static inline struct listed_call call_list_take(struct call_list *l, uint64_t id)
{
    unsigned i = 0;
    while (i < l->n && l->at[i].id != id)
        i++;
    ASSERT(i < l->n);
    struct listed_call call = l->at[i];
    l->at[i] = l->at[--l->n];
    return call;
}

#endif
