/* Start numbers: they show which node's disk was set back to an older copy.
 *
 * A member that has forgotten its votes and acknowledgements can lose acknowledged changes: together with a member that never had them it elects a
 * leader without them. So each start of a node has a number, above that of the start before. It is durable here before it is sent, and the other
 * nodes store it. A node that comes with an older number, or with the same one in another process, was set back: nodes that know a newer one ignore
 * its raft messages.
 *
 *     raft's messages have a mark of their sender's start
 *         ──▶ a receiver that does not know the mark sends the starts that it knows (MSG_BOOT_EPOCHS)
 *             ──▶ the sender answers with its own, which is newer; or finds a newer one of its own among them
 *                 ──▶ then it notes that its replicas take no part any more, and starts again. The controller puts new members in their places
 *
 * Not noticed are a copy that is younger than the last number (hence a new one each RENEW_US), and one whose newer starts no node that is left
 * knows.
 *
 * A start also says where the node listens: nodes that all got new addresses find each other by that. */
#include "base/mutant.h"
#include "node/internal.h"

#define RENEW_US (600u * 1000000u)
#define MAIL_US 10000000u /* so long the mark before a renewal is good: messages may have waited for a disk */
#define ASK_GAP_US 20000u
#define TELL_GAP_US 500000u
#define SILENT_US 2500000u /* of the controllers: longer than a poll is held */

static uint32_t mark_of(const struct start *s)
{
    const uint64_t of[] = {s->number, s->boot};
    return (uint32_t)(hash64(bytes_of(of, sizeof(of))) & START_MARK_MAX) | 1;
}

/* The own one is the first. */
static struct start *own(struct node *n) { return n->manifest.n_starts ? &n->manifest.starts[0] : NULL; }

static unsigned place_of(const struct node *n, uint64_t node)
{
    unsigned i = 0;
    while (i < n->manifest.n_starts && n->starts.of[i].node != node)
        i++;
    return i;
}

/* ---- the own number ---- */

static void next(struct node *n, uint64_t above)
{
    struct manifest *m = &n->manifest;
    struct start *s = &m->starts[0];
    *s = (struct start){.node = m->node,
                        .number = MAX(m->n_starts ? s->number : 0, above) + 1,
                        .boot = n->options.boot | 1};
    memcpy(s->addr, m->addr, sizeof(s->addr));
    m->n_starts = MAX(m->n_starts, 1u);
    n->starts.of[0].node = m->node;
    n->starts.renew_us = n->now_us + RENEW_US;
    n->starts.saving = true;
    node_save_manifest(n);
}

void starts_begin(struct node *n)
{
    if (n->manifest.format < FORMAT_BOOT_EPOCHS)
        return;
    for (unsigned i = 0; i < n->manifest.n_starts; i++) {
        n->starts.of[i].node = n->manifest.starts[i].node;
        n->starts.of[i].mark = mark_of(&n->manifest.starts[i]);
    }
    next(n, 0);
}

/* ---- telling ---- */

static struct msg message(const struct node *n)
{
    return (struct msg){.kind = MSG_BOOT_EPOCHS,
                        .starts = {.node = n->manifest.node, .n = n->manifest.n_starts, .starts = n->manifest.starts}};
}

static bool may_tell(const struct node *n) { return n->starts.mark && !n->starts.saving; }

static void tell_conn(struct node *n, uint64_t conn)
{
    struct msg m = message(n);
    if (may_tell(n))
        node_reply(n, conn, 0, &m);
}

/* An answer is wanted: it says that the own start is known there. */
static void tell_addr(struct node *n, const char *addr)
{
    struct msg m = message(n);
    m.id = n->next_request++;
    if (addr[0] && strcmp(addr, n->manifest.addr) != 0)
        node_send(n, addr, &m);
}

static void tell_strangers(struct node *n, const struct raft_config *c)
{
    for (unsigned i = 0; i < c->n; i++)
        if (place_of(n, c->members[i].node) == n->manifest.n_starts)
            tell_addr(n, c->members[i].addr);
}

