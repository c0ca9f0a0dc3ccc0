#include "fuse/host/options.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/duration.h"
#include "base/quote.h"
#include "base/size.h"
#include "base/suggest.h"
#include "ctrl/text/text.h"
#include "fuse/host/mount_table.h"
#include "kv/kv.h"

const char options_usage[] =
    "usage: rgkvfs [CONTROLLER,CONTROLLER,...] MOUNTPOINT [-o options] [-f] [-d]\n"
    "       rgkvfs --config FILE MOUNTPOINT ...    with controllers and options from FILE, as the service does\n"
    "       rgkvfs --version | --help\n"
    "\n"
    "Mounts a replicated key/value store. CONTROLLER is HOST:PORT. Without controllers, or with\n"
    "`none` in their place, it starts a node of its own, which ends with the mount.\n"
    "On a machine of a cluster, -o volume=NAME uses that cluster, unless you give `none` or data=.\n"
    "\n"
    "  -f   stay in the foreground        -d   print every request (implies -f)\n"
    "  -o volume=NAME    own the top-level directory NAME: only this mount changes it, as a local disk\n"
    "  -o wait=S         wait so long for its owner (15)  -o wait=forever   until it is free\n"
    "  -o nocreate       fail if the volume's directory is missing\n"
    "  -o private=false  let other users enter a new volume through a mount of all files\n"
    "  -o snapshot=VOLUME@NAME   mount that snapshot of a top-level directory, read only\n"
    "  -o stale          read this machine's own copy without a quorum; changes may be missing\n"
    "  -o timeout=S      give up after S seconds (30)     -o hard           wait for ever\n"
    "  -o ro             read only                        -o allow_other    other users too\n"
    "  -o commit=write   send every write at once         -o commit=auto    (default)\n"
    "  -o commit=close   for builds and unpacking: short writes and chmod are safe only after close\n"
    "  -o fsname=NAME    the source shown by df           -o data=DIR       where its own node stores\n"
    "  -o prefix=DIR     mount only this directory        -o cache=S        data may be S seconds old\n"
    "  -o cache=none     ask the cluster every time       -o cache_size=N   memory for the cache (128M)\n"
    "  -o cache=coherent answer from memory, but never with stale data (default)\n"
    "  -o cache=kernel   let the kernel answer lookups and stat while nothing changes\n"
    "  -o key=FILE       the cluster's key (default /etc/rgkvfs/key for root)\n"
    "  -o locks=local    locks hold on this mount only    -o locks=cluster  (default)\n"
    "  -o poll=off       never poll for the next request  -o poll=auto      (default)\n"
    "  -o inotify=off    no events from other machines    -o inotify=on     (default)\n"
    "  -o ctrl=ro        .ctrl can only be read           -o ctrl=none      no .ctrl: for containers\n"
    "  -o snapdir=NAME   another name for .snapshots      -o snapdir=none   only .ctrl/snapshots\n"
    "  -o context=LABEL  the SELinux label of all files; also fscontext, defcontext, rootcontext\n"
    "  -o noacl          turn access control lists and file capabilities off\n"
    "  -o reexport       open files keep no version when their file is replaced\n"
    "  -o nfs            for a mount that an NFS server exports; implies reexport and commit=write\n"
    "  -o nonempty       accept a mount point with files  -o idmap          allow idmapped binds\n"
    "  -o remount        change ro, rw, timeout, hard, cache, cache_size or commit of a mount\n";

/* Known to mount(8), fstab and systemd but of no meaning here: what they ask for is so anyway, or there is nothing that it could change. dev and
 * suid are refused by libfuse. */
static const char *const ignored[] = {
    "exec", "dev", "suid", "atime", "diratime", "nodiratime", "relatime", "norelatime", "strictatime", "nostrictatime", "async", "auto", "noauto", "user", "users",
    "nouser", "owner", "group", "nofail", "_netdev", "defaults", "lazytime", "nolazytime", "silent", "loud", "mand", "nomand", "iversion", "noiversion",
    "symfollow", "seclabel", "reconnect", "auto_unmount",
};
/* Options of other file systems that people try here, and why they are refused. */
static const struct {
    const char *begins, *why;
} explained[] = {
    {"uid=", "files have owners of their own here: use chown"},
    {"gid=", "files have groups of their own here: use chgrp"},
    {"umask=", "files have modes of their own here: use chmod, and the umask of the program that writes"},
    {"fmask=", "files have modes of their own here: use chmod"},
    {"dmask=", "directories have modes of their own here: use chmod"},
    {"idmap", "users and groups are numbers, the same on every machine"},
    {"allow_root", "use allow_other: root gets in as others do"},
    {"private=", "a new volume is private without private=false; rgkvfs volume set changes an existing one"},
    {"port=", "the port is part of each address: HOST:PORT"},
    {"nosymfollow", "libfuse does not pass it on: mount -o remount,bind,nosymfollow does it afterwards"},
    {"password", "there are no passwords here"},
};
static const char *const embedded[] = {"none", "rgkvfs"}; /* sources, for mount(8) and fstab want one */
static const char *const commit_names[] = {[COMMIT_AUTO] = "auto", [COMMIT_WRITE] = "write", [COMMIT_CLOSE] = "close"};
static const char *const control_names[] = {[CONTROL_RW] = "rw", [CONTROL_RO] = "ro", [CONTROL_NONE] = "none"};
static const char *const for_kernel[] = {"nosuid", "nodev", "noexec", "noatime", "sync", "dirsync", "default_permissions"};

