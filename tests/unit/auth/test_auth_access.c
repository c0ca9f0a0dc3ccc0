/* The rights of keys: every operation × every right × a name inside, equal to, outside of, and similar to the key's
 * directory. */
#include "tests/unit/unit.h"

#include "client/no_change.h"
#include "auth/access.h"
#include "wire/shutdown.h"
#include "kv/lock/listing.h"
#include "kv/usage/names.h"
#include "kv/volume/batch.h"

#define CLIENT 7u
#define DIR "/0008000000000001"
#define LIST "/0008000000000002"

static const struct access_scope by_path = {.client = CLIENT, .list = 0x8000000000002};
static const struct access_scope by_number = {.client = CLIENT,
                                              .numbers = true,
                                              .dir = 0x8000000000001,
                                              .list = 0x8000000000002};
static const struct access_scope whole = {.client = CLIENT, .numbers = true, .list = 0x8000000000002};

enum where { INSIDE, EQUAL, OUTSIDE, ALMOST, THE_LIST, A_NUMBER, WHERE_COUNT };
static const char *const names[] = {"projects/web/a", "projects/web", "projects/mail/a",
                                    "projects/webx",  ACCESS_FILE,    "/0008000000000001/a"};

/* The right needed for each of `names`: r read, w write, a dot if no key may. An operation's second name is inside. */
static const struct row {
    enum kv_op op;
    const char *allowed;
} rows[] = {
    {KV_PUT, "ww...."},          {KV_APPEND, "ww...."},         {KV_PATCH, "ww...."},
    {KV_DELETE, "w....."},       {KV_SETATTR, "ww...."},        {KV_MKDIR, "w....."},
    {KV_RMDIR, "w....."},        {KV_SYMLINK, "w....."},        {KV_RENAME, "w....."},
    {KV_EXCHANGE, "w....."},     {KV_UPLOAD_OPEN, "ww...."},    {KV_UPLOAD_WRITE, "ww...."},
    {KV_UPLOAD_DROP, "ww...."},  {KV_XATTR_SET, "ww...."},      {KV_XATTR_REMOVE, "ww...."},
    {KV_HARD_LINK, "w....."},    {KV_NUMBERS, "......"},        {KV_RENAME_TARGET, "......"},
    {KV_SETTLE, "......"},       {KV_RELEASE, "......"},        {KV_STAT, "rr...."},
    {KV_GET, "rr...."},          {KV_LIST, "rr...."},           {KV_TIME, "rrrrrr"},
    {KV_XATTR_GET, "rr...."},    {KV_XATTR_LIST, "rr...."},     {KV_LOCK, "......"},
    {KV_LOCK_CLOSE, "......"},   {KV_LOCK_END, "......"},       {KV_LOCK_EXPIRE, "......"},
    {KV_LOCK_BARRED, "......"},  {KV_LOCK_BAR, "......"},       {KV_LOCK_RENEW, "......"},
    {KV_CACHE_RENEW, "......"},  {KV_HOLD_NOTICE, "......"},    {KV_LOCK_LIST, "......"},
    {KV_EXPIRE, "......"},       {KV_OWNER_RENEW, "......"},    {KV_TXN, "......"},
    {KV_TXN_STEP, "......"},     {KV_WATCH, "......"},          {KV_PIN, "rr...."},
    {KV_UNPIN, "......"},        {KV_PIN_RENEW, "......"},      {KV_PIN_POLL, "......"},
    {KV_TMPFILE, "......"},      {KV_WATCH_POLL, "......"},     {KV_WATCH_JOIN, "......"},
    {KV_VOLUME_TAKE, "ww...."},  {KV_VOLUME_RELEASE, "ww...."}, {KV_VOLUME_END, "......"},
    {KV_VOLUME_BATCH, "ww...."}, {KV_VOLUME_RENEW, "......"},   {KV_VOLUME_STAT, "rr...."},
    {KV_DAMAGE_LIST, "rr...."},  {KV_VOLUME_LIST, "rr...."},    {KV_VOLUME_TAKE_ANY, "ww...."},
    {KV_SCAN, "rr...."},         {KV_SNAPSHOT_LEASE, "......"},
};

