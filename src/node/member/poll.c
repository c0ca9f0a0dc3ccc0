/* This node and the controller: a long poll for the newest view, carrying a report of what is here.
 *
 * One poll is under way at a time. Something worth telling ends the wait: a new poll replaces the held one (the
 * controller answers the old one, which we no longer know). A controller acknowledges a held poll at once
 * (RGKV_PENDING), and a poll without that acknowledgement is sent again. A controller that does not answer in time is
 * left for the next in the list (P30). */
#include "node/internal.h"
#include "node/member/old_copy_report.h"
#include "node/member/report_facts.h"

#define POLL_HOLD_US 1000000u
#define POLL_TIMEOUT_US 600000u  /* beyond that */
#define HEARD_US_MIN 50000u    /* a controller says at once that it holds a poll; if not, the poll is sent again, after twice as long each time */
#define HEARD_US_MAX 400000u
#define HEARD_TIMES 3u         /* … of the time that it usually takes */
#define SILENCES_MAX 3u        /* then another controller is asked */
#define POLL_RETRY_US 50000u
#define PRESENCE_GAP_US 3000000u
#define LOG_SILENCE_US 5000000u
#define REPORT_GAP_US 5000u    /* changes within this travel in one report … */
#define REPORT_SHARD_US 5u     /* … which takes time for each shard */

/* A new poll has a new timeout. So reports wait while the controller is silent, or else frequent reports would keep
 * this node at a dead controller for ever. */
static bool report_replaces_poll(const struct node *n)
{
    return n->report_due && (n->poll.held || n->now_us < n->poll.first_sent_us + POLL_HOLD_US);
}

uint64_t poll_deadline_us(const struct node *n)
{
    if (n->founder || n->manifest.n_controllers == 0)
        return UINT64_MAX;
    if (!n->poll.id)
        return n->poll.next_us;
    return report_replaces_poll(n) ? MIN(n->poll.deadline_us, n->poll.report_next_us) : n->poll.deadline_us;
}

/* ---- the report ---- */

static unsigned report_shards(const struct replica *r, struct ctrl_report_shard *to)
{
    unsigned count = 0;
    for (uint32_t s = 0; s < kv_nshards(r->kv); s++) {
        struct kv_shard_status status;
        kv_shard_status(r->kv, s, &status);
        /* Values count where their names are, which come last; what has come so far is what people want to see. */
        uint64_t bytes = status.bytes;
        if (status.state == KV_IMPORTING) /* A restart forgets the bytes, but the stored rows show progress (P137). */
            bytes = MAX(status.import_bytes, status.import_rows);
        if (status.state != KV_NONE)
            to[count++] = (struct ctrl_report_shard){.shard = s, .state = status.state, .epoch = status.epoch, .keys = status.keys,
                                                     .bytes = bytes, .progress = status.import_steps + pulls_steps(r, s),
                                                     .table_bytes = r->table_sizes.shards ? r->table_sizes.shards[s] : 0,
                                                     .lineage = status.lineage};
    }
    return count;
}

static void report_replica(const struct node *n, const struct replica *r, struct arena *a, struct ctrl_report_replica *to)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    *to = (struct ctrl_report_replica){
        .gid = r->desc.gid, .incarnation = r->desc.incarnation, .member = r->desc.member, .leader = replica_leads(n, r),
        .term = s.term, .applied = r->applied.index, .leader_member = s.leader, .log_bytes = s.log_bytes, .disk_bytes = replica_log_space(r),
        .has_sizes = r->table_sizes.shards != NULL, .table_bytes = r->table_sizes.total_bytes,
    };
    if (to->leader)
        members_report(r, to);
    if (!to->leader || !r->kv)
        return;
    struct ctrl_report_shard *shards = arena_alloc(a, kv_nshards(r->kv) * sizeof(*shards));
    to->n_shards = report_shards(r, shards);
    to->shards = shards;
}

static bool is_disk_full(const struct node *n)
{
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (replica_votes(n->replicas[i]) && replica_disk_full(n, n->replicas[i]))
            return true;
    return n->waits_for_space; /* Else a replica that cannot open for lack of space would suggest a firewall. */
}