static bool is_one_of(const char *word, const char *const *list, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (!strcmp(word, list[i]))
            return true;
    return false;
}

MUST_USE static enum rgkv_err copy_text(char out[OPTION_BYTES_MAX], const char *text, const char *what, struct buf *why)
{
    if (!*text || strlen(text) >= OPTION_BYTES_MAX)
        return FAILURE(why, RGKV_INVALID, "%s is empty or too long", what);
    memcpy(out, text, strlen(text) + 1);
    return RGKV_OK;
}

static void add_kernel(struct options *o, const char *word)
{
    size_t used = strlen(o->kernel);
    snprintf(o->kernel + used, sizeof o->kernel - used, ",%s", word);
}

static bool is_selinux_label(const char *word)
{
    return text_starts(word, "context=") || text_starts(word, "fscontext=") ||
           text_starts(word, "defcontext=") || text_starts(word, "rootcontext=");
}

/* True if `at` is a decimal comma in the size or the time of `word`. No option begins with a digit. */
static bool is_decimal_comma(const char *word, const char *at)
{
    bool takes_number = text_starts(word, "cache_size=") || text_starts(word, "cache=") ||
                        text_starts(word, "timeout=") || text_starts(word, "wait=");
    return takes_number && isdigit((uint8_t)at[-1]) && isdigit((uint8_t)at[1]);
}

/* Finds the next word of a list of options. It ends at a comma, unless that is between the quotes of an SELinux label.
 * A decimal comma stays in the word, so that the option's parser can name it in its refusal. */
static const char *next_word(const char *at, size_t *ret_len)
{
    bool quoted = false;
    at += *at == ',';
    for (*ret_len = 0; at[*ret_len] && (quoted || at[*ret_len] != ',' || is_decimal_comma(at, at + *ret_len));
         ++*ret_len)
        quoted ^= at[*ret_len] == '"' && is_selinux_label(at);
    return at;
}

/* The kernel gets the quotes as they are. libfuse knows no quotes, so its commas and backslashes are escaped. */
MUST_USE static enum rgkv_err parse_selinux_label(struct options *o, const char *word, struct buf *why)
{
    const char *label = strchr(word, '=') + 1;
    bool quoted = *label == '"';
    size_t len = strcspn(label + quoted, "\"");
    if (!len || strcmp(label + quoted + len, quoted ? "\"" : ""))
        return FAILURE(why, RGKV_INVALID, "%.*s needs an SELinux label, in double quotes if it has a comma: \"user:role:type:s0:c1,c2\"",
                       (int)(label - word), word);
    struct buf escaped = {0};
    for (const char *at = word; *at; at++)
        buf_printf(&escaped, "%s%c", *at == ',' || *at == '\\' ? "\\" : "", *at);
    bool fits = strlen(o->kernel) + escaped.len + 1 < sizeof o->kernel;
    if (fits)
        add_kernel(o, buf_string(&escaped));
    buf_release(&escaped);
    return fits ? RGKV_OK : FAILURE(why, RGKV_INVALID, "the options are too long");
}

MUST_USE static enum rgkv_err parse_timeout(struct options *o, const char *text, struct buf *why)
{
    uint32_t seconds;
    if (duration_parse_s(bytes_str(text), BARE_SECONDS, &seconds, NULL) || seconds < 1 || seconds > TIMEOUT_S_MAX)
        return FAILURE(why, RGKV_INVALID,
                       "timeout=%s: write a whole number of seconds from 1 to %u, or a time such as 5min%s", text,
                       TIMEOUT_S_MAX, duration_hint(text));
    o->timeout_us = seconds * UINT64_C(1000000);
    return RGKV_OK;
}

