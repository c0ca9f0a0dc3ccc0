#include "fuse/cli/keys/tree.h"

#include <pthread.h>
#include <time.h>

#include "loop/clock.h"

#define RENEWAL_S (SNAPSHOT_LEASE_US / 1000000u / 6)

/* A leased snapshot. A thread renews it, because the reader of our output may pause for any time. */
struct lease {
    struct store *store;
    uint32_t shard;
    uint64_t id;          /* 0: there is no snapshot. */
    pthread_mutex_t lock; /* For the store, and for `has_ended`. */
    pthread_cond_t ended;
    bool has_ended;
};

static int read_page(const struct tree_reader *r, uint32_t shard, const struct scan_request *request,
                     struct bytes *ret_page)
{
    struct buf data = {0};
    scan_request_put(&data, request);
    const int number =
        r->store->ask(r->store, &(struct scan_order){KV_SCAN, shard, r->key, buf_bytes(&data)}, ret_page);
    buf_release(&data);
    if (number == ESTALE && request->snapshot)
        return STORE_FAIL(r->store, EHOSTDOWN,
                          "the snapshot has ended, because the directory was moved, or the command was stopped or cut "
                          "off for %u s. Try again",
                          SNAPSHOT_LEASE_US / 1000000u);
    return number;
}

static struct scan_request first_request(const struct tree_reader *r, uint32_t names_max)
{
    return (struct scan_request){.has_values = r->has_values,
                                 .names_max = names_max,
                                 .bytes_max = DATA_BYTES_MAX,
                                 .prefix = r->prefix};
}

static int malformed(struct store *s) { return STORE_FAIL(s, EPROTO, "the reply of the cluster is malformed"); }

int tree_probe(const struct tree_reader *r, uint32_t shard, uint32_t names_max, struct scan_page *ret_page,
               struct scan_entry *ret_first)
{
    const struct scan_request request = first_request(r, names_max);
    struct bytes data;
    const int number = read_page(r, shard, &request, &data);
    if (number)
        return number;
    struct reader in = reader_of(data);
    *ret_page = scan_page_read(&in);
    if (!scan_entry_next(&in, ret_first))
        *ret_first = (struct scan_entry){0};
    return in.ok ? 0 : malformed(r->store);
}

/* ---- pages ---- */

/* The request for the next page. */
struct position {
    struct scan_request request; /* Its `after` may dangle: next_page() sets it from the buffer below. */
    struct buf after;
    bool has_more;
};

static void position_copy(struct position *to, const struct position *from)
{
    to->request = from->request;
    to->has_more = from->has_more;
    buf_set(&to->after, buf_bytes(&from->after));
}

/* Visits the entries of a page, and moves the position behind it. */
static int visit_page(struct tree_reader *r, struct bytes page, struct position *at)
{
    struct reader in = reader_of(page);
    const struct scan_page head = scan_page_read(&in);
    struct scan_entry e, last = {0};
    int number = 0;
    r->revision = head.revision;
    for (; !number && scan_entry_next(&in, &e); last = e) {
        r->skipped_len = 0;
        number = e.err == RGKV_NOT_FOUND ? 0 : r->visit(r, &e);
    }
    if (number || !in.ok)
        return number ?: malformed(r->store);
    at->has_more = head.has_more;
    buf_set(&at->after, r->skipped_len ? bytes_first(last.path, r->skipped_len) : last.path);
    if (r->skipped_len && at->after.len + 1 + KEY_COMPONENT_BYTES_MAX <= SCAN_PATH_BYTES_MAX) {
        buf_put_u8(&at->after, '/');
        memset(buf_grow(&at->after, KEY_COMPONENT_BYTES_MAX), 0xff, KEY_COMPONENT_BYTES_MAX); /* No name sorts after. */
    }
    scan_request_continue(&at->request, &last);
    return 0;
}

/* Reads and visits one page. `room` gets a copy of it, because a renewal of the lease would overwrite the reply. */
static int next_page(struct tree_reader *r, struct lease *l, struct position *at, struct buf *room)
{
    struct bytes data;
    at->request.after = buf_bytes(&at->after);
    pthread_mutex_lock(&l->lock);
    const int number = read_page(r, l->shard, &at->request, &data);
    buf_set(room, number ? BYTES_EMPTY : data);
    l->has_ended = number;
    pthread_mutex_unlock(&l->lock);
    return number ?: visit_page(r, buf_bytes(room), at);
}