static struct access_line line_of(const char *text)
{
    struct access_line l;
    struct buf why = {0};
    assert_int_equal(access_parse_invite(bytes_str(text), &l, &why), RGKV_OK);
    buf_release(&why);
    return l;
}

static bool allows(const struct access_line *l, enum kv_op op, const char *key, const char *key2, uint64_t client)
{
    struct msg m = {.kind = MSG_KV_REQUEST,
                    .kv_request.request = {.op = op, .client = client, .key = bytes_str(key), .key2 = bytes_str(key2)}};
    return access_allows(l, &by_path, &m);
}

static void each_operation_is_allowed_where_the_table_says(void **state)
{
    struct access_line reads = line_of("web read projects/web"), writes = line_of("web write /projects/web/\n");
    unsigned seen = 0, known = 0;
    for (unsigned op = 0; op < KV_OP_END; op++)
        known += kv_op_known(op);
    for (unsigned i = 0; i < ARRAY_LEN(rows); i++)
        for (unsigned w = 0; w < WHERE_COUNT; w++) {
            char allowed = rows[i].allowed[w];
            bool two = rows[i].op == KV_RENAME || rows[i].op == KV_EXCHANGE || rows[i].op == KV_HARD_LINK;
            const char *second = two ? "projects/web/b" : "";
            assert_int_equal(allows(&reads, rows[i].op, names[w], second, CLIENT), allowed == 'r');
            assert_int_equal(allows(&writes, rows[i].op, names[w], second, CLIENT), allowed != '.');
            if (two) /* the second name is checked like the first */
                assert_int_equal(allows(&writes, rows[i].op, "projects/web/b", names[w], CLIENT), allowed != '.');
            seen++;
        }
    assert_int_equal(seen, known * WHERE_COUNT); /* no operation is missing */
}

static bool passes(const char *line, const struct access_scope *s, struct kv_request q)
{
    struct access_line l = line_of(line);
    q.client = CLIENT;
    return access_allows(&l, s, &(struct msg){.kind = MSG_KV_REQUEST, .kv_request.request = q});
}

static bool batch_passes(const char *line, const struct access_scope *s, const char *xattr)
{
    struct buf data = {0};
    batch_head_put(&data, &(struct batch_head){.token = 1, .number = 1});
    change_put(&data, &(struct change){.kind = CHANGE_XATTR_REMOVE, .ino = 1, .name = bytes_str(xattr)});
    bool passed =
        passes(line, s, (struct kv_request){.op = KV_VOLUME_BATCH, .key = bytes_str(DIR), .data = buf_bytes(&data)});
    buf_release(&data);
    return passed;
}

static void a_directorys_key_can_own_its_volume_and_nothing_more(void **state)
{
    const struct kv_request take = {.op = KV_VOLUME_TAKE, .key = bytes_str("web")};
    const struct kv_request end = {.op = KV_VOLUME_END, .key = bytes_str("web")}, list = {.op = KV_VOLUME_LIST};
    assert_true(passes("web write web", &by_number, take));
    assert_true(passes("web write web", &by_number, (struct kv_request){.op = KV_VOLUME_RENEW}));
    assert_true(batch_passes("web write web", &by_number, "user.a"));
    assert_false(passes("web read web", &by_number, take) || passes("web write web/part", &by_number, take));
    assert_false(passes("web write web", &by_number, end) || passes("web write web", &by_number, list));
    assert_true(passes("all write", &whole, end) && passes("all read", &whole, list));
    assert_false(batch_passes("all write", &whole, USAGE_MAX_XATTR));
    assert_false(batch_passes("all write", &whole, USAGE_SNAPSHOTS_XATTR));
}

static void a_key_can_create_its_missing_top_level_directory(void **state)
{
    struct kv_request q = {.op = KV_MKDIR, .flags = KV_KNOWS_VOLUMES, .key = bytes_str("web")};
    assert_true(passes("web write web", &by_path, q));
    assert_false(passes("web read web", &by_path, q) || passes("web write mail", &by_path, q));
    assert_false(passes("web write web", &by_number, q)); /* Its directory has another name now. */
    q.key = bytes_str("projects/web");
    assert_false(passes("web write projects/web", &by_path, q));
}

