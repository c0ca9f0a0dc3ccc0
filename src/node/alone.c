/* A node that gets no answer from any controller logs that after some seconds, once until one answers: its administrator looks there. */
#include "node/internal.h"

#define ALONE_US 5000000u

static void say_controllers(const struct node *n, struct buf *out)
{
    for (unsigned i = 0; i < n->manifest.n_controllers; i++)
        buf_printf(out, " %s", n->manifest.controllers[i]);
}

static bool is_controller(const struct node *n)
{
    for (unsigned i = 0; i < n->manifest.n_controllers; i++)
        if (strcmp(n->manifest.controllers[i], n->manifest.addr) == 0)
            return true;
    return false;
}

void alone_start(struct node *n)
{
    n->controller_us = n->now_us;
    if (!n->manifest.cluster && !is_controller(n))
        node_event(n,
                   "%s is not among --controllers, so this node is not a controller: it waits until .ctrl/join or "
                   ".ctrl/groups/GID/members names it",
                   n->manifest.addr);
}

void alone_heard(struct node *n)
{
    n->controller_us = n->now_us;
    if (n->said_alone)
        node_event(n, "the controller answers");
    n->said_alone = false;
}

void alone_tick(struct node *n)
{
    if (n->said_alone || n->now_us < n->controller_us + ALONE_US)
        return;
    struct buf all = {0};
    n->said_alone = true;
    say_controllers(n, &all);
    node_event(n, "no controller leads: %s must run and reach each other:%.*s (this node is %s)",
               !n->manifest.cluster && is_controller(n) ? "for a new cluster all of them" : "a majority of them",
               (int)all.len, all.len ? (const char *)all.data : " none is known", n->manifest.addr);
    buf_release(&all);
}
