#include "rgkvd/stale.h"

#include <stdio.h>
#include <unistd.h>

#include "auth/key_file.h"
#include "rgkvd/process.h"
#include "server/server.h"
#include "server/stale_server.h"

static bool is_secret_of(const struct key_secret *k, const struct key_text *t)
{
    return !memcmp(k, &t->cluster, sizeof(*k)) || (t->has_before && !memcmp(k, &t->before, sizeof(*k)));
}

/* Checks that the key file has the node's cluster secret. During a renewal, either file may be the newer one. A
 * credential never suffices, because this node may have missed its revocation. */
static enum rgkv_err check_secret(const char *file, const char *node_file, struct buf *why)
{
    struct key_text given = {0}, node = {0};
    enum rgkv_err err = key_file_read(node_file, &node, why);
    err = err ? err : key_file_read(file, &given, why);
    if (!err && !given.has_cluster)
        err = FAILURE(why, RGKV_NOT_PERMITTED, "%s has a credential, but a stale copy needs the cluster secret", file);
    if (!err && !is_secret_of(&given.cluster, &node) && !is_secret_of(&node.cluster, &given))
        err = FAILURE(why, RGKV_NOT_PERMITTED, "%s does not have the cluster secret of this machine's node", file);
    key_text_forget(&given);
    key_text_forget(&node);
    return err;
}

/* Checks the cluster secret, unless the node has none. A node has no secret if it was created without a key, which
 * gives it an odd id (tls/key.h), and it has not received a key file since. */
static enum rgkv_err check_key(const struct options *o, const struct manifest *m, struct buf *why)
{
    char usual[KEY_PATH_BYTES], node_file[VFS_PATH_BYTES];
    key_file_default(usual);
    vfs_path(node_file, o->data, "key");
    const bool is_open = m->node % 2 && access(node_file, F_OK) && errno == ENOENT;
    return is_open ? RGKV_OK : check_secret(o->key ? o->key : usual, node_file, why);
}

static enum rgkv_err load_manifest(const char *dir, struct manifest *ret_m, struct buf *why)
{
    struct vfs *v = vfs_posix_new();
    enum rgkv_err err = server_manifest_load(v, dir, ret_m, why);
    vfs_posix_free(v);
    if (err != RGKV_NOT_FOUND)
        return err;
    buf_clear(why);
    return FAILURE(why, err, "%s is not the data directory of a node: only a node's machine has a stale copy", dir);
}

int stale_run(const struct options *o)
{
    static struct manifest manifest;
    const struct stale_server_options server = {uv_default_loop(), o->data, &manifest, o->memory_bytes / 4};
    struct buf lines = {0}, why = {0};
    char addr[ADDR_BYTES_MAX];
    process_prepare();
    enum rgkv_err err = geteuid() ? FAILURE(&why, RGKV_NOT_PERMITTED, "only root can read a stale copy") : RGKV_OK;
    err = err ? err : load_manifest(o->data, &manifest, &why);
    err = err ? err : check_key(o, &manifest, &why);
    err = err ? err : stale_server_start(&server, addr, &lines, &why);
    buf_printf(&lines, "%s%s", err ? "" : "ready on ", err ? buf_string(&why) : addr);
    puts(buf_string(&lines));
    buf_release(&lines);
    buf_release(&why);
    if (!err && freopen("/dev/null", "w", stdout))
        uv_run(server.loop, UV_RUN_DEFAULT);
    return 1;
}
