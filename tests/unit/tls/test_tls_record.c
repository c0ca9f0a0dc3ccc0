/* The records of tls.c, with a peer that is plain OpenSSL and can do what no node does. */
#include "tests/unit/unit.h"

#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <stdlib.h>

#include "tls/tls.h"

struct peer {
    SSL *ssl;
    struct tls *tls; /* the endpoint under test */
    struct buf received;
};

/* A NULL `signer` gives a self-signed certificate. The accepting side completes the handshake with that, too. */
static SSL_CTX *context_new(const char *cipher, EVP_PKEY *signer)
{
    SSL_CTX *c = SSL_CTX_new(TLS_method());
    assert_int_equal(SSL_CTX_set_ciphersuites(c, cipher), 1);
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    X509 *x = X509_new();
    ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), 1);
    X509_gmtime_adj(X509_getm_notBefore(x), 0);
    X509_gmtime_adj(X509_getm_notAfter(x), 1000);
    X509_set_pubkey(x, key);
    assert_true(X509_sign(x, signer ? signer : key, NULL) > 0);
    assert_int_equal(SSL_CTX_use_certificate(c, x), 1);
    assert_int_equal(SSL_CTX_use_PrivateKey(c, key), 1);
    EVP_PKEY_free(key);
    X509_free(x);
    return c;
}

/* Delivers the peer's output to the endpoint under test, and returns its result. */
static enum rgkv_err to_tls_may_fail(struct peer *p)
{
    char *data;
    uint8_t plain[100];
    size_t n = 1;
    long len = BIO_get_mem_data(SSL_get_wbio(p->ssl), &data);
    enum rgkv_err err = tls_take(p->tls, bytes_of(data, (size_t)len));
    while (!err && n) {
        err = tls_read(p->tls, plain, sizeof(plain), &n);
        buf_put(&p->received, bytes_of(plain, err ? 0 : n));
    }
    (void)BIO_reset(SSL_get_wbio(p->ssl));
    return err;
}

static void to_tls(struct peer *p) { assert_int_equal(to_tls_may_fail(p), RGKV_OK); }

static void from_tls(struct peer *p)
{
    struct buf *out = tls_out(p->tls);
    if (out->len)
        assert_int_equal(BIO_write(SSL_get_rbio(p->ssl), out->data, (int)out->len), out->len);
    buf_clear(out);
}

