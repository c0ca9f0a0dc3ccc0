#include "fuse/cli/command/recover.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "base/quote.h"
#include "client/recover/run.h"
#include "ctrl/text/text.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/mount_origin.h"
#include "fuse/cli/setup/host.h"
#include "fuse/host/cluster.h"
#include "loop/clock.h"

/* Groups can turn up after the controller has recovered, and a chosen copy can fail, so one attempt may not suffice. */
#define ATTEMPTS_MAX 4u
#define NEXT_ATTEMPT (-1)

struct recovery {
    const struct invocation *in;
    struct target target;
    struct cluster cluster;
    uv_timer_t timer;
    struct recover_run run;
    struct recover_plan plan;
    struct buf names; /* Of --lost or --discard, and those that the user has entered. */
    unsigned attempt;
    bool has_acted;
};

/* ---- the network ---- */

static void send_to(void *arg, const char *addr, const struct msg *m)
{
    net_client_ask_node(((struct recovery *)arg)->cluster.client, addr, m);
}

static void on_reply(void *arg, const char *addr, const struct msg *m)
{
    recover_run_receive(&((struct recovery *)arg)->run, addr, m, clock_now_us());
}

static void on_timer(uv_timer_t *timer) { recover_run_tick(timer->data, clock_now_us()); }

static void await_next_phase(struct recovery *r)
{
    fflush(stdout);
    for (enum recover_phase phase = r->run.phase; r->run.phase == phase;)
        uv_run(&r->cluster.loop, UV_RUN_ONCE);
}

static void survey(struct recovery *r)
{
    recover_run_release(&r->run);
    r->run = (struct recover_run){.send = send_to, .arg = r};
    while (getentropy(&r->run.ticket, sizeof(r->run.ticket)) == 0 && !r->run.ticket)
        ;
    ASSERT(r->run.ticket);
    for (unsigned i = 0; i < r->target.n; i++)
        recover_census_add(&r->run.census, r->target.addrs[i]);
    await_next_phase(r);
}

/* ---- one attempt ---- */

static void print_text(struct buf *text)
{
    fputs(buf_string(text), stdout);
    buf_release(text);
}

static void print_about(const struct recover_machine *m, const char *rest)
{
    struct buf text = {0};
    recover_print_machine(m, &text);
    buf_printf(&text, "%s\n", rest);
    print_text(&text);
}

/* Marks the named machines, and makes the plan. */
static void make_plan(struct recovery *r)
{
    struct buf text = {0};
    for (struct bytes rest = buf_bytes(&r->names), name; (name = bytes_take_word(&rest, ", ")).len;)
        if (!recover_census_name(&r->run.census, name) && !r->attempt) {
            buf_printf(&text, "The nodes know no machine ");
            quote_name(&text, name);
            buf_printf(&text, ". Try its address.\n");
        }
    print_text(&text);
    recover_plan_release(&r->plan);
    recover_plan(&r->run.census, &r->plan);
}

/* Waits for the orders that have begun. */
static int finish_orders(struct recovery *r, int code_if_done)
{
    await_next_phase(r);
    r->has_acted |= r->run.phase == RECOVER_DONE;
    if (r->run.phase == RECOVER_DONE)
        return code_if_done;
    if (r->run.phase == RECOVER_OVERTAKEN) {
        printf("\nThe cluster has changed meanwhile, so the copies are checked again.\n");
        return NEXT_ATTEMPT;
    }
    print_about(&r->run.census.machines[r->run.orders[r->run.n_obeyed].machine],
                " does not carry out its step. Check its disk, or switch it off, and run this command again.");
    return COMMAND_REFUSED;
}

