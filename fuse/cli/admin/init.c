/* rgkvfs init. Each step can be repeated. The journal is written before all else, and tells an interrupted init from
 * a set-up that must stay as it is:
 *
 *     no journal ──▶ "begun [STORE]" ──secret, node, group, policy, copy──▶ "founded" ──▶ mount, token */
#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/setup/address.h"
#include "fuse/cli/setup/data_dir.h"
#include "fuse/cli/setup/defaults.h"
#include "fuse/cli/setup/engines.h"
#include "fuse/cli/setup/fresh.h"
#include "fuse/cli/setup/reuse.h"
#include "fuse/cli/setup/take_over.h"
#include "fuse/cli/setup/tokens.h"

#define FIRST_GID 101u
#define COPIES 3u
#define FOUNDED "founded"
#define POLL_US 50000u
#define POLLS_MAX 1200u

struct init {
    struct invocation args;
    struct host host;
    struct services services;
    enum { STAGE_BLANK, STAGE_BEGUN, STAGE_FOUNDED } stage;
    char store[PATH_MAX];      /* The private store that is still to be copied, or "". */
    char addr[ADDR_BYTES_MAX]; /* The address of a node that is still to be configured, or "". */
    struct cluster cluster;
};

/* ---- checks ---- */

static enum rgkv_err refuse_remains(const struct host *h, struct buf *why)
{
    return FAILURE(why, RGKV_EXISTS,
                   "%s is left of an earlier set-up, and init overwrites nothing. To use its cluster again, run "
                   "rgkvfs resume%s on each machine",
                   host_evidence(h), h->new_dir[0] ? " with --data" : "");
}

static bool was_purged(const struct host *h)
{
    return host_node_lacks_settings(h) || (h->has_key && !h->controllers[0] && !host_node_is_configured(h));
}

static enum rgkv_err look(struct init *in, struct buf *why)
{
    struct buf journal = {0};
    enum rgkv_err err = host_open(&in->host, "init", why);
    if (!err)
        err = data_dir_open(&in->host, why);
    if (!err)
        err = file_read(SETUP_JOURNAL_FILE, &journal, why);
    const char *text = buf_string(&journal);
    if (text_starts(text, SETUP_JOURNAL_BEGUN)) {
        in->stage = STAGE_BEGUN;
        snprintf(in->store, sizeof in->store, "%s", text + strlen(SETUP_JOURNAL_BEGUN));
    } else if (!err && !strcmp(text, FOUNDED) && in->host.node.cluster && in->host.key.has_cluster) {
        in->stage = STAGE_FOUNDED;
        if (was_purged(&in->host))
            err = reuse_check_remembered(&in->host, why);
    } else if (!err && was_purged(&in->host)) {
        err = refuse_remains(&in->host, why);
    } else if (!err && host_evidence(&in->host)) {
        err = FAILURE(why, RGKV_EXISTS,
                      "this machine is set up already, as %s shows, and init overwrites nothing. To add machines to "
                      "its cluster, run rgkvfs token",
                      host_evidence(&in->host));
    }
    buf_release(&journal);
    return err ? err : services_init(&in->services, in->args.words[0], true, why);
}

/* The files at the mount point must not seem to vanish, so a store that is mounted there needs no option. */
static enum rgkv_err choose_store(struct init *in, struct buf *why)
{
    char store[PATH_MAX];
    const struct services *s = &in->services;
    bool wanted = in->args.given & ARG_TAKE_OVER;
    if (in->stage != STAGE_BLANK) {
        if (wanted && !in->store[0])
            puts("The cluster exists already, so --take-over copies nothing now.");
        return RGKV_OK;
    }
    bool mounted = services_is_mounted(s);
    bool found =
        mounted ? take_over_find_mounted(in->args.store, s->mountpoint, store) : take_over_find(in->args.store, store);
    if (mounted && !found)
        return FAILURE(why, RGKV_EXISTS,
                       "%s is mounted already, and init does not find its private store. Name the mount's -o data=DIR "
                       "as --take-over=DIR, or choose another mount point",
                       s->mountpoint);
    if (wanted && !found)
        return FAILURE(why, RGKV_NOT_FOUND, "no private store was found: give its directory as --take-over=DIR");
    if (wanted || mounted)
        memcpy(in->store, store, sizeof store);
    else if (found)
        printf("The files of the private store %s are not taken over; to copy them, see rgkv-install(7).\n", store);
    return services_check_no_others(s, why);
}

