#include "auth/key_file.h"

#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define CREDENTIAL "rgkvfs.key" /* its name for systemd's LoadCredential= */

/* ---- the path ---- */

static const char *environment(const char *name)
{
    const char *value = getenv(name);
    return value && value[0] == '/' ? value : NULL;
}

static void print_path(char path[static KEY_PATH_BYTES], const char *dir, const char *name)
{
    int len = snprintf(path, KEY_PATH_BYTES, "%s/%s", dir, name);
    if (len < 0 || (unsigned)len >= KEY_PATH_BYTES)
        path[0] = 0; /* no file has such a name */
}

bool key_file_from_variable(char ret_path[static KEY_PATH_BYTES])
{
    const char *named = getenv("RGKVFS_KEY");
    char dir[KEY_PATH_BYTES];
    if (!named || !named[0])
        return false;
    if (named[0] != '/' && getcwd(dir, sizeof(dir)))
        print_path(ret_path, dir, named);
    else
        snprintf(ret_path, KEY_PATH_BYTES, "%s", named);
    return true;
}

void key_file_default(char ret_path[static KEY_PATH_BYTES])
{
    const char *credentials = environment("CREDENTIALS_DIRECTORY");
    const char *config = environment("XDG_CONFIG_HOME"), *home = environment("HOME");
    if (key_file_from_variable(ret_path))
        return;
    print_path(ret_path, credentials ? credentials : "", CREDENTIAL);
    if (credentials && access(ret_path, F_OK) == 0)
        return;
    bool service = !home || !home[1]; /* systemd's own users live in / */
    if (geteuid() == 0 || (service && !config))
        snprintf(ret_path, KEY_PATH_BYTES, "/etc/rgkvfs/key");
    else if (config)
        print_path(ret_path, config, "rgkvfs/key");
    else
        print_path(ret_path, home, ".config/rgkvfs/key");
}

/* ---- reading ---- */

/* Returns the bits that the file's mode must not have. Container engines pass secrets as read-only mounts with the mode
 * 444 or 644, which nobody inside can change. A credential may be readable there, but the cluster secret may not.
 * systemd grants the service access by an ACL, which shows in the group bits of the mode. */
static mode_t forbidden_mode(const char *path, int fd, bool is_credential)
{
    const char *credentials = environment("CREDENTIALS_DIRECTORY");
    struct statvfs fs;
    if (is_credential && !fstatvfs(fd, &fs) && fs.f_flag & ST_RDONLY)
        return 0022;
    return credentials && text_starts(path, credentials) ? 0007 : 0077;
}

static enum rgkv_err check_owner(const char *path, int fd, struct stat *ret_st, struct buf *why)
{
    if (fstat(fd, ret_st) != 0 || !S_ISREG(ret_st->st_mode))
        return FAILURE(why, RGKV_NOT_PERMITTED, "%s is not a file", path);
    if (geteuid() != 0 && ret_st->st_uid != geteuid() && ret_st->st_uid != 0)
        return FAILURE(why, RGKV_NOT_PERMITTED, "%s belongs to another user (%u), who could change it: chown it", path,
                       (unsigned)ret_st->st_uid);
    return RGKV_OK;
}

static enum rgkv_err read_text(const char *path, int fd, struct key_text *ret_t, struct buf *why)
{
    uint8_t text[KEY_TEXT_BYTES_MAX + 1];
    struct buf detail = {0};
    ssize_t n = read(fd, text, sizeof(text));
    bool whole = n >= 0 && n <= (ssize_t)KEY_TEXT_BYTES_MAX; /* a truncated line could mean something else */
    enum rgkv_err err = n < 0   ? RGKV_IO
                        : whole ? key_text_parse(bytes_of(text, (size_t)n), ret_t, &detail)
                                : RGKV_INVALID;
    if (n < 0)
        buf_printf(why, "%s cannot be read: %s", path, strerror(errno));
    else if (!whole)
        buf_printf(why, "%s has more than %u bytes: is it a key file?", path, KEY_TEXT_BYTES_MAX);
    else if (err)
        buf_printf(why, "%s: %.*s", path, (int)detail.len, (const char *)detail.data);
    buf_release(&detail);
    explicit_bzero(text, sizeof(text));
    return err;
}

