/* The facts of reads and changes. A model cache learns only from facts and must always agree with the machine: after
 * each random change, whatever it holds is compared with fresh reads. */
#include "kv/cache/facts.h"
#include "kv/root.h"
#include "tests/unit/kv_lock_help.h"

#define MODEL_MAX 4096u
#define NAME_BYTES 16u
#define STEPS 500u

static struct rig *r;
static struct prng prng;
static const uint8_t stream[8] = {1};

static int setup(void **state)
{
    r = rig_with_names();
    kv_report_changes(r->kv, true);
    return 0;
}

static int teardown(void **state)
{
    rig_free(r);
    return 0;
}

static struct kv_request leased(enum kv_op op, const char *key)
{
    struct kv_request q = ask(op, key);
    q.lease = bytes_of(stream, sizeof(stream));
    q.length = 100;
    return q;
}

/* ---- the model ---- */

struct known {
    struct fact fact; /* FACT_ATTR, FACT_NAME or FACT_LAST_PAGE. */
    uint32_t shard;   /* Only a change in this shard updates it. */
    char name[NAME_BYTES];
    uint64_t contents; /* FACT_ATTR: the hash of the value and the extended attributes, or 0 if it is not known. */
};
static struct known model[MODEL_MAX];
static unsigned n_known;
static uint64_t compared[FACT_GONE];

static struct known *model_find(const struct fact *f)
{
    for (struct known *k = model; k < model + n_known; k++)
        if (k->fact.kind == f->kind && k->fact.key == f->key && bytes_eq(bytes_str(k->name), f->name))
            return k;
    return NULL;
}

static void model_drop(uint64_t key, uint32_t shard)
{
    for (unsigned i = n_known; i-- > 0;)
        if (model[i].fact.key == key && model[i].shard == shard)
            model[i] = model[--n_known];
}

static void model_put(const struct fact *f, uint32_t shard)
{
    struct known *k = model_find(f);
    assert_true(n_known < MODEL_MAX && f->name.len < NAME_BYTES);
    k = k ? k : &model[n_known++];
    *k = (struct known){.fact = *f, .shard = shard};
    if (f->name.len)
        memcpy(k->name, f->name.data, f->name.len);
}

static bool model_has_lease(uint64_t key, uint32_t shard)
{
    for (unsigned i = 0; i < n_known; i++)
        if (model[i].fact.key == key && model[i].shard == shard)
            return true;
    return false;
}

static bool fact_next(struct reader *facts, struct fact *ret_f)
{
    if (!facts->rest.len)
        return false;
    fact_read(facts, ret_f);
    assert_true(facts->ok);
    return true;
}

static void learn_read(uint32_t shard, bool from_start)
{
    struct fact f;
    for (struct reader facts = reader_of(kv_read_facts(r->kv)); fact_next(&facts, &f);)
        if (f.kind == FACT_ATTR || f.kind == FACT_NAME || (f.kind == FACT_LAST_PAGE && from_start))
            model_put(&f, shard);
}

/* The leader gives no lease on such a fact (node/cache/grants.c). */
static bool is_absent_elsewhere(const struct fact *f, uint32_t shard)
{
    return f->kind == FACT_NAME && !f->ino && f->key == lease_key_of_root_name(f->name) &&
           kv_key_shard(f->name, SHARDS) != shard;
}

/* A step between shards is no client's own change, so its facts are recalls. */
static void learn_change(uint32_t shard, bool own)
{
    struct change_facts change = kv_change_facts(r->kv);
    struct fact f;
    for (struct reader facts = reader_of(change.facts); fact_next(&facts, &f);)
        if (f.kind == FACT_GONE || !own || is_absent_elsewhere(&f, shard))
            model_drop(f.key, shard);
        else if (f.key == change.created || model_has_lease(f.key, shard))
            model_put(&f, shard);
}

/* ---- comparisons, by reads without `lease` ---- */

static const char *below_number(uint64_t ino, const char *name)
{
    static char key[KEY_NUMBER_BYTES + 1 + NAME_BYTES];
    uint8_t room[KEY_NUMBER_BYTES];
    snprintf(key, sizeof(key), "%.17s%s%s", (const char *)key_for_ino(ino, room).data, *name ? "/" : "", name);
    return key;
}

