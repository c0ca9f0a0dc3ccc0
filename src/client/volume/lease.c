/* One request is in flight at a time, and `step` says which is next.
 *
 * A mount that waits only reads the owner's entry, so it adds next to nothing to the log. A silent reader can hold each
 * reply to a read for two seconds (P44), but not the reply to a take. So the mount polls with KV_VOLUME_TAKE while the
 * lease of a silent owner runs out. */
#include "client/volume/lease.h"

#include <stdio.h>

#include "base/quote.h"
#include "client/volume/new_directory.h"

#define POLL_US 100000u
#define EXPIRY_SLACK_US 500000u /* Clocks differ, and the leader has to log the silence. */
#define ATTEMPT_US 15000000u    /* A take waits for recalls, whose mounts may be dead. */
#define RENEWAL_TIMEOUT_US 2000000u
#define OPEN_VOLUME_HINT "-o private=false creates a volume that other users can enter"
static_assert(ATTEMPT_US > LEASE_EXPIRY_US, "the locks of a dead mount do not make a take fail");

enum step {
    STEP_CONTACT,
    STEP_LOOK,
    STEP_MKDIR,
    STEP_EVICT,
    STEP_TAKE,
    STEP_ASK_WHY,
    STEP_RENEW,
    STEP_RELEASE,
    STEP_IDLE,
};

struct call {
    uint64_t id; /* 0: none is in flight. */
    enum step step;
    uint64_t sent_us;
    uint64_t stored_batch; /* When it was sent. */
};

struct volume_lease {
    const struct client *engine;
    struct volume_lease_options options; /* Its bytes are in the next two. */
    struct buf name, host;
    struct buf txn; /* The data of the newest STEP_MKDIR. */

    enum volume_lease_state state;
    char why[512];
    struct volume_grant grant;
    uint64_t stored_batch;
    uint64_t trusted_until_us;
    uint64_t locked_out_until_us; /* The volume is lost if the key is still refused then. 0: it is accepted. */

    enum step step;
    uint64_t due_us; /* Of the step. */
    struct call call;
    uint64_t last_id;

    bool has_begun;
    uint64_t began_us;
    uint64_t answered_us;   /* The time of the store's newest reply. */
    uint64_t expiry_us;     /* The owner's lease has run out by then, if it stays silent. */
    uint64_t hold_until_us; /* No take before this time. */
    enum rgkv_err obstacle; /* The newest reason why the volume was not taken. */
    bool take_refused;      /* The newest take was OWNED. */
    bool may_own;           /* A take has no known outcome. */
    bool retries_release;
};

struct volume_lease *volume_lease_new(const struct client *engine, const struct volume_lease_options *o)
{
    struct volume_lease *l = mem_zalloc(sizeof(*l));
    l->engine = engine;
    l->options = *o;
    buf_set(&l->name, o->name);
    buf_set(&l->host, bytes_first(o->host, MIN(o->host.len, LOCK_HOST_BYTES_MAX)));
    l->options.name = buf_bytes(&l->name);
    l->options.host = buf_bytes(&l->host);
    return l;
}

void volume_lease_free(struct volume_lease *l)
{
    buf_release(&l->name);
    buf_release(&l->host);
    buf_release(&l->txn);
    mem_free(l);
}

enum volume_lease_state volume_lease_state(const struct volume_lease *l) { return l->state; }
const char *volume_lease_why(const struct volume_lease *l) { return l->why; }
enum rgkv_err volume_lease_obstacle(const struct volume_lease *l) { return l->obstacle; }
struct volume_grant volume_lease_grant(const struct volume_lease *l) { return l->grant; }

bool volume_lease_is_confirmed(const struct volume_lease *l, uint64_t now_us)
{
    return l->state == VOLUME_LEASE_OWNED && now_us < l->trusted_until_us;
}

uint64_t volume_lease_confirmed_us(const struct volume_lease *l)
{
    return l->trusted_until_us - MIN(l->trusted_until_us, LEASE_TRUST_US);
}

void volume_lease_note_stored(struct volume_lease *l, uint64_t batch) { l->stored_batch = MAX(l->stored_batch, batch); }

