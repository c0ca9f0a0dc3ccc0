#include "fuse/command.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/control/lock_text.h"
#include "fuse/guard/lock_command.h"
#include "fuse/json.h"
#include "fuse/lock_json.h"

const char command_usage[] =
    "\nCommands for a mounted cluster; without MOUNTPOINT for the only mount:\n\n"
    "  rgkvfs status | health | nodes | shards | moves | locks | settled | help  [--json] [MOUNTPOINT]\n"
    "  rgkvfs join | leave | move  WORD... [MOUNTPOINT]\n"
    "  rgkvfs umount [MOUNTPOINT]\n\n"
    "They read or write the files of MOUNTPOINT/.ctrl. Exit status: 0 success, 1 refused or degraded,\n"
    "2 the cluster does not answer, 3 wrong usage or no mount.\n\n"
    "  rgkvfs lock [-n] [-w SECONDS] FILE -- COMMAND...\n\n"
    "runs COMMAND on one machine at a time: see rgkvfs lock --help.\n";

static const struct verb {
    const char *name;
    bool writes, json;
} verbs[] = {
    {"status", false, true}, {"health", false, true},   {"nodes", false, true},   {"shards", false, true},
    {"moves", false, true},  {"settled", false, false}, {"help", false, false},   {"join", true, false},
    {"leave", true, false},  {"move", true, false},     {"umount", false, false}, {"locks", false, true},
    {"lock", false, false},
};

static const struct verb *verb_of(const char *word)
{
    for (size_t i = 0; i < ARRAY_LEN(verbs); i++)
        if (!strcmp(verbs[i].name, word))
            return &verbs[i];
    return NULL;
}

void command_meant(int argc, char *const *argv, struct buf *out)
{
    for (int i = 1; i < argc; i++)
        if (!strncmp(argv[i], "--", 2) && verb_of(argv[i] + 2)) {
            buf_printf(out, "; you can type: rgkvfs %s", argv[i] + 2);
            return;
        }
}

static bool is_mount_option(const char *word)
{
    return !strncmp(word, "-o", 2) || !strncmp(word, "-f", 2) || !strncmp(word, "-d", 2);
}

bool command_is(int argc, char *const *argv)
{
    struct stat st;
    const char *slash = strrchr(argv[0], '/');
    bool helper = !strncmp(slash ? slash + 1 : argv[0], "mount.", 6);
    if (helper || argc < 2 || !verb_of(argv[1]))
        return false;
    return (argc > 2 && !is_mount_option(argv[2])) || stat(argv[1], &st) || !S_ISDIR(st.st_mode);
}

/* ---- the mount ---- */

/* Decodes the octal escapes of /proc/self/mountinfo. */
static void unescape(char *path)
{
    char *to = path;
    for (const char *at = path; *at; at++)
        if (*at == '\\' && at[1] && at[2] && at[3]) {
            *to++ = (char)((at[1] - '0') << 6 | (at[2] - '0') << 3 | (at[3] - '0'));
            at += 3;
        } else {
            *to++ = *at;
        }
    *to = '\0';
}

static bool below(const char *path, const char *mountpoint)
{
    size_t len = strlen(mountpoint);
    return !strncmp(path, mountpoint, len) && (!path[len] || path[len] == '/');
}

/* Finds the mount of the working directory, or else the only mount. */
static bool find_mount(char ret_path[4096])
{
    char *line = NULL, here[4096] = "", path[4096];
    size_t room = 0;
    unsigned n = 0;
    bool inside = false;
    FILE *f = fopen("/proc/self/mountinfo", "re");
    if (!getcwd(here, sizeof here))
        here[0] = '\0';
    while (f && !inside && getline(&line, &room, f) > 0) {
        if (!strstr(line, " - fuse.rgkvfs ") || sscanf(line, "%*d %*d %*s %*s %4095s", path) != 1)
            continue;
        unescape(path);
        n++;
        inside = below(here, path);
        memcpy(ret_path, path, strlen(path) + 1);
    }
    if (f)
        fclose(f);
    free(line);
    if (n != 1 && !inside)
        fprintf(stderr, "rgkvfs: %s\n",
                n ? "there are several mounts: write the mount point behind the command"
                  : "there is no rgkvfs mount: make one with rgkvfs HOST:PORT,... MOUNTPOINT");
    return n == 1 || inside;
}

static bool is_mount(const char *path)
{
    char control[4200];
    snprintf(control, sizeof control, "%s/.ctrl/version", path);
    return strchr(path, '/') && !access(control, F_OK);
}

/* ---- reading and writing ---- */

static bool read_file(const char *mount, const char *name, struct buf *out)
{
    char path[4200];
    ssize_t n = -1;
    snprintf(path, sizeof path, "%s/.ctrl/%s", mount, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && (n = read(fd, buf_grow(out, 65536), 65536)) > 0)
        out->len -= 65536 - (size_t)n;
    if (fd < 0 || n < 0)
        fprintf(stderr, "rgkvfs: %s: %s%s\n", path, strerror(errno),
                errno == EHOSTDOWN ? ". This says why: rgkvfs health" : "");
    if (fd >= 0) {
        out->len -= 65536;
        close(fd);
    }
    return fd >= 0 && n == 0;
}