/* A file in the root may have no index row. The model has its name then. */
static struct kv_request read_of_inode(const struct known *k, enum kv_op op)
{
    struct kv_request q = ask(op, below_number(k->fact.key, ""));
    for (unsigned i = 0; i < n_known && !k->fact.attr.indexed; i++)
        if (model[i].fact.kind == FACT_NAME && model[i].fact.ino == k->fact.key)
            q.key = bytes_str(model[i].name);
    q.length = 100;
    q.xattr_name = bytes_str(op == KV_XATTR_GET ? "user.a" : "");
    return q;
}

static uint64_t contents_of(const struct known *k)
{
    uint64_t hash = read_at(r, read_of_inode(k, KV_GET), k->shard);
    hash = hash64_seeded(r->reply.data, hash);
    hash += read_at(r, read_of_inode(k, KV_XATTR_GET), k->shard);
    return hash64_seeded(r->reply.data, hash);
}

static void compare_attr(struct known *k)
{
    struct buf cached = {0}, fresh = {0};
    assert_int_equal(read_at(r, read_of_inode(k, KV_STAT), k->shard), RGKV_OK);
    assert_int_equal(r->reply.attr.ino, k->fact.key);
    fact_put(&cached, &k->fact);
    fact_put(&fresh, &(struct fact){.kind = FACT_ATTR, .key = k->fact.key, .attr = r->reply.attr});
    assert_memory_equal(cached.data, fresh.data, fresh.len);
    uint64_t contents = contents_of(k);
    assert_true(!k->contents || k->contents == contents);
    k->contents = contents;
    buf_release(&cached);
    buf_release(&fresh);
}

static void compare_name(const struct known *k)
{
    bool in_root = k->fact.key == lease_key_of_root_name(bytes_str(k->name));
    enum rgkv_err err = read_at(r, ask(KV_STAT, in_root ? k->name : below_number(k->fact.key, k->name)), k->shard);
    assert_int_equal(err, k->fact.ino ? RGKV_OK : RGKV_NOT_FOUND);
    assert_int_equal(err ? 0 : r->reply.attr.ino, k->fact.ino);
}

static void compare_listing(const struct known *k)
{
    struct kv_dirent d;
    assert_int_equal(read_at(r, ask(KV_LIST, below_number(k->fact.key, "")), k->shard), RGKV_OK);
    for (struct reader page = reader_of(r->reply.data); kv_dirent_next(&page, &d);)
        assert_non_null(model_find(&(struct fact){.kind = FACT_NAME, .key = k->fact.key, .name = d.name}));
}

static void compare_all(void)
{
    for (struct known *k = model; k < model + n_known; k++) {
        compared[k->fact.kind]++;
        if (k->fact.kind == FACT_ATTR)
            compare_attr(k);
        else if (k->fact.kind == FACT_NAME)
            compare_name(k);
        else
            compare_listing(k);
    }
}

/* ---- random requests ---- */

static unsigned below(unsigned n) { return (unsigned)prng_below(&prng, n); }

static void random_key(char key[64])
{
    static const char *const lower[] = {"", "", "/x", "/x", "/y", "/y", "/x/x", "/y/x"};
    snprintf(key, 64, "%s%s", names[1 + below(3)], lower[below(ARRAY_LEN(lower))]);
}

static uint64_t random_known_inode(void)
{
    const struct known *k = n_known ? &model[below(n_known)] : NULL;
    return k && k->fact.kind == FACT_ATTR ? k->fact.key : 0;
}

static void random_read(void)
{
    static const enum kv_op ops[] = {KV_STAT, KV_GET, KV_LIST, KV_LIST, KV_XATTR_LIST};
    char key[64];
    random_key(key);
    struct kv_request q = leased(ops[below(ARRAY_LEN(ops))], key);
    q.ino = q.op != KV_LIST && below(2) ? random_known_inode() : 0;
    q.flags = q.ino ? KV_IF_INO | KV_MUST_EXIST | (below(2) ? KV_NUMBER_REDIRECTED : 0) : 0;
    q.list.names_max = below(3);
    for (uint32_t shard = 1; shard <= 3; shard++) {
        enum rgkv_err err = read_at(r, q, shard);
        assert_true(err != RGKV_ELSEWHERE || !kv_read_facts(r->kv).len);
        learn_read(shard, true);
    }
}