void volume_lease_hurry(struct volume_lease *l)
{
    if (l->step == STEP_RENEW)
        l->due_us = MIN(l->due_us, l->call.sent_us + POLL_US);
}

/* ---- changes of state ---- */

static void say(struct volume_lease *l, const char *sentence, struct bytes detail)
{
    struct buf text = {0};
    quote_text(&text, bytes_str(sentence));
    quote_text(&text, detail);
    snprintf(l->why, sizeof(l->why), "%.*s", (int)text.len, text.len ? (const char *)text.data : "");
    buf_release(&text);
}

static void say_failure(struct volume_lease *l, const char *sentence, const struct client_effect *done)
{
    say(l, sentence, bytes_str(done->why[0] ? done->why : rgkv_err_sentence(done->err)));
}

static void schedule(struct volume_lease *l, enum step step, uint64_t due_us)
{
    l->step = step;
    l->due_us = due_us;
}

/* The reply to a request in flight is ignored. */
static void enter(struct volume_lease *l, enum volume_lease_state state, enum step step)
{
    l->state = state;
    l->call.id = 0;
    schedule(l, step, 0);
}

void volume_lease_lose(struct volume_lease *l, const char *why)
{
    if (l->state != VOLUME_LEASE_OWNED && l->state != VOLUME_LEASE_RELEASING)
        return;
    say(l, why, BYTES_EMPTY);
    enter(l, VOLUME_LEASE_LOST, STEP_IDLE);
}

/* The token would keep the directory read-only for all other mounts. */
void volume_lease_abandon(struct volume_lease *l, const char *why)
{
    volume_lease_lose(l, why);
    if (l->state == VOLUME_LEASE_LOST)
        schedule(l, STEP_RELEASE, 0);
}

void volume_lease_release(struct volume_lease *l)
{
    uint64_t take_id = l->call.step == STEP_TAKE ? l->call.id : 0;
    bool may_own = l->state == VOLUME_LEASE_OWNED || l->may_own || take_id;
    if (l->state != VOLUME_LEASE_TAKING && l->state != VOLUME_LEASE_OWNED)
        return;
    l->why[0] = '\0';
    enter(l, may_own ? VOLUME_LEASE_RELEASING : VOLUME_LEASE_RELEASED, may_own ? STEP_RELEASE : STEP_IDLE);
    l->call.id = take_id; /* The release must not overtake it. */
}

void volume_lease_retry_release(struct volume_lease *l, bool retries) { l->retries_release = retries; }

/* Otherwise a late take would leave the directory read-only for all other mounts. */
static void give_up(struct volume_lease *l)
{
    enter(l, l->may_own ? VOLUME_LEASE_TAKING : VOLUME_LEASE_REFUSED, l->may_own ? STEP_RELEASE : STEP_IDLE);
}

static void try_again(struct volume_lease *l, enum step step, uint64_t wait_us, uint64_t now_us)
{
    if (now_us - l->began_us >= wait_us)
        give_up(l);
    else
        schedule(l, step, now_us + POLL_US);
}

/* ---- requests ---- */

static struct kv_request mkdir_request(struct volume_lease *l, int64_t now_ns)
{
    const struct volume_lease_options *o = &l->options;
    const struct volume_directory dir = {o->mode, o->uid, o->gid, o->creates_private};
    struct kv_request q = volume_directory_request(&dir, o->name, &l->txn);
    q.now_ns = now_ns;
    return q;
}

static struct kv_request request_of(struct volume_lease *l, int64_t now_ns)
{
    static const enum kv_op ops[] = {
        [STEP_CONTACT] = KV_STAT,     [STEP_LOOK] = KV_VOLUME_STAT,       [STEP_EVICT] = KV_VOLUME_END,
        [STEP_TAKE] = KV_VOLUME_TAKE, [STEP_RELEASE] = KV_VOLUME_RELEASE, [STEP_ASK_WHY] = KV_VOLUME_STAT};
    const struct volume_lease_options *o = &l->options;
    if (l->step == STEP_MKDIR)
        return mkdir_request(l, now_ns);
    if (l->step == STEP_RENEW)
        return (struct kv_request){.op = KV_VOLUME_RENEW, .shard = l->grant.shard, .version = l->grant.token};
    struct kv_request q = {.op = ops[l->step], .key = o->name, .now_ns = now_ns};
    if (l->step == STEP_TAKE)
        q.data = o->host;
    if (l->step == STEP_TAKE && o->for_rollback)
        q.op = KV_VOLUME_TAKE_ANY;
    if (l->step == STEP_ASK_WHY)
        q.data = VOLUME_WITH_MARKS;
    return q;
}

