#include "node/internal.h"

#define STUTTER_WINDOW_US 15000000u /* A member with PAUSES_KEPT pauses within this time stutters. */
#define SILENT_US 3000000u

/* Records when the sender was last heard, and the state of its disk that the message reports. A new sender reuses the
 * oldest entry, because a member that has left the configuration sends no more messages. */
void member_health_heard(const struct node *n, struct replica *r, const struct msg_raft *m)
{
    struct member_heard *to = r->healths.of;
    for (unsigned i = 1; i < MEMBERS_MAX && to->member != m->envelope.from; i++)
        if (r->healths.of[i].member == m->envelope.from || r->healths.of[i].at_us < to->at_us)
            to = &r->healths.of[i];
    if (to->member != m->envelope.from)
        *to = (struct member_heard){.member = m->envelope.from, .at_us = n->now_us};
    if (n->now_us > to->at_us + n->options.election_us) {
        memmove(to->pause_ended_us + 1, to->pause_ended_us, sizeof(to->pause_ended_us) - sizeof(uint64_t));
        to->pause_ended_us[0] = n->now_us;
    }
    to->at_us = n->now_us;
    to->disk = m->signs;
    to->full = m->full;
    if (m->message.kind == RAFT_HEARTBEAT || m->message.kind == RAFT_APPEND || replica_is_leader(r))
        r->healths.led_us = n->now_us;
}

const struct member_heard *member_last_heard(const struct replica *r, uint64_t member)
{
    static const struct member_heard never;
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        if (r->healths.of[i].member == member)
            return &r->healths.of[i];
    return &never;
}

enum member_contact member_contact(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct member_heard *heard = member_last_heard(r, member);
    const uint64_t oldest_us = heard->pause_ended_us[PAUSES_KEPT - 1];
    if (member == r->desc.member)
        return CONTACT_STEADY;
    if (!heard->member || n->now_us >= heard->at_us + SILENT_US)
        return CONTACT_SILENT;
    return oldest_us && n->now_us < oldest_us + STUTTER_WINDOW_US ? CONTACT_STUTTERS : CONTACT_STEADY;
}

uint64_t member_needed_stutterer(const struct node *n, const struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    uint64_t stutterer = 0;
    unsigned steady = 0;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n) {
        enum member_contact contact = m->voter ? member_contact(n, r, m->id) : CONTACT_SILENT;
        steady += contact == CONTACT_STEADY;
        if (contact == CONTACT_STUTTERS)
            stutterer = m->id;
    }
    return 2 * steady > raft_config_voters(c) ? 0 : stutterer;
}

bool member_health_any_full(const struct node *n, const struct replica *r)
{
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        if (r->healths.of[i].full && raft_config_member(raft_config(r->raft), r->healths.of[i].member))
            return true;
    return replica_disk_full(n, r);
}

uint64_t member_health_slow_write_us(const struct node *n, const struct replica *r)
{
    uint64_t us = n->disk_watch.signs.write_min_us;
    ARRAY_FOR_EACH(const struct member_heard, heard, r->healths.of, MEMBERS_MAX)
        if (n->now_us < heard->at_us + DISK_SIGN_LASTS_US)
            us = MAX(us, heard->disk.write_min_us);
    return us < HEALTH_SLOW_US ? 0 : MIN(us, HEALTH_STALL_US);
}

static struct member_signs signs_of(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct ctrl_member *in_view = replica_member_in_view(n, r, member);
    const bool unsound = in_view && in_view->unsound;
    if (member == r->desc.member)
        return (struct member_signs){disk_watch_signs(n, r), .full = replica_disk_full(n, r), .unsound = unsound};
    const struct member_heard *heard = member_last_heard(r, member);
    struct raft_peer_status peer = {.recent = !replica_is_leader(r)};
    raft_peer_status(r->raft, member, &peer);
    return (struct member_signs){heard->disk, !peer.recent, heard->full, peer.needs_snapshot, unsound};
}

struct member_health member_health(const struct node *n, const struct replica *r, uint64_t member)
{
    const struct raft_config *c = raft_config(r->raft);
    const struct member_signs judged = signs_of(n, r, member);
    struct member_signs voters[MEMBERS_MAX];
    unsigned n_voters = 0;
    for (unsigned i = 0; i < c->n; i++)
        if (c->members[i].voter && c->members[i].id != member)
            voters[n_voters++] = signs_of(n, r, c->members[i].id);
    return health_judge(&judged, voters, n_voters);
}
