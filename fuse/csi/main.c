/* rgkvfs-csi: the driver for Kubernetes' Container Storage Interface, on the code of fuse/plugin.
 *
 *     message   one gRPC message, checked and decoded
 *     session   the calls of one HTTP/2 connection           worker     the process of a call
 *     server    the loop, and the table of services          call       what a handler sees
 *
 * The other files are handlers. */
#include <getopt.h>
#include <stdio.h>
#include <unistd.h>

#include "auth/key_file.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/csi/server.h"
#include "fuse/host/local.h"
#include "fuse/plugin/attach/settings.h"
#include "loop/clock.h"
#include "loop/standard_streams.h"

#define SEE_HELP "; see rgkvfs-csi --help"

static const char usage[] = "Usage: rgkvfs-csi --endpoint SOCKET [--sidecars SOCKET] [CONTROLLERS] [-o OPTIONS]\n"
                            "\n"
                            "Serves the volumes of rgkvfs to Kubernetes as a CSI driver. It needs root.\n"
                            "rgkvfs plugin enable starts it as a service.\n"
                            "\n"
                            "  --endpoint SOCKET  the socket for all calls; the kubelet registers it if it\n"
                            "                     lies in /var/lib/kubelet/plugins_registry\n"
                            "  --sidecars SOCKET  a second socket, with only the Identity and Controller calls\n"
                            "  CONTROLLERS        the cluster's addresses: HOST[:PORT],...\n"
                            "  -o OPTIONS         mount options for each volume\n"
                            "  -h, --help         print this text\n"
                            "  -V, --version      print the version\n"
                            "\n"
                            "Without CONTROLLERS and -o, the driver has the settings of this machine's plug-in.\n"
                            "The manual is rgkvfs-csi(8).\n";

struct command_line {
    const char *endpoint, *sidecars, *controllers;
    struct buf options;
    const char *text; /* The program only prints this. */
};

static enum rgkv_err take_socket(const char *value, const char **ret_path, struct buf *why)
{
    const char *path = text_starts(value, "unix://") ? value + strlen("unix://") : value;
    if (!*path || strstr(path, "://"))
        return FAILURE(why, RGKV_INVALID, "a socket is PATH or unix://PATH, not \"%s\"", value);
    *ret_path = path;
    return RGKV_OK;
}

/* `key` is what getopt has returned for `word`. */
static enum rgkv_err take_word(int key, const char *word, struct command_line *line, struct buf *why)
{
    if (key == 'e' || key == 's')
        return take_socket(optarg, key == 'e' ? &line->endpoint : &line->sidecars, why);
    if (key == 'h' || key == 'V')
        line->text = key == 'h' ? usage : "rgkvfs-csi (rgkvfs) " PACKAGE_VERSION "\n";
    else if (key == 'o')
        buf_printf(&line->options, "%s%s", line->options.len ? "," : "", optarg);
    else if (key == ':')
        return FAILURE(why, RGKV_INVALID, "%s needs a value", word);
    else if (key == '?')
        return FAILURE(why, RGKV_INVALID, "the driver has no option %s" SEE_HELP, word);
    else if (line->controllers)
        return FAILURE(why, RGKV_INVALID, "the controllers are one word, joined by commas" SEE_HELP);
    else
        line->controllers = word;
    return RGKV_OK;
}

static enum rgkv_err parse(int argc, char **argv, struct command_line *line, struct buf *why)
{
    static const struct option names[] = {{"endpoint", required_argument, NULL, 'e'},
                                          {"sidecars", required_argument, NULL, 's'},
                                          {"help", no_argument, NULL, 'h'},
                                          {"version", no_argument, NULL, 'V'},
                                          {NULL}};
    enum rgkv_err err = RGKV_OK;
    while (!err && !line->text && optind < argc) {
        const char *word = argv[optind];
        int key = getopt_long(argc, argv, "-:o:hV", names, NULL);
        err = take_word(key < 0 ? '?' : key, word, line, why);
    }
    if (!err && !line->text && !line->endpoint)
        return FAILURE(why, RGKV_INVALID, "the driver needs --endpoint SOCKET" SEE_HELP);
    return err;
}

/* False if the key file cannot be read: the call Probe reports that. */
static bool has_only_credential(const struct settings *s)
{
    char path[KEY_PATH_BYTES];
    struct key_text key;
    struct buf why = {0};
    key_file_default(path);
    bool has = !key_file_read(*s->key ? s->key : path, &key, &why) && key.has_own && !key.has_cluster;
    key_text_forget(&key);
    buf_release(&why);
    return has;
}

static enum rgkv_err serve(struct command_line *line, struct buf *why)
{
    struct settings settings;
    enum rgkv_err err = RGKV_OK;
    if (line->controllers || line->options.len)
        err = settings_override(line->controllers ? line->controllers : "", buf_string(&line->options), why);
    if (!err)
        err = local_prepare(why);
    if (!err)
        err = settings_load(&settings, why);
    /* Sidecars could win their election here and then fail to create volumes. Without the socket their pod waits. */
    if (!err && line->sidecars && has_only_credential(&settings)) {
        local_log("the driver serves no sidecars, because this machine has only a credential");
        line->sidecars = NULL;
    }
    return err ? err : csi_serve(line->endpoint, line->sidecars, why);
}

int main(int argc, char **argv)
{
    struct command_line line = {0};
    struct buf why = {0};
    standard_streams_reserve();
    clock_seed_hash_tables();
    enum rgkv_err err = parse(argc, argv, &line, &why);
    if (!err && line.text)
        (void)fputs(line.text, stdout);
    else if (!err)
        err = serve(&line, &why);
    buf_release(&line.options);
    return command_end(err, &why);
}
