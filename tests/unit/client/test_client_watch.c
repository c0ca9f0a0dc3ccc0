/* A watcher on a real state machine. The test holds each poll while its shard is quiet, as a leader does. */
#include "tests/unit/client_fake.h"
#include "tests/unit/kv_help.h"

#include "client/watch/watcher.h"
#include "kv/txn/txn.h"
#include "kv/watch/poll.h"
#include "kv/watch/protocol.h"

enum { WATCHES = 1100, TEXT_MAX = 16384 };
#define HOUR (3600 * SECOND)

struct poll_in_flight {
    uint64_t id, after; /* id 0: the shard has none. */
    struct buf data;
};

struct seen {
    uint64_t id, revision; /* Of the start, and then of the last event. */
    unsigned n_events;
    struct buf lines;
};

struct world {
    struct rig *rig;
    struct fake *engine;
    struct watcher *watcher;
    uint64_t within;
    struct poll_in_flight polls[FAKE_SHARDS];
    unsigned n_polls, n_watches;
    size_t page_bytes;
    bool replies_promptly;
    unsigned unknown_starts; /* The next so many starts are applied, and end with UNKNOWN. */
    struct seen watches[WATCHES];
};

static int setup(void **state)
{
    struct world *w = *state = mem_zalloc(sizeof *w);
    w->rig = rig_new(FAKE_SHARDS);
    w->engine = fake_connected();
    w->watcher = watcher_new(w->engine->c);
    const char *const dirs[] = {"d", "d/in", "d/in/sub", "d/out"};
    for (size_t i = 0; i < ARRAY_LEN(dirs); i++)
        assert_int_equal(on(w->rig, KV_MKDIR, dirs[i]), RGKV_OK);
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    watcher_free(w->watcher);
    fake_free(w->engine);
    rig_free(w->rig);
    for (unsigned i = 0; i < FAKE_SHARDS; i++)
        buf_release(&w->polls[i].data);
    for (unsigned i = 0; i < w->n_watches; i++)
        buf_release(&w->watches[i].lines);
    mem_free(w);
    return 0;
}

/* ---- the watcher's effects ---- */

static void print_place(struct buf *out, const struct watch_place *p)
{
    buf_printf(out, " %s%.*s", p->watched ? "" : "~", (int)p->path.len, p->path.len ? (const char *)p->path.data : "");
    for (unsigned i = 0; i < p->n_guards; i++)
        buf_printf(out, " [%s%o]", p->guards[i].watched ? "" : "~", p->guards[i].mode);
}

static void print_event(struct buf *out, const struct watch_event *e)
{
    static const char *const ops[] = {"",     "create", "write",    "attr", "remove", "mkdir", "rmdir",
                                      "link", "rename", "exchange", "in",   "out",    "close"};
    buf_printf(out, "%s%s%s", e->own ? "own " : "", e->unclosed ? "unclosed " : "", ops[e->op]);
    print_place(out, &e->at);
    if (e->to.path.len)
        print_place(out, &e->to);
    buf_printf(out, "%s;", e->other.gone ? " replaces" : "");
}

static void note(struct world *w, const struct watch_report *r)
{
    static const char *const ends[] = {"", "FAILED", "NOT_RESUMABLE", "LOST", "GONE", "MOVED"};
    struct seen *s = w->watches;
    while (s->id != r->id)
        s++;
    if (r->kind == WATCH_ENDED)
        buf_printf(&s->lines, "%s;", ends[r->end]);
    else
        s->revision = r->event ? r->event->revision : r->revision;
    if (r->event && s->lines.len < TEXT_MAX)
        print_event(&s->lines, r->event);
    s->n_events += r->kind == WATCH_EVENT;
}

