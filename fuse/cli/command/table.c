#include "fuse/cli/command/table.h"

#include <stdio.h>
#include <sysexits.h>

#include "fuse/cli/backup/backup_command.h"
#include "fuse/cli/command/check.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/command/machines.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/status.h"
#include "fuse/cli/guard/lock_command.h"
#include "fuse/cli/guard/register_command.h"
#include "fuse/cli/command/unmount.h"
#include "fuse/cli/command/unmounted.h"
#include "fuse/cli/keys/commands.h"
#include "fuse/cli/volume/command.h"

static int command_volume(const struct invocation *in)
{
    struct buf why = {0};
    return command_end(volume_command_run(in, &why), &why);
}

static int command_version(const struct invocation *in)
{
    struct buf why = {0};
    if (in->n_words)
        return command_end(
            FAILURE(&why, RGKV_INVALID,
                    "version takes no arguments; MOUNTPOINT/.ctrl/version has the release of a running mount"),
            &why);
    printf("rgkvfs %s\n", PACKAGE_VERSION);
    return COMMAND_OK;
}

#define HELP_CLUSTER                                                                                                   \
    "  --cluster[=HOST,...]\n"                                                                                         \
    "              work without a mount, with the key file that RGKVFS_KEY names\n"
#define HELP_STALE                                                                                                     \
    "  --stale[=DIR]\n"                                                                                                \
    "              read this machine's own copy, which may lack acknowledged changes\n"
#define HELP_STATUS(one)                                                                                               \
    "\nExit status: 0 done, 1 " one ",\n2 the cluster does not answer, 3 any other error, 4 the outcome is unknown.\n" \
    "More: man rgkv-keys\n"

