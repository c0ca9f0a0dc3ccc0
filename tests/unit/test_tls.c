/* Two engines in memory, and whoever changes what goes between them. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tls/tls.h"

struct world {
    struct key_secret cluster;
    struct tls_identity *a, *b;
};

struct pair {
    struct tls *client, *server;
    struct buf heard[2]; /* in clear text: by the client, by the server */
    enum rgkv_err err;   /* of the first that failed */
};

enum change { NOTHING, FLIP, DROP, DOUBLE };

/* What to do to the byte `at` of all that goes one way. */
struct fault {
    enum change change;
    bool to_server;
    size_t at;
    size_t passed[2];
};

/* All tests run on a machine whose settings for OpenSSL forbid Ed25519: they are not for us. */
static int forbid_ed25519(void **state)
{
    static const char only_fips[] =
        "openssl_conf = all\n[all]\nalg_section = some\n[some]\ndefault_properties = fips=yes\n";
    char path[32];
    int fd = memfd_create("openssl.cnf", 0);
    assert_int_equal(write(fd, only_fips, strlen(only_fips)), strlen(only_fips));
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return setenv("OPENSSL_CONF", path, 1);
}

static int setup(void **state)
{
    struct world *w = mem_zalloc(sizeof(*w));
    struct key_secret own;
    key_new(&w->cluster);
    key_new(&own);
    w->a = tls_identity_new(&w->cluster, &own, 0);
    key_new(&own);
    w->b = tls_identity_new(&w->cluster, &own, 0);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    tls_identity_unref(w->a);
    tls_identity_unref(w->b);
    mem_free(w);
    return 0;
}

static struct pair pair_new(struct tls_identity *client, struct tls_identity *server)
{
    return (struct pair){.client = tls_new(client, TLS_CONNECTS), .server = tls_new(server, TLS_ACCEPTS)};
}

static void pair_free(struct pair *p)
{
    tls_free(p->client);
    tls_free(p->server);
    buf_release(&p->heard[0]);
    buf_release(&p->heard[1]);
}

static bool heard(const struct pair *p, const char *client, const char *server)
{
    return bytes_eq(buf_bytes(&p->heard[0]), bytes_str(client)) && bytes_eq(buf_bytes(&p->heard[1]), bytes_str(server));
}

static void maim(struct fault *f, bool to_server, struct buf *bytes)
{
    size_t begin = f->passed[to_server];
    f->passed[to_server] += bytes->len;
    if (f->change == NOTHING || f->to_server != to_server || f->at < begin || f->at >= begin + bytes->len)
        return;
    size_t at = f->at - begin;
    if (f->change == FLIP) {
        bytes->data[at] ^= 1;
        return;
    }
    if (f->change == DOUBLE)
        buf_put_u8(bytes, 0);
    size_t tail = bytes->len - at - 1;
    memmove(bytes->data + at + (f->change == DOUBLE), bytes->data + at + (f->change == DROP), tail);
    bytes->len -= f->change == DROP;
}

static void hear(struct pair *p, struct tls *t, struct bytes in)
{
    uint8_t plain[5000];
    size_t n;
    enum rgkv_err err = tls_take(t, in);
    do {
        n = 0;
        if (!err)
            err = tls_read(t, plain, sizeof(plain), &n);
        buf_put(&p->heard[t == p->server], bytes_of(plain, n));
    } while (!err && n);
    if (!p->err)
        p->err = err;
}

/* Carries what waits on one side to the other; false: nothing did. */
static bool carry(struct pair *p, struct fault *f, bool to_server)
{
    struct buf *out = tls_out(to_server ? p->client : p->server), moved = *out;
    if (moved.len == 0)
        return false;
    *out = (struct buf){0};
    maim(f, to_server, &moved);
    hear(p, to_server ? p->server : p->client, buf_bytes(&moved));
    buf_release(&moved);
    return true;
}

static void talk(struct pair *p, struct fault *f)
{
    while (!p->err && (carry(p, f, true) || carry(p, f, false)))
        ;
}

/* A whole session: the greeting, and a sentence each way. */
static void session(struct pair *p, struct fault *f)
{
    talk(p, f);
    if (!p->err && tls_ready(p->client))
        tls_write(p->client, bytes_str("put"));
    talk(p, f);
    if (!p->err && tls_ready(p->server))
        tls_write(p->server, bytes_str("done"));
    talk(p, f);
}

static void each_side_knows_the_others_key_and_reads_what_it_wrote(void **state)
{
    struct world *w = *state;
    struct pair p = pair_new(w->a, w->b);
    struct fault none = {0};
    assert_int_equal(tls_out(p.client)->data[0], TLS_FIRST_BYTE);
    assert_int_equal(tls_peer_id(p.server), 0);
    session(&p, &none);
    assert_int_equal(p.err, RGKV_OK);
    assert_true(heard(&p, "done", "put"));
    assert_int_equal(tls_peer_id(p.server), tls_identity_id(w->a));
    assert_int_equal(tls_peer_id(p.client), tls_identity_id(w->b));
    assert_int_equal(tls_identity_cluster(w->a), tls_identity_cluster(w->b));
    pair_free(&p);
}