static void submit(struct world *w, const struct watcher_effect *e)
{
    struct kv_request q = *e->request;
    q.within = w->within;
    if (q.op != KV_WATCH_POLL) {
        enum rgkv_err err = q.op == KV_WATCH ? rig_do(w->rig, q) : rig_read(w->rig, q);
        const struct kv_reply *reply = q.op == KV_WATCH ? &w->rig->last.reply : &w->rig->reply;
        uint32_t shard = q.key.len ? kv_key_shard(q.key, FAKE_SHARDS) : q.shard;
        if (q.op == KV_WATCH && w->unknown_starts) {
            w->unknown_starts--;
            err = RGKV_UNKNOWN;
        }
        watcher_replied(w->watcher, e->id,
                        &(struct client_effect){.err = err, .why = "", .reply = reply, .shard = shard});
        return;
    }
    struct poll_in_flight *p = &w->polls[q.shard];
    assert_int_equal(p->id, 0);
    p->id = e->id;
    p->after = le_read(q.data.data, sizeof p->after);
    buf_clear(&p->data);
    buf_put(&p->data, q.data);
    w->n_polls++;
}

static void take_effects(struct world *w)
{
    for (struct watcher_effect e; watcher_next(w->watcher, &e);) {
        if (e.kind == WATCHER_SUBMIT)
            submit(w, &e);
        if (e.kind == WATCHER_REPORT)
            note(w, &e.report);
        for (unsigned i = 0; e.kind == WATCHER_CANCEL && i < FAKE_SHARDS; i++)
            w->polls[i].id = w->polls[i].id == e.id ? 0 : w->polls[i].id;
    }
}

static void reply_with(struct world *w, uint32_t shard, struct bytes page)
{
    uint64_t id = w->polls[shard].id;
    w->polls[shard].id = 0;
    w->page_bytes += page.len;
    watcher_replied(w->watcher, id, &(struct client_effect){.reply = &(struct kv_reply){.data = page}});
    take_effects(w);
}

static void reply_to_poll(struct world *w, uint32_t shard)
{
    struct kv_request q = {.op = KV_WATCH_POLL,
                           .shard = shard,
                           .client = client_id(w->engine->c),
                           .within = w->within,
                           .data = buf_bytes(&w->polls[shard].data)};
    assert_int_equal(rig_read(w->rig, q), RGKV_OK);
    struct reader r = reader_of(w->rig->reply.data);
    struct watch_page page;
    watch_page_read(&r, &page);
    page.prompt = w->replies_promptly;
    watch_page_write(w->rig->out.data, &page);
    reply_with(w, shard, w->rig->reply.data);
}

static void run(struct world *w)
{
    take_effects(w);
    for (uint32_t shard = 0; shard < FAKE_SHARDS; shard++)
        while (w->polls[shard].id && !kv_watch_is_quiet(w->rig->kv, shard, w->polls[shard].after))
            reply_to_poll(w, shard);
}

/* ---- words for the tests ---- */

static uint64_t ino_of(struct world *w, const char *path)
{
    if (!*path)
        return 0;
    assert_int_equal(stat_of(w->rig, path), RGKV_OK);
    return w->rig->reply.attr.ino;
}

static struct seen *start(struct world *w, struct watch_spec spec)
{
    struct seen *s = &w->watches[w->n_watches++];
    s->id = watcher_start(w->watcher, &spec);
    take_effects(w);
    return s;
}

static struct seen *watch(struct world *w, enum watch_scope scope, const char *path)
{
    return start(w, (struct watch_spec){.scope = scope, .ino = ino_of(w, path), .key = bytes_str(path)});
}

static struct seen *resume(struct world *w, const char *path, uint64_t after)
{
    return start(w, (struct watch_spec){.scope = WATCH_TREE, .ino = ino_of(w, path), .resumes = true, .after = after});
}

static void expect(struct world *w, struct seen *s, const char *lines)
{
    run(w);
    assert_string_equal(buf_string(&s->lines), lines);
    buf_clear(&s->lines);
}

static void does(struct world *w, enum kv_op op, const char *key, const char *key2)
{
    assert_int_equal(rename_to(w->rig, op, key, key2, 0), RGKV_OK);
}