static int discard(struct recovery *r)
{
    unsigned n = 0, needed = 0, machines = 0;
    char group[32];
    ARRAY_FOR_EACH(const struct recover_machine, m, r->run.census.machines, r->run.census.n_machines)
        machines += m->is_named && m->state.node;
    for (struct copy_at at = {0}; recover_census_next_copy(&r->run.census, &at);) {
        if (!at.machine->is_named || !at.copy->is_old || !at.copy->has_files)
            continue;
        const bool goes = recover_may_discard(&r->plan, &at);
        printf("The old copy of %s on ", ctrl_group_name(at.copy->gid, group));
        print_about(at.machine, goes ? " will be deleted." : " stays, because its group is down and may need it.");
        n += goes;
        needed += !goes;
    }
    if (!n && !needed)
        printf(machines ? "That machine has no old copy.\n" : "That machine does not answer.\n");
    if (!n)
        return needed || !machines ? COMMAND_REFUSED : COMMAND_OK;
    printf("LOST: all changes and blocks that only such a copy has.\n");
    if (!recover_is_confirmed(r->in))
        return COMMAND_REFUSED;
    recover_run_discard(&r->run, &r->plan, clock_now_us());
    int code = finish_orders(r, needed ? COMMAND_REFUSED : COMMAND_OK);
    if (r->has_acted)
        printf("Deleted.\n");
    return code;
}

/* Asks for the unreachable machines by name, because only the user can tell a lost machine from a partition. */
static void ask_for_names(struct recovery *r)
{
    struct buf text = {0};
    if (!r->in->yes && recover_ask("\nTo give those machines up, enter their names or addresses: ", &text)) {
        buf_printf(&r->names, ",%s", buf_string(&text));
        make_plan(r);
    }
    buf_clear(&text);
    if (recover_plan_count(&r->plan, RECOVER_NEEDS_NAMES)) {
        buf_printf(&text, "\nNo machine is given up unless you name it: rgkvfs recover --lost ");
        recover_plan_print_lost(&r->run.census, &r->plan, &text);
        buf_printf(&text, "\n");
    }
    print_text(&text);
}

/* Returns false if a machine that the user calls lost has answered. */
static bool named_machines_are_down(const struct recovery *r)
{
    ARRAY_FOR_EACH(const struct recover_machine, m, r->run.census.machines, r->run.census.n_machines)
        if (m->is_named && m->has_answered) {
            print_about(m, " answers, so it is not lost. Leave it out of --lost.");
            return false;
        }
    return true;
}

static int recover_groups(struct recovery *r)
{
    struct buf text = {0};
    if (recover_plan_count(&r->plan, RECOVER_WORKS) == r->plan.n) {
        printf(r->has_acted
                   ? "All groups work again, and files are served within seconds. Restart the programs that had "
                     "files open or locked.\nThen run: rgkvfs status\n"
                   : "All groups work. There is nothing to recover.\n");
        return COMMAND_OK;
    }
    recover_plan_print(&r->run.census, &r->plan, &text);
    print_text(&text);
    if (recover_plan_count(&r->plan, RECOVER_NEEDS_NAMES))
        ask_for_names(r);
    if (!named_machines_are_down(r) || !recover_plan_count(&r->plan, RECOVER_CONTINUES) || r->attempt == ATTEMPTS_MAX) {
        printf(r->attempt ? "" : "Nothing was changed.\n");
        return COMMAND_REFUSED;
    }
    if (!recover_is_confirmed(r->in))
        return COMMAND_REFUSED;
    printf("\nRecovering...\n");
    recover_run_confirm(&r->run, &r->plan, clock_now_us());
    return finish_orders(r, NEXT_ATTEMPT);
}

/* Explains why no node has sent its state. A node without peers has exited, and is recovered through its directory. */
static int without_nodes(const struct recovery *r)
{
    char dir[PATH_MAX];
    const struct invocation *in = r->in;
    const char *trouble = net_client_trouble(r->cluster.client);
    bool has_answered = false;
    ARRAY_FOR_EACH(const struct recover_machine, m, r->run.census.machines, r->run.census.n_machines)
        has_answered |= m->has_answered;
    if (!has_answered && !trouble && !r->attempt && !in->discard && recover_find_local(false, dir) &&
        (in->data || addr_listed(r->target.addrs, r->target.n, host_read_node(dir).addr)))
        return recover_local(in, dir);
    if (has_answered || trouble)
        fprintf(stderr, "rgkvfs: recover needs the cluster secret, and release %s on the nodes that run%s%s\n",
                FORMAT_RELEASE(FORMAT_GUIDED), trouble ? ": " : "", trouble ? trouble : "");
    else
        fprintf(stderr, "rgkvfs: no node answers. Start rgkvd on all machines that are left. If a node exits, the last "
                        "line of its log has the remedy\n");
    return has_answered || trouble ? COMMAND_REFUSED : COMMAND_DOWN;
}

