#include "tls/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#define CERTIFICATE_BYTES_MAX 4096
/* AES-128 is preferred. AES-256 is offered too. */
#define CIPHERS "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384"

struct tls_identity {
    unsigned refs;
    uint64_t id, cluster_id;
    EVP_PKEY *cluster; /* the cluster's public key */
    EVP_PKEY *before;  /* the previous public key during a renewal, else NULL */
    uint8_t cluster_key[ED25519_BYTES];
    SSL_CTX *context;
    BIO_METHOD *memory;
};

struct tls {
    struct tls_identity *identity;
    SSL *ssl;
    struct bytes in; /* input that OpenSSL has not read yet */
    struct buf out;
    uint64_t records_read, records_written; /* with the current key of that direction */
    uint64_t peer, peer_cluster;
    uint8_t peer_key[ED25519_BYTES];  /* valid if has_peer_key: the cluster's key has not signed it */
    uint8_t successor[ED25519_BYTES]; /* valid if has_successor: the key that replaces our cluster's */
    bool ready, other_cluster, accepts, has_peer_key, has_successor;
    bool failed; /* a protocol error has ended the connection after the handshake */
};

/* ---- OpenSSL's input and output ---- */

static int memory_read(BIO *b, char *to, int room)
{
    struct tls *t = BIO_get_data(b);
    size_t n = t->failed ? 0 : MIN(t->in.len, (size_t)room);
    BIO_clear_retry_flags(b);
    if (n == 0) {
        BIO_set_retry_read(b);
        return -1;
    }
    memcpy(to, t->in.data, n);
    t->in = bytes_from(t->in, n);
    return (int)n;
}

static int memory_write(BIO *b, const char *from, int len)
{
    struct tls *t = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    buf_put(&t->out, bytes_of(from, (size_t)len));
    return len;
}

static long memory_control(BIO *b, int command, long number, void *pointer) { return command == BIO_CTRL_FLUSH; }

static BIO_METHOD *memory_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "memory of the caller");
    ASSERT(m);
    BIO_meth_set_read(m, memory_read);
    BIO_meth_set_write(m, memory_write);
    BIO_meth_set_ctrl(m, memory_control);
    return m;
}

static BIO *memory_new(struct tls *t)
{
    BIO *b = BIO_new(t->identity->memory);
    ASSERT(b);
    BIO_set_data(b, t);
    BIO_set_init(b, 1);
    return b;
}

/* ---- certificates ---- */

static EVP_PKEY *pair_of(const struct key_secret *k)
{
    EVP_PKEY *pair = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, k->secret, sizeof(k->secret));
    ASSERT(pair);
    return pair;
}

/* `k` is NULL if OpenSSL cannot read the key in a peer's certificate. */
static bool raw_public_key(const EVP_PKEY *k, uint8_t ret_key[ED25519_BYTES])
{
    size_t len = ED25519_BYTES;
    return k && EVP_PKEY_get_id(k) == EVP_PKEY_ED25519 && EVP_PKEY_get_raw_public_key(k, ret_key, &len) == 1;
}

static uint64_t id_of(const EVP_PKEY *k)
{
    uint8_t public_key[ED25519_BYTES];
    return raw_public_key(k, public_key) ? key_id(public_key) : 0;
}

/* Wraps a key in a certificate that is valid at all times. The serial number is the node id. The certificate of a
 * cluster's new key, signed by the old one, has the serial number SUCCESSOR, which is no node's id. */
#define SUCCESSOR 0u
static X509 *certificate_new(EVP_PKEY *own, EVP_PKEY *cluster, uint64_t id)
{
    X509 *x = X509_new();
    ASSERT(x);
    int ok = X509_set_version(x, X509_VERSION_3) && ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), id) &&
             ASN1_TIME_set_string(X509_getm_notBefore(x), "19700101000000Z") &&
             ASN1_TIME_set_string(X509_getm_notAfter(x), "99991231235959Z") && X509_set_pubkey(x, own) &&
             X509_sign(x, cluster, NULL) > 0;
    ASSERT(ok);
    return x;
}

