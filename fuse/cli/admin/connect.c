/* rgkvfs connect. The key file is written first, and its public key tells a repeated command from one that meets
 * another set-up. The controller gives the new node its role (ctrl/machines/). */
#include <stdio.h>
#include <unistd.h>

#include "base/json.h"
#include "base/quote.h"
#include "fuse/cli/command/machines.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/cli/setup/address.h"
#include "fuse/host/cluster.h"
#include "fuse/cli/setup/data_dir.h"
#include "fuse/cli/setup/defaults.h"
#include "fuse/cli/setup/engines.h"
#include "fuse/cli/setup/exchange.h"
#include "fuse/cli/setup/fresh.h"
#include "fuse/cli/setup/reuse.h"
#include "fuse/cli/setup/tokens.h"
#include "loop/clock.h"

#define DISK_REPORT_US 10000000u
#define FRESH_ADVICE "With --fresh, connect sets its key and data aside, and deletes nothing"

struct connect {
    struct invocation args;
    bool client, fresh, spare;
    struct token token;
    struct host host;
    struct services services;
    bool complete; /* The files need no change. */
    bool reuses;   /* The machine has a node's data without settings, and the cluster has not refused that data. */
    struct exchange_reply reply;
    char addr[ADDR_BYTES_MAX]; /* Of the new node. */
    struct addr_list peers;    /* The controllers without that address. */
    uint64_t arrived_us;       /* The time at which the wait for the node's role has ended. */
};

static enum rgkv_err parse(struct connect *c, struct buf *why)
{
    c->client = c->args.given & ARG_CLIENT;
    c->fresh = c->args.given & ARG_FRESH;
    c->spare = c->args.given & ARG_SPARE;
    if (c->args.n_words != 2)
        return FAILURE(why, RGKV_INVALID, "write rgkvfs connect - MOUNTPOINT, and give the token on standard input");
    if (c->client && (c->args.address[0] || c->args.data))
        return FAILURE(why, RGKV_INVALID, "a client has no node, and so needs no %s",
                       c->args.data ? "--data" : "--address");
    if (c->client && c->spare)
        return FAILURE(why, RGKV_INVALID, "a client has no node, and so cannot be a spare");
    enum rgkv_err err = tokens_parse_word(c->args.words[0], &c->token, why);
    if (!err && c->token.kind == TOKEN_CLIENT && !c->client)
        return FAILURE(why, RGKV_NOT_PERMITTED, "the token is for clients only: add --client");
    return err;
}

/* ---- what the machine has ---- */

static bool is_of_cluster(const struct connect *c, const struct key_text *key)
{
    uint8_t pin[ED25519_BYTES];
    memcpy(pin, key->pin, sizeof pin);
    if (key->has_cluster)
        key_public(&key->cluster, pin);
    return memcmp(pin, c->token.pin, sizeof pin) == 0;
}

static bool file_is_of_cluster(const struct connect *c, const char *path, struct key_text *ret_key)
{
    struct buf unused = {0};
    bool is = !key_file_read(path, ret_key, &unused) && is_of_cluster(c, ret_key);
    buf_release(&unused);
    return is;
}

static bool node_is_of_cluster(const struct connect *c, char ret_key_file[static PATH_MAX])
{
    struct key_text key;
    snprintf(ret_key_file, PATH_MAX, "%s/key", host_node_dir(&c->host));
    bool is = file_is_of_cluster(c, ret_key_file, &key);
    key_text_forget(&key);
    return is && (!c->reply.cluster || c->reply.cluster == c->host.node.cluster);
}

static bool has_other_cluster(const struct connect *c)
{
    char unused[PATH_MAX];
    const struct host *h = &c->host;
    if (h->node.cluster && !node_is_of_cluster(c, unused))
        return true;
    return h->has_key ? !is_of_cluster(c, &h->key) : host_evidence(h) && !h->node.cluster;
}

static bool has_other_role(const struct connect *c)
{
    return c->host.has_key ? c->host.key.has_cluster == c->client : c->client && c->host.node.cluster;
}

static enum rgkv_err check_nothing_is_replaced(const struct connect *c, struct buf *why)
{
    const struct host *h = &c->host;
    if (fresh_check_finished(h, why))
        return RGKV_EXISTS;
    if (has_other_cluster(c))
        return FAILURE(why, RGKV_EXISTS, "this machine is set up for another cluster, as %s shows. " FRESH_ADVICE,
                       host_evidence(h));
    if (has_other_role(c))
        return FAILURE(why, RGKV_EXISTS, "this machine %s already. " FRESH_ADVICE,
                       c->client ? "has the cluster secret" : "is a client of the cluster");
    if (h->node.cluster && c->args.address[0] && strcmp(c->args.address, h->node.addr) != 0)
        return FAILURE(why, RGKV_EXISTS, "this machine has a node at %s already. " FRESH_ADVICE, h->node.addr);
    if (c->spare && !host_node_is_spare(h) && host_node_is_configured(h) && host_has_data(h))
        return FAILURE(why, RGKV_EXISTS,
                       "this machine has connected without --spare. If it holds no files, add --spare to RGKVD_OPTIONS "
                       "in " SETUP_NODE_FILE
                       ", and restart rgkvd. Else run rgkvfs remove for it, and then connect --spare --fresh");
    return host_check_not_cloned(h, why);
}

