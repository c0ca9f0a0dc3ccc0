#include "fuse/cli/keys/call.h"

#include <getopt.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/keys/commands.h"
#include "fuse/host/mount_table.h"
#include "fuse/virtual/txn/doubts.h"
#include "fuse/virtual/txn/request.h"

#define REPORTS_SHOWN_MAX 100u
#define READ_BYTES 65536u

/* ---- arguments ---- */

/* getopt_long() returns the index plus this, which is above all characters. */
#define OPTION_BASE 256

static const struct option all_options[KEYS_OPTIONS] = {
    [KEYS_CLUSTER] = {"cluster", optional_argument},
    [KEYS_STALE] = {"stale", optional_argument},
    [KEYS_JSON] = {"json"},
    [KEYS_TTL] = {"ttl", required_argument},
    [KEYS_IF] = {"if", required_argument},
    [KEYS_IF_ABSENT] = {"if-absent"},
    [KEYS_TREE] = {"prefix"},
    [KEYS_PREFIX] = {"prefix", required_argument},
    [KEYS_OVERWRITE] = {"overwrite"},
};

/* Parses the options and operands into `c`. `argv` begins with the command's name. Returns false, with a message in
 * `why`, if the arguments are wrong. */
static bool parse(const struct keys_command *v, int argc, char **argv, struct keys_call *c, struct buf *why)
{
    struct option options[KEYS_OPTIONS + 1] = {0}, *end = options;
    for (int i = 0; i < KEYS_OPTIONS; i++)
        if (v->options >> i & 1)
            *end++ = (struct option){all_options[i].name, all_options[i].has_arg, .val = OPTION_BASE + i};
    optind = opterr = 0;
    for (int found; (found = getopt_long(argc, argv, ":", options, NULL)) != -1;) {
        if (found == ':')
            return FAILURE(why, false, "%s needs a value", argv[optind - 1]);
        if (found < OPTION_BASE && optopt && optopt < OPTION_BASE)
            return FAILURE(why, false, "-%c is not an option; write -- before an argument with a leading dash", optopt);
        if (found < OPTION_BASE)
            return FAILURE(why, false, "%s is not an option of this command", argv[optind - 1]);
        c->options[found - OPTION_BASE] = optarg ? optarg : "";
    }
    if (optind == argc || argc - optind > 1 + v->takes_operand)
        return FAILURE(why, false, "write rgkvfs %s %s%s", argv[0], v->usage,
                       c->options[KEYS_CLUSTER] && !*c->options[KEYS_CLUSTER] ? ", and hosts as --cluster=HOST" : "");
    if (c->options[KEYS_CLUSTER] && c->options[KEYS_STALE])
        return FAILURE(why, false, "--stale does not go with --cluster");
    c->path = argv[optind];
    c->operand = argv[optind + 1];
    return *c->path || FAILURE(why, false, "the path is empty");
}

/* ---- running ---- */

/* ENOTCONN and ECONNABORTED come from the kernel, when the mount has died. */
int txn_status_of(int number)
{
    if (number == ECANCELED)
        return TXN_STATUS_FALSE;
    if (number == ETIMEDOUT || number == ENOTCONN || number == ECONNABORTED)
        return TXN_STATUS_UNKNOWN;
    return number == EHOSTDOWN || number == EKEYREJECTED ? TXN_STATUS_DOWN : TXN_STATUS_WRONG;
}

/* True if the absolute path begins with the mount point of an rgkvfs mount. It asks no mount. */
static bool is_on_mount(const char *path)
{
    struct mount_table table = mount_table_open();
    struct mount_entry e;
    bool found = false;
    while (!found && mount_table_next(&table, &e))
        found = e.rgkvfs && text_starts(path, e.path) && strchr("/", path[strlen(e.path)]);
    mount_table_close(&table);
    return found;
}

static int open_store(const struct keys_command *v, struct keys_call *c, struct buf *key)
{
    struct buf typed = {0};
    int number;
    if (c->options[KEYS_CLUSTER])
        number = store_open_cluster(c->options[KEYS_CLUSTER], &c->store);
    else if (c->options[KEYS_STALE])
        number = store_open_stale(c->options[KEYS_STALE], &c->store);
    else
        number = store_open_mount(c->path, v->follows, &c->store, &typed);
    if (!number && !typed.len && *c->path == '/' && is_on_mount(c->path))
        number = STORE_FAIL(c->store, EINVAL, "with --cluster or --stale, write the key without the mount point");
    if (!number && c->options[KEYS_IF] && !txn_etag_valid(bytes_str(c->options[KEYS_IF])))
        number = STORE_FAIL(c->store, EINVAL, "--if needs an etag, as rgkvfs get --json prints it");
    if (!typed.len)
        buf_put(&typed, bytes_str(c->path));
    if (!number)
        number = rgkv_err_errno(line_key_of(buf_bytes(&typed), c->store->names.snapdir, key, &c->store->why));
    c->key = buf_bytes(key);
    c->names_dir = c->path[strlen(c->path) - 1] == '/';
    buf_release(&typed);
    return number;
}

void keys_complain(struct bytes name, struct bytes sentence)
{
    struct buf line = {0};
    if (name.len)
        quote_name(&line, name);
    buf_printf(&line, "%s", name.len ? ": " : "");
    quote_text(&line, sentence);
    (void)fprintf(stderr, "rgkvfs: %s\n", buf_string(&line));
    buf_release(&line);
}