static void numbers_need_a_state_machine_that_confines_them(void **state)
{
    const struct kv_request requests[] = {
        {.op = KV_PUT, .key = bytes_str(DIR "/a")},
        {.op = KV_NUMBERS, .key = bytes_str("web")},
        {.op = KV_GET, .fs_snapshot = 1, .key = bytes_str("web/a")},
        {.op = KV_PUT, .flags = KV_AS_INO, .key = bytes_str("web/a")},
        {.op = KV_PUT, .flags = KV_CLONE, .key = bytes_str("web/a"), .key2 = bytes_str("web/b")},
        {.op = KV_STAT, .flags = KV_PARENT, .key = bytes_str("web/a")},
        {.op = KV_HARD_LINK, .key = bytes_str("web/a"), .key2 = bytes_str(DIR "/b")},
    };
    for (unsigned i = 0; i < ARRAY_LEN(requests); i++) {
        assert_false(passes("web write web", &by_path, requests[i]));
        assert_true(passes("web write web", &by_number, requests[i]));
    }
    assert_false(passes("web write web", &by_number, (struct kv_request){.op = KV_RMDIR, .key = bytes_str(DIR)}));
    assert_false(passes("web write web", &by_number, (struct kv_request){.op = KV_SETATTR}));
    assert_false(passes(
        "web write web", &by_number,
        (struct kv_request){.op = KV_PUT, .flags = KV_CLONE, .key = bytes_str("web/a"), .key2 = bytes_str("b")}));
}

static void the_gate_decides_the_confinement(void **state)
{
    struct access_line l = line_of("web write projects/web");
    struct buf room[2] = {0};
    struct kv_request q = {.op = KV_RENAME,
                           .within = 5,
                           .key = bytes_str("projects/web/a/b"),
                           .key2 = bytes_str("/0008000000000009/c")};
    access_narrow(&l, &by_number, &q, room);
    assert_int_equal(q.within, by_number.dir);
    assert_true(bytes_eq(q.key, bytes_str(DIR "/a/b")));
    assert_true(bytes_eq(q.key2, bytes_str("/0008000000000009/c")));
    q = (struct kv_request){.op = KV_PATCH, .flags = KV_IF_INO, .within = 5, .key = bytes_str("projects/web/a")};
    access_narrow(&l, &by_path, &q, room);
    assert_int_equal(q.within, 0);
    assert_int_equal(q.flags, KV_IF_INO | KV_HERE);
    buf_release(&room[0]);
}

/* The flag is malformed on all but a put. The gate runs before that check, and access_narrow rewrites the key. */
static void a_second_key_outside_is_refused_for_every_operation(void **state)
{
    for (unsigned op = 0; op < KV_OP_END; op++) {
        struct kv_request q = {.op = op, .flags = KV_CLONE, .key = bytes_str("web/a"), .key2 = bytes_str("b")};
        assert_false(passes("web read web", &by_number, q));
        assert_false(passes("web write web", &by_number, q));
    }
}

static struct kv_request lock_of(const char *key, uint64_t ino)
{
    return (struct kv_request){.op = KV_LOCK, .flags = KV_IF_INO, .ino = ino, .key = bytes_str(key)};
}

static void a_key_locks_what_it_may_read(void **state)
{
    assert_true(passes("web read projects/web", &by_number, lock_of("projects/web/a", 9)));
    assert_false(passes("web write projects/web", &by_number, lock_of("projects/mail/a", 9)));
    assert_false(passes("web write projects/web", &by_path, lock_of("projects/web/a", 9)));
    assert_false(passes("all write", &whole, lock_of("a", whole.list)));
    assert_false(passes("all write", &whole, lock_of(LIST, 9)));
}

static struct kv_request narrowed(const char *line, const struct access_scope *s, struct kv_request q,
                                  struct buf room[static 2])
{
    struct access_line l = line_of(line);
    assert_true(passes(line, s, q));
    access_narrow(&l, s, &q, room);
    return q;
}

static void a_claim_is_confined_and_a_key_that_reads_gets_only_shared_locks(void **state)
{
    struct buf room[2] = {0};
    struct kv_request opening = lock_of("projects/web/a", 9), update = {.op = KV_LOCK};
    opening.fence = bytes_str("a fence");
    struct kv_request q = narrowed("web read projects/web", &by_number, opening, room);
    assert_true(q.within == by_number.dir && bytes_eq(q.key, bytes_str(DIR "/a")) && q.flags & KV_SHARED_ONLY);
    assert_true(bytes_eq(q.fence, opening.fence));
    q = narrowed("web read projects/web", &by_number, update, room);
    assert_true(!q.within && !q.key.len && q.flags == KV_SHARED_ONLY);
    assert_int_equal(narrowed("web write projects/web", &by_number, opening, room).flags, KV_IF_INO);
    buf_release(&room[0]);
}

