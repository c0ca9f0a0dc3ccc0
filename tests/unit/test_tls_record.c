/* Records as others write and read them: RFC 8448, and OpenSSL. */
#include "tests/unit/unit.h"

#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "tls/record.h"
#include "tls/tls.h"

/* ---- RFC 8448, section 3: "{client} send application_data record" ---- */

static const uint8_t secret[] = {0x9e, 0x40, 0x64, 0x6c, 0xe7, 0x9a, 0x7f, 0x9d, 0xc0, 0x5a, 0xf8,
                                 0x88, 0x9b, 0xce, 0x65, 0x52, 0x87, 0x5a, 0xfa, 0x0b, 0x06, 0xdf,
                                 0x00, 0x87, 0xf7, 0x92, 0xeb, 0xb7, 0xc1, 0x75, 0x04, 0xa5};
static const uint8_t record[] = {0x17, 0x03, 0x03, 0x00, 0x43, 0xa2, 0x3f, 0x70, 0x54, 0xb6, 0x2c, 0x94,
                                 0xd0, 0xaf, 0xfa, 0xfe, 0x82, 0x28, 0xba, 0x55, 0xcb, 0xef, 0xac, 0xea,
                                 0x42, 0xf9, 0x14, 0xaa, 0x66, 0xbc, 0xab, 0x3f, 0x2b, 0x98, 0x19, 0xa8,
                                 0xa5, 0xb4, 0x6b, 0x39, 0x5b, 0xd5, 0x4a, 0x9a, 0x20, 0x44, 0x1e, 0x2b,
                                 0x62, 0x97, 0x4e, 0x1f, 0x5a, 0x62, 0x92, 0xa2, 0x97, 0x70, 0x14, 0xbd,
                                 0x1e, 0x3d, 0xea, 0xe6, 0x3a, 0xee, 0xbb, 0x21, 0x69, 0x49, 0x15, 0xe4};
#define PAYLOAD_BYTES 50u

static void a_record_is_the_one_of_rfc_8448(void **state)
{
    uint8_t payload[PAYLOAD_BYTES], read[sizeof(record)];
    struct record_way *out = record_way_new(bytes_of(secret, sizeof(secret)), true),
                      *in = record_way_new(bytes_of(secret, sizeof(secret)), false);
    struct buf written = {0};
    size_t len;
    for (unsigned i = 0; i < sizeof(payload); i++)
        payload[i] = (uint8_t)i;
    record_write(out, bytes_of(payload, sizeof(payload)), &written);
    assert_true(bytes_eq(buf_bytes(&written), bytes_of(record, sizeof(record))));
    struct bytes first = buf_bytes(&written), again = first;
    assert_int_equal(record_read(in, &first, read, sizeof(read), &len), RGKV_OK);
    assert_true(bytes_eq(bytes_of(read, len), bytes_of(payload, sizeof(payload))));
    assert_int_equal(record_read(in, &again, read, sizeof(read), &len), RGKV_PROTOCOL);
    record_way_free(in);
    record_way_free(out);
    buf_release(&written);
}

/* ---- a peer that is OpenSSL alone ---- */

struct peer {
    SSL *ssl;
    struct tls *tls; /* what it talks to */
    struct buf heard;
};

/* Of no cluster: the accepting side leaves it to the door's owner whether such a key may come in. */
static SSL_CTX *stranger(const char *cipher)
{
    SSL_CTX *c = SSL_CTX_new(TLS_client_method());
    assert_int_equal(SSL_CTX_set_ciphersuites(c, cipher), 1);
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    X509 *x = X509_new();
    ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), 1);
    X509_gmtime_adj(X509_getm_notBefore(x), 0);
    X509_gmtime_adj(X509_getm_notAfter(x), 1000);
    X509_set_pubkey(x, key);
    assert_true(X509_sign(x, key, NULL) > 0);
    assert_int_equal(SSL_CTX_use_certificate(c, x), 1);
    assert_int_equal(SSL_CTX_use_PrivateKey(c, key), 1);
    EVP_PKEY_free(key);
    X509_free(x);
    return c;
}