static void set_mode(struct world *w, const char *key, uint32_t mode)
{
    struct kv_request q = {.op = KV_SETATTR, .key = bytes_str(key), .set = KV_SET_MODE, .mode = mode};
    assert_int_equal(rig_do(w->rig, q), RGKV_OK);
}

static void write_by_number(struct world *w, uint64_t ino)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct kv_request q = {.op = KV_PUT, .key = key_for_ino(ino, room), .flags = KV_IF_INO, .ino = ino};
    assert_int_equal(rig_do(w->rig, q), RGKV_OK);
}

static uint64_t history_rows(struct world *w)
{
    const char prefix[] = {0, (char)kv_key_shard(bytes_str("d"), FAKE_SHARDS), 'W'};
    return rows_of_table(w->rig, prefix, sizeof prefix);
}

/* ---- events ---- */

static void each_kind_of_change_has_its_event_and_a_refusal_has_none(void **state)
{
    struct world *w = *state;
    struct seen *s = watch(w, WATCH_TREE, "d/in");
    does(w, KV_PUT, "d/in/f", "");
    assert_int_equal(append(w->rig, "d/in/f", bytes_str("x")), RGKV_OK);
    assert_int_equal(truncate_to(w->rig, "d/in/f", 0), RGKV_OK);
    set_mode(w, "d/in/f", 0600);
    does(w, KV_XATTR_SET, "d/in/f", "user.a");
    expect(w, s, "create d/in/f;write d/in/f;write d/in/f;attr d/in/f;attr d/in/f;");
    assert_int_equal(s->revision, version_of(w->rig, "d/in/f"));
    assert_int_equal(rig_do(w->rig,
                            (struct kv_request){.op = KV_SYMLINK, .key = bytes_str("d/in/l"), .data = bytes_str("f")}),
                     RGKV_OK);
    does(w, KV_EXCHANGE, "d/in/f", "d/in/l");
    does(w, KV_RENAME, "d/in/f", "d/in/l");
    does(w, KV_RENAME, "d/in/l", "d/in/l");
    assert_int_equal(on(w->rig, KV_MKDIR, "d/in/l"), RGKV_EXISTS);
    does(w, KV_DELETE, "d/in/l", "");
    does(w, KV_MKDIR, "d/in/sub/e", "");
    does(w, KV_RMDIR, "d/in/sub/e", "");
    does(w, KV_PUT, "d/out/f", "");
    does(w, KV_RENAME, "d/out/f", "d/in/g");
    expect(w, s,
           "create d/in/l;exchange d/in/f d/in/l;rename d/in/f d/in/l replaces;remove d/in/l;mkdir d/in/sub/e;"
           "rmdir d/in/sub/e;rename ~d/out/f d/in/g;");
}

static void a_write_by_number_has_each_current_path_of_its_file(void **state)
{
    struct world *w = *state;
    does(w, KV_PUT, "d/in/sub/f", "");
    uint64_t ino = ino_of(w, "d/in/sub/f");
    struct seen *s = watch(w, WATCH_TREE, "d"), *out = watch(w, WATCH_TREE, "d/out");
    does(w, KV_RENAME, "d/in", "d/new");
    write_by_number(w, ino);
    does(w, KV_HARD_LINK, "d/new/sub/f", "d/out/g");
    write_by_number(w, ino);
    expect(w, s, "rename d/in d/new;write d/new/sub/f;link d/out/g;write d/new/sub/f;write d/out/g;");
    expect(w, out, "link d/out/g;write d/out/g;");
}

