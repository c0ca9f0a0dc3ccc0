/* rgkvfs get: prints one value. A value that fills more than a page comes from a snapshot, so that it is never torn. */
#include "fuse/cli/keys/commands.h"
#include "fuse/cli/keys/record.h"
#include "fuse/cli/keys/tree.h"
#include "kv/mode.h"
#include "fuse/cli/keys/call.h"

struct get {
    struct tree_reader reader;
    struct keys_call *call;
    struct record_printer printer;
};

static int print_part(struct tree_reader *r, const struct scan_entry *e)
{
    struct get *g = CONTAINER_OF(r, get, reader);
    if (mode_is_special(&e->attr))
        return STORE_FAIL(r->store, EINVAL, "it is a pipe or a socket, which has no value");
    if (e->attr.type == KV_LINK)
        return STORE_FAIL(r->store, ELOOP, "it is a symbolic link%s",
                          g->call->options[KEYS_CLUSTER] || g->call->options[KEYS_STALE]
                              ? ", which only a mount can follow"
                              : " whose target does not exist");
    if (e->attr.type != KV_FILE || e->path.len)
        return STORE_FAIL(r->store, EISDIR, "it is a directory: rgkvfs export prints the keys below it");
    if (e->err)
        return STORE_FAIL(r->store, rgkv_err_errno(e->err), "%s", rgkv_err_sentence(e->err));
    if (g->call->options[KEYS_JSON])
        record_print(&g->printer, r->key, e);
    else
        buf_put(&g->printer.out, e->data);
    return keys_print(g->call, &g->printer.out);
}

static int get(struct keys_call *c)
{
    struct get g = {{c->store, c->key, .has_values = true, .visit = print_part}, c};
    struct scan_page page;
    struct scan_entry first;
    int number = tree_probe(&g.reader, 0, 1, &page, &first);
    if (!number && first.attr.type == KV_FILE && !first.path.len && !first.err && first.data.len < first.attr.size)
        number = tree_read_snapshot(&g.reader);
    else if (!number)
        number = print_part(&g.reader, &first);
    record_printer_release(&g.printer);
    return number == ENOENT ? STORE_FAIL(c->store, ECANCELED, "no such key") : number;
}

int command_get(const struct invocation *in)
{
    static const struct keys_command command = {"KEY", 1u << KEYS_CLUSTER | 1u << KEYS_STALE | 1u << KEYS_JSON,
                                                .follows = true, .run = get};
    return keys_run(&command, in);
}