static uint64_t timeout_us(enum step step)
{
    return step == STEP_RENEW ? RENEWAL_TIMEOUT_US : step == STEP_RELEASE ? LEASE_EXPIRY_US : ATTEMPT_US;
}

uint64_t volume_lease_deadline_us(const struct volume_lease *l)
{
    return l->call.id || l->step == STEP_IDLE ? UINT64_MAX : l->due_us;
}

bool volume_lease_next(struct volume_lease *l, uint64_t now_us, int64_t now_ns, struct volume_lease_request *ret_r)
{
    if (now_us < volume_lease_deadline_us(l))
        return false;
    if (!l->has_begun)
        l->began_us = now_us;
    l->has_begun = true;
    l->call = (struct call){++l->last_id, l->step, now_us, l->stored_batch};
    *ret_r = (struct volume_lease_request){l->call.id, timeout_us(l->step), request_of(l, now_ns)};
    return true;
}

/* ---- replies while taking ---- */

static bool is_unanswered(enum rgkv_err err)
{
    return rgkv_err_errno(err) == ETIMEDOUT || rgkv_err_errno(err) == EHOSTDOWN || err == RGKV_CANCELLED;
}

static void failed(struct volume_lease *l, const char *sentence, const struct client_effect *done, uint64_t now_us)
{
    if (done->err == RGKV_NOT_DIR)
        say(l, "a file has that name", BYTES_EMPTY);
    else
        say_failure(l, sentence, done);
    l->obstacle = done->err;
    bool may_pass = is_unanswered(done->err) && !client_is_locked_out(l->engine);
    try_again(l, l->call.step == STEP_CONTACT ? STEP_CONTACT : STEP_LOOK, may_pass ? l->options.wait_us : 0, now_us);
}

static void directory_is_missing(struct volume_lease *l, uint64_t now_us)
{
    if (l->options.must_exist) {
        l->obstacle = RGKV_NOT_FOUND;
        say(l, "the cluster has no such directory", BYTES_EMPTY);
        give_up(l);
    } else {
        schedule(l, STEP_MKDIR, now_us);
    }
}

/* Proceeds to the take if the directory exists now, also if another mount has been quicker. */
static void created(struct volume_lease *l, const struct client_effect *done, uint64_t now_us)
{
    if (!done->err || done->err == RGKV_EXISTS || done->err == RGKV_OWNED) {
        schedule(l, STEP_TAKE, now_us);
        return;
    }
    failed(l, "its directory cannot be created: ", done, now_us);
    if (done->err == RGKV_NOT_PERMITTED && l->options.creates_private)
        (void)snprintf(l->why + strlen(l->why), sizeof l->why - strlen(l->why), "%s",
                       ". Nodes before 0.17.0 refuse a private volume to a key for one directory; " OPEN_VOLUME_HINT);
}

static void contacted(struct volume_lease *l, const struct client_effect *done, uint64_t now_us)
{
    if (done->err == RGKV_NOT_FOUND)
        directory_is_missing(l, now_us);
    else if (done->err)
        failed(l, "", done, now_us);
    else
        schedule(l, l->options.evict ? STEP_EVICT : STEP_TAKE, now_us);
}