/* Whatever was changed, nobody hears anything else than what was said. */
static void a_changed_session_ends_or_is_as_it_was(void **state)
{
    struct world *w = *state;
    struct fault whole = {0};
    struct pair p = pair_new(w->a, w->b);
    session(&p, &whole);
    pair_free(&p);
    unsigned step = getenv("RGKVFS_FULL") ? 1 : 5, ended = 0, tried = 0;
    for (int to_server = 0; to_server < 2; to_server++)
        for (size_t n = 0; n < 3 * whole.passed[to_server]; n += step) {
            struct fault f = {.change = FLIP + n % 3, .to_server = to_server, .at = n / 3};
            p = pair_new(w->a, w->b);
            session(&p, &f);
            bool behind_all =
                f.change == DOUBLE && f.at + 1 == whole.passed[to_server]; /* one byte more behind the last record */
            bool version = f.change == FLIP && f.at == 2; /* of the first record: nobody reads it (RFC 8446, 5.1) */
            assert_true(heard(&p, "", "") || heard(&p, "", "put") || heard(&p, "done", "") ||
                        ((behind_all || version) && heard(&p, "done", "put")));
            ended += p.err != RGKV_OK;
            tried++;
            pair_free(&p);
        }
    assert_true(tried > 500);
    assert_true(ended > tried / 2); /* the others wait for bytes that do not come */
}

static void what_was_recorded_is_refused_when_it_is_said_again(void **state)
{
    struct world *w = *state;
    struct pair p = pair_new(w->a, w->b);
    struct fault none = {0};
    struct buf said = {0};
    while (!tls_ready(p.server) || !tls_ready(p.client)) {
        buf_put(&said, buf_bytes(tls_out(p.client)));
        assert_true(carry(&p, &none, true) | carry(&p, &none, false));
    }
    tls_write(p.client, bytes_str("put"));
    buf_put(&said, buf_bytes(tls_out(p.client)));
    pair_free(&p);
    p = pair_new(w->a, w->b);
    hear(&p, p.server, buf_bytes(&said));
    assert_int_not_equal(p.err, RGKV_OK);
    assert_true(heard(&p, "", ""));
    pair_free(&p);
    buf_release(&said);
}

static void another_clusters_key_is_told_from_garbage(void **state)
{
    struct world *w = *state;
    struct key_secret other;
    struct fault none = {0};
    key_new(&other);
    struct tls_identity *stranger = tls_identity_new(&other, &other, 0);
    struct pair p = pair_new(w->a, stranger);
    session(&p, &none);
    assert_int_equal(p.err, RGKV_NOT_PERMITTED);
    assert_true(heard(&p, "", ""));
    pair_free(&p);
    p = pair_new(w->a, w->b);
    hear(&p, p.server, bytes_str("GET / HTTP/1.1\r\n\r\n"));
    assert_int_equal(p.err, RGKV_PROTOCOL);
    pair_free(&p);
    tls_identity_unref(stranger);
}

/* Both ends know each other, whoever calls; the successor is told to the client alone if *ret_successor is there. */
static enum rgkv_err meet(struct tls_identity *client, struct tls_identity *server, uint8_t *ret_successor)
{
    struct pair p = pair_new(client, server);
    struct fault none = {0};
    session(&p, &none);
    assert_int_equal(!p.err, heard(&p, "done", "put"));
    const uint8_t *successor = tls_successor(p.client);
    assert_int_equal(successor != NULL, !p.err && ret_successor);
    if (successor)
        memcpy(ret_successor, successor, ED25519_BYTES);
    enum rgkv_err err = p.err;
    pair_free(&p);
    return err;
}

static void a_renewed_key_is_known_by_the_one_before_until_that_is_over(void **state)
{
    struct world *w = *state;
    struct key_secret fresh, own;
    uint8_t half[ED25519_BYTES], told[ED25519_BYTES];
    key_new(&fresh);
    key_new(&own);
    struct tls_identity *both = tls_identity_renewing(&fresh, &w->cluster, &own, 0),
                        *after = tls_identity_new(&fresh, &own, 0);
    key_public(&w->cluster, half);
    struct tls_identity *mount = tls_identity_of_mount(half, &own);
    key_public(&fresh, half);
    assert_memory_equal(tls_identity_renews(both), half, sizeof(half));
    assert_null(tls_identity_renews(after));
    assert_int_equal(meet(w->a, both, told), RGKV_OK);
    assert_memory_equal(told, half, sizeof(half));
    assert_int_equal(meet(mount, both, told), RGKV_OK);
    assert_memory_equal(told, half, sizeof(half));
    assert_int_equal(meet(both, w->a, NULL), RGKV_OK);
    assert_int_equal(meet(both, after, NULL), RGKV_OK);
    assert_int_equal(meet(after, both, NULL), RGKV_OK);
    assert_int_equal(meet(w->a, after, NULL), RGKV_NOT_PERMITTED);
    assert_int_equal(meet(after, w->a, NULL), RGKV_NOT_PERMITTED);
    tls_identity_unref(both);
    tls_identity_unref(after);
    tls_identity_unref(mount);
}

