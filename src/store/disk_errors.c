/* The list of suspects belongs to the process, because RocksDB's errors arrive as bare texts from any thread. */
#include "store/disk_errors.h"

#include <pthread.h>
#include <stdio.h>

#define SUSPECTS_MAX 64u /* A new suspect displaces the oldest one, which returns with its next error. */
#define READ_BYTES (1u << 20)
#define TEST_FILE "disk-test"
#define TEST_BYTES 4096u

/* ---- suspects ---- */

struct suspect {
    char text[VFS_PATH_BYTES]; /* Ends with the path. Empty: the slot is free. */
    uint64_t offset;           /* Rechecks have read the file up to here. */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned next_slot;
static struct suspect suspects[SUSPECTS_MAX];

static void suspect_add(const char *text, size_t len)
{
    struct suspect added = {0};
    bool is_known = false;
    snprintf(added.text, sizeof(added.text), "%.*s", (int)len, text);
    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < SUSPECTS_MAX; i++)
        is_known |= !strcmp(suspects[i].text, added.text);
    if (!is_known)
        suspects[next_slot++ % SUSPECTS_MAX] = added;
    pthread_mutex_unlock(&lock);
}

static void suspect_get(unsigned slot, struct suspect *ret_s)
{
    pthread_mutex_lock(&lock);
    *ret_s = suspects[slot];
    pthread_mutex_unlock(&lock);
}

/* Does nothing if another suspect has taken the slot meanwhile. */
static void suspect_update(unsigned slot, const struct suspect *s, bool stays)
{
    pthread_mutex_lock(&lock);
    if (!strcmp(suspects[slot].text, s->text))
        suspects[slot] = stays ? *s : (struct suspect){0};
    pthread_mutex_unlock(&lock);
}

/* ---- errors ---- */

/* The errors with IO can come from one bad block. Other errors, such as EROFS and EACCES, make no suspect. */
static const struct meaning {
    int number;
    enum rgkv_err err;
} meanings[] = {
    /* clang-format off */
    {ENOSPC, RGKV_NO_SPACE}, {EDQUOT, RGKV_NO_SPACE},
    {EAGAIN, RGKV_NO_SPACE}, /* A full btrfs tries to write in place, and returns the error of that attempt. */
    {EMFILE, RGKV_NO_MEMORY}, {ENFILE, RGKV_NO_MEMORY}, {ENOMEM, RGKV_NO_MEMORY},
    {EIO, RGKV_IO},
    {ENODATA, RGKV_IO},   /* Under O_DIRECT: a medium error. */
    {EILSEQ, RGKV_IO},    /* Under O_DIRECT: the device's integrity check has failed. */
    {EREMOTEIO, RGKV_IO}, /* Under O_DIRECT: a critical error of the target. */
    {EBADMSG, RGKV_IO},   /* ext4, XFS: metadata with a wrong checksum. */
    {EUCLEAN, RGKV_IO},   /* ext4, XFS: corrupt metadata. */
    {ENOENT, RGKV_NOT_FOUND}, {EEXIST, RGKV_EXISTS},
    /* clang-format on */
};

enum rgkv_err disk_error_of(int number, const char *path)
{
    for (const struct meaning *m = meanings; m < meanings + ARRAY_LEN(meanings); m++) {
        if (m->number != number)
            continue;
        if (m->err == RGKV_IO)
            suspect_add(path, strlen(path));
        return m->err;
    }
    return RGKV_IO;
}

enum rgkv_err disk_error_in(const char *message)
{
    for (const struct meaning *m = meanings; m < meanings + ARRAY_LEN(meanings); m++) {
        char words[96];
        snprintf(words, sizeof(words), ": %s", strerror(m->number));
        const char *found = strstr(message, words);
        if (!found)
            continue;
        if (m->err == RGKV_IO)
            suspect_add(message, (size_t)(found - message));
        return m->err;
    }
    return RGKV_OK;
}

/* ---- rechecks ---- */

/* Reads from *offset to the end of the file. After an error *offset is the start of the read that failed. */
static enum rgkv_err read_file(struct vfs *v, const char *path, uint64_t *offset)
{
    struct vfs_file *f;
    struct buf data = {0};
    enum rgkv_err err = v->ops->open_to_read(v, path, &f);
    if (err)
        return err;
    while (!err && *offset < v->ops->size(f)) {
        size_t len = MIN(v->ops->size(f) - *offset, READ_BYTES);
        buf_clear(&data);
        err = v->ops->read_uncached(f, *offset, len, &data);
        *offset += err ? 0 : len;
    }
    v->ops->close(f);
    buf_release(&data);
    return err;
}

static enum rgkv_err write_test_file(struct vfs *v, const char *path)
{
    uint8_t block[TEST_BYTES];
    struct vfs_file *f;
    enum rgkv_err err = vfs_create_over(v, path, &f);
    if (err)
        return err;
    memset(block, 'x', sizeof(block));
    err = v->ops->append(f, bytes_of(block, sizeof(block)));
    if (!err)
        err = v->ops->sync(f);
    v->ops->close(f);
    return err;
}

/* Without `other_path` a full disk passes. */
static enum rgkv_err test_disk(struct vfs *v, const char *dir, const char *name, const char *other_path,
                               struct buf *why)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, name);
    enum rgkv_err err = write_test_file(v, path);
    if (err == RGKV_NO_SPACE && !other_path)
        err = RGKV_OK;
    else if (!err || err == RGKV_NO_SPACE)
        err = read_file(v, err ? other_path : path, &(uint64_t){0});
    vfs_explain(v, err, why);
    (void)v->ops->unlink(v, path); /* The next test replaces a file that stays. */
    return !err || err == RGKV_NO_MEMORY ? err : RGKV_IO;
}

bool disk_errors_test_passes(struct vfs *v, const char *dir, const char *name)
{
    return test_disk(v, dir, name, NULL, NULL) == RGKV_OK;
}

static bool ends_with(const char *path, const char *suffix)
{
    return suffix && strlen(path) >= strlen(suffix) && !strcmp(path + strlen(path) - strlen(suffix), suffix);
}

/* The suspect may be a directory. */
static enum rgkv_err read_suspect(struct vfs *v, const char *path, uint64_t *offset, struct buf *why)
{
    struct buf names = {0};
    enum rgkv_err err = v->ops->list(v, path, &names) ? read_file(v, path, offset) : RGKV_OK;
    buf_release(&names);
    if (!err || err == RGKV_NOT_FOUND)
        return RGKV_OK;
    return vfs_explain(v, err == RGKV_NO_MEMORY ? err : RGKV_DAMAGED, why);
}

enum rgkv_err disk_errors_recheck(struct vfs *v, const char *dir, const char *other_path, const char *mended_suffix,
                                  struct buf *why)
{
    char prefix[VFS_PATH_BYTES];
    enum rgkv_err err = RGKV_OK;
    vfs_path(prefix, dir, "");
    for (unsigned slot = 0; !err && slot < SUSPECTS_MAX; slot++) {
        struct suspect s;
        suspect_get(slot, &s);
        const char *path = strstr(s.text, prefix);
        if (!path)
            continue;
        if (ends_with(path, mended_suffix))
            s.offset = UINT64_MAX;
        err = test_disk(v, dir, TEST_FILE, other_path, why);
        if (!err)
            err = read_suspect(v, path, &s.offset, why);
        suspect_update(slot, &s, err != RGKV_OK);
    }
    return err;
}
