/* The batches form a list from the oldest to the newest, and only the newest can be open.
 *
 * Several batches are in flight, so that the network and the disks of a group work at the same time. If one is refused,
 * those behind it come too early. The queue then sends only the oldest, until that is stored.
 *
 * A sync waits for all earlier changes (V6). So while files are synced, bulk writes to other files *yield*: they wait
 * for a second, short window before they enter the queue. */
#include "client/volume/queue.h"

#include <utlist.h>

#include "base/mutant.h"

#define IN_FLIGHT_MAX 128u /* Batches must go on leaving while a silent reader holds their replies for 2 s (P44). */
#define RECENT_MAX 16u
#define RETRY_US 100000u
/* The *weight* of a change estimates the time that the store needs for it, in bytes of data. The *window* bounds the
 * weight that is not stored. It follows the speed of the store, so that a steady writer's changes are safe in time. */
#define CHANGE_WEIGHT 2048u
#define WINDOW_MIN (512u << 10)
#define WINDOW_FIRST (2u << 20)
#define WINDOW_MAX (QUEUE_BYTES_MAX / 2)
/* Three whole writes keep the links busy. Smaller batches would only cost more syncs. */
#define SPLIT_WINDOW_MAX (5 * CHANGE_DATA_BYTES_MAX / 2)
#define LATE_US 60000u /* From the first change of a batch to its reply: the window shrinks. */
#define EARLY_US 40000u
#define BULK_BYTES (32u << 10) /* A smaller change may go beyond the window by SMALL_WEIGHT_MAX. */
#define SMALL_WEIGHT_MAX (512u << 10)
#define YIELD_US 250000u /* Bulk writes yield for so long after a sync. */
#define SHORT_WINDOW_MIN (256u << 10)
#define SHORT_LATE_US 4000u /* Beyond two round trips to an idle store: the short window shrinks. */
#define LEAD_BYTES_MAX (1u << 20)
static_assert(WINDOW_MAX + SMALL_WEIGHT_MAX + CHANGE_DATA_BYTES_MAX + CHANGE_WEIGHT <= QUEUE_BYTES_MAX,
              "it is bounded");
static_assert(BATCH_HEAD_BYTES + CHANGE_HEAD_BYTES_MAX <= CHANGE_WEIGHT, "the weight covers the bytes");
static_assert(BATCH_HEAD_BYTES + CHANGE_HEAD_BYTES_MAX + CHANGE_DATA_BYTES_MAX <= DATA_BYTES_MAX, "a change fits");

struct queued_batch {
    int64_t mark_ns; /* The wall clock of its CHANGE_MARK, which has no field for that; or 0. */
    struct queued_batch *prev, *next;
    struct buf data;
    uint64_t last_serial;
    uint64_t weight, charge_bytes;
    uint64_t bulk_bytes; /* The data of its bulk writes. */
    uint64_t begun_us, sent_us;
    uint64_t give_up_us; /* It has found no room on the disks, and is sent again until then. 0: it has not. */
    uint64_t request;    /* The id of the request in flight, or 0. */
    unsigned n_changes;
    uint32_t recent[RECENT_MAX]; /* The places of the last changes in `data`, by their index modulo the size. */
    bool open;                   /* It takes more changes. */
    bool checked;
    bool overtakes; /* An earlier batch was not yet stored when its request left. */
    bool unsure;    /* The outcome of an earlier request is not known. */
};

struct yield {
    uint64_t until_us;
    uint64_t synced_ino;
    uint64_t busiest_ino, lead_bytes; /* The file with most of the recent data, and its lead over all others. */
    uint64_t bulk_bytes;              /* The sum over the batches. */
    uint64_t window;                  /* The limit for that sum. */
    uint64_t round_trip_us;           /* The shortest time from a request to its reply. */
};

