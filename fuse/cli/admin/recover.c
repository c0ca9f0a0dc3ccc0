#include "fuse/cli/admin/recover.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "base/quote.h"
#include "client/recover/run.h"
#include "ctrl/text/text.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/frame/cluster_mount.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/mount_origin.h"
#include "fuse/cli/setup/host.h"
#include "fuse/cli/setup/take_over.h"
#include "fuse/host/cluster.h"
#include "loop/clock.h"

/* Groups can turn up after the controller has recovered, and a chosen copy can fail, so one attempt may not suffice. */
#define ATTEMPTS_MAX 4u
#define NEXT_ATTEMPT (-1)
#define LONE_SURVEY_US 10000000u /* A node without peers gets this time to show that it works. */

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
    bool is_lone; /* The cluster is this machine's node, which has no peers. */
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

static void await_end_of(struct recovery *r, enum recover_phase phase, uint64_t until_us)
{
    fflush(stdout);
    while (r->run.phase == phase && clock_now_us() < until_us)
        uv_run(&r->cluster.loop, UV_RUN_ONCE);
}

static void begin_survey(struct recovery *r)
{
    recover_run_release(&r->run);
    r->run = (struct recover_run){.send = send_to, .arg = r};
    while (getentropy(&r->run.ticket, sizeof(r->run.ticket)) == 0 && !r->run.ticket)
        ;
    ASSERT(r->run.ticket);
    for (unsigned i = 0; i < r->target.n; i++)
        recover_census_add(&r->run.census, r->target.addrs[i]);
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
    await_end_of(r, RECOVER_ORDERING, UINT64_MAX);
    r->has_acted |= r->run.phase == RECOVER_DONE;
    if (r->run.phase == RECOVER_DONE)
        return code_if_done;
    if (r->run.phase == RECOVER_OVERTAKEN) {
        printf("\nThe cluster has changed meanwhile, so the copies are checked again.\n");
        return NEXT_ATTEMPT;
    }
    print_about(&r->run.census.machines[r->run.orders[r->run.n_obeyed].machine],
                " does not carry out its step. Check that its disk works and has free space, or switch it off.\n"
                "Then run this command again.");
    return COMMAND_REFUSED;
}

