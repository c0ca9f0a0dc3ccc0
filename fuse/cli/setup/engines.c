#include "fuse/cli/setup/engines.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/un.h>

#include "fuse/cli/setup/unit.h"
#include "fuse/host/files.h"
#include "fuse/host/program.h"

#define PLUGIN_UNIT "rgkvfs-plugin.service"
#define CSI_PATH_UNIT "rgkvfs-csi.path"
#define CSI_UNIT "rgkvfs-csi.service"
#define PODMAN_DIR "/etc/containers/containers.conf.d"
#define DOCKER_DIR UNITS_DIR "/docker.service.d"
#define DOCKER_HOST "--host=unix:///run/docker.sock"
#define KUBELET_DIR "/var/lib/kubelet"
#define KUBELET_REGISTRY "plugins_registry"
#define KUBELET_SOCKET KUBELET_REGISTRY "/rgkvfs.sock"
#define NO_DRIVER "this build has no CSI driver: rgkvfs-csi(8) says what it needs"

/* ---- the volume plug-in ---- */

static enum rgkv_err write_drop_in(const char *dir, const char *lines, struct buf *why)
{
    char path[PATH_MAX];
    struct buf text = {0};
    (void)snprintf(path, sizeof path, "%s/rgkvfs.conf", dir);
    buf_printf(&text, "# Written by rgkvfs plugin enable. See rgkv-plugin(7).\n%s", lines);
    enum rgkv_err err = file_make_dirs(dir, 0755, why);
    if (!err)
        err = file_replace(path, buf_bytes(&text), why);
    buf_release(&text);
    return err;
}

/* Podman does not search for plug-ins, and its default timeout is shorter than the lease of a dead owner. */
static enum rgkv_err configure_podman(struct buf *why)
{
    static const char lines[] = "[engine]\nvolume_plugin_timeout = 120\n\n"
                                "[engine.volume_plugins]\nrgkvfs = \"" SETUP_PLUGIN_SOCKET "\"\n";
    return write_drop_in(PODMAN_DIR, lines, why);
}

/* dockerd loads a plug-in at its first use, and Swarm gives a volume's task to no machine that has not loaded it. So
 * each start of dockerd lists the volumes, which loads it. */
static enum rgkv_err configure_docker(struct buf *why)
{
    static const char lines[] = "[Service]\nExecStartPost=-timeout 30 docker " DOCKER_HOST " volume ls --quiet\n";
    return write_drop_in(DOCKER_DIR, lines, why);
}

enum rgkv_err engines_start_plugin(struct buf *why)
{
    enum rgkv_err err = configure_podman(why);
    if (err || !program_has_systemd())
        return err ? err : RGKV_PENDING;
    err = unit_check_installed(PLUGIN_UNIT, "rgkvfs", why);
    if (!err)
        err = configure_docker(why); /* `systemctl enable` then reads the units anew. */
    if (!err)
        err = unit_start("start", PLUGIN_UNIT, false, why);
    if (!err && PROGRAM_RUN(PROGRAM_QUIET, "systemctl", "is-active", "docker.service"))
        (void)PROGRAM_RUN(PROGRAM_QUIET, "docker", DOCKER_HOST, "volume", "ls");
    return err;
}

void engines_offer_plugin(void)
{
    if (!file_exists(PODMAN_DIR, "rgkvfs.conf"))
        puts("For volumes in Docker, Podman, k3s or Nomad on this machine, run: rgkvfs plugin enable");
}

/* ---- the CSI driver ---- */

/* Allows only plain characters: the path is written into unit files, where most others have a meaning. */
enum rgkv_err engines_check_kubelet_dir(const char *dir, struct buf *why)
{
    const size_t bytes_max = sizeof((struct sockaddr_un){0}).sun_path - sizeof("/" KUBELET_SOCKET);
    bool is_plain = dir[0] == '/' && strlen(dir) <= bytes_max && !strstr(dir, "/..");
    for (const char *c = dir; *c; c++)
        is_plain &= isalnum((uint8_t)*c) || strchr("/._-", *c);
    if (is_plain)
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID,
                   "the kubelet's directory must be an absolute path of up to %zu letters, digits and / . _ -, such as "
                   "/var/lib/k0s/kubelet",
                   bytes_max);
}

static enum rgkv_err configure_csi(const char *kubelet_dir, struct buf *why)
{
    char lines[PATH_MAX];
    (void)snprintf(lines, sizeof lines, "[Path]\nPathExists=\nPathExists=%s/" KUBELET_REGISTRY "\n", kubelet_dir);
    enum rgkv_err err = write_drop_in(UNITS_DIR "/" CSI_PATH_UNIT ".d", lines, why);
    (void)snprintf(lines, sizeof lines, "[Service]\nEnvironment=KUBELET_DIRECTORY=%s\n", kubelet_dir);
    return err ? err : write_drop_in(UNITS_DIR "/" CSI_UNIT ".d", lines, why);
}

/* The service's own condition decides whether it runs. Its start is awaited, so that a failure is reported. */
static enum rgkv_err start_csi(const char *kubelet_dir, struct buf *why)
{
    const char *verb = kubelet_dir ? "restart" : "start";
    enum rgkv_err err = unit_check_installed(CSI_PATH_UNIT, "rgkvfs", why);
    if (!err && kubelet_dir)
        err = configure_csi(kubelet_dir, why);
    if (!err)
        err = unit_enable(CSI_PATH_UNIT, why);
    if (!err)
        err = unit_run(verb, CSI_UNIT, why);
    return err ? err : unit_run(verb, CSI_PATH_UNIT, why);
}

static bool has_driver(void)
{
    char program[PATH_MAX];
    program_find("rgkvfs-csi", program);
    return program[0] == '/';
}

enum rgkv_err engines_start_csi(const char *kubelet_dir, struct buf *why)
{
    bool is_wanted = kubelet_dir || file_exists(KUBELET_DIR, KUBELET_REGISTRY);
    if (!has_driver()) {
        if (is_wanted && !kubelet_dir)
            puts("Kubernetes cannot use volumes, because " NO_DRIVER ".");
        return kubelet_dir ? FAILURE(why, RGKV_NOT_FOUND, NO_DRIVER) : RGKV_OK;
    }
    if (!program_has_systemd()) {
        if (is_wanted)
            printf("    rgkvfs-csi --endpoint %s/" KUBELET_SOCKET " --sidecars /run/rgkvfs-csi/csi.sock &\n",
                   kubelet_dir ? kubelet_dir : KUBELET_DIR);
        return RGKV_OK;
    }
    enum rgkv_err err = start_csi(kubelet_dir, why);
    if (!err)
        printf("The CSI driver %s. For Kubernetes, run once: rgkvfs plugin manifest | kubectl apply -f -\n",
               PROGRAM_RUN(PROGRAM_QUIET, "systemctl", "is-active", CSI_UNIT) ? "runs" : "waits for a kubelet");
    return err;
}
