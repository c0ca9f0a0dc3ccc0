/* rgkvfs import: reads all keys, checks them against each other and against the directory, and only then stores them.
 *
 * Most keys are stored in transactions. A transaction cannot create a symbolic link, an executable file or a large
 * file, so these are created with ordinary system calls. A key's mode is applied through the umask, so that no file is
 * even briefly more accessible than its mode allows. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/quote.h"
#include "base/utf8.h"
#include "fuse/cli/keys/commands.h"
#include "fuse/cli/keys/input.h"
#include "fuse/cli/keys/record.h"
#include "fuse/cli/keys/tree.h"
#include "fuse/cli/keys/call.h"
#include "fuse/virtual/txn/text.h"
#include "kv/lifetime.h"
#include "kv/mode.h"
#include "loop/clock.h"

#define LINES_OF_KEY_MAX 3u                                          /* `if`, `put` and `setfattr` */
#define OVERHEAD_BYTES_MAX (LINES_OF_KEY_MAX * (KEY_BYTES_MAX + 32)) /* Their size without the value. */

struct import {
    struct tree_reader reader;
    struct keys_call *call;
    struct import_plan plan;
    mode_t umask; /* The user's. */
    struct buf room;
    /* The transactions that run together, under one umask. */
    struct {
        struct buf texts[STORE_TXNS_MAX];
        unsigned last; /* The index of the one that is being filled. The next members describe it. */
        unsigned n_lines, n_keys, n_levels;
        uint64_t inos[TXN_LINES_MAX]; /* Of the files that its keys replace. */
        bool has_dirs;                /* Later keys may need them, so it must end before the next one begins. */
        mode_t umask;
    } batch;
};

static struct bytes key_of(struct import *x, const struct plan_key *k)
{
    return keys_key_below(x->call, plan_path(k), &x->room);
}

/* Returns the mode of a new key, before the umask. A directory stays open to its owner, who has to fill it. It gets no
 * sticky bit, so it must not be writable for others if it had one. */
static mode_t mode_of(const struct plan_key *k)
{
    if (k->mode == PLAN_NO_MODE)
        return k->type == KV_DIR ? RECORD_DIR_MODE : RECORD_FILE_MODE;
    return (k->mode & (k->mode & S_ISVTX ? 0755 : 0777)) | (k->type == KV_DIR ? S_IRWXU : 0);
}

/* Returns the rights of the group and of others that the replaced file has beyond the key's own mode. */
static mode_t excess_rights(const struct plan_key *k)
{
    return k->old.ino && k->mode != PLAN_NO_MODE ? k->old.mode & 0077 & ~mode_of(k) : 0;
}

/* ---- checks ---- */

static void refuse(void *call, struct bytes key, const char *reason)
{
    keys_report(call, key.len ? key : bytes_str("./"), "%s", reason);
}

