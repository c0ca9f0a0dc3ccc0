#include "rgkvd/lost_addresses.h"

#include <stdio.h>

#include "store/smallfile.h"

#define FILE_NAME "lost-addresses" /* A small file. Each address ends with a zero byte. */
#define FIRST_HOLD_S 5u

static void remove_at(struct lost_addresses *l, unsigned at)
{
    memmove(l->addrs + at, l->addrs + at + 1, (--l->n - at) * sizeof(l->addrs[0]));
}

void lost_addresses_add(struct lost_addresses *l, const char *addr)
{
    if (l->n == LOST_ADDRESSES_MAX)
        remove_at(l, 0);
    (void)snprintf(l->addrs[l->n++], ADDR_BYTES_MAX, "%s", addr);
}

void lost_addresses_forget(struct lost_addresses *l, const char *addr)
{
    for (unsigned i = l->n; i-- > 0;)
        if (strcmp(l->addrs[i], addr) == 0)
            remove_at(l, i);
}

unsigned lost_addresses_count(const struct lost_addresses *l, const char *addr)
{
    unsigned count = 0;
    for (unsigned i = 0; i < l->n; i++)
        count += strcmp(l->addrs[i], addr) == 0;
    return count;
}

unsigned lost_addresses_hold_s(const struct lost_addresses *l, const char *addr)
{
    unsigned losses = lost_addresses_count(l, addr);
    return losses ? FIRST_HOLD_S << (losses - 1) : 0;
}

void lost_addresses_load(struct vfs *v, const char *dir, struct lost_addresses *ret_l)
{
    char path[VFS_PATH_BYTES];
    struct buf content = {0};
    *ret_l = (struct lost_addresses){0};
    vfs_path(path, dir, FILE_NAME);
    if (small_file_read(v, path, &content, NULL))
        buf_clear(&content);
    size_t len = content.len;
    const char *text = buf_string(&content);
    for (size_t at = 0; at < len; at += strlen(text + at) + 1)
        lost_addresses_add(ret_l, text + at);
    buf_release(&content);
}

enum rgkv_err lost_addresses_save(struct vfs *v, const char *dir, const struct lost_addresses *l, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    struct buf content = {0};
    vfs_path(path, dir, FILE_NAME);
    for (unsigned i = 0; i < l->n; i++)
        buf_put(&content, bytes_of(l->addrs[i], strlen(l->addrs[i]) + 1));
    enum rgkv_err err = small_file_write(v, path, buf_bytes(&content), why);
    buf_release(&content);
    return err;
}