static void a_leased_snapshot_shows_that_its_key_only_reads(void **state)
{
    struct buf room[2] = {0};
    const struct kv_request take = {.op = KV_SNAPSHOT_LEASE};
    assert_int_equal(narrowed("web read /", &whole, take, room).flags, KV_SHARED_ONLY);
    assert_int_equal(narrowed("web admin /", &whole, take, room).flags, 0);
}

static void only_a_key_that_writes_gets_a_margin(void **state)
{
    struct buf room[2] = {0};
    const struct kv_request probe = {.op = KV_STAT, .key = bytes_str("projects/web/a"), .asks_margin = true};
    assert_true(narrowed("web write projects/web", &by_number, probe, room).asks_margin);
    assert_false(narrowed("web read projects/web", &by_number, probe, room).asks_margin);
    buf_release(&room[0]);
}

static struct kv_request request_about(enum kv_op op, uint64_t client, struct buf *data)
{
    buf_clear(data);
    lock_target_put(data, &(struct lock_target){.client = client, .token = 1});
    return (struct kv_request){.op = op, .data = buf_bytes(data)};
}

static void only_a_key_that_writes_everywhere_touches_the_locks_of_other_mounts(void **state)
{
    struct buf data = {0};
    struct access_line all = line_of("all write");
    assert_true(passes("web read projects/web", &by_path, request_about(KV_LOCK_CLOSE, CLIENT, &data)));
    assert_false(passes("all write", &whole, request_about(KV_LOCK_CLOSE, CLIENT + 1, &data)));
    assert_false(allows(&all, KV_LOCK, "", "", CLIENT + 1));
    assert_true(allows(&all, KV_LOCK_RENEW, "", "", CLIENT));
    assert_false(allows(&all, KV_LOCK_RENEW, "", "", CLIENT + 1));
    assert_true(passes("all write", &whole, request_about(KV_LOCK_END, CLIENT + 1, &data)));
    assert_false(passes("all read", &whole, request_about(KV_LOCK_END, CLIENT + 1, &data)));
    assert_false(passes("web write projects/web", &by_number, request_about(KV_LOCK_END, CLIENT + 1, &data)));
    for (enum kv_op op = KV_LOCK_EXPIRE; op <= KV_LOCK_BAR; op++) {
        assert_false(passes("all write", &whole, request_about(op, CLIENT, &data)));
        assert_false(passes("root admin", &whole, request_about(op, CLIENT, &data)));
    }
    buf_release(&data);
}

static void a_credential_watches_only_within_the_number_of_its_directory(void **state)
{
    struct buf room[2] = {0};
    const struct access_scope dir_is_missing = {.client = CLIENT, .numbers = true};
    for (unsigned i = 0; i < 2; i++) {
        const struct kv_request q = {.op = i ? KV_WATCH : KV_WATCH_POLL};
        assert_int_equal(narrowed("web read projects/web", &by_number, q, room).within, by_number.dir);
        assert_false(passes("web read projects/web", &dir_is_missing, q));
        assert_true(passes("all read", &whole, q));
    }
    assert_false(passes("web read projects/web", &by_number,
                        (struct kv_request){.op = KV_WATCH, .key = bytes_str("projects/mail")}));
}

static void a_credential_scans_and_leases_only_within_the_number_of_its_directory(void **state)
{
    struct buf room[2] = {0};
    const struct access_scope dir_is_missing = {.client = CLIENT, .numbers = true};
    const struct kv_request lease = {.op = KV_SNAPSHOT_LEASE}, root = {.op = KV_SCAN};
    assert_int_equal(narrowed("web read projects/web", &by_number, lease, room).within, by_number.dir);
    assert_false(passes("web read projects/web", &dir_is_missing, lease));
    assert_true(passes("all read", &whole, lease) && passes("all read", &whole, root));
    assert_false(passes("web write projects/web", &by_number, root));
    assert_false(passes("all write", &whole, (struct kv_request){.op = KV_SCAN, .key = bytes_str(LIST)}));
    const struct kv_request q = narrowed("web read projects/web", &by_number,
                                         (struct kv_request){.op = KV_SCAN, .key = bytes_str("projects/web/a")}, room);
    assert_true(q.within == by_number.dir && bytes_eq(q.key, bytes_str(DIR "/a")));
    buf_release(&room[0]);
}