static void looked(struct volume_lease *l, const struct client_effect *done, uint64_t now_us)
{
    struct reader r = reader_of(done->err ? BYTES_EMPTY : done->reply->data);
    struct volume_entry e = {0};
    if (done->err && done->err != RGKV_NOT_FOUND) {
        failed(l, "", done, now_us);
        return;
    }
    if (!volume_entry_next(&r, &e) || !e.token || e.client == client_id(l->engine)) {
        schedule(l, STEP_TAKE, now_us);
        return;
    }
    l->obstacle = RGKV_OWNED;
    say(l, "it is owned by a mount on ", e.host);
    if (now_us - l->answered_us >= LEASE_TRUST_US) /* The outage may have cut off the owner, too (V2). */
        l->hold_until_us = now_us + LEASE_TRUST_US;
    bool is_silent = e.silence_us >= LEASE_TRUST_US;
    l->expiry_us = is_silent ? now_us + LEASE_EXPIRY_US - MIN(e.silence_us, LEASE_EXPIRY_US) + EXPIRY_SLACK_US : 0;
    if (is_silent && !l->take_refused && now_us >= l->hold_until_us)
        schedule(l, STEP_TAKE, now_us);
    else
        try_again(l, STEP_LOOK, l->options.wait_us, now_us);
    l->take_refused = false;
}

/* The take was NOT_PERMITTED. A running rollback is waited for like any owner, but an interrupted one needs a person.
 * The mark may have gone since, or the store may not answer. */
static void asked_why(struct volume_lease *l, const struct client_effect *done, uint64_t now_us)
{
    struct reader r = reader_of(done->err ? BYTES_EMPTY : done->reply->data);
    struct volume_entry e;
    struct rollback_mark mark;
    struct buf sentence = {0};
    bool has_mark = volume_entry_next(&r, &e) && rollback_mark_parse(e.mark, &mark);
    if (has_mark)
        rollback_mark_explain(&sentence, l->options.name, &mark, volume_entry_is_in_use(&e));
    else
        buf_printf(&sentence, "it was being rolled back");
    say(l, "", buf_bytes(&sentence));
    buf_release(&sentence);
    try_again(l, STEP_TAKE, has_mark && !volume_entry_is_in_use(&e) ? 0 : l->options.wait_us, now_us);
    l->due_us += l->step == STEP_TAKE ? LEASE_RENEW_US : 0; /* Each take is an entry in the log. */
}

static void take_replied(struct volume_lease *l, const struct client_effect *done, uint64_t now_us)
{
    l->obstacle = done->err;
    l->take_refused = done->err == RGKV_OWNED;
    l->may_own = done->reply ? false : l->may_own || done->err == RGKV_UNKNOWN;
    if (!done->err) {
        l->grant = (struct volume_grant){done->shard, done->reply->attr.ino, done->reply->attr.version};
        l->why[0] = '\0';
        enter(l, VOLUME_LEASE_OWNED, STEP_RENEW);
    } else if (done->err == RGKV_OWNED && now_us < l->expiry_us) {
        try_again(l, STEP_TAKE, l->options.wait_us, now_us);
    } else if (done->err == RGKV_OWNED) {
        schedule(l, STEP_LOOK, now_us);
    } else if (done->err == RGKV_NOT_FOUND) {
        directory_is_missing(l, now_us);
    } else if (done->err == RGKV_CONFLICT) {
        say(l, "another mount holds a lock in it; .ctrl/locks names that mount", BYTES_EMPTY);
        try_again(l, STEP_TAKE, l->options.wait_us, now_us);
        l->due_us += l->step == STEP_TAKE ? LEASE_RENEW_US : 0; /* Each take recalls the claims again. */
    } else if (done->err == RGKV_CROSS_SHARD) {
        say(l, "a file in it has a hard link outside it; `find -links +1` lists the candidates", BYTES_EMPTY);
        give_up(l);
    } else if (done->err == RGKV_NOT_PERMITTED && done->reply) {
        schedule(l, STEP_ASK_WHY, now_us);
    } else {
        failed(l, "", done, now_us);
    }
}

/* ---- replies of an owner ---- */

static bool stays_locked_out(struct volume_lease *l, uint64_t now_us)
{
    if (!client_is_locked_out(l->engine))
        l->locked_out_until_us = 0;
    else if (!l->locked_out_until_us)
        l->locked_out_until_us = now_us + LEASE_EXPIRY_US;
    return l->locked_out_until_us && now_us >= l->locked_out_until_us;
}

