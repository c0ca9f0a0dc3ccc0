/* An administrator's commands for machines: their text, and the judgement of the controller's leader. */
#ifndef RGKV_CTRL_MACHINES_ADMIN_H
#define RGKV_CTRL_MACHINES_ADMIN_H

#include "ctrl/inventory/inventory.h"
#include "ctrl/machines/roles.h"

/* Parses what is written to .ctrl/machines. INVALID or RANGE, with a sentence. */
MUST_USE enum rgkv_err machines_parse(struct bytes text, struct ctrl_command *ret_k, struct buf *why);
/* Appends what is read from it (rgkv-machines(7)). `names` may be NULL. */
void machines_print(const struct fleet *f, const struct inventory *names, struct buf *out);

/* True if `name` is the address or the host name, or the first label of that. Each may have the port. */
bool machine_has_name(const char *addr, const char *host, const char *name);

static inline bool machines_names_machine(const struct ctrl_command *k)
{
    return k->op == CTRL_MACHINES && k->machines.action >= MACHINES_REMOVE;
}
/* Fills in the nodes of such a command, or refuses it with a sentence. BUSY without one: the leader cannot tell yet. */
MUST_USE enum rgkv_err machines_resolve(const struct fleet *f, const struct inventory *names, struct ctrl_command *k,
                                        struct buf *why);

#endif