static void a_key_has_read_leases_only_as_its_own_client(void **state)
{
    struct buf room[2] = {0};
    struct access_line web = line_of("web read projects/web");
    struct kv_request stat = {.op = KV_STAT, .key = bytes_str("projects/web/a"), .lease = bytes_str("a stream")};
    assert_true(bytes_eq(narrowed("web read projects/web", &by_number, stat, room).lease, stat.lease));
    assert_int_equal(
        narrowed("web read projects/web", &by_number, (struct kv_request){.op = KV_CACHE_RENEW}, room).within, 0);
    stat.client = CLIENT + 1;
    assert_false(access_allows(&web, &by_number, &(struct msg){.kind = MSG_KV_REQUEST, .kv_request.request = stat}));
    assert_false(allows(&web, KV_CACHE_RENEW, "", "", CLIENT + 1));
    buf_release(&room[0]);
}

static void a_listing_of_locks_shows_a_key_its_directory_and_no_client_ids(void **state)
{
    struct buf data = {0}, room[2] = {0};
    struct lock_list_request listing = {.from.token = 5, .within_key = bytes_str("other")};
    lock_list_request_put(&data, &listing);
    struct kv_request list = {.op = KV_LOCK_LIST, .data = buf_bytes(&data)};
    assert_false(passes("web write projects/web", &by_path, list));
    struct kv_request q = narrowed("web write projects/web", &by_number, list, room);
    assert_true(q.within == by_number.dir && !q.key.len && lock_list_request_parse(0, q.data, &listing));
    assert_true(listing.from.token == 5 && listing.hide_clients);
    assert_true(bytes_eq(listing.within_key, bytes_str("projects/web")));
    assert_true(lock_list_request_parse(0, narrowed("all read", &whole, list, room).data, &listing));
    assert_true(listing.hide_clients);
    assert_true(lock_list_request_parse(0, narrowed("all write", &whole, list, room).data, &listing));
    assert_false(listing.hide_clients);
    buf_release(&data);
    buf_release(&room[0]);
}

static void a_key_for_all_files_does_not_reach_the_list(void **state)
{
    const struct kv_request requests[] = {
        access_get(),
        access_put(bytes_str("x"), 1),
        {.op = KV_PUT, .key = bytes_str(LIST)},
        {.op = KV_PATCH, .flags = KV_IF_INO, .ino = whole.list, .key = bytes_str("a")},
        {.op = KV_PUT, .flags = KV_IF_INO, .ino = whole.list, .key = bytes_str("a")},
        {.op = KV_PUT, .flags = KV_AS_INO, .new_ino = whole.list, .key = bytes_str("a")},
        {.op = KV_PUT, .flags = KV_CLONE, .key = bytes_str("a"), .key2 = bytes_str(LIST)},
        {.op = KV_RENAME, .key = bytes_str("a"), .key2 = bytes_str(LIST)},
    };
    for (unsigned i = 0; i < ARRAY_LEN(requests); i++)
        assert_false(passes("all write /", &whole, requests[i]));
    assert_true(passes("all write /", &whole, (struct kv_request){.op = KV_PUT, .key = bytes_str(DIR)}));
}

static void a_key_that_reads_can_settle_a_refused_change(void **state)
{
    assert_true(passes("web read web", &by_path, client_no_change(bytes_str("web/a"))));
    assert_false(passes("web read web", &by_path, client_no_change(bytes_str("mail/a"))));
    assert_false(passes("all read /", &whole, client_no_change(BYTES_EMPTY)));
}