static bool is_complete(const struct connect *c)
{
    const struct host *h = &c->host;
    bool can_start = h->node.cluster || (defaults_has_option(h->node_options, "--controllers") && host_has_data(h));
    return h->has_key && h->controllers[0] && (c->client || (host_node_is_configured(h) && can_start));
}

static enum rgkv_err look(struct connect *c, struct buf *why)
{
    struct host *h = &c->host;
    enum rgkv_err err = host_open(h, "connect", why);
    if (!err && !c->client)
        err = data_dir_open(h, why);
    if (!err)
        err = services_init(&c->services, c->args.words[1], !c->client, why);
    if (!err)
        err = data_dir_choose(h, c->args.data, c->services.mountpoint, why);
    if (err)
        return err;
    c->reuses = !c->client && host_node_lacks_settings(h) && !fresh_is_unfinished(host_node_dir(h));
    if (!c->fresh && !c->reuses) {
        c->complete = is_complete(c);
        err = check_nothing_is_replaced(c, why);
    }
    if (!err && !h->controllers[0])
        err = services_check_mount_is_own(&c->services, h, why);
    return err || (h->controllers[0] && !has_other_cluster(c)) ? err : services_check_no_others(&c->services, why);
}

/* ---- the exchange ---- */

/* The key is on disk before the cluster lists it, so a repeated command adds no second credential. */
static enum rgkv_err prepare_credential(const struct connect *c, struct token_request *r, struct buf *why)
{
    struct key_text key = c->host.key;
    enum rgkv_err err = RGKV_OK;
    if ((c->fresh || !c->host.has_key) && !file_is_of_cluster(c, SETUP_PENDING_KEY_FILE, &key)) {
        key = (struct key_text){.has_pin = true, .has_own = true};
        memcpy(key.pin, c->token.pin, sizeof key.pin);
        key.n_at = addr_list_copy(&c->token.nodes, key.at);
        key_new(&key.own);
        err = key_file_replace(SETUP_PENDING_KEY_FILE, &key, why);
    }
    key_public(&key.own, r->key);
    key_text_forget(&key);
    (void)gethostname(r->host, sizeof r->host - 1);
    return err;
}

static enum rgkv_err show_token(struct connect *c, struct buf *why)
{
    struct token_request r = {.kind = c->client ? TOKEN_CLIENT : TOKEN_NODE};
    puts("Showing the token to the cluster.");
    enum rgkv_err err = c->client ? prepare_credential(c, &r, why) : RGKV_OK;
    return err ? err : exchange_token(&c->token, &r, &c->reply, why);
}

/* ---- the data of an earlier node ---- */

/* A clone has the node id of a member, too, but not its address. */
static bool is_member_here(const struct ctrl_view *v, uint64_t node)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(v, i, &g); i++) {
        const struct ctrl_member *m = ctrl_member_on_node(g.members, g.n, node);
        if (m && own_addr_is_local(m->addr))
            return true;
    }
    return false;
}

/* The cluster counts on the copy of a member. Such a machine may also be repeating a --fresh that has succeeded. */
static enum rgkv_err spare_a_member(struct connect *c, struct buf *why)
{
    char key_file[PATH_MAX];
    struct cluster cluster;
    if (!c->fresh || fresh_is_unfinished(host_node_dir(&c->host)) || !c->host.node.cluster ||
        !node_is_of_cluster(c, key_file))
        return RGKV_OK;
    enum rgkv_err err = cluster_open(&cluster, &c->reply.controllers, key_file, why);
    bool is_member = !err && is_member_here(&cluster.view, c->host.node.id);
    cluster_close(&cluster);
    if (!is_member)
        return err;
    if (c->client)
        return FAILURE(why, RGKV_BUSY, "this machine holds a copy of the files: first run rgkvfs remove %s",
                       c->host.node.addr);
    puts("This machine is a member of the cluster, and no clone. So it keeps its identity and its data.");
    c->fresh = false;
    c->complete = is_complete(c);
    return check_nothing_is_replaced(c, why);
}

