/* The controller's leader: administrators' commands, the polls of nodes and clients, text reads, and the plan.
 * `r` is the replica of group 0. */
#ifndef RGKV_NODE_ADMIN_H
#define RGKV_NODE_ADMIN_H

#include "node/core/pending.h"

struct admin {
    struct view_history views_sent;
    struct pending_list polls;
    uint64_t polls_version; /* The view with which all polls were last compared. */
    bool deferred;          /* Some polls are owed a view for which the last turn had no room. */
    uint64_t plan_next_us;
};

void admin_request(struct node *n, uint64_t conn, const struct msg *m);
void admin_reply(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                 const struct ctrl_result *result);
/* Replies NOT_LEADER, with a hint, to a MSG_POLL or a MSG_CTRL_READ. `r` may be NULL. */
void admin_redirect(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, enum msg_kind request);
/* True: the caller queues it as a linearizable read. */
bool admin_poll(struct node *n, uint64_t conn, const struct msg *m);
void admin_serve_read(struct node *n, struct replica *r, uint64_t conn, const struct msg *request);
void admin_serve_deferred(struct node *n, struct replica *r);
void admin_conn_drained(struct admin *a);
void admin_elected(struct node *n, struct replica *r);
void admin_view_changed(struct node *n, struct replica *r);
void admin_probe_replied(struct node *n, uint64_t node); /* See ctrl/plan/plan_probe.h. */
void admin_probe_refused(struct node *n, const char *addr);
void admin_tick(struct node *n, struct replica *r);
uint64_t admin_deadline_us(const struct node *n, const struct replica *r);
void admin_step_down(struct node *n, struct replica *r);
void admin_release(struct replica *r);

#endif