static struct peer peer_begin(struct tls_identity *i, const char *cipher)
{
    SSL_CTX *c = context_new(cipher, NULL);
    struct peer p = {.ssl = SSL_new(c), .tls = tls_new(i, TLS_ACCEPTS)};
    SSL_CTX_free(c);
    SSL_set_bio(p.ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    return p;
}

/* Runs the handshake, but does not deliver the peer's last message. */
static void shake_hands(struct peer *p)
{
    for (unsigned turn = 0; turn < 3 && SSL_connect(p->ssl) != 1; turn++) {
        to_tls(p);
        from_tls(p);
    }
    assert_true(SSL_is_init_finished(p->ssl));
}

static struct peer peer_new(struct tls_identity *i, const char *cipher)
{
    struct peer p = peer_begin(i, cipher);
    shake_hands(&p);
    to_tls(&p);
    assert_true(tls_ready(p.tls));
    return p;
}

static void peer_free(struct peer *p)
{
    SSL_free(p->ssl);
    tls_free(p->tls);
    buf_release(&p->received);
}

/* Writes `n` records of one byte. */
static void write_bytes(struct peer *p, unsigned n)
{
    while (n--)
        assert_int_equal(SSL_write(p->ssl, "x", 1), 1);
}

/* Counts the handshake messages that the peer receives: key updates and session tickets. */
static void count_message(int writes, int version, int type, const void *data, size_t len, SSL *ssl, void *count)
{
    *(unsigned *)count += !writes && type == SSL3_RT_HANDSHAKE;
}

static void exchange_records(struct tls_identity *i, const char *cipher, unsigned records)
{
    struct peer p = peer_new(i, cipher);
    char c;
    unsigned messages = 0;
    SSL_set_msg_callback(p.ssl, count_message);
    SSL_set_msg_callback_arg(p.ssl, &messages);
    for (unsigned n = 0; n < records; n++) {
        tls_write(p.tls, bytes_str("x"));
        from_tls(&p);
        assert_int_equal(SSL_read(p.ssl, &c, 1), 1);
        assert_int_equal(messages, n >= TLS_KEY_RECORDS);
    }
    write_bytes(&p, TLS_KEY_RECORDS_MIN);
    assert_int_equal(SSL_key_update(p.ssl, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
    write_bytes(&p, 1);
    to_tls(&p);
    assert_int_equal(p.received.len, TLS_KEY_RECORDS_MIN + 1);
    peer_free(&p);
}

static void each_direction_updates_its_key_on_its_own(void **state)
{
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    exchange_records(i, "TLS_AES_128_GCM_SHA256", TLS_KEY_RECORDS + 2);
    exchange_records(i, "TLS_AES_256_GCM_SHA384", getenv("RGKVFS_FULL") ? TLS_KEY_RECORDS + 2 : 10);
    tls_identity_unref(i);
}

/* A network splits records anywhere, and the reader's buffer may be smaller than a record. */
static void split_records_are_read_into_buffers_of_any_size(void **state)
{
    static const size_t pieces[] = {1, 4, 6, 700, 20000, 100000}, rooms[] = {7, 5000, 100000};
    static uint8_t large[2 * SSL3_RT_MAX_PLAIN_LENGTH + 100], room[100000];
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    struct peer p = peer_new(i, "TLS_AES_128_GCM_SHA256");
    char *data;
    for (size_t n = 0; n < sizeof(large); n++)
        large[n] = (uint8_t)(n * n >> 7);
    for (unsigned variant = 0; variant < ARRAY_LEN(pieces) * ARRAY_LEN(rooms); variant++) {
        assert_int_equal(SSL_write(p.ssl, large, sizeof(large)), sizeof(large));
        struct bytes left = bytes_of(NULL, (size_t)BIO_get_mem_data(SSL_get_wbio(p.ssl), &data));
        left.data = (const uint8_t *)data;
        buf_clear(&p.received);
        while (left.len) {
            struct bytes piece = bytes_first(left, MIN(left.len, pieces[variant % ARRAY_LEN(pieces)]));
            size_t n = 1;
            assert_int_equal(tls_take(p.tls, piece), RGKV_OK);
            while (n) {
                assert_int_equal(tls_read(p.tls, room, rooms[variant / ARRAY_LEN(pieces)], &n), RGKV_OK);
                buf_put(&p.received, bytes_of(room, n));
            }
            left = bytes_from(left, piece.len);
        }
        assert_true(bytes_eq(buf_bytes(&p.received), bytes_of(large, sizeof(large))));
        (void)BIO_reset(SSL_get_wbio(p.ssl));
    }
    peer_free(&p);
    tls_identity_unref(i);
}

static void data_that_arrives_with_the_end_of_the_handshake_is_read(void **state)
{
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    struct peer p = peer_begin(i, "TLS_AES_128_GCM_SHA256");
    shake_hands(&p);
    write_bytes(&p, 3);
    assert_false(tls_ready(p.tls));
    to_tls(&p);
    assert_true(bytes_eq(buf_bytes(&p.received), bytes_str("xxx")));
    peer_free(&p);
    tls_identity_unref(i);
}

static void sends_close_notify(struct peer *p) { SSL_shutdown(p->ssl); }

static void requests_a_key_update(struct peer *p)
{
    write_bytes(p, TLS_KEY_RECORDS_MIN);
    assert_int_equal(SSL_key_update(p->ssl, SSL_KEY_UPDATE_REQUESTED), 1);
    write_bytes(p, 1);
}

/* A key update costs the sender 27 bytes, and the receiver as much time as many small records. */
static void changes_its_key_too_soon(struct peer *p)
{
    write_bytes(p, TLS_KEY_RECORDS_MIN - 1);
    assert_int_equal(SSL_key_update(p->ssl, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
    write_bytes(p, 1);
}

static void changes_its_key_twice_in_a_row(struct peer *p)
{
    write_bytes(p, TLS_KEY_RECORDS_MIN);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(SSL_key_update(p->ssl, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
        write_bytes(p, 1);
    }
}

static void repeats_a_record(struct peer *p)
{
    char *data, copy[64];
    write_bytes(p, 1);
    int len = (int)BIO_get_mem_data(SSL_get_wbio(p->ssl), &data);
    assert_in_range(len, 1, sizeof(copy));
    memcpy(copy, data, (size_t)len);
    assert_int_equal(BIO_write(SSL_get_wbio(p->ssl), copy, len), len);
}

static void omits_a_record(struct peer *p)
{
    write_bytes(p, 1);
    (void)BIO_reset(SSL_get_wbio(p->ssl));
    write_bytes(p, 1);
}

static void a_forbidden_record_ends_the_connection_without_an_alert(void **state)
{
    static void (*const actions[])(struct peer *) = {sends_close_notify,       requests_a_key_update,
                                                     changes_its_key_too_soon, changes_its_key_twice_in_a_row,
                                                     repeats_a_record,         omits_a_record};
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    for (unsigned n = 0; n < ARRAY_LEN(actions); n++) {
        struct peer p = peer_new(i, "TLS_AES_128_GCM_SHA256");
        actions[n](&p);
        assert_int_equal(to_tls_may_fail(&p), RGKV_PROTOCOL);
        tls_write(p.tls, bytes_str("late"));
        assert_int_equal(tls_out(p.tls)->len, 0);
        peer_free(&p);
    }
    tls_identity_unref(i);
}

static int enlarge_ticket(SSL *ssl, void *arg)
{
    static const char padding[1000];
    return SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), padding, sizeof(padding));
}

/* The peer is a server of the cluster. It sends a session ticket in several records; the first one may arrive alone. */
static void refuses_ticket(bool first_record_only)
{
    struct key_secret key;
    uint8_t *data;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    EVP_PKEY *signer = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, key.secret, sizeof(key.secret));
    SSL_CTX *c = context_new("TLS_AES_128_GCM_SHA256", signer);
    assert_int_equal(SSL_CTX_set_session_ticket_cb(c, enlarge_ticket, NULL, NULL), 1);
    assert_int_equal(SSL_CTX_set_max_send_fragment(c, 512), 1);
    struct peer p = {.ssl = SSL_new(c), .tls = tls_new(i, TLS_CONNECTS)};
    SSL_set_bio(p.ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    for (from_tls(&p); SSL_accept(p.ssl) != 1; from_tls(&p))
        to_tls(&p);
    assert_true(tls_ready(p.tls));
    size_t len = (size_t)BIO_get_mem_data(SSL_get_wbio(p.ssl), &data), n;
    size_t first = SSL3_RT_HEADER_LENGTH + ((size_t)data[3] << 8 | data[4]);
    uint8_t plain[100];
    assert_true(first < len);
    assert_int_equal(tls_take(p.tls, bytes_of(data, first_record_only ? first : len)), RGKV_OK);
    assert_int_equal(tls_read(p.tls, plain, sizeof(plain), &n), RGKV_PROTOCOL);
    peer_free(&p);
    SSL_CTX_free(c);
    EVP_PKEY_free(signer);
    tls_identity_unref(i);
}

static void a_session_ticket_ends_the_connection(void **state) { refuses_ticket(false); }
static void a_part_of_a_handshake_message_ends_the_connection(void **state) { refuses_ticket(true); }

/* The certificate arrives before the peer is authenticated, so any key type can occur. */
static void a_certificate_with_a_key_of_an_unknown_kind_is_refused(void **state)
{
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    struct peer p = peer_begin(i, "TLS_AES_128_GCM_SHA256");
    X509 *leaf = SSL_get_certificate(p.ssl);
    uint8_t *public_key = OPENSSL_zalloc(ED25519_BYTES);
    X509_PUBKEY *info = (X509_PUBKEY *)X509_get_X509_PUBKEY(leaf); /* OpenSSL 4 returns a const pointer. */
    ASN1_OBJECT *unknown = OBJ_txt2obj("1.2.3.4", 1);
    assert_int_equal(X509_PUBKEY_set0_param(info, unknown, V_ASN1_UNDEF, NULL, public_key, ED25519_BYTES), 1);
    assert_true(X509_sign(leaf, SSL_get_privatekey(p.ssl), NULL) > 0);
    shake_hands(&p);
    assert_int_equal(to_tls_may_fail(&p), RGKV_NOT_PERMITTED);
    peer_free(&p);
    tls_identity_unref(i);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(data_that_arrives_with_the_end_of_the_handshake_is_read),
        cmocka_unit_test(a_forbidden_record_ends_the_connection_without_an_alert),
        cmocka_unit_test(a_session_ticket_ends_the_connection),
        cmocka_unit_test(a_part_of_a_handshake_message_ends_the_connection),
        cmocka_unit_test(a_certificate_with_a_key_of_an_unknown_kind_is_refused),
        cmocka_unit_test(split_records_are_read_into_buffers_of_any_size),
        cmocka_unit_test(each_direction_updates_its_key_on_its_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