const struct command commands[] = {
    {
        .name = "status",
        .summary = "for people: show the cluster's problems, and what to do about them",
        .details = "  --verbose   also show all notices, the groups, the mounts and the latest events\n",
        .syntax = ARG_JSON | ARG_VERBOSE | ARG_CLUSTER,
        .unmounted = command_status_unmounted,
        .run = command_status,
    },
    {
        .name = "check",
        .summary = "for monitoring: say in one line whether anything needs repair",
        .details = "Exit status: 0 sound (healthy), 1 degraded, 2 down, 3 wrong usage or no mount.\n"
                   "It takes at most 7 s, also without a quorum or if the mount hangs.\n",
        .syntax = ARG_JSON | ARG_CLUSTER,
        .dead_mount = true,
        .prepare = command_check_supervise,
        .unmounted = command_check_unmounted,
        .run = command_check,
    },
    {
        .name = "health",
        .summary = "for scripts: say at once whether this mount can use the files",
        .details = "Unlike check, it says ok while a machine is lost, as long as all files can be read and written.\n"
                   "Exit status: 0 ok, 1 degraded, 2 down.\n",
        .syntax = ARG_JSON,
        .run = command_health,
    },
    {
        .name = "machines",
        .summary = "list the machines with their roles, and say how many may fail",
        .details = "On a terminal it prints a table. Scripts get the lines of MOUNTPOINT/.ctrl/machines.\n",
        .run = command_machines,
    },
    {
        .name = "init",
        .operands = "[--data DIR] [--address HOST[:PORT]] [--take-over[=DIR]] MOUNTPOINT",
        .summary = "create a cluster on this machine, and mount it",
        .details = "It needs root, can be repeated, and prints the command for the other machines.\n\n"
                   "  --data DIR              keep the node's data in this new or empty directory\n"
                   "  --address HOST[:PORT]   the address at which the others reach this machine\n"
                   "  --take-over[=DIR]       copy the files of a private store, such as the quick start's\n\n"
                   "  rgkvfs init /mnt/kv\n",
        .syntax = ARG_DATA | ARG_ADDRESS | ARG_TAKE_OVER | SYNTAX_DASH,
        .own_operands = true,
        .run = command_init,
    },
    {
        .name = "token",
        .operands = "[--client] [--ttl SECONDS] | list | revoke ID|-|all",
        .summary = "print a new token for connect, or list or revoke tokens",
        .details = "It needs the cluster secret. A token serves any number of machines. See rgkv-security(7).\n\n"
                   "  --client        the token works only with connect --client\n"
                   "  --ttl SECONDS   the token ends after this time, and not after an hour\n",
        .syntax = ARG_CLIENT | ARG_TTL | SYNTAX_DASH,
        .own_operands = true,
        .run = command_token,
    },
    {
        .name = "connect",
        .operands = "[--client|--spare] [--fresh] [--data DIR] [--address HOST[:PORT]] - MOUNTPOINT",
        .summary = "add this machine to a cluster, and mount it",
        .details =
            "It needs root, and can be repeated. It reads the token from the standard input, or asks for it.\n"
            "The token can also replace the -, but other users then see it with ps.\n"
            "It reuses the data of an earlier node while the cluster still lists that node.\n\n"
            "  --client                only mount, with a credential instead of the cluster secret\n"
            "  --spare                 keep the machine free for healing, even if growth is on\n"
            "  --fresh                 give a cloned or removed machine a new identity; its data is set aside\n"
            "  --data DIR              keep the node's data in this directory: an empty one, or its earlier one\n"
            "  --address HOST[:PORT]   the address at which the others reach this machine\n",
        .syntax = ARG_CLIENT | ARG_SPARE | ARG_FRESH | ARG_DATA | ARG_ADDRESS | SYNTAX_DASH,
        .own_operands = true,
        .run = command_connect,
    },
    {
        .name = "remove",
        .operands = "HOST",
        .summary = "take a machine out of the cluster; others take over its copies",
        .details = "HOST is a host name or an address. Only --force accepts fewer copies.\n"
                   "The cluster goes on if the command is interrupted; repeat it to see the progress.\n",
        .syntax = ARG_FORCE,
        .run = command_remove,
    },
    {
        .name = "replace",
        .operands = "OLD NEW",
        .summary = "move a machine's copies to another, and remove the old one",
        .details = "OLD may be dead. NEW must run already: see rgkvfs connect. Only --force accepts fewer copies.\n"
                   "The cluster goes on if the command is interrupted; repeat it to see the progress.\n",
        .syntax = ARG_FORCE,
        .run = command_replace,
    },
    {
        .name = "volume",
        .summary = "create, mount, snapshot and roll back volumes for databases",
        .help = volume_command_help,
        .syntax = SYNTAX_RAW, /* Each verb has its own. */
        .own_operands = true,
        .run = command_volume,
    },
    {
        .name = "umount",
        .summary = "unmount, and wait until a volume is stored and released",
        .details = "umount(8) waits for at most 30 seconds, and not for the release. See rgkv-volumes(7).\n"
                   "Exit status: 0 success, 1 it is busy, or the volume was not stored and released.\n",
        .dead_mount = true,
        .without_ctrl = true,
        .subject = SUBJECT_MOUNT,
        .run = command_unmount,
    },
    {
        .name = "snapshots",
        .summary = "list the snapshots with their time and the space that they hold",
        .details = "mkdir takes a snapshot, and rmdir drops it. More is in rgkv-snapshots(7).\n\n"
                   "  mkdir /mnt/kv/.snapshots/before-upgrade\n",
        .syntax = ARG_JSON,
        .run = command_snapshots,
    },
    {
        .name = "backup",
        .operands = "[[--every PERIOD] MOUNTPOINT -- COMMAND...]",
        .summary = "take a snapshot and back it up, on one machine at a time",
        .details = "Without arguments, it backs up now, as /etc/default/rgkvfs-backup says. A COMMAND runs in the\n"
                   "snapshot. status shows the age of the last success. See rgkv-backup(7).\n\n"
                   "  --every PERIOD    do nothing if this period, such as 1d, has its backup, or one is running\n"
                   "  --config FILE     take the settings from FILE, including the period, as the timer does\n"
                   "  --now             back up even if the period has its backup\n"
                   "  --replace         back up now, even over the backup of another cluster\n"
                   "  --run -- COMMAND  make no backup, but run COMMAND with the variables of the settings\n\n"
                   "  rgkvfs backup --run -- restic init\n"
                   "  rgkvfs backup /mnt/kv -- restic backup --host rgkvfs .\n\n"
                   "Exit status: that of the tool or COMMAND; 64 wrong usage; 65 the backup lacks a directory;\n"
                   "69 the tool cannot be run; 75 a backup or restore is running, or the cluster aborted this run;\n"
                   "77 not permitted; 78 wrong settings or mount; 79 it might replace another cluster's backup.\n",
        .syntax = ARG_EVERY | ARG_CONFIG,
        .usage_status = EX_USAGE,
        .own_operands = true,
        .run = backup_command_run,
    },
    {
        .name = "restore",
        .operands = "[OPTION...] PATH|--all",
        .summary = "bring a volume, a directory or all files back from a backup",
        .details = "PATH begins at the cluster's root. The command takes the newest complete backup, and changes no\n"
                   "file until the download is complete. Each directory gets an undo snapshot. See rgkv-restore(7).\n\n"
                   "  --all           restore all files; directories that the backup lacks stay\n"
                   "  --check         rehearse the restore, and change no file; without PATH, of all files\n"
                   "  --list          list the backups\n"
                   "  --from BACKUP   take that backup, even if it has no manifest\n"
                   "  --incomplete    accept that the backup of --from lacks files\n"
                   "  --resume        finish an interrupted restore\n"
                   "  --undo          undo an interrupted restore\n"
                   "  --overwrite     if old and new files do not both fit, DELETE the old ones first\n"
                   "  --force         skip the check of the free space\n"
                   "  --config FILE   read FILE instead of /etc/default/rgkvfs-backup\n\n"
                   "  rgkvfs restore db\n",
        .syntax = SYNTAX_RAW,
        .own_operands = true,
        .run = command_restore,
    },
    {
        .name = "heal",
        .topic = "Copies and repairs",
        .operands = "[TIME|on|off]",
        .summary = "show or set how soon an unreachable machine is replaced",
        .details = "TIME is like 90s, 30m or 2h; on means 30m. Use off during maintenance.\n",
        .run = command_heal,
    },
    {
        .name = "copies",
        .operands = "[3|5|off]",
        .summary = "show or set how many machines hold each file",
        .details = "Without rgkvfs grow on, additional machines are spares.\n"
                   "With off, the cluster adds no machine to a group.\n",
        .run = command_copies,
    },
    {
        .name = "grow",
        .operands = "[on|off]",
        .summary = "show or set whether each additional machine adds capacity",
        .details =
            "With on, the cluster spreads the files over all its machines, and heals without a spare. No single\n"
            "machine then holds all files. With off, everything stays where it is. After join, leave or move\n"
            "the setting is paused, until the next on. See rgkv-growth(7).\n",
        .run = command_grow,
    },
    {
        .name = "verify",
        .operands = "[RATE]",
        .summary = "scrub the cluster: compare the copies, and check their checksums on disk",
        .details = "RATE limits the bytes per second that each machine reads, such as 20M.\n"
                   "Exit status: 0 all agree, 1 a copy is faulty, 2 not all were checked. See rgkv-verify(7).\n",
        .run = command_verify,
    },
    {
        .name = "repair",
        .summary = "rebuild the copies that verify has found faulty",
        .details = "If most copies are damaged, the first new copy needs a spare, or free space beside the old one.\n"
                   "Without either, --force deletes one damaged copy first. See rgkv-damage(7) for the risk.\n",
        .syntax = ARG_FORCE,
        .run = command_repair,
    },
    {
        .name = "recover",
        .operands = "[--lost MACHINE,... | --discard MACHINE | --export DIR [--all]] [--data DIR] [--yes] "
                    "[--cluster=HOST | MOUNTPOINT]",
        .summary = "continue with the best copies if a group cannot work any more",
        .details =
            "It needs the cluster secret, says what will be lost, and asks before it acts. Groups that work are\n"
            "left alone. It can be interrupted and repeated. See rgkv-quorum(7).\n\n"
            "  --lost MACHINE,...   give these unreachable machines up\n"
            "  --discard MACHINE    delete the old copies that this machine has kept after a recovery\n"
            "  --export DIR         duplicate this machine's old copies into DIR, so that you can mount them\n"
            "  --all                export the current copies too, to read the rival of a shard\n"
            "  --data DIR           recover a private store, or a stopped node without peers\n"
            "  --yes                do not ask\n",
        .syntax = ARG_RECOVER | ARG_ALL | ARG_DATA | ARG_CLUSTER,
        .own_operands = true,
        .run = command_recover,
    },
    {
        .name = "resume",
        .operands = "[--data DIR] MOUNTPOINT",
        .summary = "set a purged or reinstalled machine up again from its data",
        .details = "It needs root, but no token and no running cluster, and can be repeated. Begin with the machines\n"
                   "that ran last. While the cluster runs, use connect.\n\n"
                   "  --data DIR   the directory that has the node's data\n",
        .syntax = ARG_DATA | SYNTAX_DASH,
        .own_operands = true,
        .run = command_resume,
    },
    {
        .name = "page",
        .topic = "Monitoring",
        .operands = "[on [ADDRESS] | off]",
        .summary = "show or set whether this machine's node serves the cluster's web page",
        .details = "ADDRESS is PORT, HOST or HOST:PORT, by default 127.0.0.1:7480. The page has no password.\n"
                   "A change needs root, restarts nothing, and outlasts reboots. See rgkv-monitoring(7).\n\n"
                   "  rgkvfs page on           for this machine, and for ssh -L\n"
                   "  rgkvfs page on 0.0.0.0   for everyone who reaches this machine\n\n"
                   "Exit status: 0 success, 1 refused, 2 the page does not answer, 3 wrong usage.\n",
        .own_operands = true,
        .run = command_page,
    },
    {
        .name = "notify",
        .operands = "MOUNTPOINT -- COMMAND... | --config FILE",
        .summary = "run a command if the state or the warnings have changed since the last run",
        .details = "COMMAND reads the report as its input. rgkvfs-notify.timer runs this. See rgkv-notify(7).\n\n"
                   "  --config FILE   take the mount point and the command from FILE, as the timer does\n\n"
                   "  rgkvfs notify /mnt/kv -- mail -s rgkvfs root\n\n"
                   "Exit status: 0 reported or unchanged, 1 not reported, 3 wrong usage.\n",
        .syntax = ARG_CONFIG,
        .own_operands = true,
        .run = command_notify,
    },
    {
        .name = "invite",
        .topic = "Access, containers",
        .operands = "NAME read|write|admin [PATH] [max=SIZE] [reusable]",
        .summary = "create a credential for another machine, and print its key file",
        .details = "read and write need PATH, a directory below the cluster's root, or / for all files. max= sets a\n"
                   "quota. The key file works once, and within an hour. With reusable it can be copied, may be\n"
                   "read-only, and works until you revoke it. See rgkv-clients(7).\n\n"
                   "  (umask 077; rgkvfs invite web write projects/web > web.key)\n",
        .count_operands = command_invite_operands,
        .run = command_invite,
    },
    {
        .name = "plugin",
        .operands = "[CONTROLLER,...] [-o OPTIONS] | ACTION [ARGUMENT...]",
        .summary = "give Docker, Podman, k3s and Nomad volumes that exist on all machines",
        .details = "Without an action it serves the engines on /run/docker/plugins/rgkvfs.sock, and gives each mount\n"
                   "the OPTIONS. It needs root. See rgkv-containers(7) and rgkv-plugin(7). The actions are:\n\n"
                   "  enable [KUBELET_DIRECTORY]      start it and the CSI driver, now and at each boot\n"
                   "  manifest                        print the objects for kubectl apply -f -; it needs no root\n"
                   "    --default                     make its StorageClass the default one\n"
                   "    --snapshots                   add snapshots; Kubernetes needs their CRDs and controller\n"
                   "    --registry HOST[/PATH]        take the sidecars' images from this mirror\n"
                   "  private --all                   make all volumes private\n",
        .syntax = SYNTAX_RAW, /* Each action has its own. */
        .own_operands = true,
        .run = command_plugin,
    },
    {
        .name = "evict",
        .operands = "VOLUME",
        .summary = "take a volume away from a machine that cannot be reached",
        .details = "The owner loses the changes that it has not stored, and all its later calls fail.\n"
                   "A dead owner needs no command: the next mount gets the volume within 10 s.\n\n"
                   "  rgkvfs evict db\n",
        .run = command_evict,
    },
    {
        .name = "get",
        .topic = "Keys and programs",
        .operands = "[--json] [--cluster[=HOST,...] | --stale[=DIR]] KEY",
        .summary = "print the value of a key, which is never a mixture of two writes",
        .details = "  --json      print the key, its value and its etag as one line of JSON\n" HELP_CLUSTER HELP_STALE
                   "\n  rgkvfs get /mnt/kv/app/db/host\n" HELP_STATUS("the key does not exist"),
        .syntax = SYNTAX_RAW,
        .own_operands = true,
        .run = command_get,
    },
    {
        .name = "put",
        .operands = "[OPTION...] KEY [VALUE]",
        .summary = "store a value atomically, and make its missing directories",
        .details = "Without VALUE it stores its standard input, up to 1,000,000 bytes.\n\n"
                   "  --ttl TIME  remove the key when it has not changed for TIME\n"
                   "  --if ETAG   only if the key still has this etag, from get --json\n"
                   "  --if-absent only if the key does not exist\n" HELP_CLUSTER
                   "\n  rgkvfs put /mnt/kv/app/db/host 10.0.0.5\n" HELP_STATUS("the condition is false"),
        .syntax = SYNTAX_RAW,
        .own_operands = true,
        .run = command_put,
    },
    {
        .name = "del",
        .operands = "[--prefix | --if ETAG] [--cluster[=HOST,...]] KEY",
        .summary = "remove a key atomically, or a tree step by step",
        .details = "  --prefix    remove KEY and all keys below it. This is not atomic\n"
                   "  --if ETAG   only if the key still has this etag, from get --json\n" HELP_CLUSTER
                   "\n  rgkvfs del --prefix /mnt/kv/app/db\n" HELP_STATUS("no such key, or the condition is false"),
        .syntax = SYNTAX_RAW,
        .own_operands = true,
        .run = command_del,
    },
    {
        .name = "export",
        .operands = "[--prefix TEXT] [--cluster[=HOST,...] | --stale[=DIR]] DIRECTORY",
        .summary = "print all keys below a directory as lines of JSON",
        .details = "Each top-level directory is read from one snapshot. The last line gives the\n"
                   "revision for rgkvfs watch --after.\n\n"
                   "  --prefix TEXT\n"
                   "              only the keys whose path from DIRECTORY begins with TEXT\n" HELP_CLUSTER HELP_STALE
                   "\n  rgkvfs export /mnt/kv/app > app.json\n" HELP_STATUS("no such directory"),
        .syntax = SYNTAX_RAW,
        .own_operands = true,
        .run = command_export,
    },
    {
        .name = "import",
        .operands = "[--overwrite] DIRECTORY [FILE]",
        .summary = "store keys exported from rgkvfs, etcd or Consul below a directory",
        .details = "It checks all keys before it stores any. Each key is stored atomically, but the\n"
                   "import as a whole is not. Without FILE it reads its standard input.\n\n"
                   "  --overwrite replace the keys that exist\n\n"
                   "  etcdctl get --prefix \"\" -w json | rgkvfs import /mnt/kv/app\n" HELP_STATUS(
                       "somebody else has created a key meanwhile"),
        .syntax = SYNTAX_RAW,
        .own_operands = true,
        .run = command_import,
    },
    {
        .name = "locks",
        .summary = "list the locks of all mounts",
        .syntax = ARG_JSON,
        .subject = SUBJECT_ALL_FILES,
        .run = command_locks,
    },
    {
        .name = "lock",
        .operands = "[OPTION...] FILE -- COMMAND...",
        .summary = "run a command on one machine at a time",
        .details = "It holds a lock on FILE, which it creates if needed. It ends COMMAND and its children before the\n"
                   "lock can pass to another machine.\n\n"
                   "  -n, --nonblock                  fail instead of waiting for the lock\n"
                   "  -w, --wait, --timeout SECONDS   wait at most so long; 0.5 is allowed\n"
                   "  -s, --shared                    take a shared lock\n"
                   "  -x, --exclusive                 take an exclusive lock (default)\n"
                   "  -E, --conflict-exit-code N      the exit status if -n or -w fails (default 1)\n"
                   "  --every PERIOD                  do nothing if COMMAND has succeeded in this period, such as\n"
                   "                                  1d, or is running; the defaults become -n and -E 0\n\n"
                   "Exit status: that of COMMAND; 1 the lock is taken; 64 wrong usage; 69 COMMAND cannot be run;\n"
                   "75 COMMAND was ended because the lock was lost or not confirmed; 78 the lock would not hold\n"
                   "across machines; 65, 66, 71 or 73 FILE cannot be opened or locked. See rgkv-locks(7).\n",
        .syntax = ARG_LOCK | ARG_HELP | SYNTAX_PREFIXES | SYNTAX_OPTIONS_FIRST,
        .usage_status = EX_USAGE,
        .own_operands = true,
        .run = lock_command_run,
    },
    {
        .name = "register",
        .operands = "[--ttl TIME] FILE VALUE -- COMMAND...",
        .summary = "keep a value in a file for as long as a command runs",
        .details = "It creates FILE, and removes it when COMMAND has ended. It ends COMMAND and its children if FILE\n"
                   "is removed or replaced, or cannot be renewed. See rgkv-expiry(7).\n\n"
                   "  --ttl TIME   FILE expires TIME after this machine fails; at least 10s, the default\n\n"
                   "  rgkvfs register /mnt/kv/web/$HOSTNAME 10.0.0.5:8080 -- /usr/local/bin/web\n\n"
                   "Exit status: that of COMMAND; 64 wrong usage; 69 COMMAND cannot be run; 73 FILE cannot be\n"
                   "created; 75 COMMAND was ended because the registration was lost or not confirmed.\n",
        .syntax = ARG_TTL | ARG_HELP | SYNTAX_OPTIONS_FIRST,
        .usage_status = EX_USAGE,
        .own_operands = true,
        .run = register_command_run,
    },
    {
        .name = "txn",
        .summary = "run the transactions on the standard input",
        .details = "All changes before the line commit happen together, or none does. See rgkv-txn(7).\n\n"
                   "  printf 'if app/owner absent\\nput app/owner = me\\ncommit\\n' | rgkvfs txn\n\n"
                   "Exit status: 0 committed, 1 a condition is false, 2 the cluster does not answer,\n"
                   "3 any other error, 4 the outcome is unknown.\n",
        .subject = SUBJECT_MOUNT,
        .run = command_txn,
    },
    {
        .name = "watch",
        .operands = "[--json] [--ready] [--wait] [--list | --after REVISION] PATH",
        .summary = "print a line for each change at or below a path, from any mount",
        .details = "A line has the operation, the revision and the path. See rgkv-watch(7).\n\n"
                   "  --json             print each line as an object\n"
                   "  --ready            print the line ready when the watch has begun\n"
                   "  --wait             wait for PATH if it does not exist yet, or is removed\n"
                   "  --list             print the line exists for each current path, and then ready\n"
                   "  --after REVISION   resume after that revision\n\n"
                   "  rgkvfs watch /mnt/kv/jobs\n",
        .syntax = ARG_JSON | ARG_READY | ARG_LIST | ARG_AFTER | SYNTAX_PREFIXES | SYNTAX_DASH,
        .own_operands = true,
        .run = command_watch,
    },
    {
        .name = "help",
        .topic = "This program",
        .operands = "[COMMAND | options]",
        .summary = "explain a command, the options of a mount, or the control files in MOUNTPOINT/.ctrl",
        .subject = SUBJECT_MOUNT,
        .run = command_show,
    },
    {
        .name = "version",
        .summary = "print the release of this program, like rgkvfs --version",
        .own_operands = true,
        .run = command_version,
    },
    {
        .name = "upgrade",
        .operands = "[--program FILE] [--same-path] [--outdated] [MOUNTPOINT]",
        .summary = "let running mounts continue with this version",
        .details = "Programs keep open files, unsent writes and locks. Without MOUNTPOINT all mounts are upgraded.\n"
                   "If the new program fails, the old one goes on. See rgkv-upgrade(7).\n\n"
                   "  --program FILE   continue with FILE instead of this program\n"
                   "  --same-path      leave mounts alone that run a program from another path\n"
                   "  --outdated       leave mounts alone whose program and libraries have not been replaced\n\n"
                   "Exit status: 0 upgraded, 1 a mount was not upgraded, 3 wrong usage or no such mount.\n",
        .syntax = ARG_PROGRAM | ARG_SAME_PATH | ARG_OUTDATED | SYNTAX_PREFIXES | SYNTAX_DASH,
        .own_operands = true,
        .run = command_upgrade,
    },
    {
        .name = "going-down",
        .operands = "",
        .summary = "tell the nodes that this machine shuts down, and has not unmounted",
        .details = "It runs until a signal ends it. rgkvfs-going-down.service runs this. See rgkv-machines(7).\n",
        .own_operands = true,
        .run = command_going_down,
    },
    {
        .name = "nodes",
        .topic = "Groups and shards",
        .summary = "list the nodes with address, state and load",
        .syntax = ARG_JSON,
        .run = command_rows,
    },
    {
        .name = "shards",
        .summary = "list the shards with their groups",
        .syntax = ARG_JSON,
        .run = command_rows,
    },
    {
        .name = "moves",
        .summary = "list the shards that are moving",
        .syntax = ARG_JSON,
        .run = command_rows,
    },
    {
        .name = "settled",
        .summary = "wait until every shard is where it should be",
        .details = "On a terminal it shows what it waits for, and a progress bar.\n",
        .syntax = ARG_JSON,
        .run = command_settled,
    },
    {
        .name = "join",
        .operands = "GROUP HOST[:PORT]...",
        .summary = "add a group of nodes, which takes its share of the files",
        .details = "GROUP is a new number of your choice. Name one, three or five machines that run rgkvd.\n"
                   "The default port is 7400.\n\n"
                   "  rgkvfs join 101 10.0.0.1 10.0.0.2 10.0.0.3\n",
        .run = command_write,
    },
    {
        .name = "leave",
        .operands = "GROUP...",
        .summary = "remove a group; its files move to the others",
        .details = "Keep its machines running until rgkvfs settled returns.\n\n"
                   "  rgkvfs leave 101\n",
        .run = command_write,
    },
    {
        .name = "move",
        .operands = "SHARD GROUP",
        .summary = "move one shard to a group",
        .details = "  rgkvfs move 7 101\n",
        .run = command_write,
    },
};

const size_t n_commands = ARRAY_LEN(commands);
