/* What is known about the members of groups, and how a lost one is replaced. */
#ifndef RGKV_CTRL_STATUS_MEMBERS_H
#define RGKV_CTRL_STATUS_MEMBERS_H

#include "ctrl/plan/plan_state.h"
#include "ctrl/status/status.h"

/* "unbound", "unheard", "silent", "absent", "leader" or "follower". The plan may be NULL. */
const char *member_word(const struct ctrl_group *g, const struct ctrl_member *m, const struct ctrl_plan *p,
                        uint64_t now_us);
const char *member_change_word(const struct ctrl_member *m); /* "joining", "leaving", or NULL if it stays as it is. */
/* Appends what a joining or leaving member waits for. The sentence lacks its subject and its full stop. */
void member_print_wait(const struct ctrl_member *m, const struct plan_leader *l, struct buf *out);

/* The member at this node that neither joins nor leaves, or NULL. It may be a non-voter. */
const struct ctrl_member *member_at(const struct ctrl_group *g, uint64_t node);
void group_print_id(uint64_t gid, struct buf *out); /* As in paths: the number, or "ctl". */

const char *machine_word(const struct status_machine *m); /* "up", "silent" or "unheard" */
/* Appends the groups of the replicas in its report: "0,101", or "-". */
void machine_print_replicas(const struct status_machine *m, struct buf *out);

const struct status_machine *status_machine(const struct status *s, uint64_t node); /* NULL: it is unknown. */
struct plan_leader status_leader(const struct status *s, const struct status_group *g);
/* False while the controller's leader is too new to tell who is silent. */
bool status_knows_losses(const struct status *s);
/* True if the machine is silent and a group counts on it. */
bool machine_is_lost(const struct status *s, const struct status_machine *m);
/* True if a node with another data directory runs at the machine's address. */
bool machine_is_reinstalled(const struct status *s, const struct status_machine *m);
void machine_print_groups(const struct status *s, const struct status_machine *m, struct buf *out); /* "ctl,101" */
void member_print_replacement(uint64_t gid, uint64_t member, const char *addr, struct buf *out);

#endif