MUST_USE static enum rgkv_err parse_cache(struct options *o, const char *text, struct buf *why)
{
    char *end;
    bool none = !strcmp(text, "none"), kernel = !strcmp(text, "kernel");
    double seconds = strtod(text, &end); /* Scripts may write 1e-3. */
    bool valid = (*text >= '0' && *text <= '9' && !*end) || !strcmp(text, "coherent"); /* That word means 0 seconds. */
    uint64_t us;
    if (!valid && (valid = !duration_parse(bytes_str(text), BARE_SECONDS, &us, NULL)))
        seconds = (double)us / 1e6;
    if (!none && !kernel && (!valid || !(seconds <= TIMEOUT_S_MAX)))
        return FAILURE(why, RGKV_INVALID,
                       "cache=%s: write a number of seconds from 0 to %u, a time such as 500ms, coherent, none or kernel%s",
                       text, TIMEOUT_S_MAX, duration_hint(text));
    o->cache_s = seconds;
    o->cache_none = none;
    o->cache_kernel = kernel;
    return RGKV_OK;
}

MUST_USE static enum rgkv_err parse_cache_size(struct options *o, const char *text, struct buf *why)
{
    if (size_parse(bytes_str(text), &o->cache_bytes))
        return FAILURE(why, RGKV_INVALID, "cache_size=%s: write a size such as 128M or 1G%s", text,
                       size_hint(bytes_str(text)));
    return RGKV_OK;
}

MUST_USE static enum rgkv_err parse_commit(struct options *o, const char *text, struct buf *why)
{
    for (size_t i = 0; i < ARRAY_LEN(commit_names); i++)
        if (!strcmp(text, commit_names[i])) {
            o->commit = (enum commit_mode)i;
            return RGKV_OK;
        }
    return FAILURE(why, RGKV_INVALID, "commit=%s: it can be write, auto or close", text);
}

MUST_USE static enum rgkv_err parse_locks(struct options *o, const char *text, struct buf *why)
{
    o->locks_local = !strcmp(text, "local");
    if (o->locks_local || !strcmp(text, "cluster"))
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "locks=%s: it can be cluster or local", text);
}

MUST_USE static enum rgkv_err parse_poll(struct options *o, const char *text, struct buf *why)
{
    o->poll_off = !strcmp(text, "off");
    if (o->poll_off || !strcmp(text, "auto"))
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "poll=%s: it can be auto or off", text);
}

MUST_USE static enum rgkv_err parse_inotify(struct options *o, const char *text, struct buf *why)
{
    o->inotify_off = !strcmp(text, "off");
    if (o->inotify_off || !strcmp(text, "on"))
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "inotify=%s: it can be on or off", text);
}

const char *options_control_name(enum control_access access) { return control_names[access]; }

MUST_USE static enum rgkv_err parse_control(struct options *o, const char *text, struct buf *why)
{
    for (size_t i = 0; i < ARRAY_LEN(control_names); i++)
        if (!strcmp(text, control_names[i])) {
            o->control = (enum control_access)i;
            return RGKV_OK;
        }
    return FAILURE(why, RGKV_INVALID, "ctrl=%s: it can be rw, ro or none", text);
}

MUST_USE static enum rgkv_err parse_snapdir(struct options *o, const char *text, struct buf *why)
{
    if (kv_key_check(bytes_str(text)) || strchr(text, '/') || !strcmp(text, ".ctrl"))
        return FAILURE(why, RGKV_INVALID, "snapdir=%s: it can be none, or one name other than .ctrl", text);
    snprintf(o->snapdir, sizeof o->snapdir, "%.*s", (int)sizeof o->snapdir - 1, strcmp(text, "none") ? text : "");
    return RGKV_OK;
}

/* "/a/b/" as well as "a/b". */
MUST_USE static enum rgkv_err parse_prefix(struct options *o, const char *text, struct buf *why)
{
    text += strspn(text, "/");
    size_t len = strlen(text);
    while (len && text[len - 1] == '/')
        len--;
    if (len && kv_key_check(bytes_of(text, len)))
        return FAILURE(why, RGKV_INVALID, "prefix=%s: that cannot be a directory of the cluster", text);
    memcpy(o->prefix, text, len);
    o->prefix[len] = 0;
    return RGKV_OK;
}

MUST_USE static enum rgkv_err parse_volume(struct options *o, const char *text, struct buf *why)
{
    if (kv_key_check(bytes_str(text)) || strchr(text, '/') || !strcmp(text, ".ctrl"))
        return FAILURE(why, RGKV_INVALID, "volume=%s: write the name of one top-level directory, without slashes", text);
    if (!strcmp(text, ".snapshots"))
        return FAILURE(why, RGKV_INVALID, "volume=%s: such a directory would hide the snapshots", text);
    snprintf(o->volume, sizeof o->volume, "%.*s", (int)sizeof o->volume - 1, text);
    return RGKV_OK;
}