static void send_change(struct kv_request q)
{
    uint32_t shard = kv_key_shard(q.key, SHARDS);
    for (unsigned hop = 0; hop < HOPS; hop++) {
        enum rgkv_err err = change_at(r, q, shard);
        learn_change(shard, below(4));
        if (err != RGKV_ELSEWHERE)
            return;
        shard = (uint32_t)r->last.reply.attr.size;
    }
}

static void random_change(void)
{
    static const enum kv_op ops[] = {KV_PUT,    KV_PUT,       KV_APPEND,       KV_PATCH,    KV_DELETE,    KV_SETATTR,
                                     KV_MKDIR,  KV_MKDIR,     KV_RMDIR,        KV_SYMLINK,  KV_RENAME,    KV_RENAME,
                                     KV_RENAME, KV_XATTR_SET, KV_XATTR_REMOVE, KV_EXCHANGE, KV_HARD_LINK, KV_HARD_LINK};
    char key[64], key2[64];
    uint8_t byte = (uint8_t)('a' + below(26));
    random_key(key);
    random_key(key2);
    if (below(2))
        snprintf(key2, sizeof(key2), "%.*s/%c", (int)strcspn(key, "/"), key, "xy"[below(2)]);
    struct kv_request q = ask(ops[below(ARRAY_LEN(ops))], key);
    q.key2 = bytes_str(q.op == KV_XATTR_SET || q.op == KV_XATTR_REMOVE ? "user.a" : key2);
    q.data = bytes_of(&byte, 1);
    q.now_ns = (int64_t)r->seq;
    q.n_ranges = q.op == KV_PATCH;
    q.ranges = &(struct kv_range){0, 1};
    if (q.op == KV_PUT && below(2) && follow(r, ask(KV_STAT, key2)) == RGKV_OK) {
        q.flags = KV_CLONE;
        q.data = BYTES_EMPTY;
        q.clone = (struct kv_clone){r->reply.attr.ino, r->reply.attr.version};
    }
    send_change(q);
}

/* Reads run between the two steps, too. */
static void advance_rename(const struct kv_intent *open)
{
    struct buf out = {0};
    struct kv_range range;
    struct kv_request q;
    uint32_t source = open->shard;
    assert_int_equal(kv_rename_target_request(r->kv, open, 0, 1 << 16, &out, &range, &q), RGKV_OK);
    enum rgkv_err err = between(r, q);
    struct kv_reply reply = r->last.reply;
    learn_change(q.shard, false);
    random_read();
    compare_all();
    if (err != RGKV_MOVING) {
        between(r, (struct kv_request){.op = KV_SETTLE,
                                       .shard = source,
                                       .flags = KV_NAME_REDIRECTED,
                                       .key = open->key,
                                       .intent = {.number = open->number, .outcome = err},
                                       .key2_hint = {reply.has_attr, reply.attr.size}});
        learn_change(source, false);
    }
    buf_release(&out);
}

/* The attributes of an unindexed file are compared through its name. */
static void forget_nameless_files(void)
{
    for (unsigned i = n_known; i-- > 0;)
        if (i < n_known && model[i].fact.kind == FACT_ATTR && !model[i].fact.attr.indexed &&
            read_of_inode(&model[i], KV_STAT).key.data[0] == '/')
            model_drop(model[i].fact.key, model[i].shard);
}

static void run(uint64_t seed)
{
    prng_init(&prng, seed);
    n_known = 0;
    for (unsigned step = 0; step < STEPS; step++) {
        const struct kv_intent *open = kv_intent_at(r->kv, below(2));
        if (open)
            advance_rename(open);
        else
            random_change();
        forget_nameless_files();
        compare_all();
        random_read();
        compare_all();
    }
}

static void a_cache_that_learns_only_from_facts_agrees_with_the_machine(void **state)
{
    for (uint64_t seed = 1; seed <= (getenv("RGKVFS_FULL") ? 1000 : 20); seed++) {
        teardown(state);
        setup(state);
        run(seed);
    }
    assert_true(compared[FACT_ATTR] > 10000 && compared[FACT_NAME] > 10000 && compared[FACT_LAST_PAGE] > 1000);
}

/* ---- single cases ---- */

/* One letter for each fact, and the name after it. A name that leads to nothing has a minus. */
static void assert_facts(struct bytes encoded, const char *expected)
{
    struct buf text = {0};
    struct fact f;
    for (struct reader facts = reader_of(encoded); fact_next(&facts, &f);) {
        buf_printf(&text, "%s%c%s", text.len ? " " : "", " ANPLGUVSC"[f.kind],
                   f.kind == FACT_NAME && !f.ino ? "-" : "");
        if (f.key != lease_key_of_root_name(f.name))
            buf_put(&text, f.name);
        buf_put(&text, f.value);
    }
    assert_string_equal(buf_string(&text), expected);
    buf_release(&text);
}