static void an_invite_is_exchanged_once_and_in_time(void **state)
{
    const uint8_t invite[ED25519_BYTES] = {1}, successor[ED25519_BYTES] = {2};
    struct access_list l = {0};
    access_add(&l, &(struct access_line){.key = {1}, .once = true, .until_s = 100});
    assert_non_null(strstr(access_exchange(&l, invite, successor, 101), "over an hour old"));
    assert_null(access_exchange(&l, invite, successor, 100));
    assert_false(access_by_key(&l, successor)->once);
    assert_non_null(strstr(access_exchange(&l, invite, successor, 100), "used already"));
    access_release(&l);
}

static void a_mount_cannot_use_another_clients_session(void **state)
{
    struct access_line writes = line_of("web write projects/web");
    assert_true(allows(&writes, KV_PUT, "projects/web/a", "", CLIENT));
    assert_false(allows(&writes, KV_PUT, "projects/web/a", "", CLIENT + 1));
}

static void the_root_is_for_keys_without_a_path(void **state)
{
    struct access_line part = line_of("web read projects"), all = line_of("backup read"), admin = line_of("ann admin");
    assert_false(allows(&part, KV_LIST, "", "", CLIENT));
    assert_true(allows(&all, KV_LIST, "", "", CLIENT));
    assert_true(allows(&all, KV_GET, "anything", "", CLIENT));
    assert_false(passes("backup read", &by_path, access_get()));
    assert_true(allows(&admin, KV_PUT, ACCESS_FILE, "", CLIENT));
    assert_false(allows(&admin, KV_RENAME_TARGET, "anything", "", CLIENT));
}

/* The right needed: r read of one directory, a read of all files, A admin, a dot if no mount may. */
static void a_key_lists_only_the_snapshots_of_its_directory(void **state)
{
    const struct access_line l = {.right = ACCESS_READ, .path = "web"};
    struct msg m = {.kind = MSG_CTRL_READ, .ctrl_read.what = CTRL_READ_ALL_SNAPSHOTS};
    assert_false(access_allows(&l, &by_number, &m));
    assert_false(access_allows(&l, &by_path, &m));
    m.ctrl_read.number = by_number.dir + 1;
    assert_false(access_allows(&l, &by_number, &m));
    m.ctrl_read.number = by_number.dir;
    assert_true(access_allows(&l, &by_number, &m));
}

static void messages_of_nodes_are_for_nodes(void **state)
{
    static const char allowed[MSG_KIND_COUNT] = {
        [MSG_HELLO] = 'r',
        [MSG_POLL] = 'r',
        [MSG_CTRL_READ] = 'a',
        [MSG_ADMIN_REQUEST] = 'A',
        [MSG_RAFT] = '.',
        [MSG_SNAPSHOT_CHUNK] = '.',
        [MSG_SNAPSHOT_ACK] = '.',
        [MSG_KV_REPLY] = '.',
        [MSG_ADMIN_REPLY] = '.',
        [MSG_CTRL_TEXT] = '.',
        [MSG_VIEW] = '.',
        [MSG_PULL] = '.',
        [MSG_PULL_REPLY] = '.',
        [MSG_FOUND_ASK] = '.',
        [MSG_FOUND_STATE] = '.',
        [MSG_FOUND] = '.',
        [MSG_FOUND_ACK] = '.',
        [MSG_REFUSED] = '.',
        [MSG_TRANSFER] = '.',
        [MSG_BOOT_EPOCHS] = '.',
        [MSG_NOTICE] = '.',
        [MSG_RECALL] = '.',
        [MSG_FS_SNAPSHOT] = '.',
        [MSG_FS_SNAPSHOT_REPLY] = '.',
        [MSG_TRIAL] = '.',
        [MSG_TRIAL_REPLY] = '.',
        [MSG_VERIFY] = '.',
        [MSG_VERIFY_REPLY] = '.',
        [MSG_RANGE_WIDE_REPLY] = '.',
        [MSG_RETIRE] = '.',
        [MSG_DELETE_TABLE] = '.',
        [MSG_IDENTITY] = '.',
        [MSG_RANGE] = '.',
        [MSG_RANGE_REPLY] = '.',
        [MSG_ROOM] = '.',
        [MSG_PRESENCE] = 'r',
        [MSG_CHANNEL] = '.',
        [MSG_MEND] = '.',
        [MSG_MEND_REPLY] = '.',
        [MSG_SURVEY] = '.',
        [MSG_RECOVER] = '.',
        [MSG_EXTENTS_READ] = '.',
    };
    struct access_line part = line_of("web write projects"), all = line_of("backup write /"),
                       admin = line_of("ann admin");
    for (unsigned kind = MSG_HELLO; kind < MSG_KIND_COUNT; kind++) {
        struct msg m = {.kind = kind};
        if (kind == MSG_KV_REQUEST)
            continue; /* `rows` covers these */
        assert_int_not_equal(allowed[kind], 0);
        assert_int_equal(access_allows(&part, &by_path, &m), allowed[kind] == 'r');
        assert_int_equal(access_allows(&all, &by_path, &m), allowed[kind] == 'r' || allowed[kind] == 'a');
        assert_int_equal(access_allows(&admin, &by_path, &m), allowed[kind] != '.');
    }
    assert_false(access_allows(&admin, &by_path, &(struct msg){.kind = MSG_HELLO, .hello.node = 5}));
    assert_false(access_allows(&admin, &by_path, &(struct msg){.kind = MSG_POLL, .poll.has_report = true}));
    assert_false(access_allows(&admin, &by_path, &(struct msg){.kind = MSG_PRESENCE, .presence.node = 5}));
    struct msg read = {.kind = MSG_CTRL_READ, .ctrl_read.what = CTRL_READ_ALL_SNAPSHOTS};
    assert_false(access_allows(&part, &by_path, &read));
    assert_true(access_allows(&all, &by_path, &read));
    struct msg shutdown = {.kind = MSG_CTRL_READ, .ctrl_read = {CTRL_READ_NODES, SHUTDOWN_GOING_DOWN}};
    assert_true(access_allows(&part, &by_path, &shutdown));
    shutdown.ctrl_read.number = SHUTDOWN_STAYING;
    assert_false(access_allows(&all, &by_path, &shutdown));
    struct msg owner = {.kind = MSG_PRESENCE, .presence.mount = {.directory = "projects", .volume_token = 1}};
    assert_true(access_allows(&part, &by_path, &owner));
    owner.presence.mount.directory[0] = 'x';
    assert_false(access_allows(&part, &by_path, &owner));
}

