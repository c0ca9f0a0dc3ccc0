#include "node/core/recovery.h"

#include "base/history_id.h"
#include "base/mutant.h"
#include "node/core/first_command.h"
#include "node/internal.h"

/* The survivor may have missed the entry of the format, so that comes first. */
static unsigned encode_entries(const struct replica *r, struct blob *ret_entries[static 2])
{
    const uint64_t id = r->desc.history.id;
    const enum format format = history_is_random(id) ? FORMAT_HISTORIES : FORMAT_FLOOR;
    if (r->kv) {
        ret_entries[0] = kv_command_encode(&(struct kv_command){.kind = KV_FORMAT, .epoch = format});
        ret_entries[1] = kv_command_encode(&(struct kv_command){.kind = KV_RECOVER, .recovery_id = id});
    } else {
        ret_entries[0] = ctrl_command_encode(&(struct ctrl_command){.op = CTRL_FORMAT, .epoch = format});
        const struct recovery_fork *f = &r->desc.history.fork;
        ret_entries[1] = ctrl_command_encode(&(struct ctrl_command){.op = CTRL_RECOVER,
                                                                    .recovery_id = id,
                                                                    .fork_parent = f->parent,
                                                                    .fork_index = f->index,
                                                                    .fork_term = f->term});
    }
    return 2;
}

/* Encodes the controller's first command, which an empty or damaged log lacks. If the log has that command, the
 * repetition is refused. */
static unsigned encode_first_command(const struct node *n, const struct replica *r, struct blob **ret_entry)
{
    struct first_members founders;
    if (!r->ctrl || ctrl_initialised(r->ctrl) || !r->desc.founding.n)
        return 0;
    struct ctrl_command init = first_command(n, r, &founders);
    *ret_entry = ctrl_command_encode(&init);
    return 1;
}

/* True if the replica has begun its history by the order with this ticket, which is 0 after `rgkvd --lost`. A replica
 * that has stepped aside has the ticket too. */
static bool has_begun_by_order(const struct replica *r, uint64_t ticket)
{
    return r->order.begun_us && r->order.ticket == ticket && (r->desc.alone || !r->desc.old) &&
           history_is_random(r->desc.history.id);
}

/* Returns an id above `after` for the replica's new history. The groups that one run of `recover`, or one start,
 * recovers on this node share an id if they can. Two such recoveries then rank the same way in each of their groups. */
static uint64_t choose_id(struct node *n, const struct replica *r, uint64_t after)
{
    const uint64_t wall_s = node_wall_us(n) / 1000000u;
    if (n->manifest.format < FORMAT_HISTORIES)
        return MAX(wall_s, after + 1);
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (has_begun_by_order(n->replicas[i], r->order.ticket) && n->replicas[i]->desc.history.id > after)
            return n->replicas[i]->desc.history.id;
    return history_next(after, wall_s, MUTANT(twin_history_ids) ? 0 : (uint32_t)prng_next(&n->prng));
}

/* Gives the replica a new history, which forks from the old one at the end of its log. */
static void begin_history(struct node *n, struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    const uint64_t parent = r->desc.history.id;
    r->desc.history.id = choose_id(n, r, MAX(parent, r->order.newest_history));
    r->desc.history.fork = (struct recovery_fork){parent, s.last_index, raft_term_at(r->raft, s.last_index)};
    r->order.begun_us = n->now_us;
    replica_save_flags(n, r);
    boot_epoch_raise_marks(n, r->desc.history.id);
}

void recovery_follow_history(struct node *n, struct replica *r)
{
    uint64_t id = r->kv ? kv_recovery_id(r->kv) : r->ctrl ? ctrl_view(r->ctrl)->recovery.id : 0;
    if (id <= r->desc.history.id)
        return;
    r->desc.history.id = id;
    r->desc.history.fork = (struct recovery_fork){0};
    replica_save_flags(n, r);
}

void recovery_end(struct node *n, struct replica *r)
{
    if (!r->desc.alone)
        return;
    r->desc.alone = r->desc.salvages = false;
    replica_save_flags(n, r);
}

void recovery_go_on_alone(struct node *n, struct replica *r)
{
    struct blob *entries[3];
    begin_history(n, r);
    unsigned count = encode_first_command(n, r, entries);
    count += encode_entries(r, entries + count);
    replica_step(n, r, &(struct raft_input){.kind = RAFT_ALONE, .n_payloads = count, .payloads = entries});
    for (unsigned i = 0; i < count; i++)
        blob_unref(entries[i]);
}

uint64_t recovery_ids_sum(const struct ctrl_view *v)
{
    uint64_t sum = v->abandon_version;
    for (unsigned i = 0; i < v->n_groups; i++)
        sum += v->groups[i].recovery.id;
    return sum;
}