struct queue {
    uint64_t dir, token;
    struct queued_batch *batches;
    uint64_t last_number, stored_number; /* Of batches. */
    uint64_t newest, stored;             /* Serials. */
    uint64_t newest_deletion;            /* The serial of the last change that may free space. */
    uint64_t last_request;
    uint64_t bytes, weight, charge_bytes; /* Sums over the batches. */
    uint64_t window;
    struct yield yield;
    uint64_t room_bytes, disk_bytes; /* Of the newest reply. The batches have yet to be subtracted. */
    uint64_t outdated_number;        /* The replies up to this batch promise no room. */
    struct batch_numbers numbers;
    uint64_t unchecked_ino; /* `numbers.next` before the last change. */
    enum { CHECK_NONE, CHECK_RUNS, CHECK_ENDED } check;
    enum rgkv_err check_outcome, failure, trouble;
    uint64_t retry_us, stored_us;
    uint8_t key[KEY_NUMBER_BYTES];
};

/* ---- batches ---- */

static struct batch_head head_of(const struct queued_batch *b)
{
    struct batch_reader batch;
    bool valid = batch_open(buf_bytes(&b->data), &batch);
    ASSERT(valid);
    return batch.head;
}

static struct queued_batch *open_batch(const struct queue *q)
{
    return q->batches && q->batches->prev->open ? q->batches->prev : NULL;
}

static void close_batch(struct queue *q)
{
    if (q->batches)
        q->batches->prev->open = false;
}

static struct queued_batch *batch_add(struct queue *q, struct batch_head head, uint64_t now_us)
{
    struct queued_batch *b = mem_zalloc(sizeof *b);
    close_batch(q);
    head.token = q->token;
    head.number = ++q->last_number;
    batch_head_put(&b->data, &head);
    b->last_serial = q->newest;
    b->begun_us = now_us;
    b->checked = head.checked || head.withdraws;
    q->bytes += b->data.len;
    DL_APPEND(q->batches, b);
    return b;
}

static void remove_oldest(struct queue *q)
{
    struct queued_batch *b = q->batches;
    q->bytes -= b->data.len;
    q->weight -= b->weight;
    q->charge_bytes -= b->charge_bytes;
    q->yield.bulk_bytes -= b->bulk_bytes;
    DL_DELETE(q->batches, b);
    buf_release(&b->data);
    mem_free(b);
}

static void remove_all(struct queue *q)
{
    while (q->batches)
        remove_oldest(q);
}

struct queue *queue_new(uint64_t dir, uint64_t token)
{
    struct queue *q = mem_alloc(sizeof *q);
    *q = (struct queue){.dir = dir, .token = token, .window = WINDOW_FIRST};
    q->yield = (struct yield){.window = SHORT_WINDOW_MIN, .round_trip_us = LATE_US};
    batch_add(q, (struct batch_head){0}, 0);
    return q;
}

void queue_free(struct queue *q)
{
    if (q)
        remove_all(q);
    mem_free(q);
}

/* ---- merging ---- */

/* A write gives the file a new mtime, so an earlier explicit one is void. */
static void merge_attrs(struct change *into, const struct change *c)
{
    into->now_ns = c->now_ns;
    into->set = (c->kind == CHANGE_WRITE ? into->set & ~(uint32_t)KV_SET_MTIME : into->set) | c->set;
    into->mode = c->set & KV_SET_MODE ? c->mode : into->mode;
    into->uid = c->set & KV_SET_UID ? c->uid : into->uid;
    into->gid = c->set & KV_SET_GID ? c->gid : into->gid;
    into->atime_ns = c->set & KV_SET_ATIME ? c->atime_ns : into->atime_ns;
    into->mtime_ns = c->set & KV_SET_MTIME ? c->mtime_ns : into->mtime_ns;
}

/* `age` is 0 for the last change. */
static size_t place_of(const struct queued_batch *b, unsigned age)
{
    return b->recent[(b->n_changes - 1 - age) % RECENT_MAX];
}

static struct change change_at(const struct queued_batch *b, size_t place)
{
    struct reader r = reader_of(bytes_from(buf_bytes(&b->data), place));
    struct change c;
    bool valid = change_next(&r, &c);
    ASSERT(valid);
    return c;
}

/* The head keeps its size, and its names stay where they are. */
static void replace_head(struct queued_batch *b, size_t place, const struct change *c)
{
    uint8_t room[CHANGE_HEAD_BYTES_MAX];
    struct buf head = {.data = room, .cap = sizeof room};
    change_head_put(&head, c);
    memcpy(b->data.data + place, head.data, head.len);
}