static void assert_read(struct kv_request q, enum rgkv_err err, const char *expected)
{
    assert_int_equal(follow(r, q), err);
    assert_facts(kv_read_facts(r->kv), expected);
}

static void make_tree(void)
{
    go(r, KV_MKDIR, A);
    go(r, KV_MKDIR, path(A, "d"));
    write_to(r, path(A, "d/f"), "1");
    write_to(r, path(A, "d/g"), "2");
}

static void a_read_has_the_facts_of_its_path_also_when_it_fails(void **state)
{
    make_tree();
    assert_read(leased(KV_GET, path(A, "d/f")), RGKV_OK, "N A Nd A Nf A");
    assert_read(leased(KV_GET, path(A, "d")), RGKV_IS_DIR, "N A Nd A");
    assert_read(leased(KV_STAT, path(A, "x/y")), RGKV_NOT_FOUND, "N A N-x");
    assert_read(leased(KV_STAT, path(A, "d/f/y")), RGKV_NOT_DIR, "N A Nd A Nf A");
    assert_read(leased(KV_STAT, B), RGKV_NOT_FOUND, "N-");
    assert_read(ask(KV_STAT, A), RGKV_OK, "");
}

static void a_listing_says_how_far_it_is_complete(void **state)
{
    make_tree();
    struct kv_request q = leased(KV_LIST, below_number(ino_of(r, path(A, "d")), ""));
    assert_read(q, RGKV_OK, "A Nf A Ng A L");
    q.list.names_max = 1;
    assert_read(q, RGKV_OK, "A Nf A Pf");
    q.list_after = bytes_str("f");
    assert_read(q, RGKV_OK, "A Ng A L");
    q = leased(KV_LIST, path(A, "d"));
    q.flags = KV_PATH_LOOKUP;
    q.list.path_dirs = 2;
    q.list_after = bytes_str("e");
    assert_read(q, RGKV_OK, "N A Nd A N-e");
}

static void assert_root_facts(const char *name, const char *expected)
{
    assert_int_equal(read_at(r, leased(KV_LIST, ""), kv_key_shard(bytes_str(name), kv_nshards(r->kv))), RGKV_OK);
    assert_facts(kv_read_facts(r->kv), expected);
}

static void a_listing_of_the_root_has_attributes_and_tiny_values_but_no_page(void **state)
{
    write_to(r, A, "tiny");
    assert_root_facts(A, "S N A Vtiny");
    patch(r, A, READ_TINY_BYTES, bytes_str("x"));
    assert_root_facts(A, "S N A");
    assert_int_equal(begin_rename(r, A, B, 0), RGKV_PENDING);
    assert_root_facts(A, "");
}

static void a_listing_of_the_root_has_no_facts_about_the_list_of_keys(void **state)
{
    write_to(r, KEY_LIST_FILE, "secret");
    assert_root_facts(KEY_LIST_FILE, "S");
}

static void a_listing_of_the_root_has_no_facts_about_an_owned_volume(void **state)
{
    struct kv_request take = ask(KV_VOLUME_TAKE, A);
    take.data = bytes_str("host");
    assert_int_equal(on(r, KV_MKDIR, A), RGKV_OK);
    assert_root_facts(A, "S N A");
    assert_int_equal(rig_do(r, take), RGKV_OK);
    assert_root_facts(A, "S");
}

static void a_lookup_brings_the_listing_only_of_a_small_directory(void **state)
{
    make_tree();
    struct kv_request q = leased(KV_STAT, below_number(ino_of(r, path(A, "d")), "absent"));
    q.batch_files = 2;
    assert_read(q, RGKV_NOT_FOUND, "A N-absent A Nf A Ng A L");
    q.batch_files = 1;
    assert_read(q, RGKV_NOT_FOUND, "A N-absent");
    q.key = bytes_str(A); /* The access gate would not check the siblings of a path. */
    assert_read(q, RGKV_INVALID, "");
}