static enum rgkv_err choose_address(struct init *in, struct buf *why)
{
    const char *given = in->args.address, *known = in->host.node.addr;
    int listener;
    if (in->host.node.cluster && given[0] && strcmp(given, known) != 0)
        return FAILURE(why, RGKV_EXISTS,
                       "the node has the address %s already: see \"Addresses changed\" in rgkv-recovery(7)", known);
    if (host_node_is_configured(&in->host) && (host_has_data(&in->host) || !given[0]))
        return RGKV_OK;
    memcpy(in->addr, given, sizeof in->addr);
    enum rgkv_err err = given[0] ? RGKV_OK : address_find_only(in->addr, why);
    if (!err && !(err = address_listen(in->addr, &listener, why)))
        close(listener);
    return err;
}

static enum rgkv_err choose_data(struct init *in, struct buf *why)
{
    struct host *h = &in->host;
    enum rgkv_err err = data_dir_choose(h, in->args.data, in->services.mountpoint, why);
    if (!err && h->new_dir[0] && host_has_data(h))
        return refuse_remains(h, why);
    return err ? err : fresh_check_finished(h, why);
}

/* ---- the node ---- */

static enum rgkv_err bind_data(struct init *in, struct buf *why) { return data_dir_bind(&in->host, why); }

static enum rgkv_err begin(struct init *in, struct buf *why)
{
    char journal[sizeof SETUP_JOURNAL_BEGUN + PATH_MAX];
    if (in->stage != STAGE_BLANK)
        return RGKV_OK;
    in->stage = STAGE_BEGUN;
    snprintf(journal, sizeof journal, SETUP_JOURNAL_BEGUN "%s", in->store);
    return file_replace(SETUP_JOURNAL_FILE, bytes_str(journal), why);
}

static enum rgkv_err make_secret(const struct addr_list *self, struct buf *why)
{
    struct key_text key = {.has_cluster = true};
    key.n_at = addr_list_copy(self, key.at);
    key_new(&key.cluster);
    enum rgkv_err err = key_file_make(SETUP_KEY_FILE, &key, why);
    key_text_forget(&key);
    return err;
}

static enum rgkv_err write_files(struct init *in, struct buf *why)
{
    struct addr_list self = {0};
    if (!in->addr[0])
        return RGKV_OK;
    addr_list_add(&self, in->addr);
    if (in->stage == STAGE_FOUNDED) /* A purge of the package has removed the file. */
        return host_configure_node(&in->host, in->args.address, NULL, why);
    printf("Making a cluster at %s.\n", in->addr);
    enum rgkv_err err = in->host.has_key ? RGKV_OK : make_secret(&self, why);
    if (!err && !in->store[0])
        err = host_configure_mount(&in->host, &self, why);
    return err ? err : host_configure_node(&in->host, in->args.address, &self, why);
}

static enum rgkv_err start_node(struct init *in, struct buf *why)
{
    data_dir_print();
    enum rgkv_err err = services_start_node(&in->services, why);
    if (!err)
        err = host_await_node(&in->host, why);
    return err ? err : cluster_open(&in->cluster, &in->host.node.controllers, SETUP_KEY_FILE, why);
}

/* ---- the cluster ---- */

static enum rgkv_err administer(struct init *in, const struct ctrl_command *command, struct buf *why)
{
    return cluster_ask(&in->cluster, &(struct client_request){.kind = CLIENT_ADMIN, .admin = command}, why);
}

/* The join of an interrupted init may still arrive. */
static enum rgkv_err join(struct init *in, struct buf *why)
{
    struct ctrl_join_group group = {.gid = FIRST_GID, .n = 1};
    if (in->cluster.view.n_groups)
        return RGKV_OK;
    memcpy(group.addrs[0], in->host.node.addr, ADDR_BYTES_MAX);
    enum rgkv_err err = administer(in, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = &group}, why);
    return err == RGKV_EXISTS ? RGKV_OK : err;
}

static bool is_ready(const struct ctrl_view *v)
{
    for (uint32_t i = 0; i < v->nshards; i++)
        if (!v->shards[i].active)
            return false;
    return true;
}