static void each_scope_covers_its_own_and_ends_with_its_inode(void **state)
{
    struct world *w = *state;
    does(w, KV_PUT, "d/in/f", "");
    struct seen *children = watch(w, WATCH_CHILDREN, "d/in"), *file = watch(w, WATCH_FILE, "d/in/f");
    struct seen *name = start(w, (struct watch_spec){WATCH_NAME, ino_of(w, "d/in"), .name = bytes_str("f")});
    struct seen *sub = watch(w, WATCH_TREE, "d/in/sub");
    does(w, KV_PUT, "d/in/sub/f", "");
    does(w, KV_RENAME, "d/in/f", "d/in/g");
    does(w, KV_RENAME, "d/in/sub/f", "d/in/g");
    does(w, KV_PUT, "d/in/f", "");
    does(w, KV_RMDIR, "d/in/sub", "");
    expect(w, children, "rename d/in/f d/in/g;rename ~d/in/sub/f d/in/g replaces;create d/in/f;rmdir d/in/sub;");
    expect(w, file, "rename d/in/f d/in/g;rename d/in/sub/f d/in/g replaces;GONE;");
    expect(w, name, "rename d/in/f ~d/in/g;create d/in/f;");
    expect(w, sub, "create d/in/sub/f;rename d/in/sub/f ~d/in/g replaces;rmdir d/in/sub;GONE;");
    expect(w, start(w, (struct watch_spec){WATCH_TREE, ino_of(w, "d/in/f")}), "FAILED;");
}

static void the_root_has_the_events_of_all_shards_and_cannot_resume(void **state)
{
    struct world *w = *state;
    struct seen *s = watch(w, WATCH_TREE, "");
    for (uint32_t shard = 0; shard < FAKE_SHARDS; shard++)
        does(w, KV_PUT, fake_key(shard, 0), "");
    run(w);
    assert_int_equal(s->n_events, FAKE_SHARDS);
    buf_clear(&s->lines);
    set_mode(w, "", 0700);
    expect(w, s, "attr ;");
    expect(w, resume(w, "", 1), "NOT_RESUMABLE;");
}

static void only_an_ordinary_change_of_this_client_is_its_own(void **state)
{
    struct world *w = *state;
    struct seen *s = watch(w, WATCH_TREE, "d");
    struct buf data = {0};
    struct txn_line line = {.verb = TXN_PUT, .number = 1, .key = bytes_str("d/t")};
    line.shard = kv_key_shard(line.key, FAKE_SHARDS);
    txn_caller_put(&data, &(struct txn_caller){0});
    txn_line_put(&data, &line);
    w->rig->client = client_id(w->engine->c);
    does(w, KV_PUT, "d/f", "");
    assert_int_equal(rig_do(w->rig, (struct kv_request){.op = KV_TXN, .key = line.key, .data = buf_bytes(&data)}), 0);
    expect(w, s, "own create d/f;create d/t;");
    buf_release(&data);
}

static void an_event_names_the_directories_that_not_everybody_may_read(void **state)
{
    struct world *w = *state;
    set_mode(w, "d", 0711);
    set_mode(w, "d/in/sub", 0750);
    struct seen *s = watch(w, WATCH_TREE, "d/in");
    does(w, KV_PUT, "d/in/sub/f", "");
    expect(w, s, "create d/in/sub/f [~711] [750];");
}

static void a_path_that_is_too_long_is_shortened_and_still_found(void **state)
{
    struct world *w = *state;
    char key[KEY_BYTES_MAX];
    uint64_t dir = ino_of(w, "d");
    for (unsigned level = 0; level < 30; level++) {
        snprintf(key, sizeof key, "/%016llx/%0200u", (unsigned long long)dir, level);
        does(w, KV_MKDIR, key, "");
        dir = w->rig->last.reply.attr.ino;
    }
    struct seen *s = start(w, (struct watch_spec){WATCH_TREE, dir});
    snprintf(key, sizeof key, "/%016llx/f", (unsigned long long)dir);
    does(w, KV_PUT, key, "");
    run(w);
    assert_in_range(s->lines.len, WATCH_PATH_NAME_BYTES - 200, WATCH_PATH_NAME_BYTES + 20);
    assert_non_null(strstr(buf_string(&s->lines), "0019/.../f;"));
}

/* ---- confinement ---- */

