#include "fuse/cli/setup/host.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/cli/setup/defaults.h"
#include "loop/data_disk.h"
#include "net/own_addr.h"
#include "store/smallfile.h"
#include "wire/msg.h"

#define MOUNT_OPTIONS "allow_other,hard"
#define POLL_US 50000u
#define POLLS_MAX 1200u

/* ---- the data directory ---- */

const char *host_data_dir(void) { return data_disk_service_dir(); }

const char *host_node_dir(const struct host *h) { return h->new_dir[0] ? h->new_dir : host_data_dir(); }

enum rgkv_err host_read_manifest(const char *dir, struct manifest *ret_m, struct buf *why)
{
    char path[PATH_MAX + sizeof "/manifest"];
    struct buf content = {0};
    struct vfs *v = vfs_posix_new();
    snprintf(path, sizeof path, "%s/manifest", dir);
    enum rgkv_err err = small_file_read(v, path, &content, why);
    if (!err && (err = manifest_decode(buf_bytes(&content), ret_m)))
        buf_printf(why, "%s is damaged, or of a newer release", path);
    vfs_posix_free(v);
    buf_release(&content);
    return err;
}

struct host_node host_read_node(const char *dir)
{
    struct buf unused = {0};
    struct host_node node = {0};
    struct manifest *m = mem_zalloc(sizeof *m);
    if (!host_read_manifest(dir, m, &unused)) {
        node = (struct host_node){.id = m->node, .cluster = m->cluster, .is_alone = m->cluster && m->n_epochs == 1};
        memcpy(node.addr, m->addr, sizeof node.addr);
        addr_list_add_all(&node.controllers, m->controllers, m->n_controllers);
        for (unsigned i = 0; i < m->n_replicas; i++)
            node.members[node.n_members++] = m->replicas[i].member;
    }
    mem_free(m);
    buf_release(&unused);
    return node;
}

bool host_node_runs(void) { return data_disk_is_in_use(host_data_dir()); }

bool host_has_data(const struct host *h)
{
    const char *dir = host_node_dir(h);
    return file_exists(dir, "manifest") || file_exists(dir, "key") || file_exists(dir, "replicas");
}

enum rgkv_err host_check_not_cloned(const struct host *h, struct buf *why)
{
    if (!file_exists(host_node_dir(h), "cloned"))
        return RGKV_OK;
    return FAILURE(why, RGKV_EXISTS,
                   "this machine is a clone of another: rgkvfs connect --fresh gives it a new identity");
}

/* The manifest of a machine that has moved or was cloned has another address at first. */
enum rgkv_err host_await_node(struct host *h, struct buf *why)
{
    bool advertises = defaults_has_option(h->node_options, "--advertise");
    for (unsigned i = 0; i < POLLS_MAX; i++) {
        struct host_node node = host_read_node(host_node_dir(h));
        enum rgkv_err err = host_check_not_cloned(h, why);
        if (err)
            return err;
        if (node.cluster && node.controllers.n && (advertises || own_addr_is_local(node.addr)))
            return host_read(h, why);
        usleep(POLL_US);
    }
    return FAILURE(why, RGKV_UNREACHABLE, "the node does not reach its cluster: see its log (journalctl -u rgkvd)");
}

/* ---- reading ---- */

static bool is_set(struct bytes file, const char *name)
{
    char *value = defaults_get(file, name);
    bool set = value[0] != 0;
    mem_free(value);
    return set;
}

static bool names_own_files(const char *mount_options)
{
    struct bytes rest = bytes_str(mount_options);
    for (struct bytes word; (word = bytes_take_word(&rest, ", ")).len;)
        if (bytes_starts(word, bytes_str("key=")) || bytes_starts(word, bytes_str("data=")))
            return true;
    return false;
}

/* Such a machine has its keys or its data where these commands do not look. */
static enum rgkv_err check_usual_files(const struct host *h, struct bytes node_file, struct bytes mount_file,
                                       struct buf *why)
{
    bool node = is_set(node_file, "RGKVFS_KEY") || defaults_has_option(h->node_options, "--key") ||
                defaults_has_option(h->node_options, "--data") || strstr(h->node_options, "--insecure");
    if (!node && !is_set(mount_file, "RGKVFS_KEY") && !names_own_files(h->mount_options))
        return RGKV_OK;
    return FAILURE(why, RGKV_EXISTS,
                   "this machine is set up by hand: %s has its own settings for keys or data. See rgkv-setup(7)",
                   node ? SETUP_NODE_FILE : SETUP_MOUNT_FILE);
}

enum rgkv_err host_read(struct host *h, struct buf *why)
{
    struct buf node_file = {0}, mount_file = {0};
    enum rgkv_err err = file_read(SETUP_NODE_FILE, &node_file, why);
    if (!err)
        err = file_read(SETUP_MOUNT_FILE, &mount_file, why);
    host_release(h);
    h->has_key = !access(SETUP_KEY_FILE, F_OK);
    h->key = (struct key_text){0};
    h->node_options = defaults_get(buf_bytes(&node_file), "RGKVD_OPTIONS");
    h->controllers = defaults_get(buf_bytes(&mount_file), "RGKVFS_CONTROLLERS");
    h->mount_options = defaults_get(buf_bytes(&mount_file), "RGKVFS_OPTIONS");
    h->node = host_read_node(host_node_dir(h));
    if (!err)
        err = check_usual_files(h, buf_bytes(&node_file), buf_bytes(&mount_file), why);
    if (!err && h->has_key && key_file_read(SETUP_KEY_FILE, &h->key, why))
        err = RGKV_IO;
    buf_release(&node_file);
    buf_release(&mount_file);
    return err;
}