/* Followers do not send to each other, so this is sent again until every node knows the own start. */
static void tell_all(struct node *n)
{
    n->starts.tell_next_us = n->now_us + TELL_GAP_US;
    for (unsigned i = 1; i < n->manifest.n_starts; i++)
        if (n->starts.of[i].knows != n->manifest.starts[0].number)
            tell_addr(n, n->manifest.starts[i].addr);
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (n->replicas[i]->state == REPLICA_RUNNING)
            tell_strangers(n, raft_config(n->replicas[i]->raft));
}

/* Perhaps this node has a new address, or the others have: those of the command line are asked. */
static void search(struct node *n)
{
    bool heard = n->view.version && n->now_us < n->controller_us + SILENT_US;
    for (unsigned i = 0; !heard && i < n->options.n_controllers; i++)
        tell_addr(n, n->options.controllers[i]);
}

void starts_saved(struct node *n)
{
    if (!n->starts.saving)
        return;
    n->starts.saving = false;
    if (n->starts.set_back) {
        out_effect(&n->out, &(struct node_effect){.kind = NODE_AGAIN});
        n->failed = true;
        return;
    }
    n->starts.mark = mark_of(own(n));
    tell_all(n);
    search(n);
}

void starts_tick(struct node *n)
{
    if (!own(n))
        return;
    if (n->now_us >= n->starts.renew_us && !n->starts.saving)
        next(n, 0);
    if (!may_tell(n) || n->now_us < n->starts.tell_next_us)
        return;
    tell_all(n);
    search(n);
}

/* ---- hearing ---- */

static bool goes_on_alone(const struct node *n)
{
    for (unsigned i = 0; i < n->manifest.n_replicas; i++)
        if (n->manifest.replicas[i].alone)
            return true;
    return false;
}

static bool shares_group(const struct node *n, uint64_t node)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct raft_config *c = n->replicas[i]->raft ? raft_config(n->replicas[i]->raft) : NULL;
        for (unsigned k = 0; c && k < c->n; k++)
            if (c->members[k].node == node)
                return true;
    }
    return false;
}

/* A node that shares no group with this one any more makes room. */
static unsigned room_for(struct node *n)
{
    struct manifest *m = &n->manifest;
    if (m->n_starts < BOOT_EPOCHS_MAX)
        return m->n_starts++;
    for (unsigned i = 1; i < m->n_starts; i++)
        if (!shares_group(n, m->starts[i].node))
            return i;
    return BOOT_EPOCHS_MAX;
}

static void learn(struct node *n, const struct start *s, bool itself)
{
    unsigned at = place_of(n, s->node);
    bool known = at < n->manifest.n_starts;
    if (!known && !itself && !shares_group(n, s->node))
        return;
    if (!known && (at = room_for(n)) == BOOT_EPOCHS_MAX)
        return;
    struct start *k = &n->manifest.starts[at];
    if (!known || s->number > k->number) {
        bool renewed = known && k->boot == s->boot;
        n->starts.of[at] = (struct known_start){.node = s->node,
                                                .mark = mark_of(s),
                                                .before = renewed ? n->starts.of[at].mark : 0,
                                                .before_until_us = n->now_us + MAIL_US,
                                                .told = true};
        char addr[ADDR_BYTES_MAX];
        memcpy(addr, known && MUTANT(old_address_stays) ? k->addr : s->addr, sizeof(addr));
        *k = *s;
        memcpy(k->addr, addr, sizeof(addr));
        node_save_manifest(n);
    }
    n->starts.of[at].told |= itself && k->number == s->number && k->boot == s->boot;
}

/* Its replicas may lack what they acknowledged, and may have voted. None of them sends anything again, though the other nodes learn this node's new
 * start. */
static void set_back(struct node *n, const struct start *told)
{
    struct manifest *m = &n->manifest;
    if (n->starts.set_back)
        return;
    if (m->n_replicas)
        node_event(n, told->boot
                          ? "this disk was set back to an older copy: others have seen a newer start of this node. Its "
                            "replicas take no part any more; "
                            "new ones are made from the other members"
                          : "an administrator gave this node up as lost for ever: its replicas take no part any more");
    for (unsigned i = 0; i < m->n_replicas; i++)
        m->replicas[i].old = true;
    m->format = MAX(m->format, (uint32_t)FORMAT_BOOT_EPOCHS);
    n->starts.set_back = m->n_replicas > 0;
    next(n, told->number);
}

