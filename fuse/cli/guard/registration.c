#include "fuse/cli/guard/registration.h"

#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fuse/cli/frame/find_mount.h"
#include "kv/lifetime.h"

#define ETAG_XATTR "user.rgkv.etag"
#define TRIES_MAX 16u /* The attempts of a transaction whose file keeps changing. */

int registration_init(struct registration *r, const char *file, const char *value, uint32_t ttl_s, struct buf *why)
{
    uint64_t random;
    char dir[PATH_MAX], *copy = mem_strdup(file);
    const char *slash = strrchr(file, '/'), *name = slash ? slash + 1 : file;
    *r = (struct registration){.value = value, .ttl_s = ttl_s};
    int number = realpath(dirname(copy), dir) ? mount_path_split(dir, &r->place) : errno;
    mem_free(copy);
    if (!number)
        number = !*name || !strcmp(name, ".") || !strcmp(name, "..") ? EISDIR : mount_path_append(&r->place, name);
    if (number) {
        buf_printf(why, "%s", strerror(number));
        return number;
    }
    ASSERT(getrandom(&random, sizeof random, 0) == sizeof random);
    (void)snprintf(r->token.text, sizeof r->token.text, "%016" PRIx64, random);
    (void)snprintf(r->path, sizeof r->path, "%s/%s", r->place.mount, r->place.inner);
    return command_mount_check(r->place.mount, why);
}

/* ---- calls ---- */

static int read_attribute(const struct registration *r, const char *name, struct registration_text *ret_value)
{
    *ret_value = (struct registration_text){};
    return lgetxattr(r->path, name, ret_value->text, sizeof ret_value->text - 1) < 0 ? errno : 0;
}

/* Escapes every byte, so that no text of the user can be taken for syntax. */
static void add_word(const char *word, struct buf *text)
{
    buf_printf(text, " \"");
    for (; *word; word++)
        buf_printf(text, "\\x%02x", (uint8_t)*word);
    buf_put_u8(text, '"');
}

/* Appends the line `VERB PATH REST`, with `value` at its end unless that is NULL. */
static void add_line(const struct registration *r, const char *verb, const char *rest, const char *value,
                     struct buf *text)
{
    buf_printf(text, "%s", verb);
    add_word(r->place.inner, text);
    buf_printf(text, " %s", rest);
    if (value)
        add_word(value, text);
    buf_put_u8(text, '\n');
}

/* Commits the lines, and releases them. ECANCELED: a condition is false. `why` may be NULL. */
static int commit(const struct registration *r, struct buf *text, struct buf *why)
{
    char path[PATH_MAX + sizeof "/.ctrl/txn"], state[PATH_MAX] = "";
    (void)snprintf(path, sizeof path, "%s/.ctrl/txn", r->place.mount);
    buf_printf(text, "commit\n");
    int fd = open(path, O_RDWR | O_CLOEXEC), number = fd < 0 ? errno : 0;
    for (struct bytes rest = buf_bytes(text); fd >= 0 && !number && rest.len;) {
        ssize_t n = write(fd, rest.data, rest.len);
        number = n < 0 ? errno : 0;
        rest = bytes_from(rest, (size_t)MAX(n, 0));
    }
    if (why && number && number != ECANCELED && fd >= 0 && pread(fd, state, sizeof state - 1, 0) > 0) {
        const char *sentence = strrchr(state, ':'); /* It follows the cited line, which the user has not written. */
        if (sentence)
            buf_printf(why, "%.*s", (int)strcspn(sentence + 2, "\n"), sentence + 2);
    }
    if (fd >= 0)
        close(fd);
    buf_release(text);
    return number;
}

/* ---- creating ---- */

/* Appends the transaction lines that require the name to be free, or remove the expiring file that has it. EEXIST: the
 * name belongs to a permanent file. ELOOP: it belongs to a symbolic link. */
