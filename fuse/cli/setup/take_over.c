#include "fuse/cli/setup/take_over.h"

#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/host/local.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/mountpoint.h"
#include "fuse/host/files.h"
#include "fuse/host/output.h"
#include "fuse/host/private_store.h"

#define POLL_US 20000u
#define LOCK_POLLS_MAX 750u
#define READ_US 30000000u
#define WORK_DIR "/run/rgkvfs-init"
#define OLD_MOUNT WORK_DIR "/old"
#define NEW_MOUNT WORK_DIR "/new"
#define STORE_LINK WORK_DIR "/store" /* Unlike the store's own path, it needs no quoting in an option. */

bool take_over_find(const char *dir, char ret_store[static PATH_MAX])
{
    char usual[PRIVATE_STORE_PATH_BYTES];
    private_store_path("", usual);
    return realpath(dir ? dir : usual, ret_store) && private_store_exists(ret_store);
}

/* ---- the store and its owner ---- */

struct user {
    char uid[sizeof "4294967295"], gid[sizeof "4294967295"];
};
#define AS_USER(u, ...) PROGRAM_ARGV("setpriv", "--reuid", (u).uid, "--regid", (u).gid, "--clear-groups", __VA_ARGS__)

static struct user user_of(uid_t uid, gid_t gid)
{
    struct user u;
    snprintf(u.uid, sizeof u.uid, "%u", (unsigned)uid);
    snprintf(u.gid, sizeof u.gid, "%u", (unsigned)gid);
    return u;
}

struct private_node {
    char addr[ADDR_BYTES_MAX]; /* A store keeps the port of its node for ever. */
    struct local_path dir;
    struct stat manifest;
};

static bool find_node(const char *store, struct private_node *ret_node)
{
    ret_node->dir = local_path(store, "node");
    struct host_node node = host_read_node(ret_node->dir.text);
    memcpy(ret_node->addr, node.addr, sizeof node.addr);
    return node.addr[0] && !stat(local_path(ret_node->dir.text, "manifest").text, &ret_node->manifest);
}

/* Without allow_other, the kernel admits only the mount's owner, and not even root. */
static bool read_options(const char *mountpoint, uid_t *ret_owner, struct buf *out)
{
    struct mounted there;
    struct mount_entry e;
    if (!mountpoint_probe(mountpoint, &there) || !mount_table_find_device(there.device, &e))
        return false;
    const struct user owner = user_of(e.owner, e.group);
    const struct local_path path = local_path(mountpoint, ".ctrl/mount/options");
    *ret_owner = e.owner;
    return !output_exchange(AS_USER(owner, "cat", path.text), BYTES_EMPTY, READ_US, out, NULL);
}

/* The key file of a private store's mount is in that store. */
static bool find_by_key(struct bytes options, char ret_store[static PATH_MAX])
{
    struct buf key = {0};
    struct bytes line = reply_line(options, "key", NULL);
    (void)bytes_take_word(&line, " ");
    bool found = quote_take_name(&line, &key) && take_over_find(dirname(buf_string(&key)), ret_store);
    buf_release(&key);
    return found;
}

/* A user's mount is untrusted, so the store that it names must belong to that user. */
bool take_over_find_mounted(const char *dir, const char *mountpoint, char ret_store[static PATH_MAX])
{
    struct buf options = {0};
    struct private_node node;
    uid_t owner;
    bool found = read_options(mountpoint, &owner, &options) &&
                 (dir ? take_over_find(dir, ret_store)
                      : find_by_key(buf_bytes(&options), ret_store) || take_over_find(NULL, ret_store)) &&
                 find_node(ret_store, &node) && reply_has(buf_bytes(&options), "controller", node.addr) &&
                 (!owner || owner == node.manifest.st_uid);
    buf_release(&options);
    return found;
}

/* ---- the copy ---- */

enum { PROCESS_OLD_MOUNT, PROCESS_NEW_MOUNT, PROCESS_NODE, PROCESSES }; /* In the order in which they end. */

