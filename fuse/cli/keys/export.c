/* rgkvfs export: prints a tree as lines of JSON, from a leased snapshot. */
#include "base/records_dir.h"
#include "fuse/cli/keys/commands.h"
#include "fuse/cli/keys/record.h"
#include "fuse/cli/keys/tree.h"
#include "fuse/cli/keys/call.h"
#include "fuse/virtual/txn/request.h"
#include "kv/mode.h"

struct export
{
    struct tree_reader reader;
    struct keys_call *call;
    struct record_printer printer;
    struct bytes base; /* The directory part of --prefix. Each key begins with it. */
    struct buf key;    /* Scratch. */
    /* A directory with the default mode is printed only if it is empty, so it is held here until the next entry. */
    struct buf waiting_key;
    struct scan_entry waiting;
    struct buf top; /* In an export of the root: the top-level directory that is being printed, or nothing. */
};

static struct bytes key_of(struct export *x, const struct scan_entry *e)
{
    buf_set(&x->key, x->base);
    if (x->base.len && e->path.len)
        buf_put_u8(&x->key, '/');
    buf_put(&x->key, x->base.len || e->path.len ? e->path : bytes_str("."));
    if (e->attr.type == KV_DIR)
        buf_put_u8(&x->key, '/');
    return buf_bytes(&x->key);
}

/* Prints the waiting directory, unless `next_key` is below it. */
static void end_waiting(struct export *x, struct bytes next_key)
{
    if (x->waiting_key.len && !bytes_starts(next_key, buf_bytes(&x->waiting_key)))
        record_print(&x->printer, buf_bytes(&x->waiting_key), &x->waiting);
    buf_clear(&x->waiting_key);
}

static void end_top(struct export *x)
{
    if (x->top.len && !x->reader.store->is_stale)
        record_print_revision(&x->printer, buf_bytes(&x->top), x->reader.revision);
    buf_clear(&x->top);
}

static const char *reason_of(enum rgkv_err err)
{
    if (err == RGKV_DENIED)
        return "this user may not read it";
    return err == RGKV_DAMAGED ? "its data is damaged" : "it is too deep";
}

static int print_entry(struct tree_reader *r, const struct scan_entry *e)
{
    struct export *x = CONTAINER_OF(r, export, reader);
    const bool is_dir = e->attr.type == KV_DIR;
    if (!e->path.len && !is_dir)
        return STORE_FAIL(r->store, ENOTDIR, "it is not a directory: rgkvfs get --json prints one key");
    if (r->is_of_root && bytes_eq(key_top(e->path), bytes_str(RECORDS_DIR))) /* Skip the cluster's own records. */
        return 0;
    const struct bytes key = key_of(x, e);
    if (!e->err && mode_is_special(&e->attr)) {
        keys_complain(key, bytes_str("warning: left out, because a pipe or a socket has no value"));
        return 0;
    }
    end_waiting(x, key);
    if (r->is_of_root && key_top(e->path).len == e->path.len) {
        end_top(x);
        buf_put(&x->top, is_dir && !e->err ? e->path : BYTES_EMPTY);
    }
    if (e->err) {
        record_break_off(&x->printer);
        keys_report(x->call, key, "left out, because %s", reason_of(e->err));
    } else if (!is_dir || (e->attr.mode & RECORD_MODE_BITS) != RECORD_DIR_MODE) {
        record_print(&x->printer, key, e);
    } else if (e->path.len) {
        buf_put(&x->waiting_key, key);
        x->waiting = (struct scan_entry){.attr = e->attr};
    }
    return 0;
}

static int end_run(struct tree_reader *r, bool is_last)
{
    struct export *x = CONTAINER_OF(r, export, reader);
    if (is_last) {
        end_waiting(x, BYTES_EMPTY);
        end_top(x);
    }
    return keys_print(x->call, &x->printer.out);
}

/* Prints the line that shows the export to be complete. No watch can continue from the root, or from a stale copy,
 * which may have changes that the cluster has dropped. */
static int print_last_line(struct export *x)
{
    const bool has_revision = !x->reader.is_of_root && !x->reader.store->is_stale;
    record_print_revision(&x->printer, BYTES_EMPTY, has_revision ? x->reader.revision : 0);
    return keys_print(x->call, &x->printer.out);
}

static int export(struct keys_call *c)
{
    const struct bytes prefix = bytes_str(c->options[KEYS_PREFIX] ? c->options[KEYS_PREFIX] : "");
    const uint8_t *slash = memrchr(prefix.data, '/', prefix.len);
    struct export x = {{c->store, .has_values = true, .visit = print_entry, .end_run = end_run}, c};
    struct buf room = {0};
    x.base = bytes_first(prefix, slash ? (size_t)(slash - prefix.data) : 0);
    x.reader.prefix = bytes_from(prefix, slash ? x.base.len + 1 : 0);
    x.reader.key = keys_key_below(c, x.base, &room);
    const bool is_valid = prefix.data[0] != '/' && (!x.base.len || !kv_key_check(x.reader.key)) &&
                          x.reader.prefix.len <= KEY_COMPONENT_BYTES_MAX;
    const int number = is_valid ? tree_read_snapshot(&x.reader) ?: print_last_line(&x)
                                : STORE_FAIL(c->store, EINVAL, "the prefix must be a relative path, such as db/user-");
    record_printer_release(&x.printer);
    buf_release(&x.key);
    buf_release(&x.waiting_key);
    buf_release(&x.top);
    buf_release(&room);
    return number == ENOENT ? STORE_FAIL(c->store, ECANCELED, "no such directory") : number;
}

int command_export(const struct invocation *in)
{
    static const struct keys_command command = {"DIRECTORY", 1u << KEYS_CLUSTER | 1u << KEYS_STALE | 1u << KEYS_PREFIX,
                                                .follows = true, .run = export};
    return keys_run(&command, in);
}