static int read_input(struct import *x)
{
    struct keys_call *c = x->call;
    const bool is_file = c->operand && strcmp(c->operand, "-") != 0;
    const int fd = is_file ? open(c->operand, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    struct buf raw = {0}, text = {0};
    struct input_losses losses = {0};
    int number = fd < 0 ? errno : keys_read_all(fd, SIZE_MAX, &raw);
    if (is_file && fd >= 0)
        close(fd);
    utf8_convert(buf_bytes(&raw), &text);
    buf_release(&raw);
    buf_clear(&c->store->why);
    if (number)
        number = STORE_FAIL(c->store, EINVAL, "%s: %s", is_file ? c->operand : "the standard input", strerror(number));
    else
        number = rgkv_err_errno(input_parse(buf_bytes(&text), &x->plan, &losses, &c->store->why));
    buf_release(&text);
    if (!number && losses.n_leases)
        (void)fprintf(stderr,
                      "rgkvfs: warning: %zu keys have leases in etcd, but the input lacks their TTLs. They will not "
                      "expire here\n",
                      losses.n_leases);
    if (!number && losses.n_flags)
        (void)fprintf(stderr, "rgkvfs: warning: the flags of %zu keys are left out\n", losses.n_flags);
    return number;
}

static const char *collision(const struct import *x, const struct plan_key *k, const struct scan_entry *e)
{
    if (e->err)
        return "it exists, and this user may not read it";
    if (mode_is_special(&e->attr))
        return "it exists as a pipe or a socket";
    if (e->attr.type == KV_LINK && k->type != KV_LINK)
        return "it exists as a symbolic link, which an import neither follows nor replaces";
    if (e->attr.type != k->type)
        return e->attr.type == KV_DIR ? "it exists as a directory" : "it exists as a file";
    if (k->type == KV_DIR && !x->call->options[KEYS_OVERWRITE])
        return excess_rights(k) ? "it is open to more users than in the input; --overwrite restricts it" : NULL;
    return x->call->options[KEYS_OVERWRITE] ? NULL : "it exists; --overwrite replaces it";
}

static int note_existing(struct tree_reader *r, const struct scan_entry *e)
{
    struct import *x = CONTAINER_OF(r, import, reader);
    struct plan_key *k = plan_find(&x->plan, e->path);
    if (k)
        k->old = (typeof(k->old)){e->attr.ino, e->attr.mode, e->ttl_s > 0};
    const char *reason = k ? collision(x, k, e) : NULL;
    if (reason)
        refuse(x->call, e->path, reason);
    for (struct bytes dir = key_parent(e->path); !k && dir.len && !plan_find(&x->plan, dir); dir = key_parent(dir))
        r->skipped_len = dir.len;
    return 0;
}

static int check(struct import *x)
{
    struct keys_call *c = x->call;
    const char *reason = plan_check_names(c->key);
    int number = reason ? STORE_FAIL(c->store, EINVAL, "%s", reason) : read_input(x);
    if (number)
        return number;
    plan_complete(&x->plan);
    x->plan.keys[0].old.ino = c->key.len ? 0 : UINT64_MAX; /* The root exists, but a scan has no entry for it. */
    if ((number = tree_list(&x->reader)) && number != ENOENT)
        return number;
    return c->n_reports ? STORE_FAIL(c->store, EINVAL, "nothing was imported") : 0;
}

/* ---- transactions ---- */

static mode_t umask_for(const struct import *x, const struct plan_key *k) { return x->umask | (~mode_of(k) & 0777); }

/* True if the last transaction already changes the key's file, under the name of another hard link. */
static bool is_in_transaction(const struct import *x, const struct plan_key *k)
{
    for (unsigned i = 0; k->old.ino && i < x->batch.n_keys; i++)
        if (x->batch.inos[i] == k->old.ino)
            return true;
    return false;
}

static void put_lines(struct import *x, const struct plan_key *k)
{
    const struct bytes key = key_of(x, k);
    struct buf *text = &x->batch.texts[x->batch.last];
    const bool must_be_absent = k->type == KV_FILE && !x->call->options[KEYS_OVERWRITE];
    char ttl[64];
    if (must_be_absent)
        keys_put_line(text, "if", key, "absent");
    if (k->type == KV_DIR)
        keys_put_line(text, "mkdir", key, "");
    else
        keys_put_value(text, key, plan_value(k));
    (void)snprintf(ttl, sizeof ttl, LIFETIME_TTL_XATTR " %u", k->ttl_s);
    if (k->ttl_s)
        keys_put_line(text, "setfattr", key, ttl);
    const unsigned n_lines = 1 + must_be_absent + (k->ttl_s > 0);
    x->batch.n_lines += n_lines;
    x->batch.n_levels += n_lines * txn_path_depth(key);
}

static int commit_batch(struct import *x)
{
    const unsigned n = x->batch.last + (x->batch.n_lines > 0);
    x->batch.last = x->batch.n_lines = x->batch.n_keys = x->batch.n_levels = 0;
    x->batch.has_dirs = false;
    umask(x->batch.umask);
    const int number = n ? keys_commit(x->call, x->batch.texts, n) : 0;
    umask(x->umask);
    return number;
}

static int add_to_batch(struct import *x, const struct plan_key *k)
{
    const size_t bytes = x->batch.texts[x->batch.last].len + OVERHEAD_BYTES_MAX + plan_value(k).len;
    const bool fits = x->batch.n_lines + LINES_OF_KEY_MAX <= TXN_LINES_MAX && bytes <= TXN_PAYLOAD_BYTES_MAX &&
                      x->batch.n_levels < KEYS_TXN_LEVELS && !is_in_transaction(x, k);
    int number = 0;
    if (x->batch.umask != umask_for(x, k) || (!fits && (x->batch.has_dirs || x->batch.last + 1 == STORE_TXNS_MAX))) {
        number = commit_batch(x);
    } else if (!fits) {
        x->batch.last++;
        x->batch.n_lines = x->batch.n_keys = x->batch.n_levels = 0;
    }
    x->batch.inos[x->batch.n_keys++] = k->old.ino;
    x->batch.has_dirs |= k->type == KV_DIR;
    x->batch.umask = umask_for(x, k);
    put_lines(x, k);
    return number;
}

/* ---- ordinary calls ---- */

static bool needs_calls(const struct plan_key *k)
{
    if (k->type != KV_FILE)
        return k->type == KV_LINK || excess_rights(k);
    return mode_of(k) & 0111 || excess_rights(k) || k->old.expires ||
           OVERHEAD_BYTES_MAX + plan_value(k).len > TXN_PAYLOAD_BYTES_MAX;
}

/* The next functions return 0 or an errno, and set no message. */

static int remove_attribute(int fd, const char *name) { return fremovexattr(fd, name) && errno != ENODATA ? errno : 0; }

/* Takes away what the old file has and the key has not, before the new value is there to expire or to be read. */
static int restrict_old(struct import *x, const struct plan_key *k)
{
    const int fd = store_open_file(x->call->store, key_of(x, k), O_RDONLY | O_NONBLOCK, 0);
    if (fd < 0)
        return errno;
    int number = k->old.expires ? remove_attribute(fd, LIFETIME_OWNER_XATTR) : 0;
    if (!number && k->old.expires)
        number = remove_attribute(fd, LIFETIME_TTL_XATTR);
    if (!number && excess_rights(k) && fchmod(fd, k->old.mode & 07777 & ~excess_rights(k)))
        number = errno;
    close(fd);
    return number;
}

/* The owner may write the file until it has its TTL, since setting that needs the right. */
static int write_file(struct import *x, const struct plan_key *k)
{
    const int flags = O_WRONLY | O_CREAT | (x->call->options[KEYS_OVERWRITE] ? O_TRUNC : O_EXCL);
    const int fd = store_open_file(x->call->store, key_of(x, k), flags, mode_of(k) | S_IWUSR);
    char ttl[16];
    if (fd < 0)
        return errno;
    int number = keys_write_all(fd, plan_value(k));
    if (!number && k->ttl_s &&
        fsetxattr(fd, LIFETIME_TTL_XATTR, ttl, (size_t)snprintf(ttl, sizeof ttl, "%u", k->ttl_s), 0))
        number = errno;
    if (!number && !k->old.ino && !(mode_of(k) & S_IWUSR) && fchmod(fd, mode_of(k) & ~x->umask))
        number = errno;
    return close(fd) && !number ? errno : number;
}

static int make_link(struct import *x, const struct plan_key *k)
{
    const struct bytes key = key_of(x, k), parent = key_parent(key);
    const int dir = store_open_file(x->call->store, parent, O_PATH | O_DIRECTORY, 0);
    struct buf name = {0}, target = {0}, draft = {0};
    if (dir < 0)
        return errno;
    buf_put(&name, bytes_from(key, parent.len + (parent.len > 0)));
    buf_put(&target, plan_value(k));
    buf_printf(&draft, ".rgkvfs-import-%016llx", (unsigned long long)clock_random());
    const char *final = buf_string(&name), *first = k->old.ino ? buf_string(&draft) : final;
    int number = symlinkat(buf_string(&target), dir, first) ? errno : 0;
    if (!number && k->old.ino && renameat(dir, first, dir, final)) { /* Readers find the old link or the new one. */
        number = errno;
        unlinkat(dir, first, 0);
    }
    close(dir);
    buf_release(&name);
    buf_release(&target);
    buf_release(&draft);
    return number;
}

static int store_by_calls(struct import *x, const struct plan_key *k)
{
    struct buf *why = &x->call->store->why;
    int number = k->type != KV_LINK && (k->old.expires || excess_rights(k)) ? restrict_old(x, k) : 0;
    if (!number && k->type != KV_DIR)
        number = k->type == KV_LINK ? make_link(x, k) : write_file(x, k);
    buf_clear(why);
    quote_name(why, plan_path(k));
    return FAILURE(why, number, ": %s", strerror(number));
}

/* ---- the import ---- */

static int make_parents(struct import *x)
{
    const struct bytes key = x->call->key;
    size_t existing_len = key.len;
    const int number = x->plan.keys[0].old.ino ? 0 : keys_find_existing(x->call, key_parent(key), &existing_len);
    x->batch.umask = x->umask;
    x->batch.n_lines = keys_put_parents(x->batch.texts, key, existing_len);
    x->batch.has_dirs = true;
    return number;
}

/* Orders the keys so that few batches end early: directories first, and files by their mode. */
static int compare_for_batches(const void *left, const void *right)
{
    const struct plan_key *a = left, *b = right;
    if ((a->type == KV_DIR) != (b->type == KV_DIR))
        return a->type == KV_DIR ? -1 : 1;
    if (a->type != KV_DIR && a->mode != b->mode)
        return a->mode < b->mode ? -1 : 1;
    return bytes_cmp(plan_path(a), plan_path(b));
}

static int store_keys(struct import *x)
{
    int number = make_parents(x);
    qsort(x->plan.keys, x->plan.n, sizeof *x->plan.keys, compare_for_batches);
    for (const struct plan_key *k = x->plan.keys; !number && k < x->plan.keys + x->plan.n; k++) {
        if (needs_calls(k))
            number = commit_batch(x) ?: store_by_calls(x, k);
        else if (k->type != KV_DIR || !k->old.ino)
            number = add_to_batch(x, k);
    }
    if (!number)
        number = commit_batch(x);
    if (number)
        buf_printf(&x->call->store->why, ". The import has stopped; the keys that it has stored remain");
    return number;
}

static int import(struct keys_call *c)
{
    struct import x = {{c->store, c->key, .visit = note_existing}, c, .umask = umask(0)};
    umask(x.umask);
    x.plan = (struct import_plan){.refuse = refuse, .arg = c};
    x.plan.path_bytes_max = KEY_BYTES_MAX - MIN(KEY_BYTES_MAX, c->store->top_bytes + c->key.len + (c->key.len > 0));
    const int number = check(&x) ?: store_keys(&x);
    plan_release(&x.plan);
    buf_release(&x.room);
    for (unsigned i = 0; i < STORE_TXNS_MAX; i++)
        buf_release(&x.batch.texts[i]);
    return number;
}

int command_import(const struct invocation *in)
{
    static const struct keys_command command = {"DIRECTORY [FILE]", 1u << KEYS_OVERWRITE, .takes_operand = true,
                                                .follows = true, .run = import};
    return keys_run(&command, in);
}
