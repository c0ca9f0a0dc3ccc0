/* An open directory, read in rounds: each name is given out once, in whatever order the parts answer, fail or are late.
 * The store is played here: requests are noted, and answered in the order that a test wants. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "fuse/shared/open/state.h"
#include "fuse/shared/ops/dirhandle.h"

#define PARTS 2

static struct request {
    struct call *call;
    call_done *done;
    uint32_t part, flags;
    char after[32];
} requests[16];
static unsigned n_requests;

void *call_begin(struct mount *m, fuse_req_t req, const char *op, size_t bytes)
{
    struct call *c = mem_zalloc(bytes);
    c->m = m;
    return c;
}

void call_node(struct call *c, struct inode *n) { c->node = inode_ref(n); }

void call_end(struct call *c)
{
    inode_unref(&c->m->inodes, c->node);
    mem_free(c);
}

void call_ask(struct call *c, const struct kv_request *q, call_done *done)
{
    struct request *sent = &requests[n_requests++];
    *sent = (struct request){.call = c, .done = done, .part = q->shard, .flags = q->flags};
    snprintf(sent->after, sizeof sent->after, "%.*s", (int)q->key2.len, q->key2.len ? (const char *)q->key2.data : "");
}

static struct ctrl_shard shards[PARTS] = {{.holder = 101}, {.holder = 101}};
static struct ctrl_view view = {.nshards = PARTS, .shards = shards};
static bool has_view; /* Without a view, each shard gets a request of its own. */
const struct client *net_client_engine(const struct net_client *c) { return NULL; }
const struct ctrl_view *client_view(const struct client *c) { return has_view ? &view : NULL; }

/* ---- the store's answers ---- */

static struct request take(uint32_t part)
{
    for (unsigned i = 0; i < n_requests; i++)
        if (requests[i].part == part) {
            struct request q = requests[i];
            requests[i] = requests[--n_requests];
            return q;
        }
    fail_msg("part %u was not asked", part);
    return (struct request){0};
}

/* `names` are separated by spaces. */
static void put_names(struct buf *page, const char *names)
{
    for (const char *at = names; *at; at += strspn(at, " ")) {
        struct bytes name = bytes_of(at, strcspn(at, " "));
        kv_dirent_append(page, &(struct kv_dirent){.name = name, .attr = {.type = KV_FILE, .ino = 5}});
        at += name.len;
    }
}

static void answer(uint32_t part, const char *after, const char *names, bool more)
{
    struct request q = take(part);
    struct buf page = {0};
    assert_string_equal(q.after, after);
    put_names(&page, names);
    struct kv_reply reply = {.data = buf_bytes(&page), .more = more};
    q.done(q.call, &(struct client_effect){.kind = CLIENT_DONE, .reply = &reply, .why = ""});
    buf_release(&page);
}

/* To a request for all shards: the names of each, or NULL for a shard that is left out. Those in the mask `more` have
 * others. */
static void answer_all(uint32_t sent, const char *first, const char *second, unsigned more)
{
    struct request q = take(sent);
    struct buf all = {0}, names = {0};
    assert_int_equal(q.flags, KV_ALL_SHARDS);
    for (uint32_t i = 0; i < PARTS; i++) {
        const char *text = i ? second : first;
        if (!text)
            continue;
        buf_clear(&names);
        put_names(&names, text);
        buf_put_le32(&all, i);
        buf_put_u8(&all, more >> i & 1);
        buf_put_le32(&all, (uint32_t)names.len);
        buf_put(&all, buf_bytes(&names));
    }
    struct kv_reply reply = {.data = buf_bytes(&all)};
    q.done(q.call, &(struct client_effect){.kind = CLIENT_DONE, .reply = &reply, .why = ""});
    buf_release(&all);
    buf_release(&names);
}

static void refuse(uint32_t part, enum rgkv_err err)
{
    struct request q = take(part);
    q.done(q.call, &(struct client_effect){.kind = CLIENT_DONE, .err = err, .why = "refused"});
}

/* ---- the reader ---- */

struct reader_rig {
    struct mount m;
    struct shared_mount shared;
    struct dirhandle *d;
    struct dir_call call;
    unsigned woken;
    enum rgkv_err err;
};
static struct reader_rig *woken_rig;

static void woken(struct call *c, enum rgkv_err err, const char *why)
{
    woken_rig->woken++;
    woken_rig->err = err;
}