MUST_USE static enum rgkv_err parse_snapshot(struct options *o, const char *text, struct buf *why)
{
    const char *at = *text ? strchr(text + 1, '@') : NULL;
    if (!at || !at[1] || strchr(text, '/'))
        return FAILURE(why, RGKV_INVALID, "snapshot=%s: write VOLUME@NAME, such as db@before-upgrade", text);
    return copy_text(o->snapshot, text, "snapshot", why);
}

MUST_USE static enum rgkv_err parse_wait(struct options *o, const char *text, struct buf *why)
{
    bool forever = !strcmp(text, "forever") || !strcmp(text, "infinity");
    uint32_t seconds = 0;
    if (!forever && (duration_parse_s(bytes_str(text), BARE_SECONDS, &seconds, NULL) || seconds > TIMEOUT_S_MAX))
        return FAILURE(why, RGKV_INVALID,
                       "wait=%s: write a whole number of seconds from 0 to %u, a time such as 5min, or forever%s", text,
                       TIMEOUT_S_MAX, duration_hint(text));
    o->wait_us = forever ? WAIT_FOREVER : seconds * UINT64_C(1000000);
    return RGKV_OK;
}

/* Options that take a value. *ret_known tells whether the word was one. */
MUST_USE static enum rgkv_err parse_valued(struct options *o, const char *word, bool *ret_known, struct buf *why)
{
    *ret_known = true;
    if (is_selinux_label(word))
        return parse_selinux_label(o, word, why);
    if (text_starts(word, "timeout="))
        return parse_timeout(o, word + 8, why);
    if (text_starts(word, "cache="))
        return parse_cache(o, word + 6, why);
    if (text_starts(word, "cache_size="))
        return parse_cache_size(o, word + 11, why);
    if (text_starts(word, "commit="))
        return parse_commit(o, word + 7, why);
    if (text_starts(word, "locks="))
        return parse_locks(o, word + 6, why);
    if (text_starts(word, "poll="))
        return parse_poll(o, word + 5, why);
    if (text_starts(word, "inotify="))
        return parse_inotify(o, word + 8, why);
    if (text_starts(word, "ctrl="))
        return parse_control(o, word + 5, why);
    if (text_starts(word, "snapdir="))
        return parse_snapdir(o, word + 8, why);
    if (text_starts(word, "prefix="))
        return parse_prefix(o, word + 7, why);
    if (text_starts(word, "volume="))
        return parse_volume(o, word + 7, why);
    if (text_starts(word, "snapshot="))
        return parse_snapshot(o, word + 9, why);
    if (text_starts(word, "wait="))
        return parse_wait(o, word + 5, why);
    if (text_starts(word, "fsname="))
        return copy_text(o->fsname, word + 7, "fsname", why);
    if (text_starts(word, "data="))
        return copy_text(o->data_dir, word + 5, "data", why);
    if (text_starts(word, "stale=")) {
        o->stale = true;
        return copy_text(o->data_dir, word + 6, "stale", why);
    }
    if (text_starts(word, "key="))
        return copy_text(o->key, word + 4, "key", why);
    *ret_known = text_starts(word, "x-") || text_starts(word, "comment=") || text_starts(word, "subtype=") ||
                 text_starts(word, "user_id=") || text_starts(word, "group_id="); /* mount -o remount repeats what the kernel says of the mount */
    return RGKV_OK;
}

static void suggest_option(const char *word, struct buf *why)
{
    static const char *const names[] = {"timeout", "cache", "cache_size", "commit", "locks", "poll", "prefix", "fsname", "data", "key", "ctrl", "snapdir",
                                        "snapshot", "reexport", "stale",
                                        "volume", "wait", "inotify", "hard", "remount", "allow_other", "nonempty", "nocreate", "acl", "noacl", "nfs", "nofail", "_netdev", "noauto", "defaults"};
    struct suggestion s = suggestion_for(bytes_of(word, strcspn(word, "=")));
    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        suggestion_consider(&s, names[i]);
    for (size_t i = 0; i < ARRAY_LEN(for_kernel); i++)
        suggestion_consider(&s, for_kernel[i]);
    if (strchr(word, ' '))
        buf_printf(why, ": write commas between options, no spaces and no -o");
    else if (s.best && bytes_eq(s.typed, bytes_str(s.best)))
        buf_printf(why, strchr(word, '=') ? ": %s takes no value" : ": %s needs = and a value", s.best);
    else
        suggestion_print(&s, why);
}