static void change_around_the_border(struct world *w, struct seen *s)
{
    does(w, KV_PUT, "d/out/secret", "");
    does(w, KV_HARD_LINK, "d/out/secret", "d/in/l");
    does(w, KV_PUT, "d/out/secret", "");
    does(w, KV_RENAME, "d/out/secret", "d/in/a");
    does(w, KV_MKDIR, "d/out/secret", "");
    does(w, KV_EXCHANGE, "d/in/a", "d/out/secret");
    does(w, KV_RENAME, "d/in/sub", "d/out/secret2");
    does(w, KV_RENAME, "d/in", "d/secret");
    set_mode(w, "d/secret", 0755);
    does(w, KV_RENAME, "d/secret/l", "d/secret/m");
    expect(w, s, "link l;write l;in a;in a;out sub;attr ;rename l m;");
}

static void a_mount_of_a_directory_sees_nothing_outside(void **state)
{
    struct world *w = *state;
    uint64_t root = ino_of(w, "d/in");
    struct seen *sub = start(w, (struct watch_spec){WATCH_TREE, ino_of(w, "d/in/sub"), .root = root});
    change_around_the_border(w, start(w, (struct watch_spec){WATCH_TREE, root, .root = root}));
    expect(w, sub, "out sub;GONE;");
}

static void a_shard_sends_a_credential_nothing_from_outside(void **state)
{
    struct world *w = *state;
    uint64_t outside = ino_of(w, "d/out");
    w->within = ino_of(w, "d/in");
    struct seen *s = start(w, (struct watch_spec){WATCH_TREE, w->within});
    uint64_t first = s->revision;
    change_around_the_border(w, s);
    expect(w, start(w, (struct watch_spec){WATCH_TREE, outside}), "FAILED;");
    expect(w, watch(w, WATCH_TREE, ""), "FAILED;");

    struct buf all = {0};
    watch_poll_put(&all, &(struct watch_poll){.after = first});
    struct kv_request q = {.op = KV_WATCH_POLL,
                           .shard = kv_key_shard(bytes_str("d"), FAKE_SHARDS),
                           .within = w->within,
                           .data = buf_bytes(&all)};
    assert_int_equal(rig_read(w->rig, q), RGKV_OK);
    assert_true(w->rig->out.len > 7 * 32);
    assert_null(memmem(w->rig->out.data, w->rig->out.len, "secret", 6));
    buf_release(&all);
}

/* ---- closes ---- */

static enum rgkv_err with_flag(struct world *w, enum kv_op op, const char *key, uint32_t flag)
{
    return rig_do(w->rig, (struct kv_request){.op = op, .key = bytes_str(key), .flags = flag});
}

static void write_twice_and_close(struct world *w, const char *key)
{
    assert_int_equal(with_flag(w, KV_PUT, key, KV_UNCLOSED), RGKV_OK);
    assert_int_equal(with_flag(w, KV_APPEND, key, KV_UNCLOSED), RGKV_OK);
    uint64_t version = version_of(w->rig, key);
    assert_int_equal(with_flag(w, KV_SETATTR, key, KV_CLOSED), RGKV_OK);
    assert_int_equal(version_of(w->rig, key), version);
}

static void a_close_has_an_event_and_changes_nothing(void **state)
{
    struct world *w = *state;
    struct seen *s = watch(w, WATCH_TREE, "d");
    write_twice_and_close(w, "d/f");
    expect(w, s, "unclosed create d/f;unclosed write d/f;close d/f;");
    assert_int_equal(with_flag(w, KV_SETATTR, "d/none", KV_CLOSED), RGKV_NOT_FOUND);
    assert_int_equal(with_flag(w, KV_SETATTR, "d/in", KV_CLOSED), RGKV_IS_DIR);
    assert_int_equal(with_flag(w, KV_PUT, "d/f", KV_CLOSED), RGKV_INVALID);
    assert_int_equal(with_flag(w, KV_DELETE, "d/f", KV_UNCLOSED), RGKV_INVALID);
    expect(w, s, "");
}

