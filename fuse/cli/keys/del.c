/* rgkvfs del: removes a key, or with --prefix a tree. A tree is scanned in runs of pages, and each run's files are
 * removed in transactions. The directories are removed last, from the bottom up. */
#include "base/quote.h"
#include "fuse/cli/keys/commands.h"
#include "fuse/cli/keys/tree.h"
#include "fuse/cli/keys/call.h"

#define FULL_RUN_PAGES (STORE_TXNS_MAX * TXN_LINES_MAX / SCAN_PAGE_NAMES_MAX)

struct removal {
    struct tree_reader reader;
    struct keys_call *call;
    struct buf files;        /* For each file of this run: le64 its inode number, its key and a NUL. */
    struct buf dirs;         /* The keys of all directories, from the top down, each preceded by a NUL. */
    size_t earlier_dirs_len; /* The part of `dirs` that earlier runs have added. */
    unsigned batch_max;      /* The maximum number of lines in the next transaction. */
    struct buf room, texts[STORE_TXNS_MAX];
};

static int collect(struct tree_reader *r, const struct scan_entry *e)
{
    struct removal *d = CONTAINER_OF(r, removal, reader);
    const struct bytes key = keys_key_below(d->call, e->path, &d->room);
    const bool is_dir = e->attr.type == KV_DIR;
    if (e->err || (is_dir && !e->is_removable)) {
        buf_clear(&r->store->why);
        quote_name(&r->store->why, key);
        return FAILURE(&r->store->why, e->err ? rgkv_err_errno(e->err) : EACCES, ": %s",
                       rgkv_err_sentence(e->err ? e->err : RGKV_DENIED));
    }
    if (is_dir) {
        buf_put_u8(&d->dirs, '\0');
        buf_put(&d->dirs, key);
    } else {
        buf_put_le64(&d->files, e->attr.ino);
        buf_put(&d->files, key);
        buf_put_u8(&d->files, '\0');
    }
    return 0;
}

/* Takes files from the front of `files` for one transaction, which must not have two hard links to one file. */
static void fill_transaction(struct bytes *files, unsigned lines_max, struct buf *text)
{
    uint64_t inos[TXN_LINES_MAX];
    for (unsigned n = 0, levels = 0; n < lines_max && levels < KEYS_TXN_LEVELS && files->len; n++) {
        inos[n] = le_read(files->data, sizeof *inos);
        for (unsigned i = 0; i < n; i++)
            if (inos[i] == inos[n])
                return;
        *files = bytes_from(*files, sizeof *inos);
        const struct bytes key = bytes_take_field(files, '\0');
        keys_put_line(text, "rm", key, "");
        levels += txn_path_depth(key);
    }
}

/* Removes the files of the run. A transaction fails if somebody else has removed one of its files (ENOENT), or has made
 * two of them hard links to one file (EINVAL). The scan then restarts at the beginning of the run, with a run of one
 * page and a transaction half as large. */
static int remove_files(struct tree_reader *r, bool is_last)
{
    struct removal *d = CONTAINER_OF(r, removal, reader);
    int number = 0;
    for (struct bytes files = buf_bytes(&d->files); !number && files.len;) {
        const unsigned lines_max = d->batch_max;
        unsigned n = 0; /* After a failure there is only one, so that the next failure costs little. */
        for (; n < (lines_max == TXN_LINES_MAX ? STORE_TXNS_MAX : 1) && files.len; n++)
            fill_transaction(&files, lines_max, &d->texts[n]);
        number = keys_commit(d->call, d->texts, n);
        d->batch_max = number ? MAX(lines_max / 2, 1) : MIN(2 * lines_max, TXN_LINES_MAX);
        r->repeats_run = number == ENOENT || (number == EINVAL && lines_max > 1);
    }
    buf_clear(&d->files);
    r->run_pages = number ? 1 : MIN(2 * MAX(r->run_pages, 1), FULL_RUN_PAGES);
    if (r->repeats_run)
        d->dirs.len = d->earlier_dirs_len;
    d->earlier_dirs_len = d->dirs.len;
    return r->repeats_run ? 0 : number;
}

static int remove_dirs(struct removal *d)
{
    struct store *s = d->reader.store;
    for (struct bytes rest = buf_bytes(&d->dirs); rest.len;) {
        const size_t at = (size_t)((const uint8_t *)memrchr(rest.data, '\0', rest.len) - rest.data);
        const struct bytes key = bytes_from(rest, at + 1);
        const int number = s->remove_dir(s, key);
        if (number == ENOTEMPTY) {
            buf_clear(&s->why);
            quote_name(&s->why, key);
            buf_printf(&s->why, " received new keys during the removal, so it was not removed");
        }
        if (number && number != ENOENT)
            return number;
        rest = bytes_first(rest, at);
    }
    return 0;
}

static int remove_tree(struct keys_call *c)
{
    struct removal d = {{c->store, c->key, .visit = collect, .end_run = remove_files}, c, .batch_max = TXN_LINES_MAX};
    int number = tree_list(&d.reader);
    if (number == ENOENT && d.reader.revision) /* Somebody else has finished the work. */
        number = 0;
    if (!number)
        number = remove_dirs(&d);
    buf_release(&d.files);
    buf_release(&d.dirs);
    buf_release(&d.room);
    for (unsigned i = 0; i < STORE_TXNS_MAX; i++)
        buf_release(&d.texts[i]);
    return number;
}

static int remove_key(struct keys_call *c)
{
    struct buf text = {0};
    if (c->options[KEYS_IF])
        keys_put_line_with(&text, "if", c->key, "etag", c->options[KEYS_IF]);
    keys_put_line(&text, "rm", c->key, "");
    const int number = c->names_dir ? EISDIR : keys_commit(c, &text, 1);
    buf_release(&text);
    return number == EISDIR ? STORE_FAIL(c->store, EISDIR, "it names a directory, which only --prefix removes")
                            : number;
}

/* True if the last name of the path is "." or "..", which rm(1) refuses, too. */
static bool ends_with_dots(const char *path)
{
    struct bytes rest = bytes_str(path), last = BYTES_EMPTY;
    for (struct bytes name; (name = bytes_take_word(&rest, "/")).len;)
        last = name;
    return bytes_eq(last, bytes_str(".")) || bytes_eq(last, bytes_str(".."));
}

static int del(struct keys_call *c)
{
    if (!c->key.len || ends_with_dots(c->path))
        return STORE_FAIL(c->store, EINVAL, "del removes neither the root nor a path that ends with a dot");
    if (c->options[KEYS_TREE] && c->options[KEYS_IF])
        return STORE_FAIL(c->store, EINVAL, "--if does not go with --prefix");
    const int number = c->options[KEYS_TREE] ? remove_tree(c) : remove_key(c);
    return number == ENOENT ? STORE_FAIL(c->store, ECANCELED, "no such key") : number;
}

int command_del(const struct invocation *in)
{
    static const struct keys_command command = {"[--prefix] KEY", 1u << KEYS_CLUSTER | 1u << KEYS_TREE | 1u << KEYS_IF,
                                                .run = del};
    return keys_run(&command, in);
}