void keys_report(struct keys_call *c, struct bytes name, const char *format, ...)
{
    char sentence[2 * KEY_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(sentence, sizeof sentence, format, arguments);
    va_end(arguments);
    if (c->n_reports++ < REPORTS_SHOWN_MAX)
        keys_complain(name, bytes_str(sentence));
}

int keys_run(const struct keys_command *v, const struct invocation *in)
{
    struct keys_call c = {0};
    struct buf why = {0}, key = {0};
    in->words[-1] = (char *)in->name;
    if (!parse(v, in->n_words + 1, in->words - 1, &c, &why)) {
        buf_printf(&why, "; see rgkvfs %s --help", in->name);
        keys_complain(BYTES_EMPTY, buf_bytes(&why));
        buf_release(&why);
        return TXN_STATUS_WRONG;
    }
    (void)signal(SIGPIPE, SIG_IGN); /* An export must still drop its snapshot if its reader exits. */
    patience_set_statuses(TXN_STATUS_DOWN, TXN_STATUS_UNKNOWN);
    int number = open_store(v, &c, &key) ?: v->run(&c);
    if (number == EPIPE) /* A reader that exits early, as head(1) does, is not an error. */
        number = 0;
    if (c.n_reports > REPORTS_SHOWN_MAX)
        (void)fprintf(stderr, "rgkvfs: %llu more keys have such problems\n",
                      (unsigned long long)(c.n_reports - REPORTS_SHOWN_MAX));
    if (number && c.store->why.len)
        keys_complain(bytes_str(c.path), buf_bytes(&c.store->why));
    c.store->close(c.store);
    buf_release(&key);
    return number ? txn_status_of(number) : c.n_reports ? TXN_STATUS_WRONG : 0;
}

/* ---- transactions ---- */

void keys_put_line(struct buf *text, const char *command, struct bytes key, const char *rest)
{
    struct buf path = {0};
    buf_put(&path, bytes_str("./")); /* A bare name could begin a comment. */
    buf_put(&path, key);
    buf_printf(text, "%s ", command);
    quote_name(text, buf_bytes(&path));
    buf_printf(text, "%s%s\n", *rest ? " " : "", rest);
    buf_release(&path);
}

static void put_line_with(struct buf *text, const char *command, struct bytes key, const char *keyword,
                          struct bytes word)
{
    struct buf rest = {0};
    buf_printf(&rest, "%s ", keyword);
    quote_name(&rest, word);
    keys_put_line(text, command, key, buf_string(&rest));
    buf_release(&rest);
}

void keys_put_line_with(struct buf *text, const char *command, struct bytes key, const char *keyword, const char *word)
{
    put_line_with(text, command, key, keyword, bytes_str(word));
}

unsigned keys_put_parents(struct buf *text, struct bytes key, size_t existing_len)
{
    unsigned n_lines = 0;
    for (size_t i = existing_len + 1; i < key.len; i++) {
        if (key.data[i] != '/')
            continue;
        keys_put_line(text, "mkdir", bytes_first(key, i), "");
        n_lines++;
    }
    return n_lines;
}

void keys_put_value(struct buf *text, struct bytes key, struct bytes value)
{
    char count[24];
    if (doubt_about_counted(value, false) && value.len < TXN_TEXT_LINE_BYTES_MAX / 8) { /* It would log a warning. */
        put_line_with(text, "put", key, "=", value);
        return;
    }
    (void)snprintf(count, sizeof count, "%zu", value.len);
    keys_put_line(text, "put", key, count);
    buf_put(text, value);
    buf_put_u8(text, '\n');
}

int keys_commit(struct keys_call *c, struct buf *texts, unsigned n)
{
    struct buf *why = &c->store->why;
    for (unsigned i = 0; i < n; i++)
        buf_printf(&texts[i], "commit\n");
    const int number = c->store->transact(c->store, texts, n);
    for (unsigned i = 0; i < n; i++)
        buf_clear(&texts[i]);
    struct bytes sentence = buf_bytes(why);
    c->failed_line = 0;
    if (number && bytes_starts(sentence, bytes_str("line ")) && memchr(sentence.data, ':', sentence.len)) {
        c->failed_line = strtoul((const char *)bytes_take_field(&sentence, ':').data + strlen("line "), NULL, 10);
        sentence = bytes_from(sentence, sentence.len > 0);
        memmove(why->data, sentence.data, sentence.len);
        why->len = sentence.len;
    }
    return number;
}

struct bytes keys_key_below(const struct keys_call *c, struct bytes path, struct buf *room)
{
    return txn_key_in(c->key, path, room);
}

int keys_find_existing(struct keys_call *c, struct bytes key, size_t *ret_len)
{
    struct buf text = {0};
    int number = 0;
    for (; key.len; key = key_parent(key)) {
        keys_put_line(&text, "if", key, "exists");
        if ((number = keys_commit(c, &text, 1)) != ECANCELED)
            break;
    }
    buf_release(&text);
    *ret_len = key.len;
    return number == ECANCELED ? 0 : number == ETIMEDOUT ? EHOSTDOWN : number;
}

int keys_read_all(int fd, size_t bytes_max, struct buf *out)
{
    while (out->len <= bytes_max) {
        const ssize_t n = read(fd, buf_grow(out, READ_BYTES), READ_BYTES);
        out->len -= READ_BYTES - (size_t)MAX(n, 0);
        if (!n || (n < 0 && errno != EINTR))
            return n ? errno : 0;
    }
    return EFBIG;
}

int keys_write_all(int fd, struct bytes data)
{
    while (data.len) {
        const ssize_t n = write(fd, data.data, data.len);
        if (n < 0 && errno != EINTR)
            return errno;
        data = bytes_from(data, (size_t)MAX(n, 0));
    }
    return 0;
}

int keys_print(struct keys_call *c, struct buf *text)
{
    const int number = keys_write_all(STDOUT_FILENO, buf_bytes(text));
    buf_clear(text);
    return number ? STORE_FAIL(c->store, number == EPIPE ? EPIPE : EIO, "the standard output cannot be written: %s",
                               strerror(number))
                  : 0;
}
