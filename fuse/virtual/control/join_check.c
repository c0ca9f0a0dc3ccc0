#include "fuse/virtual/control/join_check.h"

#include "ctrl/status/copies.h"
#include "fuse/virtual/control/reasons.h"

static bool answers(const struct mount *m, const char *addr) { return net_client_name(m->client, addr) != NULL; }

static bool is_loopback(const char *addr)
{
    struct bytes a = bytes_str(addr);
    return bytes_starts(a, bytes_str("127.")) || bytes_starts(a, bytes_str("[::1]:")) ||
           bytes_starts(a, bytes_str("localhost:"));
}

/* A host name may stand for a node on the loopback address. */
static bool is_remote(const struct mount *m, const char *addr)
{
    const char *name = is_loopback(addr) ? addr : net_client_name(m->client, addr);
    return !name || !is_loopback(name);
}

/* An embedded controller listens only on the loopback address. */
enum rgkv_err join_check(const struct mount *m, const struct ctrl_command *command, struct buf *why)
{
    const char *remote = command->op == CTRL_ADD_MEMBER ? command->addr : NULL;
    for (unsigned i = 0; i < command->n_groups; i++)
        for (unsigned k = 0; k < command->groups[i].n; k++)
            if (is_remote(m, command->groups[i].addrs[k]))
                remote = command->groups[i].addrs[k];
    if (!m->options->embedded || !remote || !is_remote(m, remote))
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID,
                   "this mount is a private store with an embedded node, which %s cannot join: mount the cluster "
                   "(rgkvfs HOST,HOST,HOST MOUNTPOINT), and use that mount",
                   remote);
}

static void warn(struct call *c, struct buf *sentence, struct buf *reasons)
{
    reasons_warn(reasons, c, buf_string(sentence));
    buf_release(sentence);
}

static void warn_if_silent(struct call *c, const char *addr, struct buf *reasons)
{
    struct buf sentence = {0};
    if (answers(c->m, addr))
        return;
    buf_printf(&sentence, "%s does not answer: check the address, that rgkvd runs there, and that its port is open",
               addr);
    warn(c, &sentence, reasons);
}

static void warn_if_even(struct call *c, const struct ctrl_join_group *g, struct buf *reasons)
{
    struct buf sentence = {0};
    if (g->n % 2)
        return;
    buf_printf(&sentence,
               "group %lu has %u machines and needs %u of them, so it survives no more failures than with %u: ", g->gid,
               g->n, g->n / 2 + 1, g->n - 1);
    buf_printf(&sentence, "add another (see rgkv-groups(7))");
    warn(c, &sentence, reasons);
}

static void warn_if_fewer_copies(struct call *c, const struct ctrl_command *command, struct buf *reasons)
{
    const struct ctrl_view *v = client_view(net_client_engine(c->m->client));
    struct buf sentence = {0};
    if (v)
        copies_print_warning(v, command, &sentence);
    if (sentence.len)
        warn(c, &sentence, reasons);
}

void join_warn(struct call *c, const struct ctrl_command *command, struct buf *reasons)
{
    warn_if_fewer_copies(c, command, reasons);
    if (command->op == CTRL_ADD_MEMBER)
        warn_if_silent(c, command->addr, reasons);
    for (unsigned i = 0; i < command->n_groups; i++) {
        warn_if_even(c, &command->groups[i], reasons);
        for (unsigned k = 0; k < command->groups[i].n; k++)
            warn_if_silent(c, command->groups[i].addrs[k], reasons);
    }
}