/* What tls says of the bytes that wait for it. */
static enum rgkv_err to_tls_may_fail(struct peer *p)
{
    char *data;
    uint8_t plain[100];
    size_t n = 1;
    long len = BIO_get_mem_data(SSL_get_wbio(p->ssl), &data);
    enum rgkv_err err = tls_take(p->tls, bytes_of(data, (size_t)len));
    while (!err && n) {
        err = tls_read(p->tls, plain, sizeof(plain), &n);
        buf_put(&p->heard, bytes_of(plain, err ? 0 : n));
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
    SSL_CTX *c = stranger(cipher);
    struct peer p = {.ssl = SSL_new(c), .tls = tls_new(i, TLS_ACCEPTS)};
    SSL_CTX_free(c);
    SSL_set_bio(p.ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    return p;
}

/* Up to the peer's last word, which waits to be carried to tls. */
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
    buf_release(&p->heard);
}

/* Each in a record of its own. */
static void write_bytes(struct peer *p, unsigned n)
{
    while (n--)
        assert_int_equal(SSL_write(p->ssl, "x", 1), 1);
}

static void openssl_hears_and_is_heard(struct tls_identity *i, const char *cipher)
{
    struct peer p = peer_new(i, cipher);
    char c;
    for (unsigned n = 0; n < RECORD_KEY_USES + 2; n++) {
        tls_write(p.tls, bytes_str("x"));
        from_tls(&p);
        assert_int_equal(SSL_read(p.ssl, &c, 1), 1);
    }
    write_bytes(&p, RECORD_KEY_USES_MIN);
    assert_int_equal(SSL_key_update(p.ssl, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
    write_bytes(&p, 1);
    to_tls(&p);
    assert_int_equal(p.heard.len, RECORD_KEY_USES_MIN + 1);
    peer_free(&p);
}

static void openssl_hears_and_is_heard_when_keys_change_too(void **state)
{
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    openssl_hears_and_is_heard(i, "TLS_AES_128_GCM_SHA256");
    openssl_hears_and_is_heard(i, "TLS_AES_256_GCM_SHA384");
    tls_identity_unref(i);
}

/* A network cuts where it likes, and who reads has the room that it has. */
static void records_in_pieces_are_read_whole_into_any_room(void **state)
{
    static const size_t pieces[] = {1, 4, 6, 700, 20000, 100000}, rooms[] = {7, 5000, 100000};
    static uint8_t much[2 * RECORD_PLAIN_BYTES_MAX + 100], room[100000];
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    struct peer p = peer_new(i, "TLS_AES_128_GCM_SHA256");
    char *data;
    for (size_t n = 0; n < sizeof(much); n++)
        much[n] = (uint8_t)(n * n >> 7);
    for (unsigned way = 0; way < ARRAY_LEN(pieces) * ARRAY_LEN(rooms); way++) {
        assert_int_equal(SSL_write(p.ssl, much, sizeof(much)), sizeof(much));
        struct bytes left = bytes_of(NULL, (size_t)BIO_get_mem_data(SSL_get_wbio(p.ssl), &data));
        left.data = (const uint8_t *)data;
        buf_clear(&p.heard);
        while (left.len) {
            struct bytes piece = bytes_first(left, MIN(left.len, pieces[way % ARRAY_LEN(pieces)]));
            size_t n = 1;
            assert_int_equal(tls_take(p.tls, piece), RGKV_OK);
            while (n) {
                assert_int_equal(tls_read(p.tls, room, rooms[way / ARRAY_LEN(pieces)], &n), RGKV_OK);
                buf_put(&p.heard, bytes_of(room, n));
            }
            left = bytes_from(left, piece.len);
        }
        assert_true(bytes_eq(buf_bytes(&p.heard), bytes_of(much, sizeof(much))));
        (void)BIO_reset(SSL_get_wbio(p.ssl));
    }
    peer_free(&p);
    tls_identity_unref(i);
}

static void what_comes_with_the_last_word_of_the_handshake_is_heard(void **state)
{
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    struct peer p = peer_begin(i, "TLS_AES_128_GCM_SHA256");
    shake_hands(&p);
    write_bytes(&p, 3);
    assert_false(tls_ready(p.tls));
    to_tls(&p);
    assert_true(bytes_eq(buf_bytes(&p.heard), bytes_str("xxx")));
    peer_free(&p);
    tls_identity_unref(i);
}

static void says_goodbye(struct peer *p) { SSL_shutdown(p->ssl); }

static void wants_a_new_key(struct peer *p)
{
    write_bytes(p, RECORD_KEY_USES_MIN);
    assert_int_equal(SSL_key_update(p->ssl, SSL_KEY_UPDATE_REQUESTED), 1);
    write_bytes(p, 1);
}

/* It costs a peer 27 bytes, and us as much as 25 small records. */
static void changes_its_key_too_soon(struct peer *p)
{
    write_bytes(p, RECORD_KEY_USES_MIN - 1);
    assert_int_equal(SSL_key_update(p->ssl, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
    write_bytes(p, 1);
}

static void what_no_node_does_ends_the_connection(void **state)
{
    static void (*const deeds[])(struct peer *) = {says_goodbye, wants_a_new_key, changes_its_key_too_soon};
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    for (unsigned n = 0; n < ARRAY_LEN(deeds); n++) {
        struct peer p = peer_new(i, "TLS_AES_128_GCM_SHA256");
        deeds[n](&p);
        assert_int_equal(to_tls_may_fail(&p), RGKV_PROTOCOL);
        peer_free(&p);
    }
    tls_identity_unref(i);
}

/* It comes before the peer has proven anything. */
static void a_certificate_with_a_key_of_an_unknown_kind_is_refused(void **state)
{
    struct key_secret key;
    key_new(&key);
    struct tls_identity *i = tls_identity_new(&key, &key, 0);
    struct peer p = peer_begin(i, "TLS_AES_128_GCM_SHA256");
    X509 *leaf = SSL_get_certificate(p.ssl);
    uint8_t *half = OPENSSL_zalloc(ED25519_BYTES);
    assert_int_equal(X509_PUBKEY_set0_param(X509_get_X509_PUBKEY(leaf), OBJ_txt2obj("1.2.3.4", 1), V_ASN1_UNDEF, NULL,
                                            half, ED25519_BYTES),
                     1);
    assert_true(X509_sign(leaf, SSL_get_privatekey(p.ssl), NULL) > 0);
    shake_hands(&p);
    assert_int_equal(to_tls_may_fail(&p), RGKV_NOT_PERMITTED);
    peer_free(&p);
    tls_identity_unref(i);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_is_the_one_of_rfc_8448),
        cmocka_unit_test(what_comes_with_the_last_word_of_the_handshake_is_heard),
        cmocka_unit_test(what_no_node_does_ends_the_connection),
        cmocka_unit_test(a_certificate_with_a_key_of_an_unknown_kind_is_refused),
        cmocka_unit_test(records_in_pieces_are_read_whole_into_any_room),
        cmocka_unit_test(openssl_hears_and_is_heard_when_keys_change_too),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
