/* rgkvfs txn: copies its standard input to `.ctrl/txn`, and prints the error. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fuse/cli/command/files.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/keys/commands.h"
#include "fuse/virtual/txn/text.h"

#define BLOCK_BYTES 65536u
#define STATE_BYTES_MAX 16384u /* A sentence may cite two quoted paths. */

/* One write has at most one commit, so that each transaction has the whole time limit. */
static size_t piece_bytes(struct bytes text)
{
    const uint8_t *word = memmem(text.data, text.len, "commit", strlen("commit"));
    const uint8_t *end = word ? memchr(word, '\n', text.len - (size_t)(word - text.data)) : NULL;
    return end ? (size_t)(end + 1 - text.data) : text.len;
}

static int write_all(int fd, struct bytes text)
{
    struct patience p;
    while (text.len) {
        patience_begin(&p, PATIENCE_CHANGES);
        ssize_t n = write(fd, text.data, piece_bytes(text));
        int number = patience_end(&p, n < 0 ? errno : 0);
        if (number && number != EINTR)
            return number;
        text = bytes_from(text, (size_t)MAX(n, 0));
    }
    return 0;
}

static void read_state(int fd, char state[static STATE_BYTES_MAX])
{
    struct patience p;
    patience_begin(&p, PATIENCE_CHANGES);
    ssize_t n = pread(fd, state, STATE_BYTES_MAX - 1, 0);
    patience_end(&p, 0);
    state[MAX(n, 0)] = '\0';
}

static void print_reason(const char *sentence, int number)
{
    struct buf reason = {0};
    buf_printf(&reason, "%s", sentence);
    reply_explain_silence(number, &reason);
    fprintf(stderr, "rgkvfs: %s", buf_string(&reason));
    buf_release(&reason);
}

/* Prints the mount's sentence, unless all has gone well. `number` is the errno of the last write, or 0. */
static int report(int fd, int number)
{
    char state[STATE_BYTES_MAX];
    read_state(fd, state);
    const char *sentence = strchr(state, ' ');
    bool is_ok = !strncmp(state, "ok ", 3);
    if (!sentence) {
        fprintf(stderr, "rgkvfs: the mount has ended; the transaction may or may not be applied\n");
        return TXN_STATUS_UNKNOWN;
    }
    if (is_ok && number)
        fprintf(stderr, "rgkvfs: %s\n", strerror(number));
    else if (!strcmp(state, "ok 0\n"))
        fprintf(stderr, "rgkvfs: the standard input has no transaction; see man rgkv-txn\n");
    else if (!is_ok)
        print_reason(sentence + 1, number);
    else
        return COMMAND_OK;
    return txn_status_of(number);
}

/* A write that ends with the word `commit` commits, so a line waits for its end unless it fills the block. */
static size_t ready_bytes(const char *block, size_t len)
{
    const char *last = memrchr(block, '\n', len);
    return last ? (size_t)(last + 1 - block) : len == BLOCK_BYTES ? len : 0;
}

/* The mount's reply has no place for a warning, so the command parses the text, too. */
struct checker {
    struct txn_text text;
    struct mount_names names;
    bool ended; /* By a wrong line, which the mount will report. */
};

static void print_warning(struct checker *c, struct bytes piece)
{
    struct buf why = {0};
    while (piece.len && !c->ended && !c->text.has_warned) {
        enum rgkv_err err = txn_text_feed(&c->text, &c->names, &piece, &why);
        c->ended = err && err != RGKV_PENDING;
        if (!err)
            txn_text_clear(&c->text);
        if (c->text.warning.len)
            fprintf(stderr, "rgkvfs: warning: %s\n", buf_string(&c->text.warning));
    }
    buf_release(&why);
}

static int copy_input(int fd, struct checker *checker)
{
    char block[BLOCK_BYTES];
    for (size_t len = 0;;) {
        ssize_t n = read(STDIN_FILENO, block + len, sizeof block - len);
        if (n < 0 && errno != EINTR) {
            fprintf(stderr, "rgkvfs: standard input: %s\n", strerror(errno));
            return COMMAND_WRONG;
        }
        len += (size_t)MAX(n, 0);
        size_t ready = n ? ready_bytes(block, len) : len;
        print_warning(checker, bytes_of(block, ready));
        int number = write_all(fd, bytes_of(block, ready));
        if (number || !n)
            return report(fd, number);
        len -= ready;
        memmove(block, block + ready, len);
    }
}

int command_txn(const struct invocation *in)
{
    patience_set_statuses(COMMAND_DOWN, TXN_STATUS_UNKNOWN);
    int fd = reply_open(in->mount, "txn", O_RDWR), number = errno;
    if (fd < 0) {
        command_complain(in->mount, "txn", number);
        return number == EHOSTDOWN ? COMMAND_DOWN : COMMAND_WRONG;
    }
    char *mountpoint = realpath(in->mount, NULL);
    struct checker checker = {.names = {.mountpoint = mountpoint ? mountpoint : "", .snapdir = ""}};
    int code = copy_input(fd, &checker);
    txn_text_release(&checker.text);
    free(mountpoint);
    close(fd);
    return code;
}