static void only_an_unclosed_write_learns_that_nobody_watches(void **state)
{
    struct world *w = *state;
    assert_int_equal(with_flag(w, KV_PUT, "d/f", 0), RGKV_OK);
    assert_false(w->rig->last.reply.unwatched);
    assert_int_equal(with_flag(w, KV_PUT, "d/f", KV_UNCLOSED), RGKV_OK);
    assert_true(w->rig->last.reply.unwatched);
    watch(w, WATCH_TREE, "d");
    assert_int_equal(with_flag(w, KV_PUT, "d/f", KV_UNCLOSED), RGKV_OK);
    assert_false(w->rig->last.reply.unwatched);
}

/* ---- positions ---- */

static void a_watch_resumes_without_disturbing_the_others_of_its_shard(void **state)
{
    struct world *w = *state;
    uint64_t unwatched = version_of(w->rig, "d/in");
    struct seen *first = watch(w, WATCH_TREE, "d");
    does(w, KV_PUT, "d/in/a", "");
    does(w, KV_PUT, "d/in/b", "");
    does(w, KV_MKDIR, "d/late", "");
    expect(w, first, "create d/in/a;create d/in/b;mkdir d/late;");
    rig_reopen(w->rig);
    struct seen *second = resume(w, "d/in", version_of(w->rig, "d/in/a"));
    does(w, KV_PUT, "d/in/c", "");
    expect(w, second, "create d/in/b;create d/in/c;");
    expect(w, first, "create d/in/c;");
    expect(w, resume(w, "d/in", unwatched), "NOT_RESUMABLE;");
    expect(w, resume(w, "d/in", first->revision + 1), "NOT_RESUMABLE;");
    expect(w, resume(w, "d/late", version_of(w->rig, "d/in/a")), "NOT_RESUMABLE;");
}

static void write_often(struct world *w, unsigned n)
{
    w->rig->batch = 512;
    for (unsigned i = 0; i < n; i++)
        does(w, KV_PUT, "d/f", "");
    w->rig->batch = 1;
}

static void a_paused_watch_loses_events_only_beyond_the_history_and_is_told(void **state)
{
    struct world *w = *state;
    struct seen *late = watch(w, WATCH_TREE, "d");
    watcher_pause(w->watcher, late->id, true);
    write_often(w, 2);
    struct seen *in_time = watch(w, WATCH_TREE, "d");
    watcher_pause(w->watcher, in_time->id, true);
    write_often(w, WATCH_HISTORY_EVENTS - 1);
    run(w);
    assert_int_equal(in_time->n_events, 0);
    watcher_pause(w->watcher, late->id, false);
    watcher_pause(w->watcher, in_time->id, false);
    expect(w, late, "LOST;");
    assert_int_equal(in_time->n_events, WATCH_HISTORY_EVENTS - 1);
    assert_int_equal(history_rows(w), WATCH_HISTORY_EVENTS + 1);
    expect(w, resume(w, "d", late->revision), "NOT_RESUMABLE;");
}

static void a_history_exists_only_while_it_is_renewed(void **state)
{
    struct world *w = *state;
    uint32_t shard = kv_key_shard(bytes_str("d"), FAKE_SHARDS);
    does(w, KV_PUT, "d/f", "");
    assert_int_equal(history_rows(w), 0);
    struct seen *s = watch(w, WATCH_TREE, "d");
    assert_false(kv_watch_needs_renewal(w->rig->kv, shard, w->rig->time_us));
    assert_true(kv_watch_needs_renewal(w->rig->kv, shard, w->rig->time_us += HOUR));
    uint8_t page[WATCH_PAGE_HEAD_BYTES];
    watch_page_write(page, &(struct watch_page){.position = s->revision, .renew = true});
    reply_with(w, shard, bytes_of(page, sizeof page));
    w->rig->time_us += HOUR;
    does(w, KV_PUT, "d/f", "");
    expect(w, s, "write d/f;");
    w->rig->time_us += HOUR;
    does(w, KV_PUT, "d/f", "");
    assert_int_equal(history_rows(w), 0);
    struct seen *next = watch(w, WATCH_TREE, "d");
    does(w, KV_PUT, "d/g", "");
    expect(w, s, "LOST;");
    expect(w, next, "create d/g;");
}