static int read_pages(struct tree_reader *r, struct lease *l)
{
    struct position at = {first_request(r, SCAN_PAGE_NAMES_MAX), .has_more = true}, run_start = {0};
    struct buf room = {0};
    int number = 0;
    at.request.snapshot = l->id;
    while (!number && at.has_more) {
        position_copy(&run_start, &at);
        r->repeats_run = false;
        for (unsigned i = 0; !number && at.has_more && i < MAX(r->run_pages, 1); i++)
            number = next_page(r, l, &at, &room);
        if (!number && r->end_run)
            number = r->end_run(r, !at.has_more);
        if (r->repeats_run)
            position_copy(&at, &run_start);
    }
    buf_release(&room);
    buf_release(&at.after);
    buf_release(&run_start.after);
    return number;
}

/* ---- the snapshot ---- */

static int send_lease(const struct lease *l, enum snapshot_lease_action action)
{
    struct buf data = {0};
    struct bytes unused;
    snapshot_lease_put(&data, &(struct snapshot_lease){action, l->id});
    const int number =
        l->store->ask(l->store, &(struct scan_order){KV_SNAPSHOT_LEASE, l->shard, .data = buf_bytes(&data)}, &unused);
    buf_release(&data);
    return number;
}

/* Sends a lease request, and ignores its failure: the next page reports an expired snapshot, and a snapshot that is not
 * dropped expires by itself. */
static void send_quietly(const struct lease *l, enum snapshot_lease_action action)
{
    const struct buf why = l->store->why;
    l->store->why = (struct buf){0};
    send_lease(l, action);
    buf_release(&l->store->why);
    l->store->why = why;
}

static void *renew(void *arg)
{
    struct lease *l = arg;
    pthread_mutex_lock(&l->lock);
    while (!l->has_ended) {
        struct timespec until;
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += RENEWAL_S;
        if (pthread_cond_clockwait(&l->ended, &l->lock, CLOCK_MONOTONIC, &until) == ETIMEDOUT && !l->has_ended)
            send_quietly(l, SNAPSHOT_LEASE_RENEW);
    }
    pthread_mutex_unlock(&l->lock);
    return NULL;
}

static int read_under_lease(struct tree_reader *r, struct lease *l)
{
    pthread_t renewer;
    l->id = clock_random() | LEASED_SNAPSHOT_BIT;
    int number = send_lease(l, SNAPSHOT_LEASE_TAKE);
    if (number == ENOLCK)
        return STORE_FAIL(r->store, EHOSTDOWN,
                          "this credential has reached its limit of %u exports at once in this shard. Try again",
                          LEASED_SNAPSHOTS_MAX);
    if (number)
        return number;
    if ((number = pthread_create(&renewer, NULL, renew, l)))
        return STORE_FAIL(r->store, number, "no thread can be started: %s", strerror(number));
    number = read_pages(r, l);
    pthread_mutex_lock(&l->lock);
    l->has_ended = true;
    pthread_cond_signal(&l->ended);
    pthread_mutex_unlock(&l->lock);
    pthread_join(renewer, NULL);
    if (number != EHOSTDOWN)
        send_quietly(l, SNAPSHOT_LEASE_DROP);
    return number;
}

/* ---- shards ---- */

static int read_shard(struct tree_reader *r, uint32_t shard, bool takes_snapshot)
{
    struct lease l = {r->store, shard, .lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};
    return takes_snapshot && !r->store->is_stale ? read_under_lease(r, &l) : read_pages(r, &l);
}

/* Reads the key's shard, or every shard if the key is the root. A probe comes first. It finds the shard, and avoids
 * taking a snapshot of an empty shard or for a caller without rights. */
static int read_shards(struct tree_reader *r, bool takes_snapshot)
{
    struct tree_reader names = {r->store, r->key, r->prefix};
    struct scan_page page = {.nshards = 1};
    int number = 0;
    for (uint32_t shard = 0; !number && shard < page.nshards; shard++) {
        struct scan_entry first;
        number = tree_probe(&names, shard, 1, &page, &first);
        if (!number && first.attr.type && !first.path.len)
            return read_shard(r, page.shard, takes_snapshot);
        r->is_of_root = true;
        if (!number && page.has_more)
            number = read_shard(r, shard, takes_snapshot);
    }
    return number;
}

int tree_list(struct tree_reader *r) { return read_shards(r, false); }
int tree_read_snapshot(struct tree_reader *r) { return read_shards(r, true); }