MUST_USE static enum rgkv_err refuse_option(const char *word, struct buf *why)
{
    for (size_t i = 0; i < ARRAY_LEN(explained); i++)
        if (text_starts(word, explained[i].begins))
            return FAILURE(why, RGKV_INVALID, "%s is not an option of rgkvfs: %s", word, explained[i].why);
    buf_printf(why, "unknown option: %s", word);
    suggest_option(word, why);
    return RGKV_INVALID;
}

MUST_USE static enum rgkv_err parse_option(struct options *o, const char *word, struct buf *why)
{
    bool known;
    enum rgkv_err err = parse_valued(o, word, &known, why);
    if (err || known)
        return err;
    if (!strcmp(word, "hard"))
        o->timeout_us = 0;
    else if (!strcmp(word, "ro") || !strcmp(word, "rw"))
        o->read_only = word[1] == 'o';
    else if (!strcmp(word, "remount"))
        o->remount = true;
    else if (!strcmp(word, "allow_other"))
        o->allow_other = true;
    else if (!strcmp(word, "nonempty"))
        o->nonempty = true;
    else if (!strcmp(word, "stale"))
        o->stale = true;
    else if (!strcmp(word, "idmap"))
        o->idmap = true;
    else if (!strcmp(word, "nocreate") || !strcmp(word, "private=false"))
        return RGKV_OK; /* options_choice() finds it. */
    else if (!strcmp(word, "acl") || !strcmp(word, "noacl"))
        o->acl = word[0] == 'a';
    else if (!strcmp(word, "nfs"))
        o->nfs = o->reexport = true;
    else if (!strcmp(word, "reexport"))
        o->reexport = true;
    else if (is_one_of(word, for_kernel, ARRAY_LEN(for_kernel)))
        add_kernel(o, word);
    else if (*word && !is_one_of(word, ignored, ARRAY_LEN(ignored)) && !o->sloppy)
        return refuse_option(word, why);
    return RGKV_OK;
}

bool options_is_valid(const char *word)
{
    struct options unused = {0};
    struct buf why = {0};
    enum rgkv_err err = parse_option(&unused, word, &why);
    buf_release(&why);
    return !err;
}

MUST_USE static enum rgkv_err parse_options(struct options *o, const char *list, struct buf *why)
{
    size_t before = strlen(o->given);
    if (before + strlen(list) + 1 >= OPTION_BYTES_MAX)
        return FAILURE(why, RGKV_INVALID, "the options are too long");
    char words[OPTION_BYTES_MAX];
    size_t len = 0;
    for (; *list; list++)
        if (*list != ' ' || (len && words[len - 1] != ',')) /* People write a space after a comma. */
            words[len++] = *list;
    words[len] = '\0';
    o->given[before] = ',';
    memcpy(o->given + before + 1, words, len + 1);
    enum rgkv_err err = RGKV_OK;
    for (const char *at = words; *at && !err; at += len) {
        char word[OPTION_BYTES_MAX];
        at = next_word(at, &len);
        snprintf(word, sizeof word, "%.*s", (int)len, at);
        err = len ? parse_option(o, word, why) : RGKV_OK;
    }
    return err;
}

/* ---- what can change while mounted ---- */

static bool is_word(const char *at, size_t len, const char *word) { return word && strlen(word) == len && !memcmp(at, word, len); }

int options_choice(const struct options *o, const char *yes, const char *no)
{
    int choice = 0;
    size_t len;
    for (const char *at = o->given; *at; at += len) {
        at = next_word(at, &len);
        choice = is_word(at, len, yes) ? 1 : is_word(at, len, no) ? -1 : choice;
    }
    return choice;
}

/* `start` ends with "=". */
static bool is_given(const struct options *o, const char *start)
{
    size_t len;
    for (const char *at = o->given; *at; at += len) {
        at = next_word(at, &len);
        if (text_starts(at, start))
            return true;
    }
    return false;
}

MUST_USE static enum rgkv_err check_for_volume(const struct options *o, struct buf *why)
{
    static const struct {
        const char *start, *why;
    } senseless[] = {
        {"prefix=", "the volume is the directory that is mounted"},
        {"cache=", "a volume caches everything, and is never stale; cache_size= bounds its memory"},
        {"locks=", "the kernel keeps the locks of a volume, and no other mount can lock there"},
        {"inotify=", "the kernel reports all changes of a volume, since no other mount makes any"},
    };
    for (size_t i = 0; i < ARRAY_LEN(senseless); i++)
        if (is_given(o, senseless[i].start))
            return FAILURE(why, RGKV_INVALID, "%s does not go with volume=: %s", senseless[i].start, senseless[i].why);
    if (o->commit == COMMIT_CLOSE)
        return FAILURE(why, RGKV_INVALID, "commit=close does not go with volume=: a volume queues all changes already");
    return RGKV_OK;
}

