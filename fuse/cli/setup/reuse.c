#include "fuse/cli/setup/reuse.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/cli/frame/reply.h"
#include "fuse/cli/setup/address.h"
#include "fuse/cli/setup/fresh.h"
#include "fuse/cli/setup/standing.h"
#include "fuse/host/cluster.h"

#define TOKEN_WAIT_US 30000000u
#define REMEMBERED_WAIT_US 8000000u /* It covers the probe of a node that has moved (P60), and an election. */

/* ---- the secret ---- */

/* True if `key` has the secret of `old`, or the secret that a renewal has put in its place. */
static bool continues(const struct key_text *key, const struct key_text *old)
{
    uint8_t old_pin[ED25519_BYTES], pin[ED25519_BYTES], previous[ED25519_BYTES];
    memcpy(old_pin, old->pin, sizeof old_pin);
    if (old->has_cluster)
        key_public(&old->cluster, old_pin);
    key_public(&key->cluster, pin);
    memcpy(previous, key->has_replaces ? key->replaces : pin, sizeof previous);
    if (key->has_before)
        key_public(&key->before, previous);
    return key->has_cluster && (!memcmp(pin, old_pin, sizeof pin) || !memcmp(previous, old_pin, sizeof pin));
}

struct node_keys {
    char path[PATH_MAX + sizeof "/key"];
    struct key_text stored; /* The content of that file. */
    struct key_text newest; /* The content for the machine's key file. */
};

static enum rgkv_err read_keys(const struct host *h, const struct key_secret *secret, struct node_keys *k,
                               struct buf *why)
{
    snprintf(k->path, sizeof k->path, "%s/key", host_node_dir(h));
    if (key_file_read(k->path, &k->stored, why) || !k->stored.has_cluster || !k->stored.has_node)
        return FAILURE(why, RGKV_DAMAGED, "%sthe node lacks its keys in %s: see rgkv-recovery(7)", why->len ? "; " : "",
                       k->path);
    const struct key_text *own = continues(&h->key, &k->stored) ? &h->key : &k->stored;
    k->newest = (struct key_text){.has_cluster = true, .cluster = secret ? *secret : own->cluster};
    if (continues(own, &k->newest))
        k->newest = *own;
    k->newest.has_node = false;
    k->newest.n_at = addr_list_copy(&h->node.controllers, k->newest.at);
    return RGKV_OK;
}

static enum rgkv_err store_key_file(const struct host *h, const struct node_keys *k, struct buf *why)
{
    if (continues(&h->key, &k->newest))
        return RGKV_OK;
    if (h->has_key && h->controllers[0] && !continues(&k->stored, &h->key) && !continues(&k->newest, &h->key))
        return FAILURE(why, RGKV_CONFLICT,
                       "this machine mounts another cluster than that of %s: end that mount, and remove "
                       "RGKVFS_CONTROLLERS from " SETUP_MOUNT_FILE,
                       host_node_dir(h));
    enum rgkv_err err = fresh_retire_key(h, why);
    return err ? err : key_file_make(SETUP_KEY_FILE, &k->newest, why);
}

/* The node follows the key file by itself only if that file names the node's secret as the previous one. */
enum rgkv_err reuse_store_key(struct host *h, const struct key_secret *secret, struct buf *why)
{
    struct node_keys k = {0};
    enum rgkv_err err = read_keys(h, secret, &k, why);
    if (!err)
        err = store_key_file(h, &k, why);
    if (!err && !continues(&k.newest, &k.stored)) {
        puts("The cluster secret was renewed meanwhile, so the node gets the new one.");
        k.newest.has_node = true;
        k.newest.node = k.stored.node;
        err = key_file_replace(k.path, &k.newest, why);
    }
    explicit_bzero(&k, sizeof k);
    return err ? err : host_read(h, why);
}

/* ---- the checks ---- */

static enum rgkv_err refuse(const struct host *h, const char *cause, const char *addr, struct buf *why)
{
    return FAILURE(why, RGKV_EXISTS,
                   "%s has the data of a node that %s%s. rgkvfs connect --fresh sets the data aside, deletes nothing, "
                   "and adds this machine as a new member",
                   host_node_dir(h), cause, addr);
}

static bool listens(const char *addr)
{
    struct buf unused = {0};
    int fd;
    bool connected = !address_connect(addr, &fd, &unused);
    if (connected)
        close(fd);
    buf_release(&unused);
    return connected;
}

/* The last report of a node outlives the node for some seconds, so a node counts as running only if its port is open,
 * too. */