static struct reader_rig *rig_new(void)
{
    struct reader_rig *r = woken_rig = mem_zalloc(sizeof *r);
    n_requests = 0;
    inodes_init(&r->m.inodes);
    dir_offsets_init(&r->m.dir_offsets, 0);
    r->m.nshards = PARTS;
    r->m.shared = &r->shared;
    r->d = dirhandle_new(&r->m, r->m.inodes.root);
    r->call.d = r->d;
    r->call.call.m = &r->m;
    return r;
}

static void rig_free(struct reader_rig *r)
{
    assert_int_equal(n_requests, 0);
    dirhandle_released(r->d);
    inodes_release(&r->m.inodes);
    dir_offsets_release(&r->m.dir_offsets);
    has_view = false;
    mem_free(r);
}

static void more(struct reader_rig *r)
{
    r->woken = 0;
    dirhandle_more(r->d, &r->call, woken);
    assert_int_equal(r->woken, 0);
}

static void assert_names(const struct reader_rig *r, const char *names, bool complete)
{
    struct buf listed = {0};
    for (unsigned i = r->d->next; i < r->d->n; i++)
        buf_printf(&listed, "%s%s", listed.len ? " " : "", dirhandle_name(r->d, i));
    buf_put_u8(&listed, 0);
    assert_true(r->woken == 1 && r->err == RGKV_OK);
    assert_string_equal((const char *)listed.data, names);
    assert_int_equal(r->d->complete, complete);
    buf_release(&listed);
}

static void reopen(struct reader_rig *r, struct inode *n)
{
    dirhandle_released(r->d);
    r->d = r->call.d = dirhandle_new(&r->m, n);
}

static struct reader_rig *rig_with_a_round(void)
{
    struct reader_rig *r = rig_new();
    more(r);
    answer(1, "", "b e", true);
    answer(0, "", "a c", true);
    assert_names(r, "a b c", false);
    return r;
}

static void second_round(struct reader_rig *r)
{
    more(r);
    answer(0, "c", "d", false);
    answer(1, "c", "e f", false);
    assert_names(r, "d e f", true);
}

static void the_root_is_listed_in_the_order_of_names(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    second_round(r);
    rig_free(r);
}

static void a_shard_gets_requests_until_all_of_its_names_are_listed(void **state)
{
    struct reader_rig *r = rig_new();
    more(r);
    answer(0, "", "a", true);
    answer(1, "", "b", false);
    assert_names(r, "a", false);
    more(r);
    answer(0, "a", "c", true);
    answer(1, "a", "b", false);
    assert_names(r, "b c", false);
    more(r);
    answer(0, "c", "", false);
    assert_names(r, "", true);
    rig_free(r);
}

static void a_round_that_was_interrupted_is_requested_again_from_where_it_began(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    uint32_t offset = dirhandle_offset(r->d, 2);
    more(r);
    answer(0, "c", "d", false);
    r->call.call.cancel(&r->call.call);
    assert_true(r->woken == 1 && r->err == RGKV_CANCELLED && !r->d->complete);
    answer(1, "c", "e f", false); /* late */
    assert_int_equal(r->d->n, 0);
    dirhandle_seek(r->d, offset);
    second_round(r);
    rig_free(r);
}

static void late_replies_of_an_interrupted_round_are_dropped(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    more(r);
    answer(0, "c", "d", false);
    r->call.call.cancel(&r->call.call);
    more(r);
    answer(1, "c", "e late", false);
    answer(0, "c", "d", false);
    assert_int_equal(r->woken, 0);
    answer(1, "c", "e f", false);
    assert_names(r, "d e f", true);
    rig_free(r);
}

static void a_round_that_failed_gives_no_name_and_is_requested_again(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    more(r);
    answer(0, "c", "d", false);
    refuse(1, RGKV_UNREACHABLE);
    assert_true(r->woken == 1 && r->err == RGKV_UNREACHABLE && !r->d->complete);
    assert_int_equal(r->d->n, 0);
    second_round(r);
    rig_free(r);
}

static void a_directory_that_was_replaced_elsewhere_is_not_listed_as_the_root(void **state)
{
    struct reader_rig *r = rig_new();
    reopen(r, inode_lookup(&r->m.inodes, r->m.inodes.root, "dir", 7, KV_DIR));
    inode_lookup(&r->m.inodes, r->m.inodes.root, "dir", 8, KV_DIR); /* another one has its name */
    dirhandle_more(r->d, &r->call, woken);
    assert_int_equal(n_requests, 0);
    assert_true(r->woken == 1 && r->err == RGKV_STALE);
    rig_free(r);
}

