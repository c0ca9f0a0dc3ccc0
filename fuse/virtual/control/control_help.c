/* The help texts of the control tree: a line for each file, and an example for each writable one. */
#include "fuse/virtual/control/control.h"

#include "base/quote.h"

static const struct help {
    enum control_kind kind;
    const char *write; /* an example; NULL: it is read */
    const char *says;
} helps[] = {
    {CONTROL_STATUS, NULL, "the cluster, for people, and what needs to be done"},
    {CONTROL_DETAILS, NULL, "the same with all notices, groups, mounts and events"},
    {CONTROL_HEALTH, NULL, "ok, degraded or down, and why. Answers at once"},
    {CONTROL_ERROR, NULL, "why the last commands failed, the newest last"},
    {CONTROL_MACHINES, NULL, "each machine with its role, and how many may fail"},
    {CONTROL_MACHINES, "replace OLD NEW",
     "replaces a machine; also `remove HOST`, `keep HOST`, `copies 3`, `heal 30m`, `grow on`"},
    {CONTROL_JOINS, "101 HOST:PORT HOST:PORT HOST:PORT",
     "adds a group of nodes, with a number of your choice: it takes its share of the data"},
    {CONTROL_LEAVES, "101", "removes a group: its data moves to the others"},
    {CONTROL_MOVE_TO, "7 101", "moves shard 7 to group 101"},
    {CONTROL_SETTLED, NULL, "waits until every shard is where it should be"},
    {CONTROL_MOVES, NULL, "shards that are moving, and what they wait for"},
    {CONTROL_GROUP_MEMBERS, "replace 1002 HOST:PORT",
     "replaces a dead node; also `add HOST:PORT`, `remove ID`, `keep ID`"},
    {CONTROL_GROUP_LEADER, "1002", "makes this member the leader"},
    {CONTROL_GROUP_SHARDS, NULL, "the shards of a group"},
    {CONTROL_GROUP_KEYS, NULL, "how many keys a group has"},
    {CONTROL_GROUP_BYTES, NULL, "how many bytes a group has"},
    {CONTROL_NODES, NULL, "each node: its address, state and load"},
    {CONTROL_SHARDS, NULL, "each shard: its group, state and epoch"},
    {CONTROL_CONFIG, NULL, "what administrators want: shards and groups"},
    {CONTROL_CONFIGS, NULL, "all configs until now, by their numbers"},
    {CONTROL_QUERY, "-1", "a config by its number, read through the same descriptor"},
    {CONTROL_ABANDONS, "101 101", "gives up a group whose machines never come back: all its files are lost"},
    {CONTROL_ACKNOWLEDGE, "recovery", "ends the notice in status about what a recovery may have lost"},
    {CONTROL_ACKNOWLEDGE, "discard NUMBER", "deletes the rival copies of shards; status prints the number"},
    {CONTROL_INVITE, "web write projects/web",
     "lets another machine mount that directory: then read its key file here, once. Also `read`, `admin`. "
     "With `reusable` at the end, the key file can be copied. Scripts use `rgkvfs invite`, which does both"},
    {CONTROL_KEYS, "remove web", "removes the key with that name; `renew` replaces the key of the cluster"},
    {CONTROL_LOCKS, NULL, "the locks of all mounts: path, range, host, pid, age and mount"},
    {CONTROL_LOCKS, "end MOUNT", "takes all locks and ephemeral files away from that mount or host"},
    {CONTROL_VOLUMES, NULL, "each top-level directory: its owner, since when, files, bytes and limit"},
    {CONTROL_VOLUMES, "end NAME", "takes that volume away from its owner, which loses what it has not stored"},
    {CONTROL_SCHEDULE, "every 1h keep 24, every 1d keep 30", "takes and drops snapshots by itself; also `off`"},
    {CONTROL_BACKUP, NULL, "the last success and failure of `rgkvfs backup`, and where it runs"},
    {CONTROL_BACKUP, "off", "says that you have stopped making backups, so that status no longer asks for them"},
    {CONTROL_VERIFY, NULL, "progress and findings of the scrub, which compares the replicas"},
    {CONTROL_VERIFY, "start", "scrubs: compares the replicas and their checksums; also `start RATE`, `stop`, `repair`"},
    {CONTROL_DAMAGED, NULL, "the files and snapshots with data that is damaged on all members"},
    {CONTROL_TXN, "if app/owner absent\nput app/owner = me\ncommit",
     "changes several files together, if the conditions hold; see rgkv-txn(7)"},
    {CONTROL_EVENTS, NULL, "changes from now on, a line each"},
    {CONTROL_JSON, NULL, "the state, status, health, nodes, shards, moves, snapshots, locks and volumes as JSON"},
    {CONTROL_METRICS, NULL, "metrics for Prometheus"},
    {CONTROL_VERSION, NULL, "the release of this mount"},
    {CONTROL_MOUNT_OPTIONS, NULL,
     "the options of this mount; timeout=, hard, cache=, cache_size= and commit= can be written there"},
    {CONTROL_MOUNT_STATS, NULL, "the counters of this mount"},
    {CONTROL_MOUNT_EXTENT_READS, NULL, "why this mount makes no extent reads"},
    {CONTROL_MOUNT_INFLIGHT, NULL, "calls of this mount that wait for the cluster, with their numbers"},
    {CONTROL_MOUNT_ABORT, "all", "ends waiting calls: the number of one, or all"},
};

