#include "fuse/core/call/txn_caller.h"

#include <linux/capability.h>

bool txn_checks_modes(const struct mount *m, const struct identity *caller)
{
    if (caller->groups_unknown && !m->options->allow_other && !m->uid) /* An unseen caller must be root here. */
        return false;
    return !(identity_can(caller, CAP_DAC_OVERRIDE) && identity_can(caller, CAP_FOWNER));
}

static uint8_t powers_of(const struct identity *caller)
{
    return (identity_can(caller, CAP_DAC_OVERRIDE) ? TXN_DAC_OVERRIDE : 0) |
           (identity_can(caller, CAP_DAC_READ_SEARCH) ? TXN_DAC_READ_SEARCH : 0) |
           (identity_can(caller, CAP_FOWNER) ? TXN_FOWNER : 0);
}

struct txn_caller txn_caller_of(const struct mount *m, const struct identity *caller, struct bytes top)
{
    const struct kv_attr *root = &m->inodes.root->last;
    struct txn_caller c = {.uid = caller->uid, .gid = caller->gid, .umask = caller->umask};
    c.checks_modes = txn_checks_modes(m, caller);
    c.powers = powers_of(caller);
    c.groups = c.checks_modes ? buf_bytes(&caller->groups) : BYTES_EMPTY;
    c.groups_unknown = caller->groups_unknown;
    c.mount_depth = txn_path_depth(top);
    if (!top.len) {
        c.root_mode = root->mode;
        c.root_uid = root->uid;
        c.root_gid = root->gid;
    }
    return c;
}

void txn_request_caller(const struct mount *m, const struct identity *caller, struct bytes top, struct buf *out)
{
    const struct txn_caller c = txn_caller_of(m, caller, top);
    txn_caller_put(out, &c);
}