static enum rgkv_err judge(const struct host *h, const struct ctrl_view *v, struct bytes machines, struct buf *why)
{
    static const char *const causes[] = {
        [STANDING_FOREIGN] = "belongs to another cluster",
        [STANDING_UNLISTED] = "was removed from the cluster",
        [STANDING_REPLACED] = "was replaced in all its groups",
    };
    char id[sizeof "0123456789abcdef"];
    snprintf(id, sizeof id, "%016llx", (unsigned long long)h->node.id);
    struct bytes line = reply_line(machines, "node", id);
    struct field addr = reply_field(line, "machine");
    enum standing standing = standing_of(&h->node, v, reply_field(line, "role").text);
    if (standing != STANDING_LISTED)
        return refuse(h, causes[standing], "", why);
    if (!reply_has(line, "state", "silent") && !own_addr_is_local(addr.text) && listens(addr.text))
        return refuse(h, "runs on another machine, at ", addr.text, why);
    printf("The cluster still lists the node of %s, so this machine keeps its identity and reuses its data.\n",
           host_node_dir(h));
    if (reply_has(line, "role", "leaving"))
        puts("The node is being removed or replaced. If that goes on, the node hands its copies over, and drops them.");
    return RGKV_OK;
}

/* The client needs a key file. This one is in memory, so that a refusal leaves no secret on the disk. */
static int open_key_in_memory(const struct key_text *key)
{
    struct buf text = {0};
    key_text_print(key, &text);
    int fd = memfd_create("key", MFD_CLOEXEC);
    if (fd >= 0 && (fchmod(fd, 0600) || write(fd, text.data, text.len) != (ssize_t)text.len)) {
        close(fd);
        fd = -1;
    }
    explicit_bzero(text.data, text.len);
    buf_release(&text);
    return fd;
}

static enum rgkv_err ask(const struct host *h, const struct addr_list *controllers, const struct key_text *key,
                         uint64_t wait_us, struct buf *why)
{
    char key_file[sizeof "/proc/self/fd/2147483647"];
    struct cluster c;
    int fd = open_key_in_memory(key);
    if (fd < 0)
        return file_failure("a file in memory", "written", why);
    snprintf(key_file, sizeof key_file, "/proc/self/fd/%d", fd);
    enum rgkv_err err = cluster_open_within(&c, controllers, key_file, wait_us, why);
    if (err == RGKV_NOT_PERMITTED) {
        buf_clear(why);
        buf_printf(why, "a controller refuses the secret of this machine. If the secret was renewed, use rgkvfs "
                        "connect with a token. Else stop the node of another cluster at one of ");
        addr_list_print(controllers, why);
    }
    if (!err)
        err = cluster_ask(&c, &(struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_MACHINES}, why);
    if (!err)
        err = judge(h, &c.view, buf_bytes(&c.reply.data), why);
    cluster_close(&c);
    close(fd);
    return err;
}

enum rgkv_err reuse_check(const struct host *h, const struct addr_list *controllers, const struct key_secret *secret,
                          struct buf *why)
{
    struct key_text key = {.has_cluster = true, .cluster = *secret};
    struct node_keys k = {0};
    enum rgkv_err err = host_check_not_cloned(h, why);
    if (!err && read_keys(h, secret, &k, why)) {
        buf_clear(why);
        err = refuse(h, "cannot read its keys in ", k.path, why);
    }
    if (!err)
        err = ask(h, controllers, &key, TOKEN_WAIT_US, why);
    key_text_forget(&key);
    explicit_bzero(&k, sizeof k);
    return err;
}

static bool any_listens(const struct addr_list *list)
{
    for (unsigned i = 0; i < list->n; i++)
        if (listens(list->addrs[i]))
            return true;
    return false;
}

enum rgkv_err reuse_check_remembered(const struct host *h, struct buf *why)
{
    const struct addr_list *controllers = &h->node.controllers;
    struct node_keys k = {0};
    enum rgkv_err err = host_check_not_cloned(h, why);
    if (!err)
        err = read_keys(h, NULL, &k, why);
    if (!err)
        err = any_listens(controllers) ? ask(h, controllers, &k.newest, REMEMBERED_WAIT_US, why) : RGKV_UNREACHABLE;
    explicit_bzero(&k, sizeof k);
    if (err == RGKV_UNREACHABLE)
        printf("The cluster does not answer yet, so this machine reuses its data in %s unchecked.\n", host_node_dir(h));
    return cluster_forgive(err, err == RGKV_UNREACHABLE, why);
}

/* ---- the address ---- */

/* The manifest does not say whether the user chose the address. The address is pinned if `--listen auto` would choose a
 * different address. */
void reuse_choose_listen(const struct host_node *node, char ret_listen[ADDR_BYTES_MAX])
{
    char usual[ADDR_BYTES_MAX];
    struct addr_list peers = {0};
    const char *port = strrchr(node->addr, ':');
    for (unsigned i = 0; i < node->controllers.n; i++)
        if (strcmp(node->controllers.addrs[i], node->addr) != 0)
            addr_list_add(&peers, node->controllers.addrs[i]);
    if (own_addr_is_local(node->addr) && own_addr_toward(peers.addrs, peers.n, node->addr, usual) &&
        strcmp(usual, node->addr) != 0)
        memcpy(ret_listen, node->addr, ADDR_BYTES_MAX);
    else
        snprintf(ret_listen, ADDR_BYTES_MAX, "auto%s", port && strtoul(port + 1, NULL, 10) != PORT_DEFAULT ? port : "");
}
