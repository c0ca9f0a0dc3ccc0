#include "ctrl/verify/verify_apply.h"

#include "ctrl/repair/repair_apply.h"
#include "ctrl/state.h"

const struct verify_record *ctrl_verification(const struct ctrl *c) { return &c->verification; }

static void store(struct ctrl *c)
{
    struct buf row = {0};
    verify_record_encode(&c->verification, &row);
    ctrl_batch_put(&c->batch, bytes_of(&(uint8_t){ROW_VERIFY}, 1), buf_bytes(&row));
    buf_release(&row);
}

/* A damage is repaired after an audit of its own, so its repair need not wait for a verification run. */
static enum rgkv_err request_repairs(struct ctrl *c, bool force, enum rgkv_err of_findings, struct buf *why)
{
    const struct copy_damage *hopeless;
    char name[32];
    if (repair_request(c, force, &hopeless))
        return RGKV_OK;
    if (!hopeless || of_findings != RGKV_NOT_FOUND)
        return of_findings;
    buf_clear(why);
    return FAILURE(why, RGKV_CONFLICT, "%s has no quorum of healthy members to repair from",
                   ctrl_group_name(hopeless->gid, name));
}

void ctrl_apply_verify(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct buf why = {0};
    enum rgkv_err err;
    if (c->view.format < FORMAT_SNAPSHOTS)
        err = FAILURE(&why, RGKV_NOT_PERMITTED, VERIFY_NEEDS_UPGRADE);
    else if (verify_action_is_admin(k->verify.action) != (k->op == CTRL_VERIFY))
        err = FAILURE(&why, RGKV_INVALID, "there is no such command");
    else
        err = verify_record_apply(&c->verification, &c->view, &k->verify, &why);
    bool force = k->verify.action == VERIFY_FORCE_REPAIR;
    if (k->op == CTRL_VERIFY && (force || k->verify.action == VERIFY_REPAIR))
        err = request_repairs(c, force, err, &why);
    if (err)
        ctrl_refuse(r, err, "%s", buf_string(&why));
    else
        store(c);
    repair_follow_findings(c, k->verify.wall_s);
    buf_release(&why);
}
