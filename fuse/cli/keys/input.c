#include "fuse/cli/keys/input.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/json.h"
#include "base/quote.h"
#include "fuse/cli/keys/record.h"
#include "kv/lifetime.h"
#include "tls/base64.h"

/* Integers are decoded as reals, because the ids in etcd's header overflow Jansson's integers. */
#define JSON_FLAGS (JSON_DISABLE_EOF_CHECK | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES)

struct input {
    struct import_plan *plan;
    struct input_losses *losses;
    bool lacks_last_line;  /* Keys of an export have come, and its last line has not. */
    bool has_keys;         /* Or the last line of an empty export. */
    struct buf key, value; /* Of the current key. */
};

/* The functions for one key, or for one JSON text, return NULL or the reason why the input is wrong. */

static bool has(const json_t *object, const char *name) { return json_object_get(object, name); }

/* Decodes a base64 member into `out`. A missing or null member counts as empty, because etcd and Consul write an empty
 * value that way. */
static bool take_base64(const json_t *object, const char *name, struct buf *out)
{
    const json_t *member = json_object_get(object, name);
    return !member || json_is_null(member) ||
           (json_is_string(member) && base64_padded_decode(json_get_text(object, name), out));
}

/* Appends the member NAME, or the decoded NAME_base64. False: both or neither are present, or the member is invalid. */
static bool take_text(const json_t *object, const char *name, const char *encoded_name, struct buf *out)
{
    if (has(object, encoded_name))
        return !has(object, name) && json_is_string(json_object_get(object, encoded_name)) &&
               take_base64(object, encoded_name, out);
    buf_put(out, json_get_text(object, name));
    return json_is_string(json_object_get(object, name));
}

static const char *take_attributes(const json_t *object, struct plan_key *k)
{
    const char *mode = json_get_string(object, "mode");
    const double ttl_s = json_number_value(json_object_get(object, "ttl"));
    char *end;
    const unsigned long bits = strtoul(mode, &end, 8);
    if (has(object, "mode") && (!isdigit((uint8_t)*mode) || *end || bits > RECORD_MODE_BITS))
        return "its mode must be a string such as \"0600\"";
    if (has(object, "ttl") &&
        (ttl_s < 1 || ttl_s > LIFETIME_TTL_S_MAX || ttl_s != (uint32_t)ttl_s || k->type != KV_FILE))
        return "a ttl must be a whole number of seconds, and only a file can have one";
    k->mode = *mode ? (uint32_t)bits : PLAN_NO_MODE;
    k->ttl_s = (uint32_t)ttl_s;
    return NULL;
}

static const char *take_own(struct input *in, const json_t *object, struct plan_key *k)
{
    const bool has_value = has(object, "value") || has(object, "value_base64");
    if (!take_text(object, "key", "key_base64", &in->key))
        return "an object needs the string \"key\", or a valid \"key_base64\"";
    if (!has_value && (has(object, "link") || has(object, "link_base64")))
        k->type = KV_LINK;
    else if (!has_value && in->key.len && in->key.data[in->key.len - 1] == '/')
        k->type = KV_DIR;
    if (k->type == KV_LINK && !take_text(object, "link", "link_base64", &in->value))
        return "its \"link\" must be a string";
    if (k->type == KV_FILE && !take_text(object, "value", "value_base64", &in->value))
        return "it needs the string \"value\", or a valid \"value_base64\"; put a number or an object in quotes";
    return take_attributes(object, k);
}

static const char *take_foreign(struct input *in, const json_t *object, bool is_of_etcd)
{
    const json_t *key = json_object_get(object, "key");
    in->losses->n_leases += json_number_value(json_object_get(object, "lease")) != 0;
    in->losses->n_flags += json_number_value(json_object_get(object, "flags")) != 0;
    if (!is_of_etcd)
        buf_put(&in->key, json_get_text(object, "key"));
    if (!json_is_string(key) || (is_of_etcd && !take_base64(object, "key", &in->key)))
        return is_of_etcd ? "a key of etcd must be a string in base64" : "a key of Consul must be a string";
    return take_base64(object, "value", &in->value) ? NULL : "its value is not valid base64";
}

