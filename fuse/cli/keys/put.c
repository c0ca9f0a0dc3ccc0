/* rgkvfs put: one transaction checks the condition, makes the missing directories, and stores the value. */
#include <unistd.h>

#include "base/duration.h"
#include "fuse/cli/keys/commands.h"
#include "fuse/cli/keys/call.h"
#include "fuse/virtual/txn/text.h"
#include "kv/lifetime.h"

#define ATTEMPTS_MAX 32u /* Another attempt follows only if somebody else has made or removed a directory meanwhile. */

/* Runs the transaction once, assuming that the first `existing_len` bytes of the key name an existing directory. With
 * `tests_it`, the first line checks that assumption, because the mount does not log a false condition as an error. */
static int attempt(struct keys_call *c, size_t existing_len, bool tests_it, struct bytes value)
{
    struct buf text = {0};
    if (tests_it)
        keys_put_line(&text, "if", bytes_first(c->key, existing_len), "exists");
    if (c->options[KEYS_IF])
        keys_put_line_with(&text, "if", c->key, "etag", c->options[KEYS_IF]);
    if (c->options[KEYS_IF_ABSENT])
        keys_put_line(&text, "if", c->key, "absent");
    keys_put_parents(&text, c->key, existing_len);
    keys_put_value(&text, c->key, value);
    if (c->options[KEYS_TTL])
        keys_put_line_with(&text, "setfattr", c->key, LIFETIME_TTL_XATTR, c->options[KEYS_TTL]);
    const int number = keys_commit(c, &text, 1);
    buf_release(&text);
    return number;
}

static int store_value(struct keys_call *c, struct bytes value)
{
    const struct bytes parent = key_parent(c->key);
    int number = attempt(c, parent.len, parent.len > 0, value);
    if (number == ECANCELED && parent.len && c->failed_line == 1)
        number = ENOENT;
    for (unsigned i = 0; i < ATTEMPTS_MAX && (number == ENOENT || number == EEXIST) && parent.len; i++) {
        size_t existing_len;
        number = keys_find_existing(c, parent, &existing_len) ?: attempt(c, existing_len, false, value);
    }
    return number;
}

static bool is_ttl(const char *text)
{
    uint32_t seconds;
    return !duration_parse_s(bytes_str(text), BARE_SECONDS, &seconds, NULL) && seconds && seconds <= LIFETIME_TTL_S_MAX;
}

static int put(struct keys_call *c)
{
    struct buf input = {0};
    if (!c->key.len || c->names_dir)
        return STORE_FAIL(c->store, EISDIR, "this path names a directory, which has no value");
    if (c->options[KEYS_IF] && c->options[KEYS_IF_ABSENT])
        return STORE_FAIL(c->store, EINVAL, "--if does not go with --if-absent");
    if (c->options[KEYS_TTL] && !is_ttl(c->options[KEYS_TTL]))
        return STORE_FAIL(c->store, EINVAL,
                          "--ttl must be a time from 1s to 3650d in whole seconds; leave it out to set no TTL%s",
                          duration_hint(c->options[KEYS_TTL]));
    int number = c->operand ? 0 : keys_read_all(STDIN_FILENO, TXN_PAYLOAD_BYTES_MAX, &input);
    if (number)
        (void)STORE_FAIL(c->store, number, "the standard input cannot be read: %s", strerror(number));
    else
        number = store_value(c, c->operand ? bytes_str(c->operand) : buf_bytes(&input));
    buf_release(&input);
    if (number == EPERM)
        buf_printf(&c->store->why, ". put follows a symbolic link only on a mount, and only if its target exists");
    if (number == EFBIG)
        return STORE_FAIL(c->store, EFBIG,
                          "a value and its path are limited to 1,000,000 bytes; copy a larger file to a mount with cp");
    return number;
}

int command_put(const struct invocation *in)
{
    static const struct keys_command command = {"KEY [VALUE]",
                                                1u << KEYS_CLUSTER | 1u << KEYS_TTL | 1u << KEYS_IF |
                                                    1u << KEYS_IF_ABSENT,
                                                .takes_operand = true, .follows = true, .run = put};
    return keys_run(&command, in);
}