/* An NFS server confirms changes of metadata without an fsync, and may sync data through another open file. */
MUST_USE static enum rgkv_err check_for_nfs(const struct options *o, struct buf *why)
{
    return o->nfs && o->commit != COMMIT_WRITE ? FAILURE(why, RGKV_INVALID, "the option nfs needs commit=write") : RGKV_OK;
}

static bool changeable(const char *at, size_t len)
{
    return is_word(at, len, "hard") || text_starts(at, "timeout=") || text_starts(at, "cache=") ||
           text_starts(at, "cache_size=") || text_starts(at, "commit=");
}

void options_print_changes(const struct options *o, struct buf *out)
{
    size_t len;
    for (const char *at = o->given; *at; at += len) {
        at = next_word(at, &len);
        if (changeable(at, len))
            buf_printf(out, "%s%.*s", out->len ? "," : "", (int)len, at);
    }
}

/* The blanks of "timeout=1h 30min" and "cache_size=2 GiB" separate no options. */
static bool is_within_value(const char *list, const char *blank)
{
    const char *equals = memrchr(list, '=', (size_t)(blank - list));
    size_t next = strcspn(blank + 1, " \t\n,");
    uint64_t unused;
    if (!equals || *blank != ' ' || !next)
        return false;
    struct bytes value = bytes_of(equals + 1, (size_t)(blank - equals) + next);
    return (blank[1] >= '0' && blank[1] <= '9') || !size_parse(value, &unused) || !duration_parse(value, BARE_REFUSED, &unused, NULL);
}

enum rgkv_err options_change(struct options *o, struct bytes words, struct buf *why)
{
    struct options changed = *o;
    struct buf text = {0};
    char list[OPTION_BYTES_MAX];
    changed.given[0] = '\0';
    enum rgkv_err err = ctrl_plain_text(words, &text, why);
    snprintf(list, sizeof list, "%.*s", (int)text.len, text.len ? (const char *)text.data : "");
    for (char *at = list; *at; at++)
        *at = *at <= ' ' && !is_within_value(list, at) ? ',' : *at;
    size_t len;
    for (const char *at = list; !err && *at; at += len) {
        at = next_word(at, &len);
        if (!len || changeable(at, len))
            continue;
        buf_printf(why, "%.*s cannot be changed here: timeout=, hard, cache=, cache_size= and commit= can", (int)MIN(len, 64u), at);
        err = RGKV_INVALID;
    }
    if (!err)
        err = parse_options(&changed, list, why);
    if (!err && o->volume[0])
        err = check_for_volume(&changed, why);
    if (!err)
        err = check_for_nfs(&changed, why);
    if (!err && o->stale && is_given(&changed, "cache="))
        err = FAILURE(why, RGKV_INVALID, "cache= does not go with stale");
    memcpy(changed.given, o->given, sizeof changed.given);
    if (!err)
        *o = changed;
    buf_release(&text);
    return err;
}

/* ---- words ---- */

struct words {
    const char *position[2];
    unsigned n;
};

bool options_is_helper(const char *program)
{
    const char *slash = strrchr(program, '/');
    return text_starts(slash ? slash + 1 : program, "mount.");
}

MUST_USE static enum rgkv_err parse_flag(struct options *o, const char *word, struct buf *why)
{
    if (!strcmp(word, "-f"))
        o->foreground = true;
    else if (!strcmp(word, "-d"))
        o->debug = o->foreground = true;
    else if (!strcmp(word, "--help") || !strcmp(word, "-h"))
        o->help = true;
    else if (!strcmp(word, "--version") || !strcmp(word, "-V"))
        o->version = true;
    else if (strcmp(word, "-s") && strcmp(word, "-n") && strcmp(word, "-v") && strcmp(word, "-w")) {
        buf_printf(why, "unknown option: %s", word);
        suggest(bytes_str(word), (const char *[]){"--help", "--version", "--config"}, 3, why);
        return RGKV_INVALID;
    }
    return RGKV_OK;
}

MUST_USE static enum rgkv_err parse_position(struct words *w, const char *word, struct buf *why)
{
    if (w->n == ARRAY_LEN(w->position))
        return FAILURE(why, RGKV_INVALID, "one word too many: %s", word);
    w->position[w->n++] = word;
    return RGKV_OK;
}

/* The word after -o, or the rest of the same word. */
static const char *option_list(int argc, char *const *argv, int *i)
{
    if (argv[*i][2])
        return argv[*i] + 2;
    return *i + 1 < argc ? argv[++*i] : NULL;
}