/* Only the last change is extended, so the order stays. */
static bool extend_last(struct queued_batch *b, const struct change *c)
{
    struct change last = change_at(b, place_of(b, 0));
    bool writes = c->kind == CHANGE_WRITE;
    if (last.kind != c->kind || last.flags != c->flags || last.ino != c->ino ||
        (writes && last.offset + last.data.len != c->offset))
        return false;
    struct bytes data = writes ? c->data : BYTES_EMPTY;
    merge_attrs(&last, c);
    last.data.len += data.len;
    replace_head(b, place_of(b, 0), &last);
    buf_put(&b->data, data);
    return true;
}

/* The kernel holds each file while it removes it, and mostly lets go at once. */
static bool cancel_hold(struct queued_batch *b, uint64_t ino)
{
    for (unsigned age = 0; age < MIN(b->n_changes, RECENT_MAX); age++) {
        struct change earlier = change_at(b, place_of(b, age));
        if (earlier.ino != ino)
            continue;
        if (!(earlier.flags & CHANGE_HOLDS))
            return false;
        earlier.flags &= ~(uint32_t)CHANGE_HOLDS;
        replace_head(b, place_of(b, age), &earlier);
        return true;
    }
    return false;
}

static bool merge(struct queued_batch *b, const struct change *c)
{
    if (c->kind == CHANGE_RELEASE)
        return cancel_hold(b, c->ino);
    return b->n_changes && (c->kind == CHANGE_WRITE || c->kind == CHANGE_SETATTR) && extend_last(b, c);
}

/* ---- bulk writes yield to syncs ---- */

/* The majority vote of Boyer and Moore, with one vote for each byte. */
static void count_write(struct yield *y, uint64_t ino, uint64_t bytes)
{
    if (ino != y->busiest_ino && bytes <= y->lead_bytes) {
        y->lead_bytes -= bytes;
        return;
    }
    y->lead_bytes = MIN(ino == y->busiest_ino ? y->lead_bytes + bytes : bytes - y->lead_bytes, LEAD_BYTES_MAX);
    y->busiest_ino = ino;
}

/* Write-back never yields, since other calls may wait behind it (V10). */
static bool is_bulk(const struct yield *y, const struct queue_offer *o)
{
    const struct change *c = &o->change;
    return c->kind == CHANGE_WRITE && !o->writes_back &&
           (c->ino == y->busiest_ino || (c->data.len >= BULK_BYTES && c->ino != y->synced_ino));
}

/* A copy that syncs its own file gains nothing from a short window. */
void queue_note_sync(struct queue *q, uint64_t ino, uint64_t now_us)
{
    if (ino == q->yield.busiest_ino)
        return;
    q->yield.synced_ino = ino;
    q->yield.until_us = now_us + YIELD_US;
}

static uint64_t bulk_window(const struct queue *q, uint64_t now_us)
{
    return now_us < q->yield.until_us ? q->yield.window : UINT64_MAX;
}

/* ---- offers ---- */

static uint64_t disk_charge(const struct change *c, uint64_t charge_bytes)
{
    return change_needs_disk(c) ? CHANGE_WEIGHT + c->data.len + (c->flags & CHANGE_RESERVES ? charge_bytes : 0) : 0;
}

/* A change that fits into the promised disk room waits for its turn there. A check would drain the whole queue. */
static bool has_place(const struct queue *q, const struct change *c, uint64_t disk_bytes)
{
    return q->weight < q->window + (c->data.len < BULK_BYTES ? SMALL_WEIGHT_MAX : 0) &&
           (!disk_bytes || disk_bytes > q->disk_bytes || q->weight + disk_bytes <= q->disk_bytes);
}

static bool has_room(const struct queue *q, uint64_t charge_bytes, uint64_t disk_bytes)
{
    return (!charge_bytes || q->charge_bytes + charge_bytes <= q->room_bytes) && disk_bytes <= q->disk_bytes;
}

static bool fits(const struct queued_batch *b, const struct change *c)
{
    return b->data.len + CHANGE_HEAD_BYTES_MAX + c->data.len <= DATA_BYTES_MAX;
}