static int discard(struct recovery *r)
{
    unsigned n = 0, needed = 0, machines = 0;
    struct buf text = {0};
    ARRAY_FOR_EACH(const struct recover_machine, m, r->run.census.machines, r->run.census.n_machines)
        machines += m->is_named && m->state.node;
    for (struct copy_at at = {0}; recover_census_next_copy(&r->run.census, &at);) {
        const enum discard_verdict verdict = recover_judge_discard(&r->plan, &at);
        n += verdict >= DISCARD_GROUP_WORKS;
        needed += verdict == DISCARD_REFUSED;
    }
    recover_plan_print_discards(&r->run.census, &r->plan, &text);
    print_text(&text);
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

/* Explains why no node has sent its state. */
static int without_nodes(const struct recovery *r)
{
    const char *trouble = net_client_trouble(r->cluster.client);
    bool has_answered = false;
    ARRAY_FOR_EACH(const struct recover_machine, m, r->run.census.machines, r->run.census.n_machines)
        has_answered |= m->has_answered;
    if (has_answered || trouble)
        fprintf(stderr, "rgkvfs: recover needs the cluster secret%s%s\n", trouble ? ": " : "", trouble ? trouble : "");
    else
        fprintf(stderr, "rgkvfs: no node answers. Start rgkvd on all machines that are left. If a node exits, the last "
                        "line of its log has the remedy\n");
    return has_answered || trouble ? COMMAND_REFUSED : COMMAND_DOWN;
}

static int with_several_clusters(const struct recovery *r)
{
    struct buf text = {0};
    recover_print_clusters(&r->run.census, &text);
    print_text(&text);
    return COMMAND_REFUSED;
}

/* Surveys a node without peers, and returns true if it must be recovered through its directory. Such a node exits on
 * damage, and its service restarts it, so it may answer now and then. Returns false, so that the node keeps running,
 * if all groups work, if several clusters answer, if a copy lacks space, or if the node refuses this client. */
static bool lone_node_is_down(struct recovery *r)
{
    await_end_of(r, RECOVER_SURVEYING, clock_now_us() + LONE_SURVEY_US);
    make_plan(r);
    bool stays = net_client_trouble(r->cluster.client) || recover_plan_count(&r->plan, RECOVER_WORKS) == r->plan.n ||
                 r->run.phase == RECOVER_AMBIGUOUS;
    for (struct copy_at at = {0}; recover_census_next_copy(&r->run.census, &at);)
        stays |= at.copy->lacks_space;
    return !stays;
}

static int make_attempts(struct recovery *r)
{
    int code = NEXT_ATTEMPT;
    printf("Checking the machines and their copies...\n\n");
    for (; code == NEXT_ATTEMPT && r->attempt <= ATTEMPTS_MAX; r->attempt++) {
        begin_survey(r);
        if (r->is_lone && lone_node_is_down(r))
            return recover_local(r->in, host_data_dir());
        await_end_of(r, RECOVER_SURVEYING, UINT64_MAX);
        if (!r->run.census.cluster)
            return without_nodes(r);
        if (r->run.phase == RECOVER_AMBIGUOUS)
            return with_several_clusters(r);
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
    bool has_mount = !t->n && cluster_mount_find(mount, false, why);
    buf_clear(why);
    return has_mount ? target_of_mount(mount, t, why) : RGKV_OK;
}

static enum rgkv_err check_arguments(const struct invocation *in, struct buf *why)
{
    if (in->n_words > 1 || !!in->lost + !!in->discard + (in->data || in->export_dir) > 1)
        return FAILURE(why, RGKV_INVALID,
                       "recover takes one cluster. --lost and --discard cannot be combined with each other, or with "
                       "--export or --data; see rgkvfs recover --help");
    if (in->given & ARG_ALL && !in->export_dir)
        return FAILURE(why, RGKV_INVALID, "--all needs --export");
    if (in->export_dir && (in->n_words || in->cluster))
        return FAILURE(why, RGKV_INVALID, "--export reads this machine's disk, so it takes no cluster or mount point");
    if (in->export_dir && (in->export_dir[0] != '/' || strchr(in->export_dir, ',')))
        return FAILURE(why, RGKV_INVALID, "--export needs an absolute path without a comma, for the option data=");
    return RGKV_OK;
}

int command_recover(const struct invocation *in)
{
    struct recovery r = {in};
    struct buf why = {0};
    char dir[PATH_MAX];
    if (check_arguments(in, &why))
        return command_end(RGKV_INVALID, &why);
    if (in->export_dir)
        return recover_export(in->data ? in->data : host_data_dir(), in->export_dir, in->given & ARG_ALL);
    /* For the service's own directory, ask the cluster first, so that a node that works is not stopped. */
    if (in->data && !recover_is_service_dir(in->data))
        return recover_local(in, in->data);
    if (find_target(in, &r.target, &why))
        return command_end(RGKV_INVALID, &why);
    if (getenv("RGKVFS_KEY")) /* Overrides the key found above, which may be only a credential. */
        r.target.key[0] = 0;
    const struct host_node node = host_read_node(host_data_dir());
    const bool may_be_local = !in->lost && !in->discard;
    if (may_be_local && node.is_alone && !r.target.n)
        memcpy(r.target.addrs[r.target.n++], node.addr, sizeof(node.addr));
    r.is_lone = may_be_local && node.is_alone && (in->data || addr_listed(r.target.addrs, r.target.n, node.addr));
    if (r.target.n)
        return recover_cluster(&r);
    if (may_be_local && !in->data && take_over_find(NULL, dir))
        return recover_local(in, dir);
    return command_end(FAILURE(&why, RGKV_INVALID,
                               "this machine names no cluster: add --cluster=HOST, or --data DIR "
                               "for a private store"),
                       &why);
}