static const char *take_key(struct input *in, const json_t *object, bool is_in_array)
{
    struct plan_key k = {.type = KV_FILE, .mode = PLAN_NO_MODE};
    const bool is_of_etcd = has(object, "mod_revision") || has(object, "create_revision");
    const char *reason;
    in->has_keys = true;
    in->lacks_last_line |= has(object, "etag");
    if (has(object, "revision") && !has(object, "key") && !has(object, "key_base64")) {
        in->lacks_last_line = has(object, "directory") || has(object, "directory_base64");
        return NULL;
    }
    if (is_of_etcd || has(object, "flags"))
        reason = take_foreign(in, object, is_of_etcd);
    else if (is_in_array && has(object, "value") && !has(object, "etag"))
        reason = "a value in an array may be text, or base64 as in Consul. For text, print one object on each line; "
                 "for base64, add \"flags\":0";
    else
        reason = take_own(in, object, &k);
    if (reason)
        return reason;
    plan_add(in->plan, buf_bytes(&in->key), buf_bytes(&in->value), k);
    buf_clear(&in->key);
    buf_clear(&in->value);
    return NULL;
}

static const char *take_json(struct input *in, const json_t *json)
{
    const bool is_of_etcd = has(json, "header");
    const json_t *keys = is_of_etcd ? json_object_get(json, "kvs") : json;
    const char *reason = NULL;
    if (json_is_true(json_object_get(json, "more")))
        return "etcd has left keys out: run etcdctl without --limit";
    if (!is_of_etcd && json_is_object(json))
        return take_key(in, json, false);
    if (keys && !json_is_array(keys))
        return "\"kvs\" must be an array";
    for (size_t i = 0; !reason && i < json_array_size(keys); i++)
        reason = take_key(in, json_array_get(keys, i), true);
    return reason;
}

/* Skips spaces, and the byte order marks of files that were concatenated. */
static struct bytes skip_spaces(struct bytes text)
{
    for (;;) {
        const size_t n = bytes_starts(text, bytes_str("\xef\xbb\xbf")) ? 3 : text.len && isspace(text.data[0]);
        if (!n)
            return text;
        text = bytes_from(text, n);
    }
}

static size_t count_lines(struct bytes text)
{
    size_t n = 0;
    for (size_t i = 0; i < text.len; i++)
        n += text.data[i] == '\n';
    return n;
}

/* Takes one JSON text from the front of `*rest`, which is a part of `text`. */
static enum rgkv_err take_next(struct input *in, struct bytes text, struct bytes *rest, struct buf *why)
{
    json_error_t error;
    json_t *json = json_loadb((const char *)rest->data, MIN(rest->len, INT_MAX), JSON_FLAGS, &error);
    const char *reason = json ? take_json(in, json) : error.text;
    if (!reason) {
        *rest = skip_spaces(bytes_from(*rest, (size_t)error.position));
        json_decref(json);
        return RGKV_OK;
    }
    const size_t lines_before = count_lines(bytes_first(text, text.len - rest->len));
    buf_printf(why, "line %zu of the input", lines_before + (json ? 1 : (size_t)MAX(error.line, 1)));
    buf_printf(why, "%s", !json ? " is not JSON" : in->key.len ? ": the key " : "");
    if (in->key.len)
        quote_name(why, buf_bytes(&in->key));
    buf_printf(why, ": %s", reason);
    json_decref(json);
    return RGKV_INVALID;
}

enum rgkv_err input_parse(struct bytes text, struct import_plan *plan, struct input_losses *losses, struct buf *why)
{
    struct input in = {plan, losses};
    struct bytes rest = skip_spaces(text);
    enum rgkv_err err = RGKV_OK;
    while (!err && rest.len)
        err = take_next(&in, text, &rest, why);
    if (!err && !in.has_keys)
        err = FAILURE(why, RGKV_INVALID, "the input has no keys");
    if (!err && in.lacks_last_line)
        err = FAILURE(why, RGKV_INVALID,
                      "the export lacks its last line, so it may have been cut off. If you have selected some keys, "
                      "remove their etags with jq 'del(.etag)'");
    buf_release(&in.key);
    buf_release(&in.value);
    return err;
}