static void make_report(struct node *n, struct arena *a, struct ctrl_report *to)
{
    *to = (struct ctrl_report){.node = n->manifest.node, .boot_us = n->now_us - n->options.now_us,
                               .disk_free = n->disk_free, .disk_total = n->disk_total,
                               .memory_bytes = n->memory_bytes, .stall_us = n->stall_us};
    memcpy(to->addr, n->manifest.addr, sizeof(to->addr));
    memcpy(to->version, n->options.version, sizeof(to->version));
    struct ctrl_report_replica *replicas = arena_alloc(a, (n->n_replicas + 1) * sizeof(*replicas));
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        if (replica_votes(r))
            report_replica(n, r, a, &replicas[to->n_replicas++]);
        else
            replicas[to->n_replicas++] = (struct ctrl_report_replica){
                .gid = r->desc.gid, .incarnation = r->desc.incarnation, .member = r->desc.member, .lost = r->state == REPLICA_REFUSED};
    }
    to->replicas = replicas;
    report_facts(n, a, replicas, to);
    metrics_report(n, is_disk_full(n), a, to);
    old_copy_report(n, a, to);
}

/* ---- asking ---- */

/* Those that the cluster named last, then those of the command line: all may have been replaced while this node was away. */
const char *poll_controller(const struct node *n)
{
    unsigned known = n->manifest.n_controllers, at = n->poll.member % (known + n->options.n_controllers);
    if (n->poll.addr[0])
        return n->poll.addr;
    return at < known ? n->manifest.controllers[at] : n->options.controllers[at - known];
}

/* Sends this machine's host name. It is repeated, because any frame may be lost and a new leader may not have the name.
 * A new view repeats it at once, since a controller that is still being founded drops it. */
static void send_presence(struct node *n)
{
    bool is_due = n->now_us >= n->poll.presence_next_us || n->poll.presence_version != n->view.version;
    if (!n->view.version || !n->options.host[0] || !is_due)
        return;
    struct msg m = {.kind = MSG_PRESENCE, .presence.node = n->manifest.node};
    memcpy(m.presence.host, n->options.host, sizeof(m.presence.host));
    n->poll.presence_next_us = n->now_us + PRESENCE_GAP_US;
    n->poll.presence_version = n->view.version;
    node_send(n, poll_controller(n), &m);
}

static void poll_send(struct node *n)
{
    struct msg m = {.kind = MSG_POLL, .id = n->poll.silences ? n->poll.id : n->next_request++,
                    .poll = {.version = n->view.version, .hold_us = POLL_HOLD_US, .delta = n->view_state.accepts_delta,
                             .fields = n->manifest.format >= FORMAT_FIELDS, .has_report = !n->view_state.saving}};
    arena_reset(&n->arena);
    make_report(n, &n->arena, &m.poll.report);
    if (!n->poll.id || n->poll.held)
        n->poll.first_sent_us = n->now_us;
    n->poll.id = m.id;
    n->poll.sent_us = n->now_us;
    n->poll.held = false;
    n->poll.deadline_us = n->now_us + MIN(MAX(HEARD_US_MIN, HEARD_TIMES * n->poll.round_trip_us) << n->poll.silences, HEARD_US_MAX);
    if (n->report_due)
        n->poll.report_next_us = n->now_us + REPORT_GAP_US + REPORT_SHARD_US * n->view.nshards;
    n->report_due = false;
    node_send(n, poll_controller(n), &m);
    send_presence(n);
}

static void poll_elsewhere(struct node *n, const char *hint)
{
    n->poll.id = 0;
    n->poll.silences = 0;
    n->poll.next_us = n->now_us + (hint[0] ? 1000 : POLL_RETRY_US);
    if (hint[0] && strcmp(hint, poll_controller(n)) != 0) {
        strncpy(n->poll.addr, hint, sizeof(n->poll.addr) - 1);
        return;
    }
    n->poll.addr[0] = 0;
    n->poll.member++;
    n->poll.next_us = n->now_us + POLL_RETRY_US;
}

void poll_peer_ended(struct node *n, const char *addr)
{
    if (n->poll.id && strcmp(poll_controller(n), addr) == 0)
        poll_elsewhere(n, "");
}

/* One message may be lost: the same controller is asked once more. */
static void poll_silent(struct node *n)
{
    if (n->poll.silences++ < SILENCES_MAX)
        poll_send(n);
    else
        poll_elsewhere(n, "");
}

static void poll_heard(struct node *n)
{
    uint64_t took_us = n->now_us - n->poll.sent_us;
    if (!n->poll.held && !n->poll.silences) /* else nobody knows which copy was heard */
        n->poll.round_trip_us = n->poll.round_trip_us ? (7 * n->poll.round_trip_us + took_us) / 8 : took_us;
    n->poll.held = true;
    n->poll.silences = 0;
}

static void send_if_due(struct node *n)
{
    if (n->manifest.n_controllers == 0 || n->founder)
        return;
    if (n->poll.id && n->now_us >= n->poll.deadline_us)
        poll_silent(n);
    if (n->poll.id && (!report_replaces_poll(n) || n->now_us < n->poll.report_next_us))
        return;
    if (!n->poll.id && n->now_us < n->poll.next_us)
        return;
    n->poll.silences = 0;
    poll_send(n);
}