static void nobody_but_the_clusters_key_names_its_successor(void **state)
{
    struct world *w = *state;
    struct key_secret other, fresh;
    key_new(&other);
    key_new(&fresh);
    struct tls_identity *thief = tls_identity_renewing(&fresh, &other, &fresh, 0);
    assert_int_equal(meet(w->a, thief, NULL), RGKV_NOT_PERMITTED);
    tls_identity_unref(thief);
}

/* Much is cut into records, and one key is not used for more of them than it is good for. */
static void keys_change_on_the_way(void **state)
{
    struct world *w = *state;
    struct pair p = pair_new(w->a, w->b);
    struct fault none = {0};
    talk(&p, &none);
    for (unsigned i = 0; i < TLS_KEY_RECORDS + 10; i++) {
        tls_write(p.client, bytes_str("x"));
        if (i % 1000 == 0)
            talk(&p, &none);
    }
    static const uint8_t much[5 * 16384 + 1];
    tls_write(p.client, bytes_of(much, sizeof(much)));
    talk(&p, &none);
    assert_int_equal(p.err, RGKV_OK);
    assert_int_equal(p.heard[1].len, TLS_KEY_RECORDS + 10 + sizeof(much));
    pair_free(&p);
}

/* ---- the text ---- */

static enum rgkv_err parse(const char *text, struct key_text *t)
{
    struct buf why = {0};
    enum rgkv_err err = key_text_parse(bytes_str(text), t, &why);
    assert_int_equal(err != RGKV_OK, why.len > 0);
    buf_release(&why);
    return err;
}

#define SECRET "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeFF"

static void a_key_file_is_read_as_it_was_written_and_as_people_change_it(void **state)
{
    struct key_text t = {.has_cluster = true,
                         .has_before = true,
                         .has_node = true,
                         .n_at = 2,
                         .at = {"h1:7400", "[::1]:7400"}},
                    read;
    struct buf text = {0};
    key_new(&t.cluster);
    key_new(&t.before);
    key_new(&t.node);
    key_text_print(&t, &text);
    buf_put_u8(&text, 0);
    assert_int_equal(parse((const char *)text.data, &read), RGKV_OK);
    assert_memory_equal(&t, &read, sizeof(t));
    buf_release(&text);
    assert_int_equal(parse("\xef\xbb\xbf# mine\r\n\r\n  rgkv1  cluster=" SECRET " \r\n", &read), RGKV_OK);
    assert_int_equal(read.cluster.secret[31], 0xff);
    assert_false(read.has_node);
}

static void what_is_no_key_file_is_refused_and_changes_nothing(void **state)
{
    static const char *const wrong[] = {
        "",
        "\n# nothing\n",
        "rgkv1",
        "rgkv2 cluster=" SECRET,
        "rgkv1 cluster=",
        "rgkv1 cluster=" SECRET "0",
        "rgkv1 cluster=x" SECRET,
        "rgkv1 node=" SECRET,
        "rgkv1 cluster=" SECRET " twice",
        "rgkv1 cluster=" SECRET "\nrgkv1 cluster=" SECRET,
        "rgkv1 cluster=" SECRET " at=,",
        "rgkv1 cluster=" SECRET " at=1,2,3,4,5,6,7,8,9,10",
        "rgkv1 cluster=" SECRET " at=0123456789012345678901234567890123456789012345678901234567890123",
    };
    struct key_text t = {.n_at = 7};
    for (unsigned i = 0; i < ARRAY_LEN(wrong); i++) {
        assert_int_equal(parse(wrong[i], &t), RGKV_INVALID);
        assert_int_equal(t.n_at, 7);
        assert_false(t.has_cluster);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_side_knows_the_others_key_and_reads_what_it_wrote, setup, teardown),
        cmocka_unit_test_setup_teardown(a_changed_session_ends_or_is_as_it_was, setup, teardown),
        cmocka_unit_test_setup_teardown(what_was_recorded_is_refused_when_it_is_said_again, setup, teardown),
        cmocka_unit_test_setup_teardown(another_clusters_key_is_told_from_garbage, setup, teardown),
        cmocka_unit_test_setup_teardown(a_renewed_key_is_known_by_the_one_before_until_that_is_over, setup, teardown),
        cmocka_unit_test_setup_teardown(nobody_but_the_clusters_key_names_its_successor, setup, teardown),
        cmocka_unit_test_setup_teardown(keys_change_on_the_way, setup, teardown),
        cmocka_unit_test(a_key_file_is_read_as_it_was_written_and_as_people_change_it),
        cmocka_unit_test(what_is_no_key_file_is_refused_and_changes_nothing),
    };
    return cmocka_run_group_tests(tests, forbid_ed25519, NULL);
}