/* Takes the lock of the store's mounts. The last mount may still be ending. Returns a descriptor, or -1. */
static int lock_store(const char *store)
{
    int fd = open(store, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    for (unsigned i = 0; i < LOCK_POLLS_MAX; i++, usleep(POLL_US))
        if (!flock(fd, LOCK_EX | LOCK_NB))
            return fd;
    close(fd);
    return -1;
}

/* The node runs as the store's owner. As root it would leave files with which the owner cannot mount the store. */
static pid_t start_node(const char *store, const struct private_node *node)
{
    char rgkvd[PATH_MAX], die[sizeof "--die-with-parent=-2147483648"];
    const struct user owner = user_of(node->manifest.st_uid, node->manifest.st_gid);
    const struct local_path key = local_path(store, "key");
    program_find("rgkvd", rgkvd);
    snprintf(die, sizeof die, "--die-with-parent=%d", (int)getpid());
    return program_start(PROGRAM_QUIET, AS_USER(owner, rgkvd, "--listen", node->addr, "--data", node->dir.text, "--key",
                                                key.text, die));
}

static void clean_up(void)
{
    while (!umount2(OLD_MOUNT, MNT_DETACH) || !umount2(NEW_MOUNT, MNT_DETACH))
        ;
    rmdir(OLD_MOUNT);
    rmdir(NEW_MOUNT);
    unlink(STORE_LINK);
    rmdir(WORK_DIR);
}

/* The mount stays in the foreground, to end with an interrupted command. */
static bool start_mount(const char *controller, const char *options, const char *mountpoint, pid_t *ret_process)
{
    char rgkvfs[PATH_MAX];
    struct mounted there;
    program_find("rgkvfs", rgkvfs);
    *ret_process = program_start(PROGRAM_LOUD, PROGRAM_ARGV(rgkvfs, controller, mountpoint, "-o", options, "-f"));
    for (; !program_has_ended(*ret_process); usleep(POLL_US))
        if (mountpoint_probe(mountpoint, &there) && there.rgkvfs)
            return true;
    return false;
}

static enum rgkv_err copy(const char *store, const char *controller, pid_t ret_processes[static PROCESSES],
                          struct buf *why)
{
    struct private_node node;
    const char *from = OLD_MOUNT, *to = NEW_MOUNT;
    if (file_make_dirs(from, 0700, why) || file_make_dirs(to, 0700, why))
        return RGKV_IO;
    if (symlink(store, STORE_LINK))
        return file_failure(STORE_LINK, "made", why);
    if (!find_node(store, &node))
        return FAILURE(why, RGKV_DAMAGED, "the manifest of the store %s cannot be read", store);
    ret_processes[PROCESS_NODE] = start_node(store, &node);
    if (!start_mount(node.addr, "ro,key=" STORE_LINK "/key", from, &ret_processes[PROCESS_OLD_MOUNT]))
        return FAILURE(
            why, RGKV_IO,
            "the store %s cannot be opened. Its owner sees the cause, or the files, with: rgkvfs -o data=%s DIRECTORY",
            store, store);
    if (!start_mount(controller, "rw", to, &ret_processes[PROCESS_NEW_MOUNT]))
        return FAILURE(why, RGKV_IO, "the new cluster cannot be mounted");
    if (!PROGRAM_RUN(PROGRAM_LOUD, "cp", "-aT", "--remove-destination", from, to))
        return FAILURE(why, RGKV_IO, "some files were not copied: remove the cause above, and repeat the command");
    return RGKV_OK;
}

enum rgkv_err take_over_copy(const char *store, const struct services *s, const char *controller, struct buf *why)
{
    pid_t processes[PROCESSES] = {0};
    if (!private_store_exists(store))
        return FAILURE(why, RGKV_NOT_FOUND, "the store %s is gone before its files were copied: put it back", store);
    enum rgkv_err err = services_stop_mount(s, why);
    if (err)
        return err;
    int lock = lock_store(store);
    if (lock < 0)
        return FAILURE(
            why, RGKV_BUSY,
            "another mount uses the store %s: unmount that, and repeat the command, which then copies the files",
            store);
    printf("Copying the files of the private store %s.\n", store);
    clean_up(); /* After an interruption. */
    err = copy(store, controller, processes, why);
    for (size_t i = 0; i < ARRAY_LEN(processes); i++)
        if (processes[i] > 0 && !kill(processes[i], SIGTERM))
            (void)program_wait(processes[i]);
    clean_up();
    if (!err)
        err = private_store_mark_taken_over(store, why);
    close(lock);
    if (!err)
        printf("The files are copied. %s keeps them and their snapshots until you remove it.\n", store);
    return err;
}