/* People paste these paths into a shell. */
static void put_path(const struct mount *m, const char *path, struct buf *out)
{
    quote_shell(out, bytes_str(m->options->mountpoint));
    buf_printf(out, "/%s", path);
}

static void print_example(const struct mount *m, const struct help *h, struct buf *out)
{
    const struct control_row *r = control_row(control_id(h->kind, 0));
    char path[CONTROL_PATH_BYTES_MAX];
    control_print_path(control_id(h->kind, r->parent == CONTROL_GROUP ? 101 : 0), path);
    buf_printf(out, r->directory ? "ls " : h->write ? "echo \"%s\" > " : "cat ", h->write);
    put_path(m, path, out);
    buf_put_u8(out, '\n');
}

void control_print_help(const struct mount *m, struct buf *out)
{
    for (size_t i = 0; i < ARRAY_LEN(helps); i++) {
        buf_printf(out, "# %s\n", helps[i].says);
        print_example(m, &helps[i], out);
    }
    buf_printf(out, "# takes a snapshot of all files; `rmdir` drops it, and `cp -a` restores from it\nmkdir ");
    put_path(m, ".ctrl/snapshots/NAME\n", out);
    buf_printf(out, "# a line for each change at or below DIR, from any mount; DIR@REVISION resumes\ncat ");
    put_path(m, ".ctrl/watch/DIR\n", out);
    buf_printf(out, "# A command ends with \"Invalid argument\"? The reason is the last line here:\ncat ");
    put_path(m, ".ctrl/error", out);
    buf_printf(out, "\n# More: man rgkvfs-ctrl\n");
}

bool control_print_syntax(const struct mount *m, enum control_kind kind, struct buf *out)
{
    const struct control_row *r = control_row(control_id(kind, 0));
    if (r->parent != CONTROL_TOP || kind == CONTROL_QUERY || kind == CONTROL_LOCKS || kind == CONTROL_VERIFY ||
        kind == CONTROL_SCHEDULE || kind == CONTROL_VOLUMES || kind == CONTROL_MACHINES || kind == CONTROL_BACKUP)
        return false;
    for (size_t i = 0; i < ARRAY_LEN(helps); i++)
        if (helps[i].kind == kind && helps[i].write) {
            buf_printf(out, "# %s:\n", helps[i].says);
            print_example(m, &helps[i], out);
            buf_printf(out, "# If that is refused, the last line of ");
            put_path(m, ".ctrl/error", out);
            buf_printf(out, " says why.\n");
            return true;
        }
    return false;
}

/* Nodes do not know the mount point: they write ".ctrl/join" where a person needs "/mnt/kv/.ctrl/join". */
void control_put_paths(const struct mount *m, struct bytes text, struct buf *out)
{
    static const char top[] = " .ctrl/";
    while (text.len) {
        const uint8_t *at = memmem(text.data, text.len, top, sizeof top - 1);
        size_t len = at ? (size_t)(at - text.data) + 1 : text.len;
        buf_put(out, bytes_first(text, len));
        if (at)
            put_path(m, "", out);
        text = bytes_from(text, len);
    }
}
