/* rgkvfs resume. Each step can be repeated. The node's options name no controllers, so the node cannot found a cluster
 * even if its data is lost later. */
#include <stdio.h>

#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/setup/data_dir.h"
#include "fuse/cli/setup/fresh.h"
#include "fuse/cli/setup/reuse.h"

static enum rgkv_err check_nothing_is_unfinished(const struct host *h, struct buf *why)
{
    struct buf journal = {0};
    enum rgkv_err err = file_read(SETUP_JOURNAL_FILE, &journal, why);
    if (!err && text_starts(buf_string(&journal), SETUP_JOURNAL_BEGUN))
        err = FAILURE(why, RGKV_EXISTS, "an init was interrupted: repeat it");
    buf_release(&journal);
    return err ? err : fresh_check_finished(h, why);
}

static enum rgkv_err check_is_client(const struct host *h, bool expects_data, struct buf *why)
{
    if (expects_data || host_has_data(h))
        return FAILURE(why, RGKV_NOT_FOUND, "%s has no readable manifest of a cluster's node: use rgkvfs connect",
                       host_node_dir(h));
    if (!h->has_key || (!h->key.n_at && !h->controllers[0]))
        return FAILURE(why, RGKV_NOT_FOUND,
                       "this machine has no data of a node, and no key file that names a cluster: give --data, or use "
                       "rgkvfs connect");
    puts("This machine has no data of a node, so it gets only the mount.");
    return RGKV_OK;
}

static enum rgkv_err look(const struct invocation *args, struct host *h, struct services *s, struct buf *why)
{
    if (args->n_words != 1)
        return FAILURE(why, RGKV_INVALID, "resume takes one mount point, as in: rgkvfs resume /mnt/kv");
    enum rgkv_err err = host_open(h, "resume", why);
    if (!err)
        err = data_dir_open(h, why);
    if (!err)
        err = services_init(s, args->words[0], args->data || h->node.cluster, why);
    if (!err)
        err = data_dir_choose(h, args->data, s->mountpoint, why);
    if (!err)
        err = check_nothing_is_unfinished(h, why);
    if (!err && !h->controllers[0])
        err = services_check_mount_is_own(s, h, why);
    if (!err && !h->controllers[0])
        err = services_check_no_others(s, why);
    return err || h->node.cluster ? err : check_is_client(h, args->data, why);
}

static enum rgkv_err resume_node(struct host *h, const struct services *s, struct buf *why)
{
    char listen[ADDR_BYTES_MAX];
    enum rgkv_err err = host_node_runs() ? RGKV_OK : reuse_check_remembered(h, why);
    if (!err)
        err = reuse_store_key(h, NULL, why);
    if (!err)
        err = data_dir_bind(h, why);
    if (!err && !host_node_is_configured(h)) {
        reuse_choose_listen(&h->node, listen);
        err = host_configure_node(h, listen, NULL, why);
    }
    if (!err)
        err = services_start_node(s, why);
    return err ? err : host_await_node(h, why);
}

/* Runs after the node has started, because a node that has moved corrects its list of controllers. */
static enum rgkv_err resume_mount(const struct host *h, const struct services *s, struct buf *why)
{
    struct addr_list controllers = h->node.controllers;
    if (!controllers.n)
        addr_list_add_all(&controllers, h->key.at, h->key.n_at);
    enum rgkv_err err = host_configure_mount(h, &controllers, why);
    return err ? err : services_queue_mount(s, why);
}

int command_resume(const struct invocation *args)
{
    struct host h = {0};
    struct services s = {0};
    struct buf why = {0};
    enum rgkv_err err = look(args, &h, &s, &why);
    if (!err && h.node.cluster)
        err = resume_node(&h, &s, &why);
    if (!err || err == RGKV_PENDING) {
        enum rgkv_err mount_err = resume_mount(&h, &s, &why);
        err = mount_err ? mount_err : err;
    }
    if (err == RGKV_PENDING)
        services_print_commands(&s, h.node.cluster, true, "health");
    else if (!err)
        printf("%s serves files as soon as a majority of the machines runs.\n", s.mountpoint);
    host_release(&h);
    return command_end(err == RGKV_PENDING ? RGKV_OK : err, &why);
}