static int make_attempts(struct recovery *r)
{
    int code = NEXT_ATTEMPT;
    printf("Checking the machines and their copies...\n\n");
    for (; code == NEXT_ATTEMPT && r->attempt <= ATTEMPTS_MAX; r->attempt++) {
        survey(r);
        if (!r->run.census.cluster)
            return without_nodes(r);
        make_plan(r);
        code = r->in->discard ? discard(r) : recover_groups(r);
    }
    return code == NEXT_ATTEMPT ? COMMAND_REFUSED : code;
}

static int recover_cluster(struct recovery *r)
{
    if (!cluster_start(&r->cluster, &r->target)) {
        fprintf(stderr, "rgkvfs: no client can be started\n");
        return COMMAND_WRONG;
    }
    buf_printf(&r->names, "%s", r->in->discard ? r->in->discard : r->in->lost ? r->in->lost : "");
    net_client_on_node_reply(r->cluster.client, on_reply, r);
    uv_timer_init(&r->cluster.loop, &r->timer);
    r->timer.data = &r->run;
    uv_timer_start(&r->timer, on_timer, 0, RECOVER_TICK_US / 1000);
    int code = make_attempts(r);
    net_client_on_node_reply(r->cluster.client, NULL, NULL);
    uv_close((uv_handle_t *)&r->timer, NULL);
    cluster_close(&r->cluster);
    recover_plan_release(&r->plan);
    recover_run_release(&r->run);
    buf_release(&r->names);
    return code;
}

/* ---- finding the cluster ---- */

static enum rgkv_err target_of_mount(const char *mount, struct target *t, struct buf *why)
{
    struct mount_origin origin;
    enum rgkv_err err = mount_origin_read(mount, &origin, why);
    *t = origin.target;
    return err;
}

/* Finds the cluster that the arguments name, else the one that this machine is set up for, else that of its mount. */
static enum rgkv_err find_target(const struct invocation *in, struct target *t, struct buf *why)
{
    const char *word = in->cluster && in->cluster[0] ? in->cluster : in->words[0];
    char mount[PATH_MAX];
    target_find(t);
    if (word && word != in->cluster && (strchr(word, '/') || command_mount_exists(word)))
        return target_of_mount(word, t, why);
    if (word)
        return ctrl_parse_addrs(bytes_str(word), t->addrs, MEMBERS_MAX, &t->n, why);
    bool has_mount = !t->n && command_mount_find(mount, true, why);
    buf_clear(why);
    return has_mount ? target_of_mount(mount, t, why) : RGKV_OK;
}

int command_recover(const struct invocation *in)
{
    struct recovery r = {in};
    struct buf why = {0};
    char dir[PATH_MAX];
    if (in->n_words > 1 || !!in->lost + !!in->discard + !!in->data > 1)
        return command_end(FAILURE(&why, RGKV_INVALID,
                                   "recover takes one cluster, and one of --lost, --discard and "
                                   "--data; see rgkvfs recover --help"),
                           &why);
    /* For the service's own directory, ask the cluster first, so that a node that still answers is not stopped. */
    if (in->data && strcmp(in->data, host_data_dir()) != 0)
        return recover_local(in, in->data);
    if (find_target(in, &r.target, &why))
        return command_end(RGKV_INVALID, &why);
    if (getenv("RGKVFS_KEY")) /* Overrides the key found above, which may be only a credential. */
        r.target.key[0] = 0;
    if (r.target.n)
        return recover_cluster(&r);
    if (!in->lost && !in->discard && (recover_find_local(false, dir) || (!in->data && recover_find_local(true, dir))))
        return recover_local(in, dir);
    return command_end(FAILURE(&why, RGKV_INVALID,
                               "this machine names no cluster: add --cluster=HOST, or --data DIR "
                               "for a private store"),
                       &why);
}
