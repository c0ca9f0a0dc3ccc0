/* Two TLS endpoints in memory, with faults injected between them; and the text of key files. */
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
    struct buf received[2]; /* decrypted data: of the client, of the server */
    enum rgkv_err err;      /* the first error of either side */
};

enum change { NOTHING, FLIP, DROP, DOUBLE };

/* A change of the byte at offset `at` in one direction. */
struct fault {
    enum change change;
    bool to_server;
    size_t at;
    size_t passed[2];
    size_t equal_to; /* The bytes from `at` up to this offset were equal, so DOUBLE could have hit any of them. */
};

/* All tests run with a system configuration of OpenSSL that forbids Ed25519. The library must ignore it. */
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
    buf_release(&p->received[0]);
    buf_release(&p->received[1]);
}

static bool received(const struct pair *p, const char *client, const char *server)
{
    return bytes_eq(buf_bytes(&p->received[0]), bytes_str(client)) &&
           bytes_eq(buf_bytes(&p->received[1]), bytes_str(server));
}

static void apply_fault(struct fault *f, bool to_server, struct buf *bytes)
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
    for (size_t i = at; i < bytes->len && bytes->data[i] == bytes->data[at]; i++)
        f->equal_to = begin + i + 1;
    if (f->change == DOUBLE)
        buf_put_u8(bytes, 0);
    size_t tail = bytes->len - at - 1;
    memmove(bytes->data + at + (f->change == DOUBLE), bytes->data + at + (f->change == DROP), tail);
    bytes->len -= f->change == DROP;
}

static void receive(struct pair *p, struct tls *t, struct bytes in)
{
    uint8_t plain[5000];
    size_t n;
    enum rgkv_err err = tls_take(t, in);
    do {
        n = 0;
        if (!err)
            err = tls_read(t, plain, sizeof(plain), &n);
        buf_put(&p->received[t == p->server], bytes_of(plain, n));
    } while (!err && n);
    if (!p->err)
        p->err = err;
}

/* Delivers one side's output to the other. False: there was none. */
static bool deliver(struct pair *p, struct fault *f, bool to_server)
{
    struct buf *out = tls_out(to_server ? p->client : p->server), moved = *out;
    if (moved.len == 0)
        return false;
    *out = (struct buf){0};
    apply_fault(f, to_server, &moved);
    receive(p, to_server ? p->server : p->client, buf_bytes(&moved));
    buf_release(&moved);
    return true;
}

static void deliver_all(struct pair *p, struct fault *f)
{
    while (!p->err && (deliver(p, f, true) || deliver(p, f, false)))
        ;
}

/* A whole session: the handshake, and one message in each direction. */
static void session(struct pair *p, struct fault *f)
{
    deliver_all(p, f);
    if (!p->err && tls_ready(p->client))
        tls_write(p->client, bytes_str("put"));
    deliver_all(p, f);
    if (!p->err && tls_ready(p->server))
        tls_write(p->server, bytes_str("done"));
    deliver_all(p, f);
}

static void each_side_authenticates_the_other_and_reads_its_data(void **state)
{
    struct world *w = *state;
    struct pair p = pair_new(w->a, w->b);
    struct fault none = {0};
    assert_int_equal(tls_out(p.client)->data[0], TLS_FIRST_BYTE);
    assert_int_equal(tls_peer_id(p.server), 0);
    session(&p, &none);
    assert_int_equal(p.err, RGKV_OK);
    assert_true(received(&p, "done", "put"));
    assert_int_equal(tls_peer_id(p.server), tls_identity_id(w->a));
    assert_int_equal(tls_peer_id(p.client), tls_identity_id(w->b));
    assert_int_equal(tls_identity_cluster(w->a), tls_identity_cluster(w->b));
    pair_free(&p);
}

/* Each byte of a session is flipped, dropped or doubled in turn. */
static void a_damaged_session_never_delivers_wrong_data(void **state)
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
            /* One byte more behind the last record. That record ends with random bytes, which may repeat. */
            bool behind_all = f.change == DOUBLE && f.equal_to == whole.passed[to_server];
            bool version = f.change == FLIP && f.at == 2; /* the first record's version is ignored (RFC 8446, 5.1) */
            assert_true(received(&p, "", "") || received(&p, "", "put") || received(&p, "done", "") ||
                        ((behind_all || version) && received(&p, "done", "put")));
            ended += p.err != RGKV_OK;
            tried++;
            pair_free(&p);
        }
    assert_true(tried > 500);
    assert_true(ended > tried / 2); /* the others wait for bytes that do not come */
}