static struct queued_batch *batch_for(struct queue *q, const struct change *c, bool checked, uint64_t now_us)
{
    struct queued_batch *b = open_batch(q);
    if (MUTANT(batch_delayed) && b)
        b->begun_us = now_us;
    return b && !checked && fits(b, c) ? b : batch_add(q, (struct batch_head){.checked = checked}, now_us);
}

static bool may_free_space(const struct change *c)
{
    return c->kind == CHANGE_UNLINK || c->kind == CHANGE_RENAME || c->kind == CHANGE_RELEASE ||
           c->kind == CHANGE_TRUNCATE || (c->kind == CHANGE_ALLOCATE && c->flags & CHANGE_PUNCHES);
}

/* A batch holds up the commits of all neighbours, so its data takes the store only a few milliseconds. */
static uint64_t batch_bytes_wanted(const struct queue *q) { return MAX(q->window / 8, SHORT_WINDOW_MIN / 2); }

static void append(struct queue *q, struct queued_batch *b, const struct change *c, uint64_t charge_bytes)
{
    size_t before = b->data.len;
    uint64_t weight = c->data.len;
    if (!merge(b, c)) {
        b->recent[b->n_changes++ % RECENT_MAX] = (uint32_t)before;
        change_put(&b->data, c);
        weight += CHANGE_WEIGHT;
    }
    if (c->kind == CHANGE_MARK)
        b->mark_ns = c->now_ns;
    b->weight += weight;
    b->charge_bytes += charge_bytes;
    q->bytes += b->data.len - before;
    q->weight += weight;
    q->charge_bytes += charge_bytes;
    /* The store works on one half of the window while the other fills. */
    b->open = !b->checked && b->n_changes < BATCH_CHANGES_MAX && b->weight < q->window / 2;
    b->open &= b->data.len < batch_bytes_wanted(q);
}

static void add_bulk(struct queue *q, struct queued_batch *b, uint64_t bytes, uint64_t now_us)
{
    b->bulk_bytes += bytes;
    q->yield.bulk_bytes += bytes;
    b->open &= b->bulk_bytes < bulk_window(q, now_us) / 2;
}

/* A node passes a batch on only when all of it has arrived. So a window that holds only one batch would leave each
 * link idle most of the time. So a write of CHANGE_DATA_BYTES_MAX is split; the kernel already splits longer writes.
 * This function queues all parts but the last, which stays in `c` and gets the write's serial and charge. */
static void append_first_parts(struct queue *q, struct change *c, bool bulk, uint64_t now_us)
{
    uint64_t part_bytes = c->data.len;
    while (part_bytes / 2 >= batch_bytes_wanted(q))
        part_bytes /= 2;
    while (c->data.len > part_bytes) {
        struct change part = *c;
        part.data.len = part_bytes - c->offset % part_bytes;
        struct queued_batch *b = batch_for(q, &part, false, now_us);
        append(q, b, &part, 0);
        if (bulk)
            add_bulk(q, b, part.data.len, now_us);
        c->offset += part.data.len;
        c->data = bytes_from(c->data, part.data.len);
    }
}

struct queue_ticket queue_offer(struct queue *q, const struct queue_offer *o, uint64_t now_us)
{
    struct change c = o->change;
    ASSERT(change_valid(&c));
    if (q->failure || !q->stored_number || q->check != CHECK_NONE)
        return (struct queue_ticket){.verdict = QUEUE_WAIT};
    if (change_creates(&c))
        c.ino = batch_numbers_next(&q->numbers);
    uint64_t charge_bytes = change_charge(&c, o->file), disk_bytes = disk_charge(&c, charge_bytes);
    bool bulk = is_bulk(&q->yield, o);
    if (!has_place(q, &c, disk_bytes) || (bulk && q->yield.bulk_bytes >= bulk_window(q, now_us)) ||
        (change_creates(&c) && !c.ino)) {
        close_batch(q);
        return (struct queue_ticket){.verdict = QUEUE_WAIT};
    }
    q->unchecked_ino = q->numbers.next;
    if (change_creates(&c))
        q->numbers.next = c.ino + 1;
    bool checked =
        o->must_check || (!o->writes_back && !has_room(q, charge_bytes, disk_bytes) && !MUTANT(room_unchecked));
    if (c.kind == CHANGE_WRITE)
        count_write(&q->yield, c.ino, c.data.len);
    if (c.kind == CHANGE_WRITE && c.data.len == CHANGE_DATA_BYTES_MAX && !checked && q->window < SPLIT_WINDOW_MAX)
        append_first_parts(q, &c, bulk, now_us);
    struct queued_batch *b = batch_for(q, &c, checked, now_us);
    append(q, b, &c, charge_bytes);
    b->last_serial = ++q->newest;
    q->newest_deletion = may_free_space(&c) ? q->newest : q->newest_deletion;
    if (bulk)
        add_bulk(q, b, c.data.len, now_us);
    q->check = checked ? CHECK_RUNS : CHECK_NONE;
    return (struct queue_ticket){checked ? QUEUE_CHECKING : QUEUE_ADDED, q->newest, c.ino};
}