/* An even id must be that of the certificate's key. */
static uint64_t id_in(X509 *leaf)
{
    uint64_t key = id_of(X509_get0_pubkey(leaf)), id = 0;
    bool is_number = ASN1_INTEGER_get_uint64(&id, X509_get0_serialNumber(leaf)) == 1;
    return is_number && (id & 1 || id == key) && key ? id : 0;
}

/* Returns the key in the peer's second certificate, if our cluster's key has signed it as its successor. Else NULL. */
static EVP_PKEY *successor_in(const struct tls_identity *i, X509_STORE_CTX *store)
{
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_untrusted(store);
    X509 *second = chain && sk_X509_num(chain) > 1 ? sk_X509_value(chain, 1) : NULL;
    uint64_t serial = SUCCESSOR + 1;
    bool is_successor =
        second && ASN1_INTEGER_get_uint64(&serial, X509_get0_serialNumber(second)) == 1 && serial == SUCCESSOR;
    return is_successor && X509_verify(second, i->cluster) == 1 ? X509_get0_pubkey(second) : NULL;
}

/* Returns the cluster key that has signed `leaf`, or NULL. */
static EVP_PKEY *signer_of(struct tls *t, X509_STORE_CTX *store, X509 *leaf)
{
    const struct tls_identity *i = t->identity;
    if (X509_verify(leaf, i->cluster) == 1)
        return i->cluster;
    if (i->before && X509_verify(leaf, i->before) == 1)
        return i->before;
    EVP_PKEY *successor = successor_in(i, store);
    if (!successor || X509_verify(leaf, successor) != 1)
        return NULL;
    t->has_successor = raw_public_key(successor, t->successor);
    return successor;
}

/* Replaces OpenSSL's checks of chains, names and dates. Only the signature by our cluster's key matters. */
static int verify(X509_STORE_CTX *store, void *arg)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls *t = SSL_get_app_data(ssl);
    X509 *leaf = X509_STORE_CTX_get0_cert(store);
    uint64_t id = leaf ? id_in(leaf) : 0;
    EVP_PKEY *signer = id ? signer_of(t, store, leaf) : NULL;
    if (signer) {
        t->peer = id;
        t->peer_cluster = id_of(signer);
        return 1;
    }
    t->has_peer_key = t->accepts && id && raw_public_key(X509_get0_pubkey(leaf), t->peer_key);
    if (t->has_peer_key)
        return 1; /* the server decides about this key later (conn_admit) */
    t->other_cluster = true;
    X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_UNTRUSTED);
    return 0;
}

/* Counts records, and refuses what no node sends after the handshake. OpenSSL alone would accept key updates at any
 * rate, though each costs as much as many records. It would also answer one that requests ours, and older releases
 * end the connection if that answer comes early. */
static void on_message(int writes, int version, int type, const void *data, size_t len, SSL *ssl, void *arg)
{
    static const uint8_t key_update[] = {SSL3_MT_KEY_UPDATE, 0, 0, 1, SSL_KEY_UPDATE_NOT_REQUESTED};
    struct tls *t = SSL_get_app_data(ssl);
    if (!t->ready)
        return;
    if (type == SSL3_RT_HEADER) {
        ++*(writes ? &t->records_written : &t->records_read);
    } else if (!writes && (type == SSL3_RT_HANDSHAKE || type == SSL3_RT_ALERT)) {
        bool is_key_update = bytes_eq(bytes_of(data, len), bytes_of(key_update, sizeof(key_update)));
        t->failed |= !is_key_update || t->records_read <= TLS_KEY_RECORDS_MIN;
        t->records_read = 0;
    }
}

