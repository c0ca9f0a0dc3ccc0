#include "http/volumes.h"

#include "client/volume_list/volume_list.h"
#include "loop/clock.h"

#define PAUSE_US_MIN 1000000u
#define PAUSE_FACTOR 10u   /* Of the time for which the groups have worked on the last list. */
#define STALE_US 10000000u /* A list is served for so long after the next one was due. */

struct volumes {
    struct net_client *client;
    struct volume_list list; /* The next one. */
    uint64_t ticket;         /* 0: no request is in flight. */
    uint64_t sent_us, worked_us;
    struct blob *body;
    uint64_t due_us; /* Of the next list. */
    bool closing;
};

static const struct ctrl_view *view_of(const struct volumes *v) { return client_view(net_client_engine(v->client)); }

static json_t *document_of(const struct volume_list *l, bool complete)
{
    size_t n, unowned = 0;
    struct volume_entry *all = volume_list_sorted(l, &n);
    json_t *rows = json_array(), *document = json_object();
    for (size_t i = 0; i < n; i++)
        if (all[i].token || all[i].mark.len || ++unowned <= VOLUMES_UNOWNED_MAX)
            json_add(rows, volume_entry_json_detailed(&all[i]));
    json_put(document, "complete", json_boolean(complete));
    json_put(document, "omitted", json_count(n - json_array_size(rows)));
    json_put(document, "volumes", rows);
    mem_free(all);
    return document;
}

static void publish(struct volumes *v, bool complete)
{
    struct buf text = {0};
    json_print(document_of(&v->list, complete), &text);
    blob_unref(v->body);
    v->body = blob_new(buf_bytes(&text));
    v->due_us = clock_now_us() + MAX(v->worked_us * PAUSE_FACTOR, PAUSE_US_MIN);
    buf_release(&text);
    volume_list_release(&v->list);
}

static void request_page(struct volumes *v);

static void page_replied(void *arg, const struct client_effect *e)
{
    struct volumes *v = arg;
    v->ticket = 0;
    if (v->closing) {
        mem_free(v);
        return;
    }
    if (e->err)
        volume_list_skip_group(&v->list, view_of(v));
    else
        v->worked_us += clock_now_us() - v->sent_us;
    if (e->err || volume_list_reply(&v->list, e->reply->data))
        request_page(v);
    else
        publish(v, false);
}

static void request_page(struct volumes *v)
{
    struct kv_request q;
    v->sent_us = clock_now_us();
    if (volume_list_request(&v->list, &q))
        v->ticket = net_client_submit(v->client, &(struct client_request){.kind = CLIENT_KV, .kv = &q},
                                      VOLUME_LIST_GROUP_US, page_replied, v);
    else
        publish(v, !v->list.n_silent);
}

/* Begins the listing, which needs the number of shards from the view. */
static void view_replied(void *arg, const struct client_effect *e)
{
    struct volumes *v = arg;
    v->ticket = 0;
    if (v->closing) {
        mem_free(v);
    } else if (!view_of(v)) {
        publish(v, false);
    } else {
        volume_list_init(&v->list, view_of(v)->nshards);
        request_page(v);
    }
}

struct volumes *volumes_new(struct net_client *client)
{
    struct volumes *v = mem_zalloc(sizeof *v);
    v->client = client;
    return v;
}

struct blob *volumes_document(struct volumes *v)
{
    uint64_t now_us = clock_now_us();
    if (!v->ticket && now_us >= v->due_us) {
        v->worked_us = 0;
        v->ticket = net_client_submit(v->client, &(struct client_request){.kind = CLIENT_VIEW}, VOLUME_LIST_GROUP_US,
                                      view_replied, v);
    }
    return now_us < v->due_us + STALE_US ? v->body : NULL;
}

/* Closing the client completes a request in flight, whose callback frees the rest. */
void volumes_free(struct volumes *v)
{
    volume_list_release(&v->list);
    blob_unref(v->body);
    v->closing = true;
    if (!v->ticket)
        mem_free(v);
}