bool queue_checked(struct queue *q, enum rgkv_err *ret_err)
{
    if (q->check != CHECK_ENDED)
        return false;
    q->check = CHECK_NONE;
    *ret_err = q->check_outcome;
    return true;
}

void queue_forget_room(struct queue *q, uint64_t batch)
{
    q->outdated_number = MAX(q->outdated_number, batch);
    if (q->stored_number <= batch)
        q->room_bytes = 0;
}

void queue_set_disk_room(struct queue *q, uint64_t bytes) { q->disk_bytes = bytes; }

void queue_flush(struct queue *q, uint64_t serial)
{
    const struct queued_batch *b = open_batch(q);
    if (b && serial > (b == q->batches ? q->stored : b->prev->last_serial))
        close_batch(q);
}

uint64_t queue_newest(const struct queue *q) { return q->newest; }
uint64_t queue_newest_deletion(const struct queue *q) { return q->newest_deletion; }
uint64_t queue_stored(const struct queue *q) { return q->stored; }
uint64_t queue_stored_batch(const struct queue *q) { return q->stored_number; }
bool queue_is_ready(const struct queue *q) { return q->stored_number != 0; }
bool queue_is_idle(const struct queue *q) { return !q->batches && !q->failure; }
uint64_t queue_bytes(const struct queue *q) { return q->bytes; }
enum rgkv_err queue_failure(const struct queue *q) { return q->failure; }
enum rgkv_err queue_trouble(const struct queue *q) { return q->trouble; }

uint64_t queue_progress_us(const struct queue *q)
{
    return q->batches ? MAX(q->batches->begun_us, q->stored_us) : UINT64_MAX;
}

bool queue_is_overdrawn(const struct queue *q)
{
    return q->batches && !q->batches->checked && !q->trouble && q->charge_bytes > q->room_bytes;
}

/* ---- requests ---- */

/* The batch that leaves next, or NULL. A checked one waits until it is the oldest, so its outcome has a place in the
 * order even if the leader does not log it. */
static struct queued_batch *next_to_send(const struct queue *q)
{
    struct queued_batch *b = q->batches;
    for (unsigned n = 0; b && n < (q->trouble ? 1 : IN_FLIGHT_MAX); b = b->next, n++)
        if (!b->request)
            return b->checked && n ? NULL : b;
    return NULL;
}

static uint64_t due_us(const struct queue *q, const struct queued_batch *b)
{
    return b ? MAX(q->retry_us, b->open ? b->begun_us + QUEUE_DELAY_US : 0) : UINT64_MAX;
}

uint64_t queue_deadline_us(const struct queue *q) { return due_us(q, next_to_send(q)); }

bool queue_next(struct queue *q, uint64_t now_us, struct queue_request *ret_r)
{
    struct queued_batch *b = next_to_send(q);
    if (!b || due_us(q, b) > now_us)
        return false;
    b->open = false;
    b->overtakes = b != q->batches;
    b->request = ++q->last_request;
    b->sent_us = now_us;
    *ret_r = (struct queue_request){b->request,
                                    {.op = KV_VOLUME_BATCH,
                                     .large = true,
                                     .key = key_for_ino(q->dir, q->key),
                                     .data = buf_bytes(&b->data),
                                     .now_ns = b->mark_ns}};
    return true;
}

/* ---- replies ---- */