static void an_invite_can_only_be_exchanged(void **state)
{
    struct access_line l = line_of("ann admin");
    uint8_t key[ED25519_BYTES] = {1};
    struct msg m = {.kind = MSG_KV_REQUEST,
                    .kv_request.request = {.op = KV_XATTR_SET,
                                           .key = bytes_str(ACCESS_FILE),
                                           .key2 = bytes_str(ACCESS_REDEEM),
                                           .data = bytes_of(key, sizeof(key))}};
    assert_false(access_redeems(&l, &m));
    l.once = true;
    assert_true(access_redeems(&l, &m));
    assert_false(access_allows(&l, &by_path, &m));
    assert_false(allows(&l, KV_GET, "a", "", CLIENT));
    assert_true(access_allows(&l, &by_path, &(struct msg){.kind = MSG_POLL}));
    m.kv_request.request.data.len--;
    assert_false(access_redeems(&l, &m));
}

/* ---- the text ---- */

#define HEX "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"

static void a_size_limit_needs_a_key_that_writes_in_one_directory(void **state)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } good[] = {{"a write d max=10G", 10ull << 30},
                {"a write d max=512k\n", 512 << 10},
                {"a write d max=7", 7},
                {"a write d max=10 GiB\n", 10ull << 30},
                {"a write d max=1.5\t G", 3ull << 29},
                {"a write d max=2TiB", 2ull << 40}};
    static const char *const wrong[] = {"a write max=10G",  "a read d max=10G",    "a admin max=1G",
                                        "a write d max=",   "a write d max=0",     "a write d max=1X",
                                        "a write d max=-1", "a write d max=1G 2",  "a write d max=99999999T",
                                        "a write d min=1",  "a write d max=1 000", "a write d max=1 G B"};
    struct access_line l;
    struct buf why = {0};
    for (unsigned i = 0; i < ARRAY_LEN(good); i++)
        assert_int_equal(line_of(good[i].text).max_bytes, good[i].bytes);
    for (unsigned i = 0; i < ARRAY_LEN(wrong); i++) {
        assert_int_equal(access_parse_invite(bytes_str(wrong[i]), &l, &why), RGKV_INVALID);
        assert_true(why.len > 0);
    }
    assert_int_equal(access_parse_invite(bytes_str("a write d max=1,5G"), &l, &why), RGKV_INVALID);
    assert_non_null(strstr(buf_string(&why), "no comma"));
    buf_release(&why);
}