static void a_confined_read_has_no_facts_from_outside(void **state)
{
    make_tree();
    write_to(r, path(A, "secret"), "x");
    struct kv_request q = leased(KV_STAT, path(A, "d/f"));
    q.within = ino_of(r, path(A, "d"));
    assert_read(q, RGKV_OK, "A Nf A");
    q.ino = ino_of(r, path(A, "secret"));
    q.key = bytes_str(path(A, "secret"));
    assert_read(q, RGKV_NOT_FOUND, "");
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    assert_read(q, RGKV_NOT_FOUND, "");
    q.key = bytes_str(path(A, "absent"));
    assert_read(q, RGKV_NOT_FOUND, "");
}

static struct kv_request batch_after(const char *name, const char *after, uint64_t n_files)
{
    struct kv_request q = leased(KV_GET, below_number(ino_of(r, path(A, "d")), name));
    q.list_after = bytes_str(after);
    q.batch_files = n_files;
    return q;
}

static void a_batch_has_the_small_values_of_a_range_of_names(void **state)
{
    make_tree();
    go(r, KV_MKDIR, path(A, "d/dir"));
    write_to(r, path(A, "d/large"), "");
    patch(r, path(A, "d/large"), VALUE_INLINE_BYTES, bytes_str("x"));
    assert_read(batch_after("f", "f", 1), RGKV_OK, "A Nf A A Ng A V2");
    assert_read(batch_after("g", "", 9), RGKV_OK, "A Ng A A Ndir A Nf A V1 Ng A V2 Nlarge A");
    assert_read(batch_after("absent", "", 9), RGKV_NOT_FOUND, "A N-absent");
    struct kv_request q = leased(KV_LIST, path(A, "d"));
    q.batch_files = 1;
    assert_read(q, RGKV_OK, "N A Nd A Ndir A Nf A V1 Ng A Nlarge A L");
    assert_int_equal(begin_rename(r, path(A, "d/g"), B, 0), RGKV_PENDING);
    assert_read(batch_after("f", "f", 1), RGKV_OK, "A Nf A");
}

static void a_batch_stays_within_its_limits_and_its_confinement(void **state)
{
    make_tree();
    write_to(r, path(A, "secret"), "x");
    assert_read(batch_after("f", "f", READ_BATCH_FILES_MAX + 1), RGKV_INVALID, "");
    struct kv_request q = leased(KV_GET, path(A, "d/f"));
    q.batch_files = 9;
    assert_read(q, RGKV_INVALID, "");
    q.within = ino_of(r, path(A, "d"));
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = ino_of(r, path(A, "d/f"));
    q.key = bytes_str(below_number(ino_of(r, A), "d")); /* The batch would list the directory above. */
    assert_read(q, RGKV_OK, "A A");
}

static void a_read_of_an_old_version_has_the_current_attributes(void **state)
{
    struct fact f = {0};
    write_to(r, A, "");
    patch(r, A, VALUE_CHUNK_BYTES, bytes_str("x")); /* A small value has no old versions. */
    struct kv_request q = leased(KV_GET, A);
    q.flags = KV_IF_VERSION;
    q.version = version_of(r, A);
    write_to(r, A, "newer");
    assert_read(q, RGKV_OK, "N A");
    for (struct reader facts = reader_of(kv_read_facts(r->kv)); fact_next(&facts, &f);)
        ;
    assert_true(f.attr.size == 5 && r->reply.attr.size == VALUE_CHUNK_BYTES + 1);
}

static void a_file_on_its_way_to_another_shard_is_gone_and_has_no_facts(void **state)
{
    make_tree();
    assert_int_equal(begin_rename(r, path(A, "d/f"), B, 0), RGKV_PENDING);
    assert_facts(kv_change_facts(r->kv).facts, "G");
    assert_read(leased(KV_STAT, path(A, "d/f")), RGKV_OK, "");
    assert_read(leased(KV_LIST, path(A, "d")), RGKV_OK, "");
    assert_read(leased(KV_STAT, path(A, "d/g")), RGKV_OK, "N A Nd A Ng A");
}

static void a_redirected_name_is_reported_by_both_shards_and_is_not_absent(void **state)
{
    char other[16] = "";
    for (unsigned i = 0; !other[0] || kv_key_shard(bytes_str(other), SHARDS) != 2; i++)
        snprintf(other, sizeof(other), "other%u", i);
    go(r, KV_MKDIR, other);
    go(r, KV_MKDIR, A);
    begin_rename(r, A, B, 0);
    step(r, 0);
    assert_facts(kv_change_facts(r->kv).facts, "A N N-");
    struct kv_request q = leased(KV_STAT, B);
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = ino_of(r, other);
    assert_read(q, RGKV_OK, "A");
}