static void short_window_adapt(struct yield *y, const struct queued_batch *b, uint64_t now_us)
{
    uint64_t took_us = now_us - MIN(b->sent_us, now_us), step = b->bulk_bytes / 4;
    y->round_trip_us = MIN(y->round_trip_us, took_us);
    if (took_us > 2 * y->round_trip_us + SHORT_LATE_US)
        y->window = MAX(y->window - MIN(step, y->window), SHORT_WINDOW_MIN);
    else if (now_us < y->until_us && y->bulk_bytes >= y->window)
        y->window = MIN(y->window + step, WINDOW_MAX);
}

/* A stall of the store makes all batches in flight late. Each counts by its weight, so the window loses a quarter. */
static void window_adapt(struct queue *q, const struct queued_batch *b, uint64_t now_us)
{
    uint64_t took_us = now_us - MIN(b->begun_us, now_us);
    if (b->weight < q->window / 8) /* A light batch does not show the speed of the store. */
        return;
    if (took_us > LATE_US)
        q->window = MAX(q->window - MIN(b->weight, q->window) / 4, WINDOW_MIN);
    else if (took_us < EARLY_US && now_us >= q->yield.until_us)
        q->window = MIN(q->window + b->weight / 4, WINDOW_MAX);
}

/* A refused creation gives its number back, since the store hands out new numbers only for those that it saw used. */
static void end_check(struct queue *q, enum rgkv_err outcome)
{
    if (outcome)
        q->numbers.next = q->unchecked_ino;
    q->check = CHECK_ENDED;
    q->check_outcome = outcome;
}

/* The store executes batches in order, so it also has all earlier ones. Their replies are ignored when they come. */
static void finish(struct queue *q, const struct queued_batch *b, enum rgkv_err outcome)
{
    if (b->checked)
        end_check(q, outcome);
    q->stored = b->last_serial;
    q->trouble = RGKV_OK;
    q->retry_us = 0;
    while (q->batches != b)
        remove_oldest(q);
    remove_oldest(q);
}

static void executed(struct queue *q, const struct queued_batch *b, const struct kv_reply *reply, uint64_t now_us)
{
    struct batch_reply r = batch_reply_of(reply);
    q->stored_number = head_of(b).number;
    q->stored_us = now_us;
    q->room_bytes = q->stored_number > q->outdated_number ? r.room_bytes : 0;
    q->disk_bytes = r.disk_bytes;
    batch_numbers_add(&q->numbers, r.numbers_from);
    window_adapt(q, b, now_us);
    short_window_adapt(&q->yield, b, now_us);
    finish(q, b, head_of(b).withdraws && reply->err == RGKV_FULL ? q->check_outcome : reply->err);
}

/* The leader did not log this copy of a checked batch. If another copy may still come, its number must not go to other
 * changes. An empty batch then competes for it, and the reply tells which one has won. */
static void checked_was_refused(struct queue *q, const struct queued_batch *b, enum rgkv_err err)
{
    q->last_number--;
    if (!b->unsure) {
        finish(q, b, err);
        return;
    }
    q->check_outcome = err;
    remove_oldest(q);
    batch_add(q, (struct batch_head){.withdraws = true}, 0);
}

static void fail(struct queue *q, enum rgkv_err err)
{
    q->failure = err;
    if (q->check == CHECK_RUNS)
        end_check(q, RGKV_DISOWNED);
    remove_all(q);
}

static void send_again(struct queue *q, enum rgkv_err err, uint64_t now_us)
{
    q->trouble = err;
    q->retry_us = now_us + RETRY_US;
}

/* A batch that has followed a stored one is early only if the store has lost what it had confirmed. */
static void came_early(struct queue *q, const struct queued_batch *b)
{
    if (!b->overtakes)
        fail(q, RGKV_DISOWNED);
    else if (!q->trouble)
        q->trouble = RGKV_VERSION;
}

/* Later batches have yet to get their turn. */
static bool stays_without_room(const struct queue *q, struct queued_batch *b, uint64_t now_us)
{
    if (b == q->batches && !b->give_up_us)
        b->give_up_us = now_us + QUEUE_NO_SPACE_US;
    return b->give_up_us && now_us >= b->give_up_us;
}

