/* Input: a byte that selects the mount's root, then the reply to a KV_WATCH_POLL. A watch of each scope gets it.
 *
 * No watch may get a revision that is lower than its last. A record that was read must be stored and read again
 * unchanged, also after it was confined. */
#include "client/watch/watcher.h"
#include "kv/watch/protocol.h"
#include "tests/fuzz/fuzz.h"

#define INODES 4u
#define STARTED_AT 1u

/* The watcher needs only these of the engine. */
const struct ctrl_view *client_view(const struct client *c)
{
    static const struct ctrl_view view = {.nshards = 1, .format = FORMAT_NEWEST};
    return &view;
}
uint32_t client_key_shard(const struct client *c, struct bytes key) { return 0; }
uint64_t client_id(const struct client *c) { return 1; }

static void store_again(const struct watch_record *e)
{
    struct buf first = {0}, second = {0};
    struct watch_record again;
    watch_record_put(&first, e);
    struct reader r = reader_of(buf_bytes(&first));
    ASSERT(watch_record_next(&r, &again) && !r.rest.len);
    watch_record_put(&second, &again);
    ASSERT(bytes_eq(buf_bytes(&first), buf_bytes(&second)));
    buf_release(&first);
    buf_release(&second);
}

static void read_records(struct bytes page, uint64_t root)
{
    struct reader r = reader_of(page);
    struct watch_poll poll = {0};
    bool has_filter = watch_poll_parse(page, &poll);
    watch_page_read(&r, &(struct watch_page){0});
    for (struct watch_record e; watch_record_next(&r, &e);) {
        store_again(&e);
        if (watch_record_confine(&e, root) && (!has_filter || watch_filter_passes(poll.filter, &e)))
            store_again(&e);
    }
}

/* Returns the id of the last poll. */
static uint64_t take_effects(struct watcher *w)
{
    const struct client_effect started = {.reply = &(struct kv_reply){.attr.version = STARTED_AT}};
    uint64_t poll = 0, revision = STARTED_AT + 1;
    for (struct watcher_effect e; watcher_next(w, &e);) {
        if (e.kind == WATCHER_SUBMIT && e.request->op != KV_WATCH_POLL)
            watcher_replied(w, e.id, &started);
        else if (e.kind == WATCHER_SUBMIT)
            poll = e.id;
        if (e.kind == WATCHER_REPORT && e.report.event) {
            ASSERT(e.report.event->revision >= revision);
            revision = e.report.event->revision;
        }
    }
    return poll;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_of(bytes_of(data, size));
    uint64_t root = read_u8(&r) % INODES;
    struct watcher *w = watcher_new(NULL);
    for (enum watch_scope scope = WATCH_TREE; scope <= WATCH_NAME; scope++)
        for (uint64_t ino = 0; ino < INODES; ino++)
            watcher_start(w, &(struct watch_spec){scope, ino, .name = bytes_str("f"), .root = root});
    read_records(r.rest, root);
    watcher_replied(w, take_effects(w), &(struct client_effect){.reply = &(struct kv_reply){.data = r.rest}});
    take_effects(w);
    watcher_free(w);
    return 0;
}