/* The mounts of a machine share their clock. They renew at the same moments, so that the leader wakes once for all, and
 * one round of heartbeats confirms them. */
static uint64_t next_renewal_us(uint64_t sent_us) { return sent_us - sent_us % LEASE_RENEW_US + LEASE_RENEW_US; }

static void renewed(struct volume_lease *l, const struct client_effect *done, uint64_t now_us)
{
    schedule(l, STEP_RENEW, done->err ? l->call.sent_us + POLL_US : next_renewal_us(l->call.sent_us));
    if (done->err == RGKV_DISOWNED)
        volume_lease_lose(l, "another mount or an operator has taken it, or the store was set back");
    else if (stays_locked_out(l, now_us))
        volume_lease_lose(l, "the cluster refuses the key of this mount");
    else if (!done->err && done->reply->attr.size < l->call.stored_batch)
        volume_lease_abandon(l, "the store was set back, and lacks changes that it had confirmed");
    else if (!done->err)
        l->trusted_until_us = l->call.sent_us + LEASE_TRUST_US;
}

static bool must_retry_release(const struct volume_lease *l)
{
    if (l->state == VOLUME_LEASE_LOST) /* Its disks may be full to the last byte. */
        return true;
    return l->state == VOLUME_LEASE_RELEASING && l->retries_release && !client_is_locked_out(l->engine);
}

static void released(struct volume_lease *l, const struct client_effect *done, uint64_t now_us)
{
    if (is_unanswered(done->err) && must_retry_release(l)) {
        schedule(l, STEP_RELEASE, now_us + LEASE_RENEW_US);
        return;
    }
    if (l->state != VOLUME_LEASE_RELEASING) {
        enter(l, l->state == VOLUME_LEASE_TAKING ? VOLUME_LEASE_REFUSED : l->state, STEP_IDLE);
        return;
    }
    if (done->err && done->err != RGKV_NOT_FOUND)
        say_failure(l, "the release is not confirmed: ", done);
    enter(l, VOLUME_LEASE_RELEASED, STEP_IDLE);
}

void volume_lease_replied(struct volume_lease *l, uint64_t id, const struct client_effect *done, uint64_t now_us)
{
    if (id != l->call.id)
        return;
    l->call.id = 0;
    switch (l->call.step) {
    case STEP_CONTACT:
        contacted(l, done, now_us);
        break;
    case STEP_LOOK:
        looked(l, done, now_us);
        break;
    case STEP_MKDIR:
        created(l, done, now_us);
        break;
    case STEP_EVICT: /* The take finds out about any failure. */
        schedule(l, STEP_TAKE, now_us);
        break;
    case STEP_TAKE:
        if (l->state == VOLUME_LEASE_TAKING)
            take_replied(l, done, now_us);
        break;
    case STEP_ASK_WHY:
        asked_why(l, done, now_us);
        break;
    case STEP_RENEW:
        renewed(l, done, now_us);
        break;
    case STEP_RELEASE:
        released(l, done, now_us);
        break;
    case STEP_IDLE:
        break;
    }
    if (done->reply)
        l->answered_us = now_us;
}

/* ---- upgrades in place ---- */

void volume_lease_archive(struct archive *a, struct volume_lease *l)
{
    ARCHIVE_NUMBER(a, 1, l->state);
    archive_text(a, 2, l->why, sizeof(l->why));
    ARCHIVE_NUMBER(a, 3, l->grant.shard);
    ARCHIVE_NUMBER(a, 4, l->grant.dir);
    ARCHIVE_NUMBER(a, 5, l->grant.token);
    ARCHIVE_NUMBER(a, 6, l->stored_batch);
    ARCHIVE_NUMBER(a, 7, l->trusted_until_us);
    bool owns = l->state == VOLUME_LEASE_OWNED;
    archive_check(a, owns || l->state == VOLUME_LEASE_LOST, "the volume is being taken or released");
    if (archive_is_loading(a))
        enter(l, owns ? VOLUME_LEASE_OWNED : VOLUME_LEASE_LOST, owns ? STEP_RENEW : STEP_IDLE);
}
