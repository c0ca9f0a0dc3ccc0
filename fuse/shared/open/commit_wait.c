#include "fuse/shared/open/commit_wait.h"

#include <utlist.h>

#include "fuse/shared/open/handle.h"

static struct commit_wait **list_of(struct commit_wait *w)
{
    return w->in_flight ? &w->h->commit.waiting : &w->h->commit.queued;
}

void wait_end(struct commit_wait *w, enum rgkv_err err, const char *why)
{
    struct call *c = w->call;
    call_then *then = w->then;
    DL_DELETE(*list_of(w), w);
    c->cancel = w->cancel_before;
    c->waits = NULL;
    mem_free(w);
    then(c, err, why);
}

/* Ends the wait of an interrupted call. The commit continues, since it may carry acknowledged writes. A change that
 * cannot be undone must not be repeated, so it does not get EINTR. */
static void wait_cancel(struct call *c)
{
    struct commit_wait *w = c->waits;
    if (w->kind == WAIT_CHANGE && (w->in_flight || w->h->pending.unanswered != 1)) {
        wait_end(w, RGKV_UNKNOWN, "interrupted; the change may or may not be applied");
        return;
    }
    if (w->kind == WAIT_CHANGE)
        batch_undo(&w->h->pending);
    wait_end(w, RGKV_CANCELLED, rgkv_err_sentence(RGKV_CANCELLED));
}

struct commit_wait *wait_add(struct handle *h, struct call *c, call_then *then, bool in_flight, enum wait_kind kind)
{
    struct commit_wait *w = mem_zalloc(sizeof *w);
    *w = (struct commit_wait){
        .h = h, .call = c, .then = then, .in_flight = in_flight, .kind = kind, .cancel_before = c->cancel};
    if (!c->node)
        call_node(c, h->node);
    c->cancel = wait_cancel;
    c->waits = w;
    c->awaits_writes = true;
    DL_APPEND(*list_of(w), w);
    return w;
}

void wait_end_all(struct handle *h, bool in_flight, enum rgkv_err err, const char *why)
{
    struct commit_wait **list = in_flight ? &h->commit.waiting : &h->commit.queued;
    while (*list)
        wait_end(*list, err, why);
}

/* Ends the matching waits. A woken call may change the list, so the search restarts after each match. */
void wait_end_each(struct commit_wait **list, bool (*matches)(const struct commit_wait *w), enum rgkv_err err,
                   const char *why)
{
    for (struct commit_wait *w = *list; w;) {
        bool ends = matches(w);
        if (ends)
            wait_end(w, err, why);
        w = ends ? *list : w->next;
    }
}

bool wait_has_change(const struct commit_wait *w) { return w->kind == WAIT_CHANGE; }
bool wait_avoids_stall(const struct commit_wait *w)
{
    return w->kind == WAIT_BRIEF || w->call->changes || w->call->renames;
}

static bool owned(const struct commit_wait *list)
{
    while (list && list->kind != WAIT_OWN && list->kind != WAIT_CHANGE)
        list = list->next;
    return list != NULL;
}

bool waits_omit_writer(const struct handle *h) { return !owned(h->commit.waiting) && !owned(h->commit.queued); }
