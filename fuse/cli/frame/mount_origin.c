#include "fuse/cli/frame/mount_origin.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/addr_list.h"
#include "base/quote.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/reply.h"
#include "net/remembered.h"

static void take_line(struct bytes line, struct mount_origin *o)
{
    struct buf value = {0};
    struct bytes label = bytes_take_word(&line, " ");
    const char *text = quote_take_name(&line, &value) ? buf_string(&value) : "";
    if (bytes_eq(label, bytes_str("controller")) && o->target.n < MEMBERS_MAX)
        (void)snprintf(o->target.addrs[o->target.n++], ADDR_BYTES_MAX, "%s", text);
    else if (bytes_eq(label, bytes_str("key")))
        (void)snprintf(o->key, sizeof o->key, "%s", text);
    else if (bytes_eq(label, bytes_str("cluster")))
        o->cluster = strtoull(text, NULL, 16);
    else if (bytes_eq(label, bytes_str("prefix")))
        o->has_prefix = strcmp(text, "/") != 0;
    else if (bytes_eq(label, bytes_str("embedded")))
        o->has_embedded_node = !strcmp(text, "1");
    else if (bytes_eq(label, bytes_str("ro")))
        o->is_read_only |= !strcmp(text, "1");
    else if (bytes_eq(label, bytes_str("ctrl")))
        o->is_read_only |= !strcmp(text, "ro");
    buf_release(&value);
}

static enum rgkv_err read_origin(const char *mount, struct mount_origin *o, struct buf *why)
{
    struct buf text = {0};
    int number = reply_read(mount, "mount/options", &text);
    for (struct bytes rest = buf_bytes(&text), line; (line = bytes_take_word(&rest, "\n")).len;)
        take_line(line, o);
    buf_release(&text);
    if (!number && o->target.n)
        return RGKV_OK;
    number = command_mount_check(mount, why);
    if (!number) {
        quote_name(why, bytes_str(mount));
        buf_printf(why, " does not name its cluster");
    }
    return number == EHOSTDOWN ? RGKV_UNREACHABLE : RGKV_INVALID;
}

/* The mount's key may be another user's, or a service's credential. The caller's own key is tried then. */
static void choose_key(const struct mount_origin *o, char ret_key[static KEY_PATH_BYTES])
{
    struct target t;
    struct key_text text;
    struct buf unused = {0};
    bool usable = o->key[0] && !key_file_read(o->key, &text, &unused);
    key_text_forget(&text);
    buf_release(&unused);
    memcpy(ret_key, o->key, KEY_PATH_BYTES);
    if (usable)
        return;
    target_find(&t);
    if (t.key[0] && !getenv("RGKVFS_KEY") && addr_listed(t.addrs, t.n, o->target.addrs[0]))
        memcpy(ret_key, t.key, KEY_PATH_BYTES);
    else
        ret_key[0] = '\0';
}

/* Adds the controllers that the mount has remembered beside its key file. */
static void add_remembered(struct mount_origin *o)
{
    struct net_client_options client = {.n_controllers = o->target.n};
    struct addr_list all = {0};
    char remembered[MEMBERS_MAX][ADDR_BYTES_MAX];
    memcpy(client.controllers, o->target.addrs, sizeof(client.controllers));
    addr_list_add_all(&all, o->target.addrs, o->target.n);
    addr_list_add_all(&all, remembered, remembered_load(o->key, &client, remembered));
    o->target.n = addr_list_copy(&all, o->target.addrs);
}

enum rgkv_err mount_origin_read(const char *mount, struct mount_origin *ret_o, struct buf *why)
{
    *ret_o = (struct mount_origin){0};
    enum rgkv_err err = read_origin(mount, ret_o, why);
    if (err)
        return err;
    choose_key(ret_o, ret_o->target.key);
    if (ret_o->key[0])
        add_remembered(ret_o);
    return RGKV_OK;
}