/* … than this one of the same node, or not the same. NULL: it had none yet. */
static bool is_newer(const struct start *s, const struct start *mine)
{
    if (!mine || MUTANT(set_back_counts))
        return !mine && s->number > 0;
    return s->number > mine->number || (s->number == mine->number && s->boot != mine->boot);
}

void starts_receive(struct node *n, uint64_t conn, const struct msg *msg)
{
    const struct msg_boot_epochs *m = &msg->starts;
    const struct start *mine = own(n);
    bool known = false;
    if (goes_on_alone(n)) /* first it is decided which nodes are lost */
        return;
    for (unsigned i = 0; i < m->n; i++) {
        const struct start *s = &m->starts[i];
        if (s->node != n->manifest.node) {
            if (mine && s->node)
                learn(n, s, s->node == m->node);
            continue;
        }
        if (is_newer(s, mine)) {
            set_back(n, s);
            return;
        }
        known = mine && s->number == mine->number;
    }
    if (known && mine)
        n->starts.of[place_of(n, m->node)].knows = mine->number;
    if (msg->id || !known)
        tell_conn(n, conn);
}

/* ---- nodes that are lost for ever ---- */

#define STARTS_OF_A_LIFE (UINT64_C(1) << 32) /* no node has started so often */

static struct start *start_at(struct manifest *m, const char *addr)
{
    for (unsigned i = 0; i < m->n_starts; i++)
        if (strcmp(m->starts[i].addr, addr) == 0)
            return &m->starts[i];
    return NULL;
}

static void say_known(const struct manifest *m, struct buf *why)
{
    for (unsigned i = 0; i < m->n_starts; i++)
        buf_printf(why, "%s%s", i ? ", " : "", m->starts[i].addr);
}

enum rgkv_err node_give_up(struct manifest *m, char addrs[][ADDR_BYTES_MAX], unsigned n, struct buf *why)
{
    struct start *lost[MEMBERS_MAX];
    ASSERT(n <= MEMBERS_MAX);
    for (unsigned i = 0; i < n; i++) {
        lost[i] = start_at(m, addrs[i]);
        if (lost[i])
            continue;
        buf_printf(why, "this node knows no machine at %s. It knows ", addrs[i]);
        say_known(m, why);
        return RGKV_NOT_FOUND;
    }
    for (unsigned i = 0; i < n; i++)
        if (lost[i]->boot && lost[i] != &m->starts[0]) {
            lost[i]->boot = 0;
            lost[i]->number += MUTANT(lost_counts) ? 0 : STARTS_OF_A_LIFE;
        }
    for (unsigned i = 0; i < m->n_replicas; i++)
        m->replicas[i].alone = true;
    return RGKV_OK;
}

bool starts_lost(const struct node *n, uint64_t node)
{
    unsigned at = place_of(n, node);
    return at > 0 && at < n->manifest.n_starts && !n->manifest.starts[at].boot;
}

/* ---- whether a node's messages count ---- */

bool starts_admit(struct node *n, uint64_t node, uint64_t conn, uint32_t mark)
{
    unsigned at = place_of(n, node);
    struct known_start *k = &n->starts.of[at];
    bool known = node && at < n->manifest.n_starts;
    if (MUTANT(set_back_counts))
        return true;
    if (known ? k->mark == mark || (k->before == mark && mark && n->now_us < k->before_until_us) : !mark)
        return true;
    uint64_t *next_us = known ? &k->ask_next_us : &n->starts.ask_next_us;
    if (n->now_us >= *next_us) {
        *next_us = n->now_us + ASK_GAP_US;
        tell_conn(n, conn);
    }
    return !known; /* there is nothing to compare it with */
}

const char *starts_addr(const struct node *n, uint64_t node)
{
    unsigned at = place_of(n, node);
    return node && at < n->manifest.n_starts && n->starts.of[at].told ? n->manifest.starts[at].addr : NULL;
}
