/* The rules of the CSI driver's Controller service. */
#include "tests/unit/unit.h"

#include "fuse/plugin/kubernetes/claim.h"

#define RANGE(required, limit) ((struct claim_range){required, limit})

static struct buf why;

/* Asserts that `why` has a message exactly if `err` is an error. */
static enum rgkv_err checked(enum rgkv_err err)
{
    assert_int_equal(err != RGKV_OK, why.len != 0);
    buf_release(&why);
    return err;
}

static enum rgkv_err parse(const char *json, struct spec *ret_s)
{
    json_t *parameters = json_loads(json, 0, NULL);
    assert_non_null(parameters);
    enum rgkv_err err = checked(claim_parse(parameters, ret_s, &why));
    json_decref(parameters);
    return err;
}

static void a_plain_name_is_its_own_id(void **state)
{
    char id[CLAIM_ID_MAX + 1];
    assert_int_equal(checked(claim_id_for("pvc-0b5a7c1e-3f52-4d7e-9a11-5c2f6e8d9b70", id, &why)), RGKV_OK);
    assert_string_equal(id, "pvc-0b5a7c1e-3f52-4d7e-9a11-5c2f6e8d9b70");
}

/* The expected digest comes from sha256sum. It must never change, since a later release must find the same volume. */
static void other_names_get_valid_and_different_ids(void **state)
{
    char longest[129] = "", ids[9][CLAIM_ID_MAX + 1];
    memset(longest, 'a', 128);
    const char *const names[] = {"..", ids[0], "a/b", "a,ro", "a@b", ".volumes", "Größe \t\n", longest, longest + 1};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_int_equal(checked(claim_id_for(names[i], ids[i], &why)), RGKV_OK);
        assert_true(spec_name_is_valid(ids[i]));
        for (size_t j = 0; j < i; j++)
            assert_string_not_equal(ids[i], ids[j]);
    }
    assert_string_equal(ids[0], "csi-5ec1f7e700f37c3d0b2981d04855fc34b94aaa15");
}

