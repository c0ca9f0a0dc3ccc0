#include "tests/unit/unit.h"

#include "auth/token_list.h"

static const struct key_text keys = {.has_cluster = true, .cluster = {{7}}};
static const struct token_time start = {100, 1800000000}, end = {3700, 1800003600};
static const struct token_request for_node = {.kind = TOKEN_NODE};
static const struct token_request for_client = {.kind = TOKEN_CLIENT, .key = {1}, .host = "web"};
static struct access_list list;
static struct buf text, why;

static int release(void **state)
{
    access_release(&list);
    buf_release(&text);
    buf_release(&why);
    return 0;
}

static struct token token_of(enum token_kind kind)
{
    return (struct token){kind, {0xfb, 0xff, 0xfe}, {{(uint8_t)list.n, 9}}, {2, {"10.0.0.1:7400", "[fd00::2]:7401"}}};
}

static struct access_line *add_token(enum token_kind kind, const struct key_secret *secret)
{
    struct token t = token_of(kind);
    struct access_line line;
    token_line(&t, secret, end, &line);
    access_add(&list, &line);
    return &list.lines[list.n - 1];
}

static const char *grant(struct token_time now, const struct token_request *r)
{
    struct access_line first = list.lines[0];
    return token_list_grant(&list, &keys, now, first.key, r);
}

static void assert_says(const char *sentence, const char *words) { assert_true(sentence && strstr(sentence, words)); }

static void a_token_survives_line_breaks_and_needs_no_quotes(void **state)
{
    struct token t = token_of(TOKEN_CLIENT), parsed;
    struct buf wrapped = {0};
    token_print(&t, &text);
    assert_null(strpbrk(buf_string(&text), "+/=[ "));
    buf_printf(&wrapped, " %.40s\r\n  %s\n", (char *)text.data, (char *)text.data + 40);
    assert_int_equal(token_parse(buf_bytes(&wrapped), &parsed, &why), RGKV_OK);
    assert_int_equal(parsed.kind, TOKEN_CLIENT);
    assert_memory_equal(parsed.pin, t.pin, sizeof t.pin);
    assert_memory_equal(&parsed.password, &t.password, sizeof t.password);
    assert_true(addr_list_same(&parsed.nodes, &t.nodes));
    buf_release(&wrapped);
}

static void a_saved_token_may_have_a_mark_comments_and_empty_lines(void **state)
{
    struct token t = token_of(TOKEN_NODE), parsed;
    struct buf saved = {0}, utf16 = {0};
    token_print(&t, &text);
    buf_printf(&saved, "# for pi4\r\n\r\n%s\r\n\r\n# until Monday\r\n", buf_string(&text));
    buf_printf(&utf16, "\xff\xfe");
    for (size_t i = 0; i < saved.len; i++)
        buf_put(&utf16, bytes_of((uint8_t[]){saved.data[i], 0}, 2));
    assert_int_equal(token_parse(buf_bytes(&utf16), &parsed, &why), RGKV_OK);
    assert_memory_equal(&parsed.password, &t.password, sizeof t.password);
    assert_int_equal(token_parse(buf_bytes(&saved), &parsed, &why), RGKV_OK);
    buf_clear(&saved);
    buf_printf(&saved, "\xef\xbb\xbf%s", buf_string(&text));
    assert_int_equal(token_parse(buf_bytes(&saved), &parsed, &why), RGKV_OK);
    buf_release(&saved);
    buf_release(&utf16);
}

static void each_truncation_and_wrong_character_is_noticed(void **state)
{
    struct token t = token_of(TOKEN_NODE);
    token_print(&t, &text);
    for (size_t i = 0; i < text.len; i++) {
        assert_int_equal(token_parse(bytes_of(text.data, i), &t, &why), RGKV_INVALID);
        text.data[i] ^= 1;
        assert_int_equal(token_parse(buf_bytes(&text), &t, &why), RGKV_INVALID);
        text.data[i] ^= 1;
    }
}

static void a_stored_token_serves_several_machines(void **state)
{
    add_token(TOKEN_NODE, &keys.cluster);
    access_print(&list, &text);
    access_release(&list);
    assert_int_equal(access_parse(buf_bytes(&text), &list, &why), RGKV_OK);
    assert_null(grant(start, &for_node));
    assert_null(grant(start, &for_client));
    assert_null(grant(start, &for_node));
}

static void either_clock_ends_a_token(void **state)
{
    assert_int_equal(token_line_left_s(add_token(TOKEN_NODE, &keys.cluster), start), 3600);
    assert_null(grant((struct token_time){end.shard_s - 1, end.wall_s - 1}, &for_node));
    assert_says(grant((struct token_time){end.shard_s, start.wall_s}, &for_node), "expired");
    assert_says(grant((struct token_time){start.shard_s, end.wall_s}, &for_client), "expired");
}