static enum rgkv_err judge_data(struct connect *c, struct buf *why)
{
    if (!c->reuses)
        return spare_a_member(c, why);
    enum rgkv_err err = reuse_check(&c->host, &c->reply.controllers, &c->reply.secret, why);
    c->reuses = !err;
    c->fresh &= err == RGKV_EXISTS;
    return cluster_forgive(err, c->fresh, why);
}

/* A mount with the right cluster and role keeps running, and reads a new credential by itself. Any other ends before
 * its node, to store its changes. */
static enum rgkv_err retire(struct connect *c, struct buf *why)
{
    if (!c->fresh)
        return RGKV_OK;
    bool new_mount = has_other_cluster(c) || has_other_role(c), new_key = new_mount || c->client;
    enum rgkv_err err = new_mount ? services_stop_mount(&c->services, why) : RGKV_OK;
    if (!err)
        err = fresh_retire_node(&c->host, &c->services, why);
    if (!err && new_key)
        err = fresh_retire_mount(&c->host, why);
    fresh_print_leftovers(&c->host);
    return err ? err : host_read(&c->host, why);
}

/* ---- the node's address ---- */

/* A node that has lost only its disk keeps the address that it was given. */
static void keep_given_address(struct connect *c)
{
    struct addr_list given;
    char *listen = defaults_option(c->host.node_options, "--listen");
    if (!text_starts(listen, "auto") && addr_list_parse(bytes_str(listen), &given) && own_addr_is_local(given.addrs[0]))
        memcpy(c->args.address, given.addrs[0], ADDR_BYTES_MAX);
    mem_free(listen);
}

/* A reinstalled machine is still among the controllers. Its blank node must not take itself for a founder. */
static enum rgkv_err choose_address(struct connect *c, struct buf *why)
{
    const struct addr_list *all = &c->reply.controllers;
    if (c->client)
        return RGKV_OK;
    if (!c->args.address[0])
        keep_given_address(c);
    const char *former = c->reuses ? c->host.node.addr : "";
    bool keeps_former = !c->args.address[0] && former[0] && own_addr_is_local(former);
    snprintf(c->addr, sizeof c->addr, "%s", keeps_former ? former : c->args.address);
    enum rgkv_err err = c->addr[0] ? RGKV_OK : address_find_toward(all, former, c->addr, why);
    for (unsigned i = 0; i < all->n; i++)
        if (strcmp(all->addrs[i], c->addr) != 0)
            addr_list_add(&c->peers, all->addrs[i]);
    if (!err && !c->peers.n)
        return FAILURE(why, RGKV_CONFLICT, "the token is of this machine: run connect on another one");
    return err;
}

/* A silent controller is no reason to refuse: the new machine may be its replacement. */
static void warn_of_silent_peers(const struct connect *c)
{
    for (unsigned i = 0; i < c->peers.n; i++) {
        struct buf why = {0};
        int fd;
        if (address_connect(c->peers.addrs[i], &fd, &why))
            fprintf(stderr, "rgkvfs: warning: %s\n", buf_string(&why));
        else
            close(fd);
        buf_release(&why);
    }
}

/* The check comes before the node's start, because the controller counts on any node that reports to it. */
static enum rgkv_err check_ports(struct connect *c, struct buf *why)
{
    struct token_request r = {.kind = TOKEN_NODE};
    int listener;
    if (c->client || host_node_runs())
        return RGKV_OK;
    printf("Checking that the cluster reaches this machine at %s.\n", c->addr);
    memcpy(r.host, c->addr, sizeof r.host);
    enum rgkv_err err = address_listen(c->addr, &listener, why);
    if (err)
        return err;
    err = exchange_token(&c->token, &r, &c->reply, why);
    if (!err)
        err = address_await_knock(listener, c->addr, why);
    close(listener);
    if (!err)
        warn_of_silent_peers(c);
    return err;
}

/* ---- files and services ---- */

static enum rgkv_err bind_data(struct connect *c, struct buf *why) { return data_dir_bind(&c->host, why); }

static enum rgkv_err store_key(struct connect *c, struct buf *why)
{
    if (unlink(SETUP_JOURNAL_FILE) && errno != ENOENT)
        return file_failure(SETUP_JOURNAL_FILE, "removed", why);
    if (c->reuses)
        return reuse_store_key(&c->host, &c->reply.secret, why);
    if (c->host.has_key)
        return RGKV_OK;
    if (c->client)
        return file_rename(SETUP_PENDING_KEY_FILE, SETUP_KEY_FILE, why);
    struct key_text key = {.has_cluster = true, .cluster = c->reply.secret};
    key.n_at = addr_list_copy(&c->reply.controllers, key.at);
    enum rgkv_err err = key_file_make(SETUP_KEY_FILE, &key, why);
    key_text_forget(&key);
    return err;
}