static void empty_long_and_control_names_are_refused(void **state)
{
    char too_long[130] = "", id[CLAIM_ID_MAX + 1];
    memset(too_long, 'a', 129);
    const char *const names[] = {"", too_long, "a\x1b", "a\x7f", "a\xc2\x85"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        assert_int_equal(checked(claim_id_for(names[i], id, &why)), RGKV_INVALID);
}

static struct claim_modes modes_of(const char *digits)
{
    struct claim_modes modes = {0};
    for (; *digits; digits++)
        assert_int_equal(checked(claim_add_access(false, true, *digits - '0', &modes, &why)), RGKV_OK);
    return modes;
}

static void only_modes_for_several_nodes_share(void **state)
{
    for (int mode = -1; mode <= 8; mode++) {
        struct claim_modes modes = {0};
        assert_int_equal(checked(claim_add_access(false, true, mode, &modes, &why)),
                         mode >= 1 && mode <= 7 ? RGKV_OK : RGKV_INVALID);
        assert_int_equal(claim_is_shared(modes), mode == 3 || mode == 4 || mode == 5);
    }
    struct claim_modes modes = modes_of("51");
    assert_true(claim_is_shared(modes));
    assert_int_equal(checked(claim_add_access(true, true, 1, &modes, &why)), RGKV_INVALID);
    assert_int_equal(checked(claim_add_access(false, false, 1, &modes, &why)), RGKV_INVALID);
}

static void only_read_write_many_lets_several_machines_write(void **state)
{
    static const struct {
        const char *recorded, *present;
        int sent;
        enum claim_role role;
    } cases[] = {
        {"73", "", 7, CLAIM_ONLY_WRITER},
        {"37", "", 3, CLAIM_ONLY_WRITER},
        {"13", "", 1, CLAIM_ONLY_WRITER},
        {"73", "", 3, CLAIM_READER},
        {"3", "", 3, CLAIM_READER},
        {"27", "", 2, CLAIM_READER},
        {"75", "", 7, CLAIM_SHARING_WRITER},
        {"375", "", 3, CLAIM_SHARING_WRITER},
        {"", "", 4, CLAIM_ONLY_WRITER},
        {"", "", 5, CLAIM_SHARING_WRITER},
        {"", "", 7, CLAIM_UNKNOWN_WRITER},
        {"", "73", 7, CLAIM_ONLY_WRITER},
        {"", "75", 7, CLAIM_SHARING_WRITER},
        {"", "37", 3, CLAIM_READER},
        {"5", "7", 7, CLAIM_ONLY_WRITER},
        {"37", "3", 3, CLAIM_READER},
        {"73", "735", 7, CLAIM_SHARING_WRITER},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++)
        assert_int_equal(claim_role_of(cases[i].sent, modes_of(cases[i].recorded), modes_of(cases[i].present)),
                         cases[i].role);
}

static void a_persistent_volume_gives_the_modes_of_its_own_volume(void **state)
{
    json_t *object = json_pack("{s{s[sis] s{ss}}}", "spec", "accessModes", "ReadOnlyMany", 5, "ReadWriteOnce", "csi",
                               "volumeHandle", "db");
    assert_int_equal(claim_modes_of(object, "db").first, CLAIM_MULTI_NODE_READER_ONLY);
    assert_int_equal(claim_modes_of(object, "db").all, modes_of("37").all);
    assert_int_equal(claim_modes_of(object, "web").all, 0);
    assert_int_equal(claim_modes_of(NULL, "db").all, 0);
    json_decref(object);
}

static void parameters_give_the_options_and_the_claim(void **state)
{
    struct spec s;
    assert_int_equal(parse("{\"keep\":\"0\",\"failover\":\"false\",\"uid\":\"999\",\"private\":\"true\","
                           "\"csi.storage.k8s.io/pvc/name\":\"data\",\"csi.storage.k8s.io/pvc/namespace\":\"shop\","
                           "\"csi.storage.k8s.io/pv/name\":\"pvc-1\"}",
                           &s),
                     RGKV_OK);
    assert_true(s.claim.is_set && s.claim.is_discarded && s.claim.lacks_failover);
    assert_string_equal(s.claim.name, "shop/data");
    assert_int_equal(s.uid, 999);
    assert_int_equal(s.privacy, SPEC_PRIVATE);
    assert_int_equal(parse("{}", &s), RGKV_OK);
    assert_true(s.claim.is_set && !s.claim.is_discarded && !s.claim.lacks_failover && !*s.claim.name);
}

static void wrong_parameters_are_refused(void **state)
{
    const char *const wrong[] = {"{\"keep\":\"3\"}",      "{\"keep\":\"\"}",    "{\"failover\":\"maybe\"}",
                                 "{\"uid\":\"1,ro\"}",    "{\"size\":\"1G\"}",  "{\"shared\":\"true\"}",
                                 "{\"fsType\":\"ext4\"}", "{\"\":\"anything\"}"};
    struct spec s;
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        json_t *parameters = json_loads(wrong[i], 0, NULL);
        assert_int_equal(parse(wrong[i], &s), RGKV_INVALID);
        assert_int_equal(checked(claim_check_snapshot_parameters(parameters, &why)), RGKV_INVALID);
        json_decref(parameters);
    }
}

struct size_case {
    int64_t required, limit;
    uint64_t given;
    enum rgkv_err err;
    uint64_t size;
};

static void check_sizes(enum rgkv_err (*choose)(struct claim_range, uint64_t, uint64_t *, struct buf *),
                        const struct size_case *cases, size_t n)
{
    ARRAY_FOR_EACH(const struct size_case, c, cases, n) {
        uint64_t size = 0;
        assert_int_equal(checked(choose(RANGE(c->required, c->limit), c->given, &size, &why)), c->err);
        assert_int_equal(size, c->size);
    }
}

static void a_new_size_is_in_the_range_and_holds_the_source(void **state)
{
    static const struct size_case cases[] = {
        {0, 0, 0, RGKV_OK, 0},    {5, 0, 0, RGKV_OK, 5},      {0, 9, 0, RGKV_OK, 9},       {5, 9, 0, RGKV_OK, 5},
        {0, 0, 7, RGKV_OK, 7},    {5, 9, 7, RGKV_OK, 7},      {8, 0, 7, RGKV_OK, 8},       {5, 0, 7, RGKV_RANGE, 0},
        {0, 6, 7, RGKV_RANGE, 0}, {9, 5, 0, RGKV_INVALID, 0}, {-1, 0, 0, RGKV_INVALID, 0}, {0, -1, 0, RGKV_INVALID, 0},
    };
    check_sizes(claim_size, cases, ARRAY_LEN(cases));
}

