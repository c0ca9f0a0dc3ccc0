/* rgkvfs going-down: repeats this machine's notice (wire/shutdown.h) to all nodes, until a signal ends the process.
 * The replies name further nodes, so it needs no leader. */
#include <stdio.h>

#include "ctrl/status/roll_call.h"
#include "ctrl/text/text.h"
#include "fuse/cli/command/table.h"
#include "fuse/host/cluster.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/target.h"
#include "loop/clock.h"
#include "wire/shutdown.h"

#define ROUND_MS 100u

struct notifier {
    struct cluster cluster;
    struct roll_call roll_call;
    uint64_t rounds;
};

static void on_reply(void *arg, const char *addr, const struct msg *m)
{
    struct notifier *n = arg;
    if (m && m->kind == MSG_CTRL_TEXT)
        roll_call_add_reply(&n->roll_call, addr, m->ctrl_text.text, clock_now_us());
}

static void on_timer(uv_timer_t *timer)
{
    struct notifier *n = timer->data;
    const struct msg m = {.kind = MSG_CTRL_READ,
                          .id = ++n->rounds,
                          .ctrl_read = {CTRL_READ_NODES, SHUTDOWN_GOING_DOWN}};
    for (unsigned i = 0; i < n->roll_call.n_machines; i++)
        net_client_ask_node(n->cluster.client, n->roll_call.machines[i].addr, &m);
}

/* Falls back to the mount table: a machine whose only mounts are in /etc/fstab has no settings file. */
static void find_mounted_cluster(struct target *t)
{
    struct mount_table table = mount_table_open();
    struct mount_entry e;
    struct buf unused = {0};
    while (!t->n && mount_table_next(&table, &e))
        if (e.rgkvfs && ctrl_parse_addrs(bytes_str(e.source), t->addrs, MEMBERS_MAX, &t->n, &unused))
            t->n = 0;
    buf_release(&unused);
    mount_table_close(&table);
}

int command_going_down(const struct invocation *in)
{
    static struct target t;
    struct notifier n = {0};
    uv_timer_t timer = {.data = &n};
    if (in->n_words) {
        fputs("rgkvfs: going-down takes no operand\n", stderr);
        return COMMAND_WRONG;
    }
    target_find(&t);
    if (!t.n)
        find_mounted_cluster(&t);
    if (!t.n)
        return 0;
    if (!cluster_start(&n.cluster, &t)) {
        fputs("rgkvfs: no client can be started\n", stderr);
        return 1;
    }
    roll_call_init(&n.roll_call, ROLL_CALL_RANK_OPTIONS, t.addrs, t.n);
    net_client_on_node_reply(n.cluster.client, on_reply, &n);
    uv_timer_init(&n.cluster.loop, &timer);
    uv_timer_start(&timer, on_timer, 0, ROUND_MS);
    return uv_run(&n.cluster.loop, UV_RUN_DEFAULT);
}