static void an_upgrade_keeps_each_position(void **state)
{
    struct world *w = *state;
    struct seen *running = watch(w, WATCH_TREE, ""), *paused = watch(w, WATCH_TREE, "d");
    watcher_pause(w->watcher, paused->id, true);
    does(w, KV_PUT, "d/a", "");
    expect(w, running, "create d/a;");
    does(w, KV_PUT, "d/b", "");
    struct seen *new = &w->watches[w->n_watches++];
    new->id = watcher_start(w->watcher, &(struct watch_spec){WATCH_NAME, ino_of(w, "d"), .name = bytes_str("c")});

    struct archive_pass saved, loaded;
    struct archive a;
    archive_save(&saved, &a);
    watcher_archive(&a, w->watcher);
    archive_leave(&a);
    watcher_free(w->watcher);
    w->watcher = watcher_new(w->engine->c);
    for (unsigned i = 0; i < FAKE_SHARDS; i++)
        w->polls[i].id = 0;
    archive_load(&loaded, buf_bytes(&saved.out), &a);
    watcher_archive(&a, w->watcher);
    archive_leave(&a);
    assert_string_equal(loaded.failure, "");
    archive_pass_release(&saved);
    archive_pass_release(&loaded);

    expect(w, running, "create d/b;");
    expect(w, paused, "");
    does(w, KV_PUT, "d/c", "");
    watcher_pause(w->watcher, paused->id, false);
    expect(w, paused, "create d/a;create d/b;create d/c;");
    expect(w, new, "create d/c;");
}

/* ---- cost, and refusals ---- */

static void a_thousand_watches_share_one_poll_which_brings_only_their_events(void **state)
{
    struct world *w = *state;
    uint64_t applied = w->rig->applied;
    for (unsigned i = 0; i < 1000; i++)
        watch(w, WATCH_TREE, "d/in");
    assert_int_equal(w->rig->applied, applied + 1);
    does(w, KV_PUT, "d/in/f", "");
    run(w);
    assert_int_equal(w->n_polls, 2);
    for (unsigned i = 0; i < 1000; i++)
        expect(w, &w->watches[i], "create d/in/f;");
    w->page_bytes = 0;
    write_often(w, 100);
    run(w);
    assert_int_equal(w->page_bytes, WATCH_PAGE_HEAD_BYTES);
}

/* Returns how many of the polls have asked for a batch. */
/* The length of a poll shows when its filter was made anew. */
static void a_new_watch_gets_its_events_and_seldom_needs_a_new_filter(void **state)
{
    struct world *w = *state;
    const struct buf *poll = &w->polls[kv_key_shard(bytes_str("d"), FAKE_SHARDS)].data;
    unsigned n_filters = 0;
    for (unsigned i = 0; i < 500; i++) {
        char dir[32], below[48];
        size_t len = poll->len;
        snprintf(dir, sizeof dir, "d/%u", i);
        snprintf(below, sizeof below, "%s/sub", dir);
        does(w, KV_MKDIR, dir, "");
        does(w, KV_MKDIR, below, "");
        struct seen *s = watch(w, i % 2 ? WATCH_TREE : WATCH_CHILDREN, dir);
        n_filters += poll->len != len;
        snprintf(below, sizeof below, i % 2 ? "%s/sub/new" : "%s/new", dir);
        does(w, KV_MKDIR, below, "");
        run(w);
        assert_int_equal(s->n_events, 1);
    }
    assert_in_range(n_filters, 5, 25);
}

