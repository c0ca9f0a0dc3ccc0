/* What a machine reports to its node for read leases. Facts are encoded by fact_put, without a head. */
#ifndef RGKV_KV_CACHE_FACTS_H
#define RGKV_KV_CACHE_FACTS_H

#include "kv/cache/read_lease.h"
#include "kv/kv.h"

/* The facts of the last kv_read or kv_read_now, valid until the next one. They are empty unless the request had
 * `lease`. A directory's FACT_ATTR precedes the facts of its names. The facts are about the request's shard, except in
 * a listing of the root: there a FACT_SHARD precedes the names of each shard, and there is no FACT_PAGE.
 * A KV_PATH_LOOKUP has the facts of the name `list_after`, and no page. A read that meets a name which an open rename
 * to another shard has locked has no facts.
 *
 * A listing for a client with `follows` has a FACT_ACL for each child with a tiny ACL; older clients do not know that
 * fact. A listing of the root has a FACT_VALUE for each child with a tiny value (READ_TINY_BYTES).
 *
 * With `batch_files`, a KV_LIST adds a FACT_VALUE for up to that many children whose meta row holds the whole value.
 * A KV_GET with `batch_files` adds such facts for the names after `list_after` in its key's directory, but no page.
 * A KV_STAT with `batch_files` adds a listing of its key's directory, if that has at most `batch_files` names. */
struct bytes kv_read_facts(const struct kv *k);

void kv_report_changes(struct kv *k, bool on); /* It is off at first, and then costs nothing. */

struct change_facts {
    /* Each key that a fact names has changed. An inode has at most one FACT_ATTR or FACT_GONE, and a name at most one
     * FACT_NAME; they describe the state after the command. */
    struct bytes facts;
    uint64_t created; /* The inode that the command created, or 0. */
};
/* Of the last kv_apply, valid until the next one. Only a KV_REQUEST has facts, and they are about its shard. A request
 * may have facts although it fails or is PENDING. A recorded result has none. */
struct change_facts kv_change_facts(const struct kv *k);

/* The group's logged list of the clients that may have read leases. KV_LEASE_HOLDER changes it. */
#define LEASE_HOLDERS_MAX 1024u
const struct lease_holder *kv_lease_holder_at(const struct kv *k, unsigned i);   /* By client; NULL after the last. */
const struct lease_holder *kv_lease_holder(const struct kv *k, uint64_t client); /* Or NULL. Until the next apply. */

#endif