enum rgkv_err host_open(struct host *h, const char *command, struct buf *why)
{
    if (geteuid())
        return FAILURE(why, RGKV_DENIED, "%s needs root, because it writes to /etc and starts services: use sudo",
                       command);
    umask(022);
    unsetenv("RGKVFS_KEY"); /* The services will not have it either. */
    setvbuf(stdout, NULL, _IOLBF, 0);
    enum rgkv_err err = file_make_dirs(SETUP_DEFAULTS_DIR, 0755, why);
    if (!err)
        err = file_make_dirs(SETUP_KEY_DIR, 0700, why);
    if (err)
        return err;
    int lock = open(SETUP_KEY_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0)
        return file_failure(SETUP_KEY_DIR, "opened", why);
    if (flock(lock, LOCK_EX | LOCK_NB)) {
        puts("Waiting for another rgkvfs init or connect on this machine.");
        if (flock(lock, LOCK_EX))
            return file_failure(SETUP_KEY_DIR, "locked", why);
    }
    return host_read(h, why);
}

void host_release(struct host *h)
{
    key_text_forget(&h->key);
    mem_free(h->node_options);
    mem_free(h->controllers);
    mem_free(h->mount_options);
}

bool host_node_is_configured(const struct host *h)
{
    return defaults_has_option(h->node_options, "--controllers") || defaults_has_option(h->node_options, "--listen") ||
           defaults_has_option(h->node_options, "--advertise");
}

bool host_node_lacks_settings(const struct host *h)
{
    return h->node.cluster && (h->new_dir[0] || !host_node_is_configured(h));
}

bool host_node_is_spare(const struct host *h) { return defaults_has_flag(h->node_options, "--spare"); }

const char *host_evidence(const struct host *h)
{
    if (host_has_data(h))
        return host_node_dir(h);
    if (host_node_is_configured(h))
        return SETUP_NODE_FILE;
    if (h->controllers[0])
        return SETUP_MOUNT_FILE;
    return h->has_key ? SETUP_KEY_FILE : NULL;
}

/* ---- writing ---- */

static enum rgkv_err set_variable(const char *path, const char *name, struct bytes value, struct buf *why)
{
    struct buf before = {0}, after = {0};
    enum rgkv_err err = file_read(path, &before, why);
    defaults_set(buf_bytes(&before), name, value, &after);
    if (!err && !bytes_eq(buf_bytes(&before), buf_bytes(&after)))
        err = file_replace(path, buf_bytes(&after), why);
    buf_release(&before);
    buf_release(&after);
    return err;
}

static enum rgkv_err place_node(const struct host *h, const char *listen, const struct addr_list *controllers,
                                struct buf *why)
{
    struct buf options = {0};
    defaults_place_node(h->node_options, listen, controllers, &options);
    enum rgkv_err err = set_variable(SETUP_NODE_FILE, "RGKVD_OPTIONS", buf_bytes(&options), why);
    buf_release(&options);
    return err;
}

enum rgkv_err host_configure_node(const struct host *h, const char *address, const struct addr_list *controllers,
                                  struct buf *why)
{
    return place_node(h, address[0] ? address : "auto", controllers, why);
}

enum rgkv_err host_configure_spare(struct host *h, struct buf *why)
{
    struct buf options = {0};
    if (host_node_is_spare(h))
        return RGKV_OK;
    buf_printf(&options, "%s --spare", h->node_options);
    enum rgkv_err err = set_variable(SETUP_NODE_FILE, "RGKVD_OPTIONS", buf_bytes(&options), why);
    buf_release(&options);
    return err ? err : host_read(h, why);
}

enum rgkv_err host_unconfigure_node(const struct host *h, struct buf *why) { return place_node(h, NULL, NULL, why); }

/* The controllers come last, because they mark the file as complete. */
enum rgkv_err host_configure_mount(const struct host *h, const struct addr_list *controllers, struct buf *why)
{
    struct buf list = {0};
    enum rgkv_err err = RGKV_OK;
    if (h->controllers[0])
        return RGKV_OK;
    if (!h->mount_options[0])
        err = set_variable(SETUP_MOUNT_FILE, "RGKVFS_OPTIONS", bytes_str(MOUNT_OPTIONS), why);
    else if (strcmp(h->mount_options, MOUNT_OPTIONS) != 0)
        puts("The mount keeps the options in " SETUP_MOUNT_FILE ", in place of " MOUNT_OPTIONS ".");
    addr_list_print(controllers, &list);
    if (!err)
        err = set_variable(SETUP_MOUNT_FILE, "RGKVFS_CONTROLLERS", buf_bytes(&list), why);
    buf_release(&list);
    return err;
}

enum rgkv_err host_unconfigure_mount(struct buf *why)
{
    return set_variable(SETUP_MOUNT_FILE, "RGKVFS_CONTROLLERS", BYTES_EMPTY, why);
}
