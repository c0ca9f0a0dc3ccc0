#include "auth/renewal.h"

#include <stdio.h>

#include "ctrl/metric.h"

static enum rgkv_err begin(struct key_text *t, struct buf *why)
{
    if (!t->has_cluster)
        return FAILURE(why, RGKV_NOT_PERMITTED,
                       "this mount has a key of its own: the cluster's is renewed on a mount of one of its nodes");
    if (t->has_before)
        return FAILURE(why, RGKV_BUSY, "the key is being renewed already: see status, then write renew end");
    t->before = t->cluster;
    t->has_before = true;
    t->has_replaces = false;
    key_new(&t->cluster);
    return RGKV_OK;
}

enum rgkv_err renewal_begin(const char *path, struct buf *why)
{
    struct key_text t = {0};
    enum rgkv_err err = key_file_read(path, &t, why);
    if (!err)
        err = begin(&t, why);
    if (!err)
        err = key_file_replace(path, &t, why);
    key_text_forget(&t);
    return err;
}

enum rgkv_err renewal_public_key(const char *path, uint8_t ret_key[ED25519_BYTES], struct buf *why)
{
    struct key_text t = {0};
    enum rgkv_err err = key_file_read(path, &t, why);
    if (!err && !t.has_before) {
        buf_printf(why, "%s has only one key, so no renewal is under way: write renew to begin one", path);
        err = RGKV_INVALID;
    }
    if (!err)
        key_public(&t.cluster, ret_key);
    key_text_forget(&t);
    return err;
}

static bool has_sample(struct bytes metrics, const char *addr, uint64_t number)
{
    char line[ADDR_BYTES_MAX + 64];
    int len =
        snprintf(line, sizeof(line), "\nrgkv_node_cluster_key{node=\"%s\"} %llu\n", addr, (unsigned long long)number);
    return memmem(metrics.data, metrics.len, line, (size_t)len) != NULL;
}

/* Finds the next node that is up. False: there is none. */
static bool next_node(struct bytes *rest, char ret_addr[ADDR_BYTES_MAX])
{
    static const char begin[] = "\nrgkv_node_up{node=\"";
    const uint8_t *at;
    while (rest->len && (at = memmem(rest->data, rest->len, begin, strlen(begin)))) {
        *rest = bytes_from(*rest, (size_t)(at - rest->data) + strlen(begin));
        const uint8_t *quote = memchr(rest->data, '"', rest->len);
        size_t len = quote ? (size_t)(quote - rest->data) : rest->len;
        if (!bytes_starts(bytes_from(*rest, len), bytes_str("\"} 1")))
            continue;
        snprintf(ret_addr, ADDR_BYTES_MAX, "%.*s", (int)len, (const char *)rest->data);
        return true;
    }
    return false;
}

enum renewal_stage renewal_slowest(struct bytes metrics, const uint8_t public_key[ED25519_BYTES],
                                   char ret_addr[ADDR_BYTES_MAX])
{
    uint64_t number = key_id(public_key) & CTRL_KEY_MASK;
    enum renewal_stage slowest = RENEWAL_OLD_KEY;
    char addr[ADDR_BYTES_MAX];
    ret_addr[0] = 0;
    for (struct bytes rest = metrics; next_node(&rest, addr);) {
        enum renewal_stage stage = has_sample(metrics, addr, number)                     ? RENEWAL_NEW_KEY
                                   : has_sample(metrics, addr, number | CTRL_KEY_RENEWS) ? RENEWAL_BOTH_KEYS
                                                                                         : RENEWAL_OLD_KEY;
        if (ret_addr[0] && stage >= slowest)
            continue;
        slowest = stage;
        memcpy(ret_addr, addr, ADDR_BYTES_MAX);
    }
    return slowest;
}

enum rgkv_err renewal_end(const char *path, struct buf *why)
{
    struct key_text t = {0};
    enum rgkv_err err = key_file_read(path, &t, why);
    if (!err && t.has_before) {
        key_text_renewed(&t);
        err = key_file_replace(path, &t, why);
    }
    key_text_forget(&t);
    return err;
}