static void only_a_directory_with_a_number_is_known_to_be_removed(void **state)
{
    struct reader_rig *r = rig_new();
    reopen(r, inode_lookup(&r->m.inodes, r->m.inodes.root, "dir", 7, KV_DIR));
    more(r);
    refuse(0, RGKV_NOT_FOUND);
    assert_int_equal(r->err, RGKV_STALE);
    r->d->node->numbered = true;
    more(r);
    refuse(0, RGKV_NOT_FOUND);
    assert_int_equal(r->err, RGKV_NOT_FOUND);
    rig_free(r);
}

static void a_group_gets_one_request_for_all_of_its_shards(void **state)
{
    has_view = true;
    struct reader_rig *r = rig_new();
    more(r);
    assert_int_equal(n_requests, 1);
    answer_all(0, "a", "b", 2);
    assert_names(r, "a b", false);
    more(r);
    assert_int_equal(n_requests, 1);
    answer(1, "b", "c", false);
    assert_names(r, "c", true);
    rig_free(r);
}

static void a_shard_that_a_group_leaves_out_is_requested_by_itself(void **state)
{
    has_view = true;
    struct reader_rig *r = rig_new();
    more(r);
    answer_all(0, "a", NULL, 0);
    assert_int_equal(r->woken, 0);
    answer_all(1, NULL, "b", 0);
    assert_names(r, "a b", true);
    rig_free(r);
}

static void an_offset_of_an_earlier_round_continues_after_its_name(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    uint32_t offset = dirhandle_offset(r->d, 1);
    second_round(r);
    dirhandle_seek(r->d, offset);
    more(r);
    answer(0, "b", "c d", false);
    answer(1, "b", "e f", false);
    assert_names(r, "c d e f", true);
    rig_free(r);
}

static void an_offset_holds_in_a_new_stream_although_a_group_lists_from_the_beginning(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    uint32_t offset = dirhandle_offset(r->d, 2);
    has_view = true;
    reopen(r, r->m.inodes.root);
    dirhandle_seek(r->d, offset);
    more(r);
    assert_string_equal(requests[0].after, "c");
    answer_all(0, "d", "b", 2);
    answer(1, "c", "e f", false);
    assert_names(r, "d e f", true);
    rig_free(r);
}

static void a_stream_keeps_the_offsets_of_its_round_when_the_mount_forgets_them(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    uint32_t offset = dirhandle_offset(r->d, 0);
    dir_offsets_release(&r->m.dir_offsets);
    dirhandle_seek(r->d, offset);
    assert_names(r, "b c", false);
    rig_free(r);
}

static void an_offset_of_another_directory_lists_from_the_beginning(void **state)
{
    struct reader_rig *r = rig_with_a_round();
    uint32_t offset = dirhandle_offset(r->d, 1);
    reopen(r, inode_lookup(&r->m.inodes, r->m.inodes.root, "dir", 7, KV_DIR));
    dirhandle_seek(r->d, offset);
    more(r);
    answer(0, "", "a z", false);
    assert_names(r, "a z", true);
    rig_free(r);
}

/* ---- the table of offsets ---- */

static bool stands_for(const struct dir_offsets *t, uint64_t dir, uint32_t offset, const char *name)
{
    struct buf found = {0};
    bool same = dir_offsets_find(t, dir, offset, &found) && !bytes_cmp(buf_bytes(&found), bytes_str(name));
    buf_release(&found);
    return same;
}

static void offsets_wrap_within_31_bits_and_keep_their_names(void **state)
{
    static const char *const names[] = {"abc", "abcd", "ab", "ab", "b", "\xff\xfe", "\xff"};
    uint32_t offsets[ARRAY_LEN(names)];
    struct dir_offsets t;
    dir_offsets_init(&t, DIR_OFFSET_MAX - 4);
    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        offsets[i] = dir_offsets_add(&t, 7, names[i]);
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_in_range(offsets[i], DIR_OFFSET_START + 1, INT32_MAX);
        assert_true(stands_for(&t, 7, offsets[i], names[i]));
    }
    dir_offsets_release(&t);
}