static enum rgkv_err configure(struct connect *c, struct buf *why)
{
    enum rgkv_err err = c->spare ? host_configure_spare(&c->host, why) : RGKV_OK;
    if (!err)
        err = host_configure_mount(&c->host, &c->reply.controllers, why);
    if (err || c->client || (c->host.node.cluster && !c->reuses))
        return err;
    char listen[ADDR_BYTES_MAX];
    memcpy(listen, c->args.address, sizeof listen);
    if (c->reuses && !listen[0])
        reuse_choose_listen(&c->host.node, listen);
    return host_configure_node(&c->host, listen, &c->peers, why);
}

static enum rgkv_err start(struct connect *c, struct buf *why)
{
    if (!c->client)
        data_dir_print();
    enum rgkv_err err = c->client ? RGKV_OK : services_start_node(&c->services, why);
    if (!err && !c->client)
        err = host_await_node(&c->host, why);
    return err ? err : services_start_mount(&c->services, why);
}

/* A running mount proves nothing about a credential that was removed since. */
static enum rgkv_err check_credential(const struct connect *c, struct buf *why)
{
    struct cluster cluster;
    enum rgkv_err err = cluster_open(&cluster, &c->token.nodes, SETUP_KEY_FILE, why);
    if (err == RGKV_NOT_PERMITTED) {
        buf_clear(why);
        err = FAILURE(why, RGKV_NOT_PERMITTED, "the credential of this machine was removed: --fresh gets a new one");
    }
    cluster_close(&cluster);
    return err;
}

static enum rgkv_err set_up(struct connect *c, struct buf *why)
{
    static enum rgkv_err (*const steps[])(struct connect *, struct buf *) = {look,           show_token, judge_data,
                                                                             choose_address, retire,     check_ports,
                                                                             store_key,      bind_data,  configure};
    enum rgkv_err err = RGKV_OK;
    for (size_t i = 0; !err && !c->complete && i < ARRAY_LEN(steps); i++)
        err = steps[i](c, why);
    if (!err && c->complete && !(c->args.given & ARG_FRESH) && c->host.node.n_members && !host_node_runs())
        err = reuse_check_remembered(&c->host, why);
    if (!err && c->complete && c->client)
        err = check_credential(c, why);
    return err ? err : start(c, why);
}

/* Continues while the new node has not reported the size of its disk, for at most DISK_REPORT_US. */
static bool lacks_disk(void *arg, struct bytes text, int number)
{
    const struct connect *c = arg;
    json_t *status = json_parse(text), *node;
    bool lacks = false;
    size_t i;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
        lacks |= !strcmp(json_get_string(node, "addr"), c->host.node.addr) &&
                 !strcmp(json_get_string(node, "state"), "up") && !json_get_count(node, "disk_total");
    json_decref(status);
    return lacks && clock_now_us() < c->arrived_us + DISK_REPORT_US;
}

static void warn_of_small_disks(struct connect *c)
{
    struct buf text = {0};
    c->arrived_us = clock_now_us();
    (void)reply_await(c->services.mountpoint, "json/status", lacks_disk, c, &text);
    json_t *status = json_parse(buf_bytes(&text));
    buf_clear(&text);
    quote_text(&text, json_get_text(json_object_get(status, "small_disks"), "text"));
    fflush(stdout);
    if (text.len)
        fprintf(stderr, "rgkvfs: warning: %s\n", buf_string(&text));
    json_decref(status);
    buf_release(&text);
}

static int print_outcome(struct connect *c)
{
    struct buf why = {0};
    if (c->client) {
        printf("%s is mounted. This machine has a credential, and stores no files.\n", c->services.mountpoint);
        return COMMAND_OK;
    }
    int code = command_await_machine(c->services.mountpoint, c->host.node.addr, host_node_is_spare(&c->host));
    if (code != COMMAND_DOWN)
        warn_of_small_disks(c);
    return host_check_not_cloned(&c->host, &why) ? command_end(RGKV_EXISTS, &why) : code;
}

int command_connect(const struct invocation *args)
{
    struct connect c = {.args = *args};
    struct buf why = {0};
    enum rgkv_err err = parse(&c, &why);
    if (!err)
        err = set_up(&c, &why);
    if (err == RGKV_PENDING)
        services_print_commands(&c.services, !c.client, true, c.client ? "health" : "machines");
    int code = command_end(err == RGKV_PENDING ? RGKV_OK : err, &why);
    if (!err) {
        engines_offer_plugin();
        code = print_outcome(&c);
    }
    key_forget(&c.reply.secret);
    host_release(&c.host);
    return code;
}