static void a_replayed_session_is_refused(void **state)
{
    struct world *w = *state;
    struct pair p = pair_new(w->a, w->b);
    struct fault none = {0};
    struct buf recorded = {0};
    while (!tls_ready(p.server) || !tls_ready(p.client)) {
        buf_put(&recorded, buf_bytes(tls_out(p.client)));
        assert_true(deliver(&p, &none, true) | deliver(&p, &none, false));
    }
    tls_write(p.client, bytes_str("put"));
    buf_put(&recorded, buf_bytes(tls_out(p.client)));
    pair_free(&p);
    p = pair_new(w->a, w->b);
    receive(&p, p.server, buf_bytes(&recorded));
    assert_int_not_equal(p.err, RGKV_OK);
    assert_true(received(&p, "", ""));
    pair_free(&p);
    buf_release(&recorded);
}

static void another_clusters_key_and_garbage_give_different_errors(void **state)
{
    struct world *w = *state;
    struct key_secret other;
    struct fault none = {0};
    key_new(&other);
    struct tls_identity *foreign = tls_identity_new(&other, &other, 0);
    struct pair p = pair_new(w->a, foreign);
    session(&p, &none);
    assert_int_equal(p.err, RGKV_NOT_PERMITTED);
    assert_true(received(&p, "", ""));
    pair_free(&p);
    p = pair_new(w->a, w->b);
    receive(&p, p.server, bytes_str("GET / HTTP/1.1\r\n\r\n"));
    assert_int_equal(p.err, RGKV_PROTOCOL);
    pair_free(&p);
    tls_identity_unref(foreign);
}

/* Runs a session. The client must learn a successor key if and only if `ret_successor` is not NULL. */
static enum rgkv_err connect_pair(struct tls_identity *client, struct tls_identity *server, uint8_t *ret_successor)
{
    struct pair p = pair_new(client, server);
    struct fault none = {0};
    session(&p, &none);
    assert_int_equal(!p.err, received(&p, "done", "put"));
    const uint8_t *successor = tls_successor(p.client);
    assert_int_equal(successor != NULL, !p.err && ret_successor);
    if (successor)
        memcpy(ret_successor, successor, ED25519_BYTES);
    enum rgkv_err err = p.err;
    pair_free(&p);
    return err;
}

static void the_previous_key_is_accepted_until_the_renewal_ends(void **state)
{
    struct world *w = *state;
    struct key_secret fresh, own;
    uint8_t public_key[ED25519_BYTES], successor_key[ED25519_BYTES];
    key_new(&fresh);
    key_new(&own);
    struct tls_identity *both = tls_identity_renewing(&fresh, &w->cluster, &own, 0),
                        *after = tls_identity_new(&fresh, &own, 0);
    key_public(&w->cluster, public_key);
    struct tls_identity *mount = tls_identity_of_mount(public_key, &own);
    key_public(&fresh, public_key);
    assert_memory_equal(tls_identity_renews(both), public_key, sizeof(public_key));
    assert_null(tls_identity_renews(after));
    assert_int_equal(connect_pair(w->a, both, successor_key), RGKV_OK);
    assert_memory_equal(successor_key, public_key, sizeof(public_key));
    assert_int_equal(connect_pair(mount, both, successor_key), RGKV_OK);
    assert_memory_equal(successor_key, public_key, sizeof(public_key));
    assert_int_equal(connect_pair(both, w->a, NULL), RGKV_OK);
    assert_int_equal(connect_pair(both, after, NULL), RGKV_OK);
    assert_int_equal(connect_pair(after, both, NULL), RGKV_OK);
    assert_int_equal(connect_pair(w->a, after, NULL), RGKV_NOT_PERMITTED);
    assert_int_equal(connect_pair(after, w->a, NULL), RGKV_NOT_PERMITTED);
    tls_identity_unref(both);
    tls_identity_unref(after);
    tls_identity_unref(mount);
}