static void the_list_is_read_as_it_was_written(void **state)
{
    static const char text[] = "cluster=" HEX "\nweb write /projects/web key=" HEX "\nbox write /box key=" HEX
                               " max=10737418240\nann admin / key=" HEX " once until=3600\n";
    struct access_list l;
    struct buf why = {0}, out = {0};
    assert_int_equal(access_parse(bytes_str(text), &l, &why), RGKV_OK);
    access_print(&l, &out);
    assert_true(bytes_eq(buf_bytes(&out), bytes_str(text)));
    access_remove(&l, access_by_name(&l, "web"));
    assert_null(access_by_name(&l, "web"));
    assert_non_null(access_by_name(&l, "ann"));
    access_release(&l);
    buf_release(&out);
    buf_release(&why);
}

static void an_invalid_line_is_refused_with_its_number(void **state)
{
    static const char *const wrong[] = {"web",
                                        "web own /",
                                        "cluster=12",
                                        "web read / key=12",
                                        "web read /../x key=" HEX,
                                        "web read / key=" HEX " twice",
                                        "web write /web key=" HEX " max=0",
                                        "web write / key=" HEX " max=5",
                                        "web read / key=" HEX " once",
                                        "web read / key=" HEX " once until=soon",
                                        "a=b read / key=" HEX};
    struct access_list l;
    struct buf why = {0}, text = {0};
    for (unsigned i = 0; i < ARRAY_LEN(wrong); i++) {
        buf_clear(&text);
        buf_printf(&text, "# keys\n%s\n", wrong[i]);
        assert_int_equal(access_parse(buf_bytes(&text), &l, &why), RGKV_INVALID);
        assert_non_null(memmem(why.data, why.len, "line 2: ", 8));
        assert_int_equal(l.n, 0);
    }
    buf_release(&text);
    buf_release(&why);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_operation_is_allowed_where_the_table_says),
        cmocka_unit_test(a_directorys_key_can_own_its_volume_and_nothing_more),
        cmocka_unit_test(a_key_can_create_its_missing_top_level_directory),
        cmocka_unit_test(numbers_need_a_state_machine_that_confines_them),
        cmocka_unit_test(the_gate_decides_the_confinement),
        cmocka_unit_test(a_second_key_outside_is_refused_for_every_operation),
        cmocka_unit_test(a_key_locks_what_it_may_read),
        cmocka_unit_test(a_claim_is_confined_and_a_key_that_reads_gets_only_shared_locks),
        cmocka_unit_test(a_leased_snapshot_shows_that_its_key_only_reads),
        cmocka_unit_test(only_a_key_that_writes_gets_a_margin),
        cmocka_unit_test(only_a_key_that_writes_everywhere_touches_the_locks_of_other_mounts),
        cmocka_unit_test(a_key_has_read_leases_only_as_its_own_client),
        cmocka_unit_test(a_credential_watches_only_within_the_number_of_its_directory),
        cmocka_unit_test(a_credential_scans_and_leases_only_within_the_number_of_its_directory),
        cmocka_unit_test(a_listing_of_locks_shows_a_key_its_directory_and_no_client_ids),
        cmocka_unit_test(a_key_for_all_files_does_not_reach_the_list),
        cmocka_unit_test(a_key_that_reads_can_settle_a_refused_change),
        cmocka_unit_test(an_invite_is_exchanged_once_and_in_time),
        cmocka_unit_test(a_mount_cannot_use_another_clients_session),
        cmocka_unit_test(the_root_is_for_keys_without_a_path),
        cmocka_unit_test(a_key_lists_only_the_snapshots_of_its_directory),
        cmocka_unit_test(messages_of_nodes_are_for_nodes),
        cmocka_unit_test(an_invite_can_only_be_exchanged),
        cmocka_unit_test(a_size_limit_needs_a_key_that_writes_in_one_directory),
        cmocka_unit_test(the_list_is_read_as_it_was_written),
        cmocka_unit_test(an_invalid_line_is_refused_with_its_number),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