enum rgkv_err key_file_read(const char *path, struct key_text *ret_t, struct buf *why)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        buf_printf(why, "%s cannot be read: %s", path, strerror(errno));
        return errno == ENOENT || errno == ENOTDIR || errno == EACCES ? RGKV_NOT_FOUND : RGKV_IO;
    }
    struct stat st;
    struct key_text t = {0};
    enum rgkv_err err = check_owner(path, fd, &st, why);
    if (!err)
        err = read_text(path, fd, &t, why);
    if (!err && st.st_mode & forbidden_mode(path, fd, !t.has_cluster && !t.has_before && !t.has_node))
        err = FAILURE(why, RGKV_NOT_PERMITTED, "%s is open to other users: chmod 600 %s", path, path);
    if (!err)
        *ret_t = t;
    key_text_forget(&t);
    close(fd);
    return err;
}

/* ---- writing ---- */

static bool make_parents(const char *path)
{
    char dir[KEY_PATH_BYTES];
    snprintf(dir, sizeof(dir), "%s", path);
    for (char *at = strchr(dir + 1, '/'); at; at = strchr(at + 1, '/')) {
        *at = 0;
        if (mkdir(dir, 0700) != 0 && errno != EEXIST)
            return false;
        *at = '/';
    }
    return true;
}

static bool write_whole(int fd, const struct key_text *t)
{
    struct buf text = {0};
    key_text_print(t, &text);
    bool whole = write(fd, text.data, text.len) == (ssize_t)text.len && fsync(fd) == 0;
    explicit_bzero(text.data, text.len);
    buf_release(&text);
    return whole;
}

static void sync_parent(const char *path)
{
    char dir[KEY_PATH_BYTES];
    snprintf(dir, sizeof(dir), "%s", path);
    int fd = open(dirname(dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0) {
        (void)fsync(fd);
        close(fd);
    }
}

/* A file that root writes gets the owner of its directory, because a service's start step writes for the service's
 * user. */
static bool chown_like_dir(const char *path, int fd)
{
    char dir[KEY_PATH_BYTES];
    struct stat st;
    snprintf(dir, sizeof(dir), "%s", path);
    return geteuid() != 0 || (stat(dirname(dir), &st) == 0 && fchown(fd, st.st_uid, st.st_gid) == 0);
}

/* Writes a temporary file named after this process, and calls `publish` (link or rename). Returns 0 or an errno. */
static int put(const char *path, const struct key_text *t, int (*publish)(const char *from, const char *to))
{
    char temporary[KEY_PATH_BYTES + 16];
    snprintf(temporary, sizeof(temporary), "%s.%ld", path, (long)getpid());
    unlink(temporary);
    int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    int error = write_whole(fd, t) && chown_like_dir(path, fd) ? 0 : errno ? errno : EIO;
    close(fd);
    if (!error && publish(temporary, path) != 0)
        error = errno;
    unlink(temporary);
    if (!error)
        sync_parent(path);
    return error;
}

static enum rgkv_err explain(const char *path, int error, struct buf *why)
{
    if (error)
        buf_printf(why, "%s cannot be written: %s", path, strerror(error));
    return error == 0 ? RGKV_OK : error == EEXIST ? RGKV_EXISTS : RGKV_IO;
}

enum rgkv_err key_file_make(const char *path, const struct key_text *t, struct buf *why)
{
    return explain(path, make_parents(path) ? put(path, t, link) : errno, why);
}

enum rgkv_err key_file_replace(const char *path, const struct key_text *t, struct buf *why)
{
    return explain(path, put(path, t, rename), why);
}