static SSL_CTX *context_new(EVP_PKEY *own, X509 *leaf)
{
    SSL_CTX *c = SSL_CTX_new(TLS_method());
    ASSERT(c);
    int ok = SSL_CTX_set_min_proto_version(c, TLS1_3_VERSION) && SSL_CTX_set_max_proto_version(c, TLS1_3_VERSION) &&
             SSL_CTX_set_ciphersuites(c, CIPHERS) && SSL_CTX_set1_groups_list(c, "X25519") &&
             SSL_CTX_set1_sigalgs_list(c, "ed25519") && SSL_CTX_set1_client_sigalgs_list(c, "ed25519") &&
             SSL_CTX_use_certificate(c, leaf) && SSL_CTX_use_PrivateKey(c, own) && SSL_CTX_set_num_tickets(c, 0);
    ASSERT(ok);
    SSL_CTX_set_options(c, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_clear_options(c, SSL_OP_ENABLE_MIDDLEBOX_COMPAT);
    SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(c, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_max_cert_list(c, CERTIFICATE_BYTES_MAX);
    SSL_CTX_set_verify(c, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(c, verify, NULL);
    SSL_CTX_set_msg_callback(c, on_message);
    return c;
}

static EVP_PKEY *public_key_new(const uint8_t public_key[ED25519_BYTES])
{
    EVP_PKEY *p = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, public_key, ED25519_BYTES);
    ASSERT(p);
    return p;
}

/* Takes `cluster`. */
static struct tls_identity *identity_new(EVP_PKEY *cluster, EVP_PKEY *signer, const struct key_secret *own,
                                         uint64_t odd_id)
{
    struct tls_identity *i = mem_zalloc(sizeof(*i));
    EVP_PKEY *own_pair = pair_of(own);
    ASSERT(odd_id == 0 || odd_id & 1);
    i->refs = 1;
    i->id = odd_id ? odd_id : id_of(own_pair);
    i->cluster = cluster;
    bool known = raw_public_key(cluster, i->cluster_key);
    ASSERT(known);
    i->cluster_id = key_id(i->cluster_key);
    i->memory = memory_method();
    X509 *leaf = certificate_new(own_pair, signer ? signer : own_pair, i->id);
    i->context = context_new(own_pair, leaf);
    X509_free(leaf);
    EVP_PKEY_free(own_pair);
    return i;
}

struct tls_identity *tls_identity_new(const struct key_secret *cluster, const struct key_secret *own, uint64_t odd_id)
{
    uint8_t public_key[ED25519_BYTES];
    EVP_PKEY *signer = pair_of(cluster);
    key_public(cluster, public_key);
    struct tls_identity *i = identity_new(public_key_new(public_key), signer, own, odd_id);
    EVP_PKEY_free(signer);
    return i;
}

struct tls_identity *tls_identity_renewing(const struct key_secret *cluster, const struct key_secret *before,
                                           const struct key_secret *own, uint64_t odd_id)
{
    uint8_t public_key[ED25519_BYTES];
    struct tls_identity *i = tls_identity_new(cluster, own, odd_id);
    EVP_PKEY *signer = pair_of(before);
    X509 *successor = certificate_new(i->cluster, signer, SUCCESSOR);
    int ok = SSL_CTX_add0_chain_cert(i->context, successor);
    ASSERT(ok == 1);
    EVP_PKEY_free(signer);
    key_public(before, public_key);
    i->before = public_key_new(public_key);
    return i;
}

struct tls_identity *tls_identity_of_mount(const uint8_t pin[ED25519_BYTES], const struct key_secret *own)
{
    return identity_new(public_key_new(pin), NULL, own, 0);
}

struct tls_identity *tls_identity_ref(struct tls_identity *i)
{
    i->refs++;
    return i;
}

void tls_identity_unref(struct tls_identity *i)
{
    if (!i || --i->refs)
        return;
    SSL_CTX_free(i->context);
    EVP_PKEY_free(i->cluster);
    EVP_PKEY_free(i->before);
    BIO_meth_free(i->memory);
    mem_free(i);
}

uint64_t tls_identity_id(const struct tls_identity *i) { return i->id; }
uint64_t tls_identity_cluster(const struct tls_identity *i) { return i->cluster_id; }
const uint8_t *tls_identity_renews(const struct tls_identity *i) { return i->before ? i->cluster_key : NULL; }

bool tls_identity_knows(const struct tls_identity *i, uint64_t cluster)
{
    return cluster == i->cluster_id || (i->before && cluster == id_of(i->before));
}

/* ---- a connection ---- */

/* Translates a failed OpenSSL call. OK: OpenSSL needs more input. */
static enum rgkv_err outcome(struct tls *t, int rc)
{
    int error = SSL_get_error(t->ssl, rc);
    if (error == SSL_ERROR_WANT_READ)
        return RGKV_OK;
    ERR_clear_error();
    return t->other_cluster ? RGKV_NOT_PERMITTED : RGKV_PROTOCOL;
}

static enum rgkv_err advance_handshake(struct tls *t)
{
    ERR_clear_error(); /* SSL_get_error would report an older error as this call's */
    int rc = SSL_do_handshake(t->ssl);
    t->ready = rc == 1;
    return t->ready ? RGKV_OK : outcome(t, rc);
}

struct tls *tls_new(struct tls_identity *i, enum tls_side side)
{
    struct tls *t = mem_zalloc(sizeof(*t));
    t->identity = tls_identity_ref(i);
    t->ssl = SSL_new(i->context);
    ASSERT(t->ssl);
    int ok = SSL_set_app_data(t->ssl, t);
    ASSERT(ok == 1);
    BIO *b = memory_new(t);
    SSL_set_bio(t->ssl, b, b);
    t->accepts = side == TLS_ACCEPTS;
    if (t->accepts) {
        SSL_set_accept_state(t->ssl);
        return t;
    }
    SSL_set_connect_state(t->ssl);
    enum rgkv_err err = advance_handshake(t);
    ASSERT(err == RGKV_OK && t->out.len);
    return t;
}

void tls_free(struct tls *t)
{
    if (!t)
        return;
    SSL_free(t->ssl);
    buf_release(&t->out);
    tls_identity_unref(t->identity);
    mem_free(t);
}

enum rgkv_err tls_take(struct tls *t, struct bytes in)
{
    ASSERT(t->in.len == 0);
    t->in = in;
    return t->ready ? RGKV_OK : advance_handshake(t);
}

enum rgkv_err tls_read(struct tls *t, uint8_t *to, size_t room, size_t *ret_len)
{
    size_t queued = t->out.len;
    *ret_len = 0;
    while (t->ready && !t->failed && *ret_len < room && (t->in.len || SSL_pending(t->ssl))) {
        size_t n;
        ERR_clear_error();
        int rc = SSL_read_ex(t->ssl, to + *ret_len, room - *ret_len, &n);
        if (rc == 1)
            *ret_len += n;
        /* The first part of a handshake message would block SSL_write_ex until the peer sends the rest. */
        else if (outcome(t, rc) || SSL_in_init(t->ssl))
            t->failed = true;
    }
    if (!t->failed)
        return RGKV_OK;
    t->out.len = queued; /* no alert: the peer would count it as damaged data */
    return RGKV_PROTOCOL;
}

void tls_write(struct tls *t, struct bytes plain)
{
    size_t n;
    ASSERT(t->ready);
    if (t->failed || plain.len == 0)
        return;
    if (t->records_written >= TLS_KEY_RECORDS) { /* OpenSSL does not limit the use of a key */
        int scheduled = SSL_key_update(t->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
        ASSERT(scheduled == 1);
        t->records_written = 0;
    }
    int ok = SSL_write_ex(t->ssl, plain.data, plain.len, &n);
    ASSERT(ok == 1 && n == plain.len);
}

struct buf *tls_out(struct tls *t) { return &t->out; }
bool tls_ready(const struct tls *t) { return t->ready; }
const uint8_t *tls_peer_key(const struct tls *t) { return t->ready && t->has_peer_key ? t->peer_key : NULL; }
uint64_t tls_peer_id(const struct tls *t) { return t->ready ? t->peer : 0; }
uint64_t tls_peer_cluster(const struct tls *t) { return t->ready ? t->peer_cluster : 0; }
const uint8_t *tls_successor(const struct tls *t) { return t->ready && t->has_successor ? t->successor : NULL; }