static void neither_a_clients_token_nor_its_credential_gets_the_secret(void **state)
{
    add_token(TOKEN_CLIENT, &keys.cluster);
    assert_says(grant(start, &for_node), "clients only");
    assert_null(grant(start, &for_client));
    assert_non_null(token_list_grant(&list, &keys, start, for_client.key, &for_node));
    struct msg m = {.kind = MSG_KV_REQUEST, .kv_request.request = access_put(BYTES_EMPTY, 1)};
    assert_false(access_allows(&list.lines[1], &(struct access_scope){.numbers = true}, &m));
}

static void a_line_that_was_changed_without_the_secret_is_void(void **state)
{
    struct access_line *l = add_token(TOKEN_CLIENT, &keys.cluster), original = *l;
    buf_printf(&text, ACCESS_NODE_TOKEN "%s", l->name + strlen(ACCESS_CLIENT_TOKEN));
    buf_put_u8(&text, 0);
    memcpy(l->name, text.data, text.len);
    assert_says(grant(start, &for_node), "not made with");
    uint8_t *fields[] = {l->key, (uint8_t *)&l->until_s, (uint8_t *)l->name + strlen(ACCESS_CLIENT_TOKEN)};
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        *l = original;
        ++*fields[i];
        assert_says(grant(start, &for_client), "not made with");
    }
}

static void no_token_gets_the_new_secret_of_a_renewal(void **state)
{
    struct key_text renewing = {.has_cluster = true, .cluster = {{8}}, .has_before = true, .before = keys.cluster};
    const struct access_line *l = add_token(TOKEN_NODE, &keys.cluster);
    assert_says(token_list_grant(&list, &renewing, start, l->key, &for_node), "being renewed");
    key_text_renewed(&renewing);
    assert_says(token_list_grant(&list, &renewing, start, l->key, &for_node), "not made with");
}

static void a_token_is_no_invite(void **state)
{
    struct access_line *l = add_token(TOKEN_CLIENT, &keys.cluster), invite;
    struct msg m = {.kind = MSG_KV_REQUEST, .kv_request.request = access_redeem(for_client.key)};
    assert_false(access_redeems(l, &m));
    assert_false(access_allows(l, &(struct access_scope){0}, &(struct msg){.kind = MSG_POLL}));
    assert_int_equal(access_parse_invite(bytes_str("token:node:1 read"), &invite, &why), RGKV_INVALID);
}

static void each_client_gets_one_credential_with_a_plain_name_of_its_own(void **state)
{
    add_token(TOKEN_CLIENT, &keys.cluster);
    assert_null(grant(start, &for_client));
    assert_null(grant(start, &for_client));
    assert_null(grant(start, &(struct token_request){TOKEN_CLIENT, {2}, "web"}));
    assert_null(grant(start, &(struct token_request){TOKEN_CLIENT, {3}, "#a admin\n/"}));
    assert_int_equal(list.n, 4);
    assert_string_equal(list.lines[1].name, "web");
    assert_string_equal(list.lines[2].name, "web-2");
    assert_string_equal(list.lines[3].name, "-a-admin--");
}

static void pruning_removes_only_tokens_that_have_ended(void **state)
{
    add_token(TOKEN_NODE, &keys.cluster);
    add_token(TOKEN_NODE, &(struct key_secret){{8}});
    access_add(&list, &(struct access_line){.name = "invite", .once = true});
    token_list_prune(&list, &keys.cluster, start);
    assert_int_equal(list.n, 2);
    token_list_prune(&list, &keys.cluster, end);
    assert_int_equal(list.n, 1);
    assert_string_equal(list.lines[0].name, "invite");
}

#define TEST(name) cmocka_unit_test_teardown(name, release)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_token_survives_line_breaks_and_needs_no_quotes),
        TEST(a_saved_token_may_have_a_mark_comments_and_empty_lines),
        TEST(each_truncation_and_wrong_character_is_noticed),
        TEST(a_stored_token_serves_several_machines),
        TEST(either_clock_ends_a_token),
        TEST(neither_a_clients_token_nor_its_credential_gets_the_secret),
        TEST(a_line_that_was_changed_without_the_secret_is_void),
        TEST(no_token_gets_the_new_secret_of_a_renewal),
        TEST(a_token_is_no_invite),
        TEST(each_client_gets_one_credential_with_a_plain_name_of_its_own),
        TEST(pruning_removes_only_tokens_that_have_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