static void a_million_similar_names_fit_and_then_the_oldest_are_forgotten(void **state)
{
    struct dir_offsets t;
    char name[32];
    dir_offsets_init(&t, 0);
    uint32_t first = dir_offsets_add(&t, 7, "first"), last = first;
    for (unsigned i = 0; i < 1000000; i++) {
        snprintf(name, sizeof name, "name-%07u", i);
        dir_offsets_add(&t, 7, name);
    }
    assert_true(stands_for(&t, 7, first, "first"));
    for (uint64_t dir = 8; dir < 200000; dir++)
        last = dir_offsets_add(&t, dir, "last");
    assert_false(stands_for(&t, 7, first, "first"));
    assert_true(stands_for(&t, 199999, last, "last"));
    assert_true(t.bytes < DIR_OFFSETS_BYTES_MAX + 4096);
    dir_offsets_release(&t);
}

/* Each listing has other names, and another directory is listed in between. */
static void a_name_keeps_its_offset_while_its_directory_changes(void **state)
{
    uint32_t offsets[2][1000] = {0};
    struct dir_offsets t;
    char name[32];
    dir_offsets_init(&t, DIR_OFFSET_MAX - 500);
    for (unsigned listing = 0; listing < 80; listing++) {
        unsigned dir = listing % 2, step = 1 + (listing + 9) * 7 % 13;
        for (unsigned i = listing % 3; i < 1000; i += step) {
            snprintf(name, sizeof name, "%03u%.*s", i / 3, (int)(i % 3), "\xff\xff");
            uint32_t offset = dir_offsets_add(&t, dir, name);
            assert_true(!offsets[dir][i] || offsets[dir][i] == offset);
            assert_true(stands_for(&t, dir, offset, name));
            offsets[dir][i] = offset;
        }
    }
    dir_offsets_release(&t);
}

static void a_directory_that_is_listed_often_outlasts_the_others(void **state)
{
    struct dir_offsets t;
    dir_offsets_init(&t, 0);
    uint32_t once = dir_offsets_add(&t, 6, "name"), often = dir_offsets_add(&t, 7, "name");
    for (uint64_t dir = 8; dir < 100000; dir++)
        dir_offsets_add(&t, dir % 1000 ? dir : 7, "name");
    assert_false(stands_for(&t, 6, once, "name"));
    assert_true(stands_for(&t, 7, often, "name"));
    dir_offsets_release(&t);
}

static void an_offset_is_replaced_long_before_its_number_comes_again(void **state)
{
    struct dir_offsets t;
    dir_offsets_init(&t, 0);
    uint32_t old = dir_offsets_add(&t, 7, "name");
    t.last += DIR_OFFSET_MAX / 2 + 1;
    assert_int_not_equal(dir_offsets_add(&t, 7, "name"), old);
    assert_true(stands_for(&t, 7, old, "name"));
    dir_offsets_release(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_root_is_listed_in_the_order_of_names),
        cmocka_unit_test(a_shard_gets_requests_until_all_of_its_names_are_listed),
        cmocka_unit_test(a_round_that_was_interrupted_is_requested_again_from_where_it_began),
        cmocka_unit_test(late_replies_of_an_interrupted_round_are_dropped),
        cmocka_unit_test(a_round_that_failed_gives_no_name_and_is_requested_again),
        cmocka_unit_test(a_directory_that_was_replaced_elsewhere_is_not_listed_as_the_root),
        cmocka_unit_test(only_a_directory_with_a_number_is_known_to_be_removed),
        cmocka_unit_test(a_group_gets_one_request_for_all_of_its_shards),
        cmocka_unit_test(a_shard_that_a_group_leaves_out_is_requested_by_itself),
        cmocka_unit_test(an_offset_of_an_earlier_round_continues_after_its_name),
        cmocka_unit_test(an_offset_holds_in_a_new_stream_although_a_group_lists_from_the_beginning),
        cmocka_unit_test(a_stream_keeps_the_offsets_of_its_round_when_the_mount_forgets_them),
        cmocka_unit_test(an_offset_of_another_directory_lists_from_the_beginning),
        cmocka_unit_test(offsets_wrap_within_31_bits_and_keep_their_names),
        cmocka_unit_test(a_million_similar_names_fit_and_then_the_oldest_are_forgotten),
        cmocka_unit_test(a_name_keeps_its_offset_while_its_directory_changes),
        cmocka_unit_test(a_directory_that_is_listed_often_outlasts_the_others),
        cmocka_unit_test(an_offset_is_replaced_long_before_its_number_comes_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
