#include "node/core/floor.h"

#include "node/core/first_command.h"
#include "node/internal.h"

/* Encodes the next entry that the group needs to reach the floor. A shard group goes straight to the cluster's format
 * if this node knows it. */
static struct blob *next_entry(const struct node *n, const struct replica *r)
{
    const uint64_t time_us = replica_time_us(n, r);
    if (r->kv)
        return kv_command_encode(
            &(struct kv_command){.kind = KV_FORMAT, .time_us = time_us, .epoch = MAX(n->view.format, FORMAT_FLOOR)});
    struct first_members founders;
    struct ctrl_command c = ctrl_initialised(r->ctrl) ? (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_FLOOR}
                                                      : first_command(n, r, &founders);
    c.time_us = time_us;
    return ctrl_command_encode(&c);
}

void floor_tick(struct node *n, struct replica *r)
{
    if (!replica_is_leader(r) || replica_format(r) >= FORMAT_FLOOR)
        return;
    struct raft_status s;
    raft_status(r->raft, &s);
    if (r->applied.index < s.last_index) /* The unapplied entries may raise the format already. */
        return;
    struct blob *entry = next_entry(n, r);
    struct raft_input in = {.kind = RAFT_PROPOSED, .n_payloads = 1, .payloads = &entry};
    (void)replica_try_step(n, r, &in); /* After a refusal, the next tick tries again. */
    blob_unref(entry);
}
