#include "fuse/cli/frame/hints.h"

#define ADD_MACHINE "to add a machine, run rgkvfs token on a member, and rgkvfs connect - MOUNTPOINT on the new one"
#define REMOVE_MACHINE "to take a machine out of the cluster, run rgkvfs remove HOST"

static const struct hint {
    const char *command;
    const char *words; /* Separated by spaces. */
    const char *advice;
} hints[] = {
    {"", "add attach join-token swarm", ADD_MACHINE},
    {"", "ls list ps", "run rgkvfs volume ls, or rgkvfs machines"},
    {"", "volumes", "run rgkvfs volume ls"},
    {"", "info", "run rgkvfs status"},
    {"", "create", "run rgkvfs volume create NAME, or rgkvfs init MOUNTPOINT for a new cluster"},
    {"", "rm destroy", "run rgkvfs volume rm NAME, or rgkvfs remove HOST for a machine"},
    {"", "mount", "run rgkvfs volume mount NAME DIRECTORY, or rgkvfs HOST:PORT,... MOUNTPOINT for all files"},
    {"", "scrub", "run rgkvfs verify"},
    {"volume", "destroy delete prune", "run rgkvfs volume rm NAME"},
    {"volume", "umount unmount", "run rgkvfs umount DIRECTORY"},
    {"volume", "get", "run rgkvfs volume ls NAME"},
    {"volume", "update", "run rgkvfs volume set NAME OPTION=VALUE"},
    {"plugin", "disable stop", "run systemctl disable --now rgkvfs-plugin rgkvfs-plugin.socket"},
    {"plugin", "install start", "run rgkvfs plugin enable"},
    {"plugin", "status inspect", "run systemctl status rgkvfs-plugin"},
    {"plugin", "ls list", "run rgkvfs volume ls"},
    {"plugin", "create", "run rgkvfs volume create NAME, or rgkvfs volume set NAME OPTION=VALUE"},
    {"plugin", "restore", "run rgkvfs volume restore NAME"},
    {"plugin", "flexvolume", "Kubernetes needs the CSI driver: see rgkvfs-csi(8)"},
    {"plugin", "rm remove", "run rgkvfs volume rm NAME for a volume; rgkv-plugin(7) says how to end the plug-in"},
};

bool hints_for_unknown(const char *command, const char *word, struct buf *why)
{
    ARRAY_FOR_EACH(const struct hint, h, hints, ARRAY_LEN(hints))
        for (struct bytes rest = bytes_str(h->words); rest.len && !strcmp(h->command, command);)
            if (bytes_eq(bytes_take_word(&rest, " "), bytes_str(word))) {
                buf_printf(why, "; %s", h->advice);
                return true;
            }
    return false;
}

/* The control files also accept "101:", and the word "group" or "shard" before the number. */
static bool begins_with_number(const char *word)
{
    size_t digits = strspn(word, "0123456789");
    return (digits && strchr(" :,", word[digits])) || text_starts(word, "group") || text_starts(word, "shard");
}

const char *hints_for_misuse(const char *command, const char *word)
{
    if (word && begins_with_number(word))
        return NULL;
    if (!strcmp(command, "join"))
        return "join adds a group by its number; " ADD_MACHINE;
    if (!strcmp(command, "leave"))
        return "leave removes a group by its number; " REMOVE_MACHINE;
    if (!strcmp(command, "move"))
        return "move takes the numbers of a shard and a group; to use a volume on another machine, unmount it, and run "
               "rgkvfs volume mount NAME DIRECTORY there";
    return NULL;
}