static void an_expansion_never_shrinks(void **state)
{
    static const struct size_case cases[] = {
        {9, 0, 7, RGKV_OK, 9},    {7, 0, 7, RGKV_OK, 7},      {5, 0, 7, RGKV_OK, 7},       {5, 0, 0, RGKV_OK, 0},
        {5, 6, 7, RGKV_RANGE, 0}, {0, 0, 7, RGKV_INVALID, 0}, {-1, 0, 7, RGKV_INVALID, 0},
    };
    check_sizes(claim_grow, cases, ARRAY_LEN(cases));
}

static enum rgkv_err repeat(const struct spec *existing, const char *parameters, struct claim_range r)
{
    struct spec wanted;
    assert_int_equal(parse(parameters, &wanted), RGKV_OK);
    return checked(claim_check_repetition("db", existing, &wanted, r, &why));
}

static void a_repetition_must_fit_in_each_respect(void **state)
{
    const char *const others[] = {
        "{\"keep\":\"0\"}",
        "{\"failover\":\"no\"}",
        "{\"uid\":\"1\"}",
        "{\"gid\":\"1\"}",
        "{\"private\":\"false\"}",
        "{\"snapshots\":\"off\"}",
        "{\"csi.storage.k8s.io/pvc/name\":\"a\",\"csi.storage.k8s.io/pvc/namespace\":\"b\"}",
    };
    struct spec made, changed;
    assert_int_equal(parse("{}", &made), RGKV_OK);
    made.max_bytes = 7;
    assert_int_equal(repeat(&made, "{\"failover\":\"true\",\"uid\":\"0\"}", RANGE(5, 0)), RGKV_OK);
    assert_int_equal(repeat(&made, "{}", RANGE(7, 7)), RGKV_OK);
    assert_int_equal(repeat(&made, "{}", RANGE(8, 0)), RGKV_EXISTS);
    assert_int_equal(repeat(&made, "{}", RANGE(5, 6)), RGKV_EXISTS);
    for (size_t i = 0; i < ARRAY_LEN(others); i++)
        assert_int_equal(repeat(&made, others[i], RANGE(7, 0)), RGKV_EXISTS);
    changed = made;
    changed.sharing = SPEC_SHARED;
    assert_int_equal(repeat(&changed, "{}", RANGE(7, 0)), RGKV_EXISTS);
    changed = made;
    *changed.claim.source = 'a';
    assert_int_equal(repeat(&changed, "{}", RANGE(7, 0)), RGKV_EXISTS);
    changed = made;
    changed.claim.is_set = false;
    assert_int_equal(repeat(&changed, "{}", RANGE(7, 0)), RGKV_EXISTS);
}

static void a_token_names_the_last_entry(void **state)
{
    const char *const wrong[] = {"7", "invalid-token", "after:", "after:a/b"}, *after;
    assert_int_equal(checked(claim_page_start("", 0, &after, &why)), RGKV_OK);
    assert_string_equal(after, "");
    assert_int_equal(checked(claim_page_start("after:db", 2, &after, &why)), RGKV_OK);
    assert_string_equal(after, "db");
    assert_int_equal(checked(claim_page_start("", -1, &after, &why)), RGKV_INVALID);
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
        assert_int_equal(checked(claim_page_start(wrong[i], 0, &after, &why)), RGKV_ABORTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_plain_name_is_its_own_id),
        cmocka_unit_test(other_names_get_valid_and_different_ids),
        cmocka_unit_test(empty_long_and_control_names_are_refused),
        cmocka_unit_test(only_modes_for_several_nodes_share),
        cmocka_unit_test(only_read_write_many_lets_several_machines_write),
        cmocka_unit_test(a_persistent_volume_gives_the_modes_of_its_own_volume),
        cmocka_unit_test(parameters_give_the_options_and_the_claim),
        cmocka_unit_test(wrong_parameters_are_refused),
        cmocka_unit_test(a_new_size_is_in_the_range_and_holds_the_source),
        cmocka_unit_test(an_expansion_never_shrinks),
        cmocka_unit_test(a_repetition_must_fit_in_each_respect),
        cmocka_unit_test(a_token_names_the_last_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
