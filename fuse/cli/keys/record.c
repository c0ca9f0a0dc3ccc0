#include "fuse/cli/keys/record.h"

#include "base/json.h"
#include "tls/base64.h"

static void put(struct buf *out, const char *text) { buf_put(out, bytes_str(text)); }

static int append(const char *text, size_t len, void *out)
{
    buf_put(out, bytes_of(text, len));
    return 0;
}

static bool needs_escapes(struct bytes text)
{
    bool found = false;
    for (size_t i = 0; i < text.len; i++)
        found |= text.data[i] < ' ' || text.data[i] > '~' || text.data[i] == '"' || text.data[i] == '\\';
    return found;
}

/* Appends the member "NAME":"TEXT", or "NAME_base64":"…" if the bytes are not UTF-8 or contain a NUL. Text that needs
 * no escapes, which includes most keys, bypasses Jansson, which would take longer than all the rest of an export. */
static void put_member(struct buf *out, const char *name, struct bytes text)
{
    const bool is_plain = !needs_escapes(text);
    json_t *string =
        is_plain || memchr(text.data, 0, text.len) ? NULL : json_stringn((const char *)text.data, text.len);
    put(out, "\"");
    put(out, name);
    put(out, string ? "\":" : is_plain ? "\":\"" : "_base64\":\"");
    if (string)
        json_dump_callback(string, append, out, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
    else if (is_plain)
        buf_put(out, text);
    else
        base64_padded_encode(text, out);
    put(out, string ? "" : "\"");
    json_decref(string);
}

static void begin_line(struct buf *out, struct bytes key)
{
    put(out, "{");
    put_member(out, "key", key);
}

static void end_line(struct buf *out, const struct scan_entry *e)
{
    char etag[TXN_ETAG_BYTES_MAX];
    const uint32_t mode = e->attr.mode & RECORD_MODE_BITS;
    put(out, ",\"etag\":\"");
    buf_put(out, txn_etag(&e->attr, etag));
    put(out, "\"");
    if (e->attr.type != KV_LINK && mode != (e->attr.type == KV_DIR ? RECORD_DIR_MODE : RECORD_FILE_MODE))
        buf_printf(out, ",\"mode\":\"%04o\"", mode);
    if (e->ttl_s)
        buf_printf(out, ",\"ttl\":%u", e->ttl_s);
    put(out, "}\n");
}

/* Prints the next part of a long value. The bytes beyond a multiple of three wait for the following part. */
static void print_part(struct record_printer *p, struct bytes key, const struct scan_entry *e, bool is_last)
{
    if (!p->is_in_line) {
        begin_line(&p->out, key);
        put(&p->out, ",\"value_base64\":\"");
    }
    const size_t kept = is_last ? 0 : p->value.len % 3, printed = p->value.len - kept;
    base64_padded_encode(bytes_first(buf_bytes(&p->value), printed), &p->out);
    memmove(p->value.data, p->value.data + printed, kept);
    p->value.len = kept;
    p->is_in_line = !is_last;
    if (!is_last)
        return;
    put(&p->out, "\"");
    end_line(&p->out, e);
}

void record_print(struct record_printer *p, struct bytes key, const struct scan_entry *e)
{
    const bool has_value = e->attr.type != KV_DIR, is_last = !has_value || e->offset + e->data.len >= e->attr.size;
    buf_put(&p->value, e->data);
    if (has_value && e->attr.size > RECORD_TEXT_BYTES_MAX) {
        print_part(p, key, e, is_last);
        return;
    }
    if (!is_last)
        return;
    begin_line(&p->out, key);
    if (has_value) {
        put(&p->out, ",");
        put_member(&p->out, e->attr.type == KV_LINK ? "link" : "value", buf_bytes(&p->value));
    }
    end_line(&p->out, e);
    buf_clear(&p->value);
}

void record_break_off(struct record_printer *p)
{
    put(&p->out, p->is_in_line ? "\n" : "");
    p->is_in_line = false;
    buf_clear(&p->value);
}

void record_print_revision(struct record_printer *p, struct bytes directory, uint64_t revision)
{
    if (revision)
        buf_printf(&p->out, "{\"revision\":%llu", (unsigned long long)revision);
    else
        put(&p->out, "{\"revision\":null");
    put(&p->out, directory.len ? "," : "");
    if (directory.len)
        put_member(&p->out, "directory", directory);
    put(&p->out, "}\n");
}

void record_printer_release(struct record_printer *p)
{
    buf_release(&p->out);
    buf_release(&p->value);
}