static void only_the_clusters_key_can_sign_its_successor(void **state)
{
    struct world *w = *state;
    struct key_secret other, fresh;
    key_new(&other);
    key_new(&fresh);
    struct tls_identity *foreign = tls_identity_renewing(&fresh, &other, &fresh, 0);
    assert_int_equal(connect_pair(w->a, foreign, NULL), RGKV_NOT_PERMITTED);
    tls_identity_unref(foreign);
}

/* The client writes more records than one key may encrypt, then a write that needs several records. */
static void data_survives_a_key_update(void **state)
{
    struct world *w = *state;
    struct pair p = pair_new(w->a, w->b);
    struct fault none = {0};
    deliver_all(&p, &none);
    for (unsigned i = 0; i < TLS_KEY_RECORDS + 10; i++) {
        tls_write(p.client, bytes_str("x"));
        if (i % 1000 == 0)
            deliver_all(&p, &none);
    }
    static const uint8_t large[5 * 16384 + 1];
    tls_write(p.client, bytes_of(large, sizeof(large)));
    deliver_all(&p, &none);
    assert_int_equal(p.err, RGKV_OK);
    assert_int_equal(p.received[1].len, TLS_KEY_RECORDS + 10 + sizeof(large));
    pair_free(&p);
}

/* ---- key files ---- */

static enum rgkv_err parse(const char *text, struct key_text *t)
{
    struct buf why = {0};
    enum rgkv_err err = key_text_parse(bytes_str(text), t, &why);
    assert_int_equal(err != RGKV_OK, why.len > 0);
    buf_release(&why);
    return err;
}

#define SECRET "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeFF"

static void a_key_file_is_parsed_as_printed_and_after_editing(void **state)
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

static void a_key_file_keeps_the_name_of_its_credential(void **state)
{
    struct key_text t = {.has_pin = true, .has_own = true, .name = "web-1"}, read;
    struct buf text = {0};
    key_text_print(&t, &text);
    assert_int_equal(parse(buf_string(&text), &read), RGKV_OK);
    assert_string_equal(read.name, "web-1");
    buf_release(&text);
    assert_int_equal(parse(" # credential: web \r\nrgkv1 cluster=" SECRET "\r\n", &read), RGKV_OK);
    assert_string_equal(read.name, "web");
    assert_int_equal(parse("rgkv1 cluster=" SECRET "\n# credential: ask Ann\n# credential: x" SECRET, &read), RGKV_OK);
    assert_string_equal(read.name, "");
}

static void a_wrapped_key_file_is_understood(void **state)
{
    static const char whole[] = "rgkv1 pin=" SECRET " key=" SECRET " once path=projects/web at=h1:7400,h2:7400";
    struct key_text t, read;
    char wrapped[2 * sizeof whole + 2];
    assert_int_equal(parse(whole, &t), RGKV_OK);
    for (int at = 1; whole[at]; at++)
        for (int drops_space = 0; drops_space <= (whole[at] == ' '); drops_space++) {
            snprintf(wrapped, sizeof wrapped, "%.*s\r\n%s", at, whole, whole + at + drops_space);
            assert_int_equal(parse(wrapped, &read), RGKV_OK);
            assert_memory_equal(&t, &read, sizeof(t));
        }
}

static void an_invalid_key_file_is_refused_and_changes_nothing(void **state)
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
        cmocka_unit_test_setup_teardown(each_side_authenticates_the_other_and_reads_its_data, setup, teardown),
        cmocka_unit_test_setup_teardown(a_damaged_session_never_delivers_wrong_data, setup, teardown),
        cmocka_unit_test_setup_teardown(a_replayed_session_is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(another_clusters_key_and_garbage_give_different_errors, setup, teardown),
        cmocka_unit_test_setup_teardown(the_previous_key_is_accepted_until_the_renewal_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(only_the_clusters_key_can_sign_its_successor, setup, teardown),
        cmocka_unit_test_setup_teardown(data_survives_a_key_update, setup, teardown),
        cmocka_unit_test(a_key_file_is_parsed_as_printed_and_after_editing),
        cmocka_unit_test(a_key_file_keeps_the_name_of_its_credential),
        cmocka_unit_test(a_wrapped_key_file_is_understood),
        cmocka_unit_test(an_invalid_key_file_is_refused_and_changes_nothing),
    };
    return cmocka_run_group_tests(tests, forbid_ed25519, NULL);
}