static void refused(struct queue *q, struct queued_batch *b, enum rgkv_err err, uint64_t now_us)
{
    if (err == RGKV_NO_SPACE)
        q->disk_bytes = 0;
    if (err == RGKV_DISOWNED && b != q->batches && queue_is_overdrawn(q))
        q->retry_us = now_us + RETRY_US; /* An earlier batch has ended the token, and only its reply has the reason. */
    else if (err == RGKV_DISOWNED)
        fail(q, err);
    else if (err == RGKV_VERSION)
        came_early(q, b);
    else if (head_of(b).checked)
        checked_was_refused(q, b, err);
    else if (err == RGKV_DAMAGED || (err == RGKV_NO_SPACE && stays_without_room(q, b, now_us)))
        fail(q, err);
    else
        send_again(q, err, now_us);
}

void queue_replied(struct queue *q, uint64_t id, const struct client_effect *done, uint64_t now_us)
{
    struct queued_batch *b;
    DL_SEARCH_SCALAR(q->batches, b, request, id);
    if (!b)
        return;
    b->request = 0;
    if (!done->reply) {
        b->unsure = true;
        send_again(q, done->err, now_us);
    } else if (MUTANT(batch_dropped) && done->err == RGKV_NO_SPACE && !b->checked) {
        executed(q, b, done->reply, now_us);
    } else if (!batch_was_executed(done->reply)) {
        refused(q, b, done->err, now_us);
    } else if (done->err && !b->checked) {
        fail(q, done->err);
    } else {
        executed(q, b, done->reply, now_us);
    }
}

/* ---- upgrades in place ---- */

static void batch_archive(struct archive *a, struct queued_batch *b)
{
    archive_buf(a, 1, &b->data);
    ARCHIVE_NUMBER(a, 2, b->last_serial);
    ARCHIVE_NUMBER(a, 3, b->weight);
    ARCHIVE_NUMBER(a, 4, b->charge_bytes);
}

static void batch_load(struct archive *a, struct queue *q)
{
    struct queued_batch *b = mem_zalloc(sizeof *b);
    struct batch_reader batch = {0};
    batch_archive(a, b);
    archive_check(a, batch_open(buf_bytes(&b->data), &batch), "a batch has no head");
    b->checked = batch.head.checked || batch.head.withdraws;
    b->unsure = true;
    q->bytes += b->data.len;
    q->weight += b->weight;
    q->charge_bytes += b->charge_bytes;
    DL_APPEND(q->batches, b);
}

void queue_archive(struct archive *a, struct queue *q)
{
    ARCHIVE_NUMBER(a, 1, q->dir);
    ARCHIVE_NUMBER(a, 2, q->token);
    ARCHIVE_NUMBER(a, 3, q->last_number);
    ARCHIVE_NUMBER(a, 4, q->newest);
    ARCHIVE_NUMBER(a, 5, q->stored);
    ARCHIVE_NUMBER(a, 6, q->stored_number);
    ARCHIVE_NUMBER(a, 7, q->room_bytes);
    ARCHIVE_NUMBER(a, 8, q->disk_bytes);
    ARCHIVE_NUMBER(a, 9, q->numbers.next);
    ARCHIVE_NUMBER(a, 10, q->numbers.older_from);
    ARCHIVE_NUMBER(a, 11, q->numbers.newest_from);
    ARCHIVE_NUMBER(a, 12, q->check);
    ARCHIVE_NUMBER(a, 13, q->check_outcome);
    ARCHIVE_NUMBER(a, 14, q->failure);
    ARCHIVE_NUMBER(a, 15, q->last_request);
    ARCHIVE_NUMBER(a, 16, q->unchecked_ino);
    ARCHIVE_NUMBER(a, 18, q->outdated_number);
    archive_check(a, q->check <= CHECK_ENDED && q->check_outcome < RGKV_ERR_COUNT && q->failure < RGKV_ERR_COUNT,
                  "the state of the queue is unknown");
    if (archive_is_loading(a))
        remove_all(q);
    for (struct queued_batch *b = q->batches; b && !(MUTANT(batch_unsaved) && b->open); b = b->next)
        ARCHIVE_PART(a, 17, batch_archive, b);
    while (archive_has(a, 17))
        ARCHIVE_PART(a, 17, batch_load, q);
}