static enum rgkv_err await_ready(struct init *in, struct buf *why)
{
    for (unsigned i = 0; i < POLLS_MAX; i++) {
        enum rgkv_err err = cluster_ask(&in->cluster, &(struct client_request){.kind = CLIENT_VIEW}, why);
        if (err || is_ready(&in->cluster.view))
            return err;
        usleep(POLL_US);
    }
    return FAILURE(why, RGKV_UNREACHABLE, "the node serves no files: see rgkvfs status");
}

static enum rgkv_err set_policy(struct init *in, struct buf *why)
{
    struct ctrl_command copies = {.op = CTRL_MACHINES, .machines = {.action = MACHINES_SET_COPIES, .copies = COPIES}};
    struct ctrl_command heal = {.op = CTRL_MACHINES,
                                .machines = {.action = MACHINES_SET_HEAL, .heal_s = HEAL_S_DEFAULT}};
    enum rgkv_err err = administer(in, &copies, why);
    return err ? err : administer(in, &heal, why);
}

/* With its own address as --controllers, the node would found a second cluster after the loss of its disk. */
static enum rgkv_err forbid_founding(struct init *in, struct buf *why)
{
    char *listen = defaults_option(in->host.node_options, "--listen");
    enum rgkv_err err = host_configure_node(&in->host, listen, NULL, why);
    mem_free(listen);
    return err;
}

static enum rgkv_err found(struct init *in, struct buf *why)
{
    if (in->stage == STAGE_FOUNDED)
        return RGKV_OK;
    enum rgkv_err err = join(in, why);
    if (!err)
        err = await_ready(in, why);
    if (!err)
        err = set_policy(in, why);
    if (!err && in->store[0])
        err = take_over_copy(in->store, &in->services, in->host.node.addr, why);
    if (!err)
        err = forbid_founding(in, why);
    in->store[0] = 0;
    return err ? err : file_replace(SETUP_JOURNAL_FILE, bytes_str(FOUNDED), why);
}

static enum rgkv_err start_mount(struct init *in, struct buf *why)
{
    enum rgkv_err err = host_configure_mount(&in->host, &in->host.node.controllers, why);
    return err ? err : services_start_mount(&in->services, why);
}

/* Prints the command for the other machines. The token is in a here-string, so that it appears in no process's
 * arguments, even if the user prefixes sudo or ssh. In `sudo echo TOKEN | …`, sudo would log the token. */
static enum rgkv_err print_next_line(struct init *in, struct buf *why)
{
    const char *mountpoint = in->services.mountpoint;
    struct buf line = {0};
    quote_shell(&line, bytes_str(mountpoint));
    buf_printf(&line, " <<< ");
    enum rgkv_err err = tokens_add(&in->cluster, &in->host.key, TOKEN_NODE, in->args.ttl_s, &line, why);
    if (!err)
        printf("%s serves files.%s\nRun this as root in bash or zsh on each additional machine, within an hour:\n\n"
               "    rgkvfs connect - %s\n\nKeep the line secret. rgkvfs token prints a new token.\n",
               mountpoint,
               in->cluster.view.n_controllers < COPIES ? " They rest on one disk until the cluster has three machines."
                                                       : "",
               buf_string(&line));
    if (!err && in->stage != STAGE_FOUNDED) /* An existing cluster may have a schedule and a backup. */
        printf("This cluster has no snapshot schedule and no backup. For the setup, see man rgkv-snapshots and man "
               "rgkv-backup.\n");
    if (!err)
        engines_offer_plugin();
    buf_release(&line);
    return err;
}

int command_init(const struct invocation *args)
{
    static enum rgkv_err (*const steps[])(struct init *, struct buf *) = {look,           choose_data,    choose_store,
                                                                          choose_address, bind_data,      begin,
                                                                          write_files,    start_node,     found,
                                                                          start_mount,    print_next_line};
    struct init in = {.args = *args};
    struct buf why = {0};
    enum rgkv_err err = RGKV_OK;
    if (in.args.n_words != 1)
        err = FAILURE(&why, RGKV_INVALID, "init takes one mount point, as in: rgkvfs init /mnt/kv");
    for (size_t i = 0; !err && i < ARRAY_LEN(steps); i++)
        err = steps[i](&in, &why);
    if (err == RGKV_PENDING) {
        services_print_commands(&in.services, true, !in.store[0], "init");
        err = RGKV_OK;
    }
    cluster_close(&in.cluster);
    host_release(&in.host);
    return command_end(err, &why);
}