static int add_takeover(const struct registration *r, struct buf *text)
{
    struct registration_text etag, lifetime, again;
    struct stat st;
    int number = read_attribute(r, ETAG_XATTR, &etag);
    if (number == ENODATA && !lstat(r->path, &st) && S_ISLNK(st.st_mode))
        return ELOOP;
    if (number == ENOENT) {
        add_line(r, "if", "absent", NULL, text);
        return 0;
    }
    if (!number && (number = read_attribute(r, LIFETIME_TTL_XATTR, &lifetime)) == ENODATA)
        number = read_attribute(r, LIFETIME_OWNER_XATTR, &lifetime);
    if (number == ENODATA) { /* That is also the reply for a file that has just gone. */
        number = read_attribute(r, ETAG_XATTR, &again);
        if (!number)
            return strcmp(etag.text, again.text) != 0 ? ECANCELED : EEXIST;
    }
    if (number)
        return number == ENOENT || number == ESTALE ? ECANCELED : number;
    add_line(r, "if", "etag", etag.text, text);
    add_line(r, "rm", "", NULL, text);
    return 0;
}

static int try_create(const struct registration *r, struct buf *why)
{
    struct buf text = {0};
    char ttl[16];
    int number = add_takeover(r, &text);
    if (number)
        return number;
    (void)snprintf(ttl, sizeof ttl, "%" PRIu32, r->ttl_s);
    add_line(r, "put", "=", r->value, &text);
    add_line(r, "setfattr", LIFETIME_TTL_XATTR, ttl, &text);
    add_line(r, "setfattr", REGISTRATION_XATTR, r->token.text, &text);
    return commit(r, &text, why);
}

int registration_create(struct registration *r, struct buf *why)
{
    int number = ECANCELED;
    for (unsigned i = 0; i < TRIES_MAX && number == ECANCELED; i++)
        number = try_create(r, why);
    if (number && !why->len)
        buf_printf(why, "%s",
                   number == EEXIST      ? "it exists and never expires, so it is not replaced"
                   : number == ELOOP     ? "it is a symbolic link, which is not followed: remove it, or name its target"
                   : number == ECANCELED ? "other programs keep changing it"
                                         : strerror(number));
    return number;
}

/* ---- renewing and removing ---- */

static int gone_if_missing(int number)
{
    return number == ENODATA || number == ENOTDIR || number == ERANGE ? REGISTRATION_GONE : number;
}

/* Checks that the file with this etag is ours, and removes it on request. ECANCELED: the etag or the value differs. */
static int try_confirm(const struct registration *r, const struct registration_text *etag, bool removes)
{
    struct registration_text token;
    struct buf text = {0};
    int number = read_attribute(r, REGISTRATION_XATTR, &token);
    if (number || strcmp(token.text, r->token.text) != 0)
        return number ? number : REGISTRATION_GONE;
    add_line(r, "if", "etag", etag->text, &text);
    add_line(r, "if", "=", r->value, &text);
    if (removes)
        add_line(r, "rm", "", NULL, &text);
    return commit(r, &text, NULL);
}

/* Like try_confirm(), but reads the file's current etag, and retries if it changes. A file stays ours after touch(1) or
 * chmod(1), although its etag changes. */
static int confirm(struct registration *r, bool removes)
{
    struct registration_text etag, refused = {};
    for (unsigned i = 0; i < TRIES_MAX; i++) {
        int number = read_attribute(r, ETAG_XATTR, &etag);
        if (number || (!removes && !strcmp(etag.text, r->etag.text)))
            return gone_if_missing(number);
        if (!strcmp(etag.text, refused.text))
            return REGISTRATION_GONE; /* The etag matched, so the value must differ. */
        number = try_confirm(r, &etag, removes);
        if (!number)
            r->etag = etag;
        if (number != ECANCELED)
            return gone_if_missing(number);
        refused = etag;
    }
    return EAGAIN;
}

/* Restarts the TTL. Confirms first that the file is ours, so that another program's file is not kept alive. */
int registration_renew(struct registration *r)
{
    int number = confirm(r, false);
    if (!number && lsetxattr(r->path, LIFETIME_TTL_XATTR, LIFETIME_RENEW_VALUE, strlen(LIFETIME_RENEW_VALUE), 0))
        return gone_if_missing(errno);
    return number;
}

int registration_remove(struct registration *r)
{
    int number = confirm(r, true);
    return number == REGISTRATION_GONE ? 0 : number;
}