bool poll_lists(const struct node *n, const char *addr)
{
    return addr_listed(n->manifest.controllers, n->manifest.n_controllers, addr);
}

void poll_start(struct node *n)
{
    n->poll.replied_us = n->now_us;
    if (!n->manifest.cluster && !poll_lists(n, n->manifest.addr))
        node_event(n,
                   "%s is not among --controllers, so this node founds no cluster: it waits until the controller, "
                   ".ctrl/join or .ctrl/groups/GID/members makes it a member",
                   n->manifest.addr);
}

/* Logs once that no controller replies, because the administrator looks at this node's log. */
static void log_silence(struct node *n)
{
    struct buf all = {0};
    n->poll.complaint = COMPLAINT_SILENCE;
    for (unsigned i = 0; i < n->manifest.n_controllers; i++)
        buf_printf(&all, " %s", n->manifest.controllers[i]);
    node_event(n, "no controller leads: %s must run and reach each other:%.*s (this node is %s)",
               !n->manifest.cluster && poll_lists(n, n->manifest.addr) ? "for a new cluster all of them" : "a majority of them",
               (int)all.len, all.len ? (const char *)all.data : " none is known", n->manifest.addr);
    buf_release(&all);
}

/* Logs that the controller's view is below the floor, in the place of log_silence(). A new cluster of the previous
 * release sends such a view for a moment, so this function waits too, though less than log_silence(). */
static void log_old_format(struct node *n)
{
    if (n->poll.complaint == COMPLAINT_OLD_FORMAT || n->now_us < n->poll.replied_us + LOG_SILENCE_US / 2)
        return;
    n->poll.complaint = COMPLAINT_OLD_FORMAT;
    node_event(n, BELOW_FLOOR_SENTENCE);
}

void poll_tick(struct node *n)
{
    send_if_due(n);
    if (!n->poll.complaint && n->now_us >= n->poll.replied_us + LOG_SILENCE_US)
        log_silence(n);
}

/* ---- the reply ---- */

static bool group_makes_sense(const struct ctrl_group *g)
{
    for (unsigned i = 0; i < g->n; i++) {
        if (g->members[i].id == 0)
            return false;
        for (unsigned k = 0; k < i; k++)
            if (g->members[k].id == g->members[i].id)
                return false;
    }
    return true;
}

/* What a view says becomes replicas and lists that outlive it, so nonsense stops here. */
static bool view_makes_sense(const struct node *n, const struct msg_view *m)
{
    const struct ctrl_view *v = &m->view;
    bool sense = m->changes.digest ? n->view.version != 0 : v->nshards && (n->view.version == 0 || v->nshards == n->view.nshards);
    for (unsigned i = 0; sense && i < v->n_controllers; i++)
        sense = v->controllers[i].addr[0] != 0;
    for (unsigned i = 0; sense && i < v->n_groups; i++)
        sense = v->groups[i].gid && group_makes_sense(&v->groups[i]);
    struct ctrl_group ctl;
    ctrl_view_controllers(v, &ctl);
    return sense && group_makes_sense(&ctl);
}

static void leader_replied(struct node *n)
{
    if (n->poll.complaint)
        node_event(n, "the controller answers");
    n->poll.complaint = COMPLAINT_NONE;
    n->poll.replied_us = n->now_us;
}

bool poll_take_reply(struct node *n, const struct msg *m)
{
    if (m->id != n->poll.id || m->id == 0)
        return false;
    if (m->view.err == RGKV_PENDING) { /* The leader holds the poll. A node that reports often gets no other reply. */
        leader_replied(n);
        poll_heard(n);
        n->poll.deadline_us = n->now_us + POLL_HOLD_US + POLL_TIMEOUT_US;
        return false;
    }
    if (m->view.err) {
        poll_elsewhere(n, m->view.leader_addr);
        return false;
    }
    const bool is_below_floor = m->view.changed && m->view.view.format < FORMAT_FLOOR;
    if (is_below_floor)
        log_old_format(n);
    if (is_below_floor || (m->view.changed && !view_makes_sense(n, &m->view))) {
        n->dropped++;
        poll_elsewhere(n, "");
        return false;
    }
    leader_replied(n);
    n->poll.id = 0;
    n->poll.next_us = n->now_us;
    n->poll.silences = 0;
    return true;
}

void poll_again(struct node *n)
{
    if (!n->report_due || n->now_us >= n->poll.report_next_us)
        poll_send(n);
}