static unsigned write_for_prompt_pages(struct world *w, unsigned pages, unsigned writes_in_batch)
{
    uint32_t shard = kv_key_shard(bytes_str("d"), FAKE_SHARDS);
    unsigned batches = 0;
    w->replies_promptly = true;
    for (struct watch_poll p; pages--; batches += p.batches) {
        assert_true(watch_poll_parse(buf_bytes(&w->polls[shard].data), &p));
        write_often(w, p.batches ? writes_in_batch : 1);
        run(w);
    }
    return batches;
}

static void steady_writes_come_in_batches_unless_the_writer_waits_for_its_events(void **state)
{
    struct world *w = *state;
    watch(w, WATCH_TREE, "d");
    assert_in_range(write_for_prompt_pages(w, 200, 6), 180, 190);
    assert_int_equal(write_for_prompt_pages(w, 2, 1), 2); /* The writers stall. */
    assert_int_equal(write_for_prompt_pages(w, 10, 6), 10);
    assert_in_range(write_for_prompt_pages(w, 1000, 1), 1, 7);
}

static void a_malformed_page_ends_the_watch(void **state)
{
    struct world *w = *state;
    struct seen *s = watch(w, WATCH_TREE, "d");
    reply_with(w, kv_key_shard(bytes_str("d"), FAKE_SHARDS), bytes_str("no page at all"));
    expect(w, s, "FAILED;");
}

static void a_page_that_was_too_long_loses_the_watch(void **state)
{
    struct world *w = *state;
    struct seen *s = watch(w, WATCH_TREE, "d");
    uint32_t shard = kv_key_shard(bytes_str("d"), FAKE_SHARDS);
    uint64_t id = w->polls[shard].id;
    w->polls[shard].id = 0;
    watcher_replied(w->watcher, id, &(struct client_effect){.err = RGKV_TOO_LARGE, .why = ""});
    take_effects(w);
    expect(w, s, "LOST;");
}

static void a_start_without_a_timeout_is_repeated_if_its_outcome_is_unknown(void **state)
{
    struct world *w = *state;
    w->unknown_starts = 1;
    struct seen *s = watch(w, WATCH_TREE, "d");
    assert_int_equal(w->unknown_starts, 0);
    assert_int_equal(on(w->rig, KV_MKDIR, "d/new"), RGKV_OK);
    expect(w, s, "mkdir d/new;");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_kind_of_change_has_its_event_and_a_refusal_has_none),
        TEST(a_write_by_number_has_each_current_path_of_its_file),
        TEST(each_scope_covers_its_own_and_ends_with_its_inode),
        TEST(the_root_has_the_events_of_all_shards_and_cannot_resume),
        TEST(only_an_ordinary_change_of_this_client_is_its_own),
        TEST(an_event_names_the_directories_that_not_everybody_may_read),
        TEST(a_path_that_is_too_long_is_shortened_and_still_found),
        TEST(a_mount_of_a_directory_sees_nothing_outside),
        TEST(a_shard_sends_a_credential_nothing_from_outside),
        TEST(a_close_has_an_event_and_changes_nothing),
        TEST(only_an_unclosed_write_learns_that_nobody_watches),
        TEST(a_watch_resumes_without_disturbing_the_others_of_its_shard),
        TEST(a_paused_watch_loses_events_only_beyond_the_history_and_is_told),
        TEST(a_history_exists_only_while_it_is_renewed),
        TEST(an_upgrade_keeps_each_position),
        TEST(a_thousand_watches_share_one_poll_which_brings_only_their_events),
        TEST(a_new_watch_gets_its_events_and_seldom_needs_a_new_filter),
        TEST(steady_writes_come_in_batches_unless_the_writer_waits_for_its_events),
        TEST(a_malformed_page_ends_the_watch),
        TEST(a_page_that_was_too_long_loses_the_watch),
        TEST(a_start_without_a_timeout_is_repeated_if_its_outcome_is_unknown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