MUST_USE static enum rgkv_err parse_word(int argc, char *const *argv, int *i, struct options *o, struct words *w, struct buf *why)
{
    const char *word = argv[*i];
    if (text_starts(word, "-o")) {
        const char *list = option_list(argc, argv, i);
        if (list)
            return parse_options(o, list, why);
        return FAILURE(why, RGKV_INVALID, "-o needs a list of options");
    }
    if (options_is_helper(argv[0]) && !strcmp(word, "-f")) {
        o->fake = true;
        return RGKV_OK;
    }
    if (options_is_helper(argv[0]) && !strcmp(word, "-s")) {
        o->sloppy = true;
        return RGKV_OK;
    }
    if (options_is_helper(argv[0]) && (!strcmp(word, "-t") || !strcmp(word, "-N"))) {
        *i += 1; /* its value says nothing that we do not know */
        return RGKV_OK;
    }
    return word[0] == '-' && word[1] ? parse_flag(o, word, why) : parse_position(w, word, why);
}

MUST_USE static enum rgkv_err use_source(struct options *o, const char *source, struct buf *why)
{
    bool is_embedded = is_one_of(source, embedded, ARRAY_LEN(embedded)), is_path = source[0] == '/';
    if (!is_embedded && (is_path || !source[strcspn(source, ".,:[")])) { /* a slip of the pen must not end in another store */
        buf_printf(why, "'%s' names no controllers: write HOST:PORT,HOST:PORT,..., none for an embedded node, or a command such as status", source);
        return RGKV_INVALID;
    }
    enum rgkv_err err = o->fsname[0] ? RGKV_OK : copy_text(o->fsname, source, "the source", why);
    o->embedded = is_embedded;
    o->source_is_none = !strcmp(source, "none");
    if (err || is_embedded)
        return err;
    struct buf text = {0};
    err = ctrl_plain_text(bytes_str(source), &text, why);
    if (!err)
        err = ctrl_parse_addrs(buf_bytes(&text), o->controllers, MEMBERS_MAX, &o->n_controllers, why);
    buf_release(&text);
    return err;
}

MUST_USE static enum rgkv_err use_positions(struct options *o, const struct words *w, struct buf *why)
{
    if (!w->n)
        return FAILURE(why, RGKV_INVALID, "no mount point is given");
    o->names_source = w->n == 2;
    const char *source = o->names_source ? w->position[0] : embedded[1];
    enum rgkv_err err = use_source(o, source, why);
    return err ? err : copy_text(o->mountpoint, w->position[w->n - 1], "the mount point", why);
}

/* A disk has no time-out, and `sync` makes all its changes wait. */
MUST_USE static enum rgkv_err use_volume(struct options *o, struct buf *why)
{
    enum rgkv_err err = check_for_volume(o, why);
    if (err)
        return err;
    if (o->read_only && !o->remount && strchr(o->volume, '@'))
        return FAILURE(why, RGKV_INVALID, "ro does not go with volume=: for a snapshot write snapshot=%s", o->volume);
    if (o->read_only && !o->remount)
        return FAILURE(why, RGKV_INVALID, "ro does not go with volume=: a reader need not own it, so write prefix=%s,ro", o->volume);
    memcpy(o->prefix, o->volume, sizeof o->volume);
    if (!is_given(o, "timeout="))
        o->timeout_us = 0;
    if (options_choice(o, "sync", NULL) > 0)
        o->commit = COMMIT_WRITE;
    o->dirsync = options_choice(o, "dirsync", NULL) > 0;
    o->inotify_off = true;
    return RGKV_OK;
}

/* The root is the directory as it was, with its lists, and has no other names. mount(8) adds `rw` by itself. */
MUST_USE static enum rgkv_err use_snapshot(struct options *o, struct buf *why)
{
    if (o->volume[0] || is_given(o, "prefix=") || is_given(o, "wait="))
        return FAILURE(why, RGKV_INVALID, "snapshot= does not go with volume=, prefix= or wait=");
    o->read_only = o->inotify_off = true;
    o->control = CONTROL_NONE;
    o->idmap = o->allow_other;
    return RGKV_OK;
}

/* Checks and sets the options for -o stale. A stale copy is immutable, so the kernel may cache it, and the mount needs
 * no leases, pins, locks or watches. `rw` is not refused, because mount(8) adds it by itself. Other users are kept out,
 * because the copy may have missed a chmod. */
