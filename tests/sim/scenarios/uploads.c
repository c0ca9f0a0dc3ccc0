/* The unfinished upload of a client that has gone silent, while leaders die and its shard moves (P27). */
#include <limits.h>

#include "kv/usage/names.h"
#include "tests/sim/bed.h"

#define FIRST_GROUP 100u
#define SECOND_GROUP 101u
#define PIECE_BYTES 60000u
#define LIMIT "100000" /* One piece fits, and two do not. */
#define IDLE_MS 20000u /* The manual promises both times, so they are not taken from the product's headers. */
#define OLD_LIFETIME_MS 300000u

struct copy {
    unsigned caller;
    const char *key;
    struct kv_upload upload;
};

static enum rgkv_err request(struct sim *s, const struct copy *c, struct kv_request q)
{
    q.key = bytes_str(c->key);
    q.mode = 0644;
    return bed_request(s, c->caller, &q);
}

static struct copy copy_begin(struct sim *s, unsigned caller, const char *key)
{
    struct copy c = {caller, key};
    check(s, !request(s, &c, (struct kv_request){.op = KV_UPLOAD_OPEN}), "an upload is opened");
    c.upload.id = s->bed->request_attr.version;
    return c;
}

/* Submits the next piece. bed_request_end() gives its outcome. */
static void piece_begin(struct sim *s, struct copy *c)
{
    static const uint8_t data[PIECE_BYTES] = {1};
    const struct kv_request q = {.op = KV_UPLOAD_WRITE,
                                 .key = bytes_str(c->key),
                                 .upload.id = c->upload.id,
                                 .data = bytes_of(data, sizeof(data)),
                                 .n_ranges = 1,
                                 .ranges = &(struct kv_range){c->upload.length, sizeof(data)}};
    c->upload.pieces++;
    c->upload.length += sizeof(data);
    c->upload.hash += kv_piece_hash(&q);
    bed_request_begin(s, c->caller, &q);
}

static enum rgkv_err copy_commit(struct sim *s, const struct copy *c)
{
    return request(s, c, (struct kv_request){.op = KV_PUT, .flags = KV_UPLOADED, .upload = c->upload});
}

/* Makes a directory with a limit, and an upload in it that has one piece. */
static struct copy begin(struct sim *s)
{
    const struct copy dir = {.caller = 1, .key = "d"};
    struct kv_request limit = {.op = KV_XATTR_SET, .xattr_name = bytes_str(USAGE_MAX_XATTR), .data = bytes_str(LIMIT)};
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    settled(s);
    pass(s, 3000); /* The groups switch to the newest format. */
    check(s, !request(s, &dir, (struct kv_request){.op = KV_MKDIR}), "the directory is made");
    check(s, !request(s, &dir, limit), "it gets a limit");
    struct copy sleeper = copy_begin(s, 1, "d/sleeper");
    piece_begin(s, &sleeper);
    check(s, !bed_request_end(s), "the first piece fits");
    return sleeper;
}

/* Restarts the shard's leader, moves the shard, or does nothing. */
static void disturb(struct sim *s)
{
    uint32_t shard = kv_key_shard(bytes_str("d"), s->nshards);
    bool is_at_first = shards_at(s, FIRST_GROUP) >> shard & 1;
    unsigned leader = leader_machine(s, is_at_first ? FIRST_GROUP : SECOND_GROUP), choice = draw(s, 3);
    if (choice == 0 && leader != UINT_MAX) {
        machine_down(s, leader);
        pass(s, draw(s, 3000));
        machine_up(s, leader);
    } else if (choice == 1) {
        move(s, shard, is_at_first ? SECOND_GROUP : FIRST_GROUP);
        settled(s);
    }
}

static void upload_is_kept(struct sim *s)
{
    struct copy sleeper = begin(s);
    for (unsigned round = 0; round < 4; round++) {
        disturb(s);
        pass(s, OLD_LIFETIME_MS / 4 + 10000);
    }
    check(s, !copy_commit(s, &sleeper), "the sleeper finishes its file");
}

static void upload_is_evicted(struct sim *s)
{
    struct copy sleeper = begin(s);
    uint64_t silent_since_us = s->now_us;
    pass(s, draw(s, 2 * IDLE_MS));
    struct copy writer = copy_begin(s, 2, "d/writer");
    piece_begin(s, &writer);
    pass(s, draw(s, 2) * draw(s, IDLE_MS));
    disturb(s);
    check(s, !bed_request_end(s), "the other writer waits for the space, and gets it");
    check(s, s->now_us - silent_since_us >= IDLE_MS * 950ull, "the sleeper had its time"); /* Clocks may be 5 % fast. */
    check(s, !copy_commit(s, &writer), "the other writer finishes its file");
    check(s, copy_commit(s, &sleeper) == RGKV_STALE, "the sleeper learns that its upload is gone");
}

const struct scenario scenarios_uploads[] = {
    {"UP1", "a silent upload whose space nobody needs is kept", 9, -1, SCRIPT(upload_is_kept), .extra_s = 400},
    {"UP2", "a silent upload gives its space to a writer at the limit", 9, -1, SCRIPT(upload_is_evicted),
     .extra_s = 100},
    {0},
};