/* Prints the message of the newest line of `error`, without its time, operation, path and errno. */
static void print_last_error(const char *mount)
{
    struct buf log = {0};
    if (read_file(mount, "error", &log) && log.len > 1) {
        log.data[log.len - 1] = '\0';
        const char *last = strrchr((char *)log.data, '\n');
        last = last ? last + 1 : (char *)log.data;
        for (unsigned i = 0; i < 4 && strchr(last, ' '); i++)
            last = strchr(last, ' ') + 1;
        fprintf(stderr, "rgkvfs: %s\n", last);
    }
    buf_release(&log);
}

static int write_words(const char *mount, const char *name, char *const *words, int n)
{
    char path[4200];
    struct buf text = {0};
    for (int i = 0; i < n; i++)
        buf_printf(&text, "%s%s", i ? " " : "", words[i]);
    buf_printf(&text, "\n");
    snprintf(path, sizeof path, "%s/.ctrl/%s", mount, name);
    int fd = open(path, O_WRONLY | O_CLOEXEC), code = COMMAND_OK;
    if (fd < 0 || write(fd, text.data, text.len) != (ssize_t)text.len) {
        code = errno == EHOSTDOWN || errno == ETIMEDOUT ? COMMAND_DOWN : COMMAND_REFUSED;
        if (fd < 0)
            fprintf(stderr, "rgkvfs: %s: %s\n", path, strerror(errno));
        else
            print_last_error(mount);
    }
    if (fd >= 0)
        close(fd);
    buf_release(&text);
    return code;
}

static int code_of_health(const struct buf *text)
{
    struct bytes t = buf_bytes(text);
    return bytes_starts(t, bytes_str("ok\n"))         ? COMMAND_OK
           : bytes_starts(t, bytes_str("degraded\n")) ? COMMAND_REFUSED
                                                      : COMMAND_DOWN;
}

/* JSON has no place for the notes, so they go to the standard error. */
static int code_of_locks(struct bytes text, bool json)
{
    int code = COMMAND_OK;
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;) {
        if (bytes_starts(line, bytes_str(LOCK_TEXT_INCOMPLETE)))
            code = COMMAND_DOWN;
        if (json && line.data[0] == '#')
            fprintf(stderr, "rgkvfs:%.*s\n", (int)line.len - 1, (const char *)line.data + 1);
    }
    return code;
}

static int show(const char *mount, const struct verb *v, bool json)
{
    struct buf text = {0}, out = {0}, nodes = {0}, moves = {0};
    bool status = !strcmp(v->name, "status"), locks = !strcmp(v->name, "locks");
    int code = read_file(mount, json && status ? "health" : v->name, &text) ? COMMAND_OK : COMMAND_DOWN;
    if (locks && code && errno == EACCES)
        code = COMMAND_REFUSED;
    if (locks && !code)
        code = code_of_locks(buf_bytes(&text), json);
    if (!code && !strcmp(v->name, "health"))
        code = code_of_health(&text);
    if (!code && json && status && (!read_file(mount, "nodes", &nodes) || !read_file(mount, "moves", &moves)))
        code = COMMAND_DOWN;
    if (!json)
        buf_put(&out, buf_bytes(&text));
    else if (status)
        json_status(buf_bytes(&text), buf_bytes(&nodes), buf_bytes(&moves), &out);
    else if (!strcmp(v->name, "health"))
        json_health(buf_bytes(&text), &out);
    else if (locks)
        lock_json(buf_bytes(&text), &out);
    else
        json_rows(v->name, buf_bytes(&text), &out);
    fwrite(out.data, 1, out.len, stdout);
    buf_release(&text);
    buf_release(&out);
    buf_release(&nodes);
    buf_release(&moves);
    return code;
}

_Noreturn static void unmount(const char *mount)
{
    execlp("fusermount3", "fusermount3", "-u", "--", mount, (char *)NULL);
    fprintf(stderr, "rgkvfs: fusermount3: %s\n", strerror(errno));
    exit(COMMAND_WRONG);
}

int command_run(int argc, char *const *argv)
{
    const struct verb *v = verb_of(argv[1]);
    ASSERT(v);
    if (!strcmp(v->name, "lock"))
        return lock_command_run(argc - 1, argv + 1);
    char mount[4096];
    int first = 2, n = argc - 2;
    bool json = n && !strcmp(argv[first], "--json");
    first += json;
    n -= json;
    bool named = n && is_mount(argv[argc - 1]);
    n -= named;
    if ((json && !v->json) || (v->writes ? !n : n)) {
        fprintf(stderr,
                v->writes ? "rgkvfs %s: its arguments are missing; rgkvfs help has an example\n"
                          : "rgkvfs %s: %s is not an rgkvfs mount\n",
                v->name, n ? argv[first] : "--json");
        return COMMAND_WRONG;
    }
    if (named)
        snprintf(mount, sizeof mount, "%s", argv[argc - 1]);
    else if (!find_mount(mount))
        return COMMAND_WRONG;
    if (!strcmp(v->name, "umount"))
        unmount(mount);
    return v->writes ? write_words(mount, v->name, argv + first, n) : show(mount, v, json);
}