MUST_USE static enum rgkv_err use_stale(struct options *o, struct buf *why)
{
    static const char *const refused[] = {"volume=", "snapshot=", "data=",    "wait=",    "fsname=", "cache=",
                                          "locks=",  "inotify=",  "snapdir=", "nfs",      "remount", "allow_other"};
    for (size_t i = 0; i < ARRAY_LEN(refused); i++)
        if (is_given(o, refused[i]))
            return FAILURE(why, RGKV_INVALID, "%s does not go with stale", refused[i]);
    if (o->n_controllers)
        return FAILURE(why, RGKV_INVALID, "stale reads this machine's own copy: name no controllers");
    strcpy(o->fsname, MOUNT_SOURCE_STALE);
    o->read_only = o->cache_none = o->locks_local = o->inotify_off = true;
    o->cache_s = TIMEOUT_S_MAX;
    o->embedded = false;
    o->snapdir[0] = '\0';
    return RGKV_OK;
}

/* These checks need all words. */
MUST_USE static enum rgkv_err use_kind(struct options *o, struct buf *why)
{
    if (o->idmap && !o->allow_other && !o->remount)
        return FAILURE(why, RGKV_INVALID, "idmap needs allow_other");
    if (o->stale)
        return use_stale(o, why);
    if (o->nfs && !is_given(o, "commit="))
        o->commit = COMMIT_WRITE;
    if (check_for_nfs(o, why))
        return RGKV_INVALID;
    if (o->snapshot[0])
        return use_snapshot(o, why);
    if (o->volume[0])
        return use_volume(o, why);
    if (is_given(o, "wait=") && !o->remount)
        return FAILURE(why, RGKV_INVALID, "wait= needs volume=: only a volume has an owner to wait for");
    o->idmap = o->allow_other;
    return RGKV_OK;
}

enum rgkv_err options_parse(int argc, char *const *argv, struct options *ret_o, struct buf *why)
{
    memset(ret_o, 0, sizeof *ret_o);
    ret_o->timeout_us = TIMEOUT_S_DEFAULT * 1000000u;
    ret_o->cache_bytes = CACHE_BYTES_DEFAULT;
    ret_o->wait_us = WAIT_S_DEFAULT * 1000000u;
    ret_o->acl = ret_o->checks_modes = true;
    strcpy(ret_o->snapdir, ".snapshots");
    struct words w = {.n = 0};
    enum rgkv_err err = RGKV_OK;
    for (int i = 1; i < argc && !err; i++)
        err = parse_word(argc, argv, &i, ret_o, &w, why);
    if (err || ret_o->help || ret_o->version)
        return err;
    err = use_positions(ret_o, &w, why);
    return err ? err : use_kind(ret_o, why);
}

static void print_name(struct buf *out, const char *label, const char *name)
{
    buf_printf(out, "%s ", label);
    quote_name(out, bytes_str(name));
    buf_put_u8(out, '\n');
}

void options_print(const struct options *o, struct buf *out)
{
    char prefix[sizeof o->prefix + 1];
    snprintf(prefix, sizeof prefix, "/%s", o->prefix);
    print_name(out, "mountpoint", o->mountpoint);
    print_name(out, "source", o->fsname);
    print_name(out, "prefix", prefix);
    if (o->volume[0])
        print_name(out, "volume", o->volume);
    if (o->stale)
        buf_printf(out, "stale 1\n");
    if (o->timeout_us)
        buf_printf(out, "timeout %llu\n", (unsigned long long)(o->timeout_us / 1000000u));
    else
        buf_printf(out, "timeout hard\n");
    if (o->volume[0])
        buf_printf(out, "cache volume\n");
    else if ((o->cache_none && !o->stale) || o->cache_kernel)
        buf_printf(out, "cache %s\n", o->cache_none ? "none" : "kernel");
    else
        buf_printf(out, "cache %g\n", o->cache_s);
    buf_printf(out, "cache_size %llu\n", (unsigned long long)o->cache_bytes);
    buf_printf(out, "commit %s\nro %d\nallow_other %d\n", commit_names[o->commit], o->read_only, o->allow_other);
    buf_printf(out, "locks %s\n", o->volume[0] ? "volume" : o->locks_local ? "local" : "cluster");
    buf_printf(out, "poll %s\n", o->poll_off ? "off" : "auto");
    buf_printf(out, "inotify %s\n", o->volume[0] ? "volume" : o->inotify_off ? "off" : "on");
    buf_printf(out, "ctrl %s\n", control_names[o->control]);
    buf_printf(out, "acl %d\n", o->acl);
    buf_printf(out, "reexport %d\n", o->reexport);
    print_name(out, "snapdir", *o->snapdir ? o->snapdir : "none");
    for (unsigned i = 0; i < o->n_controllers; i++)
        buf_printf(out, "controller %s\n", o->controllers[i]);
}