static void a_change_reports_only_what_it_touched_and_only_on_demand(void **state)
{
    make_tree();
    go(r, KV_MKDIR, path(A, "new"));
    assert_facts(kv_change_facts(r->kv).facts, "A A L Nnew");
    assert_int_equal(kv_change_facts(r->kv).created, r->last.reply.attr.ino);
    write_to(r, path(A, "d/f"), "3");
    assert_facts(kv_change_facts(r->kv).facts, "A");
    assert_int_equal(kv_change_facts(r->kv).created, 0);
    go(r, KV_MKDIR, path(A, "new"));
    assert_facts(kv_change_facts(r->kv).facts, "");
    kv_report_changes(r->kv, false);
    go(r, KV_DELETE, path(A, "d/f"));
    assert_facts(kv_change_facts(r->kv).facts, "");
}

static void the_first_lock_of_a_file_in_the_root_reports_that_it_is_indexed(void **state)
{
    write_to(r, A, "x");
    struct mount *m = mount_new(r, 1, A);
    want(m, shared(0, 0), 0);
    assert_facts(kv_change_facts(r->kv).facts, "A");
    mount_free(m);
}

static enum rgkv_err set_holder(uint64_t client, bool kernel, bool listed)
{
    return rig_apply(r, &(struct kv_command){.kind = KV_LEASE_HOLDER, .holder = {client, kernel}, .listed = listed});
}

static void the_list_of_holders_is_bounded_and_survives_a_restart(void **state)
{
    for (uint64_t client = LEASE_HOLDERS_MAX; client > 0; client--)
        assert_int_equal(set_holder(client, false, true), RGKV_OK);
    assert_int_equal(set_holder(5000, false, true), RGKV_BUSY);
    uint64_t before = checksum(r);
    assert_int_equal(set_holder(2, true, true), RGKV_OK);
    assert_int_not_equal(checksum(r), before);
    assert_int_equal(set_holder(1, false, false), RGKV_OK);
    assert_int_equal(set_holder(1, false, false), RGKV_OK);
    for (unsigned restarts = 0; restarts < 2; restarts++, rig_reopen(r)) {
        assert_null(kv_lease_holder(r->kv, 1));
        assert_ptr_equal(kv_lease_holder(r->kv, 2), kv_lease_holder_at(r->kv, 0));
        assert_true(kv_lease_holder(r->kv, 2)->kernel && !kv_lease_holder(r->kv, 3)->kernel);
        assert_null(kv_lease_holder_at(r->kv, LEASE_HOLDERS_MAX - 1));
    }
}

static void a_group_of_an_older_format_lists_no_holder(void **state)
{
    rig_free(r);
    r = rig_new_first(1);
    rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_READ_LEASES - 1});
    assert_int_equal(set_holder(1, false, true), RGKV_INVALID);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_cache_that_learns_only_from_facts_agrees_with_the_machine),
        TEST(a_read_has_the_facts_of_its_path_also_when_it_fails),
        TEST(a_listing_says_how_far_it_is_complete),
        TEST(a_listing_of_the_root_has_attributes_and_tiny_values_but_no_page),
        TEST(a_listing_of_the_root_has_no_facts_about_the_list_of_keys),
        TEST(a_listing_of_the_root_has_no_facts_about_an_owned_volume),
        TEST(a_lookup_brings_the_listing_only_of_a_small_directory),
        TEST(a_confined_read_has_no_facts_from_outside),
        TEST(a_batch_has_the_small_values_of_a_range_of_names),
        TEST(a_batch_stays_within_its_limits_and_its_confinement),
        TEST(a_read_of_an_old_version_has_the_current_attributes),
        TEST(a_file_on_its_way_to_another_shard_is_gone_and_has_no_facts),
        TEST(a_redirected_name_is_reported_by_both_shards_and_is_not_absent),
        TEST(a_change_reports_only_what_it_touched_and_only_on_demand),
        TEST(the_first_lock_of_a_file_in_the_root_reports_that_it_is_indexed),
        TEST(the_list_of_holders_is_bounded_and_survives_a_restart),
        TEST(a_group_of_an_older_format_lists_no_holder),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
