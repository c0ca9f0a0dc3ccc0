#include "fuse/core/state/space.h"

#include <stdlib.h>

#include "base/capacity.h"
#include "base/disk_marks.h"
#include "ctrl/metric.h"
#include "kv/request.h"

struct space_disk {
    uint64_t free, total; /* With the returning space, and with the node's reserve. */
    uint64_t ours;        /* With growth: the bytes that are free now, plus those of the node's tables. */
    uint64_t machine;     /* Equal for the nodes of one machine. 0: balancing does not use the disk. */
    unsigned groups;
    bool is_silent;
};

struct space_replica {
    uint64_t gid;
    unsigned disk;
    uint64_t stamp_us; /* 0: the replica has no stamp. */
    uint64_t filling;  /* An enum ctrl_filling. */
};

/* ---- the reports ---- */

/* The text behind ` NAME=` of a line, or NULL. */
static const char *field(const char *line, const char *name)
{
    size_t len = strlen(name);
    for (const char *at = strchr(line, ' '); at; at = strchr(at + 1, ' '))
        if (!strncmp(at + 1, name, len) && at[1 + len] == '=')
            return at + 2 + len;
    return NULL;
}

static uint64_t number(const char *line, const char *name)
{
    const char *text = field(line, name);
    return text ? strtoull(text, NULL, 10) : 0;
}

/* The list is like "101:5000,102:7000". */
static uint64_t value_in(const char *list, uint64_t gid)
{
    for (char *end = NULL; list; list = *end == ',' ? end + 1 : NULL) {
        bool is_wanted = strtoull(list, &end, 10) == gid;
        uint64_t value = *end == ':' ? strtoull(end + 1, &end, 10) : 0;
        if (is_wanted)
            return value;
    }
    return 0;
}

/* The controller holds no data, so the list "0,101" gives one replica. Returns the number of replicas. */
static unsigned parse_replicas(const char *line, const char *stamps, struct space_disks *d)
{
    const char *list = field(line, "groups"), *filling = field(line, "filling");
    unsigned before = d->n_replicas;
    for (char *end = NULL; list; list = *end == ',' ? end + 1 : NULL) {
        uint64_t gid = strtoull(list, &end, 10);
        if (!gid)
            continue;
        ARRAY_RESERVE_ONE(d->replicas, d->n_replicas, d->replicas_room);
        d->replicas[d->n_replicas++] = (struct space_replica){gid, d->n, value_in(stamps, gid), value_in(filling, gid)};
    }
    return d->n_replicas - before;
}

static void parse_line(const char *line, struct space_disks *d)
{
    const char *state = field(line, "state");
    struct space_disk disk = {.free = number(line, field(line, "disk_free_soon") ? "disk_free_soon" : "disk_free"),
                              .total = number(line, "disk_total"),
                              .ours = number(line, "disk_free") + number(line, "tables"),
                              .machine = number(line, "machine"),
                              .is_silent = state && !text_starts(state, "up")};
    if (text_starts(line, "growth ")) {
        d->growth_copies = (unsigned)number(line, "copies");
        d->missing_bytes = number(line, "missing");
    }
    if (!disk.total)
        return;
    disk.ours = MIN(disk.ours, disk.total);
    disk.groups = parse_replicas(line, disk.is_silent ? NULL : field(line, "stamps"), d);
    if (!disk.groups && !disk.machine)
        return;
    ARRAY_RESERVE_ONE(d->disks, d->n, d->room);
    d->disks[d->n++] = disk;
}

static int by_group(const void *a, const void *b)
{
    const struct space_replica *x = a, *y = b;
    return x->gid != y->gid ? (x->gid > y->gid) - (x->gid < y->gid) : (int)x->disk - (int)y->disk;
}

/* A silent node's disk does not count. But if all nodes are silent, their last reports are the best information. */
static void forgive_total_silence(struct space_disks *d)
{
    ARRAY_FOR_EACH(const struct space_disk, disk, d->disks, d->n)
        if (disk->groups && !disk->is_silent)
            return;
    ARRAY_FOR_EACH(struct space_disk, disk, d->disks, d->n)
        disk->is_silent = false;
}

bool space_disks_parse(struct bytes nodes, struct space_disks *d)
{
    struct space_disks parsed = {0};
    struct buf line = {0};
    for (struct bytes text; (text = bytes_take_word(&nodes, "\n")).len;) {
        buf_set(&line, text);
        parse_line(buf_string(&line), &parsed);
    }
    buf_release(&line);
    if (!parsed.n_replicas) {
        space_disks_release(&parsed);
        return false;
    }
    qsort(parsed.replicas, parsed.n_replicas, sizeof(*parsed.replicas), by_group);
    forgive_total_silence(&parsed);
    space_disks_release(d);
    *d = parsed;
    return true;
}

static void *copy_array(const void *items, size_t bytes)
{
    return bytes ? memcpy(mem_alloc(bytes), items, bytes) : NULL;
}

void space_disks_copy(const struct space_disks *d, struct space_disks *ret_copy)
{
    *ret_copy = *d;
    ret_copy->disks = copy_array(d->disks, d->room * sizeof(*d->disks));
    ret_copy->replicas = copy_array(d->replicas, d->replicas_room * sizeof(*d->replicas));
}

void space_disks_release(struct space_disks *d)
{
    mem_free(d->disks);
    mem_free(d->replicas);
    *d = (struct space_disks){0};
}

/* ---- newer deletions ---- */

void space_disks_stamps(const struct space_disks *d, uint64_t gid, struct buf *out)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct space_replica, r, d->replicas, d->n_replicas)
        if (r->gid == gid && r->stamp_us && n++ < KV_STAMPS_MAX)
            buf_put_le64(out, r->stamp_us);
}

void space_disks_add(struct space_disks *d, uint64_t gid, struct bytes reply)
{
    struct reader in = reader_of(reply);
    ARRAY_FOR_EACH(const struct space_replica, r, d->replicas, d->n_replicas)
        if (r->gid == gid && r->stamp_us)
            d->disks[r->disk].free += read_le64(&in);
}

/* ---- one group ---- */

/* A node keeps the last bytes of its disk as a reserve. */
static uint64_t less_reserve(const struct space_disk *d, uint64_t bytes)
{
    return bytes - MIN(bytes, disk_low_water_bytes(d->total));
}

static uint64_t room_of(const struct space_disk *d) { return less_reserve(d, d->free); }
static uint64_t total_of(const struct space_disk *d) { return d->total; }

/* The disks of a group's members that report, the one with the most room first. */
struct members {
    unsigned n;
    unsigned disks[MEMBERS_MAX];
};

/* Returns the group whose replicas begin at the index *at, and advances *at to the next group. */
static struct members take_group(const struct space_disks *d, unsigned *at)
{
    struct members m = {0};
    for (unsigned first = *at; *at < d->n_replicas && d->replicas[*at].gid == d->replicas[first].gid; ++*at) {
        unsigned disk = d->replicas[*at].disk, place = m.n;
        if (d->disks[disk].is_silent || m.n == MEMBERS_MAX)
            continue;
        for (m.n++; place && room_of(&d->disks[m.disks[place - 1]]) < room_of(&d->disks[disk]); place--)
            m.disks[place] = m.disks[place - 1];
        m.disks[place] = disk;
    }
    return m;
}

static struct members members_of(const struct space_disks *d, uint64_t gid)
{
    unsigned at = 0;
    while (at < d->n_replicas && d->replicas[at].gid != gid)
        at++;
    return take_group(d, &at);
}

struct group_room space_of_group(const struct space_disks *d, unsigned members, uint64_t gid)
{
    const struct members m = members_of(d, gid);
    if (m.n <= members / 2)
        return (struct group_room){FILL_UNKNOWN};
    const struct space_disk *deciding = &d->disks[m.disks[members / 2]];
    bool is_ample = deciding->free >= disk_mark_bytes(deciding->total, MARK_NEARLY_FULL);
    return (struct group_room){is_ample ? FILL_AMPLE : room_of(deciding) ? FILL_NEARLY_FULL : FILL_FULL,
                               room_of(&d->disks[m.disks[m.n - 1]])};
}

/* ---- the groups as they are ---- */

struct filling {
    uint64_t left_bytes;
    unsigned writers; /* The groups on this disk that still have room. */
};

/* Sets `writers` of each disk, and returns the number of groups that still have room. */
static unsigned count_writers(const struct space_disks *d, struct filling *disks)
{
    unsigned groups = 0;
    for (unsigned i = 0; i < d->n; i++)
        disks[i].writers = 0;
    for (unsigned at = 0; at < d->n_replicas;) {
        const struct members m = take_group(d, &at);
        bool has_room = m.n > 0;
        for (unsigned i = 0; i < m.n; i++)
            has_room &= disks[m.disks[i]].left_bytes > 0;
        for (unsigned i = 0; i < m.n; i++)
            disks[m.disks[i]].writers += has_room;
        groups += has_room;
    }
    return groups;
}

/* Progressive filling: all groups grow at one rate, and a group stops when one of its disks is full. Each round fills
 * a disk. Another division among the groups might store more, but the result always fits. */
static uint64_t fill_groups(const struct space_disks *d, uint64_t (*measure)(const struct space_disk *))
{
    struct filling *disks = mem_zalloc(d->n * sizeof(*disks));
    uint64_t sum = 0;
    for (unsigned i = 0; i < d->n; i++)
        disks[i].left_bytes = measure(&d->disks[i]);
    for (unsigned groups; (groups = count_writers(d, disks));) {
        uint64_t each = UINT64_MAX;
        ARRAY_FOR_EACH(const struct filling, f, disks, d->n)
            each = f->writers ? MIN(each, f->left_bytes / f->writers) : each;
        ARRAY_FOR_EACH(struct filling, f, disks, d->n) {
            uint64_t left = f->left_bytes - each * f->writers;
            f->left_bytes = left < f->writers ? 0 : left;
        }
        sum += each * groups;
    }
    mem_free(disks);
    return sum;
}

/* ---- the groups as growth can arrange them ---- */

struct pool {
    unsigned machines;
    uint64_t capacity_bytes, stored_bytes;
    bool is_tight; /* A disk with data has less free space than steps leave. */
};

static struct pool pool_of(const struct space_disks *d)
{
    struct pool p = {0};
    if (!d->growth_copies)
        return p;
    p.stored_bytes = d->missing_bytes / d->growth_copies;
    uint64_t *ids = mem_zalloc(d->n * sizeof(*ids)), *sizes = mem_zalloc(d->n * sizeof(*sizes));
    ARRAY_FOR_EACH(const struct space_disk, disk, d->disks, d->n) {
        p.stored_bytes += (disk->ours - MIN(disk->ours, disk->free)) / d->growth_copies;
        if (!disk->machine || disk->is_silent)
            continue;
        unsigned i = 0;
        while (i < p.machines && ids[i] != disk->machine)
            i++;
        p.machines += i == p.machines;
        ids[i] = disk->machine;
        sizes[i] += less_reserve(disk, disk->ours);
        p.is_tight |= disk->groups && disk->free < disk_mark_bytes(disk->total, MARK_STEP);
    }
    p.capacity_bytes = capacity_bytes(sizes, p.machines, d->growth_copies);
    mem_free(ids);
    mem_free(sizes);
    return p;
}

/* The capacity assumes that data can be cut anywhere, but directories move whole. A tight disk shows that the steps
 * have fallen behind or have found no better layout. So only the room in the present groups counts then. */
static void count_pool(const struct space_disks *d, const struct pool *p, struct space *ret_s)
{
    uint64_t after_steps = p->is_tight ? 0 : p->capacity_bytes - MIN(p->capacity_bytes, p->stored_bytes);
    uint64_t now = fill_groups(d, room_of);
    ret_s->total = p->capacity_bytes;
    ret_s->free = MAX(now, after_steps);
    if (d->missing_bytes) /* While copies are missing, used plus free space can exceed the capacity. */
        ret_s->total = MAX(ret_s->total, p->stored_bytes + ret_s->free);
}

/* ---- the figures of statfs ---- */

static bool each_disk_has_all(const struct space_disks *d)
{
    unsigned disks = 0;
    ARRAY_FOR_EACH(const struct space_disk, disk, d->disks, d->n)
        disks += disk->groups && !disk->is_silent;
    for (unsigned at = 0; at < d->n_replicas;)
        if (take_group(d, &at).n < disks)
            return false;
    return true;
}

/* A member that is getting its copy stores no write, and a deletion frees nothing on its disk. So that disk does not
 * count (P139). Returns the number of learners. */
static unsigned drop_filling(const struct space_disks *d, uint64_t gid, struct members *m)
{
    unsigned learners = 0;
    ARRAY_FOR_EACH(const struct space_replica, r, d->replicas, d->n_replicas) {
        if (r->gid != gid || !r->filling)
            continue;
        struct members others = {0};
        for (unsigned i = 0; i < m->n; i++)
            if (m->disks[i] != r->disk)
                others.disks[others.n++] = m->disks[i];
        *m = others.n ? others : *m;
        learners += r->filling == CTRL_FILLING_LEARNER;
    }
    return learners;
}

void space_count(const struct space_disks *d, unsigned copies, uint64_t gid, struct space *ret_s)
{
    if (!d->n)
        return;
    const struct pool pool = pool_of(d);
    bool can_rearrange = pool.machines > d->growth_copies, by_majority = !can_rearrange && each_disk_has_all(d);
    gid = by_majority && !members_of(d, gid).n ? d->replicas[0].gid : gid;
    struct members m = members_of(d, gid);
    const unsigned learners = drop_filling(d, gid, &m), voters = copies - MIN(copies, learners);
    if (m.n) {
        const struct space_disk *deciding = &d->disks[m.disks[by_majority ? MIN(voters / 2, m.n - 1) : m.n - 1]];
        ret_s->total = deciding->total;
        ret_s->free = room_of(deciding);
    } else if (can_rearrange) {
        count_pool(d, &pool, ret_s);
    } else {
        ret_s->total = fill_groups(d, total_of);
        ret_s->free = fill_groups(d, room_of);
    }
    ret_s->free = MIN(ret_s->free, ret_s->total);
    ret_s->total = MAX(ret_s->total, 1); /* 0 would mean that nothing is known. */
}

bool space_parse(struct bytes nodes, unsigned copies, uint64_t gid, struct space *ret_s)
{
    struct space_disks d = {0};
    bool parsed = space_disks_parse(nodes, &d);
    space_count(&d, copies, gid, ret_s);
    space_disks_release(&d);
    return parsed;
}

void space_seen(const struct space *s, uint64_t *ret_total, uint64_t *ret_free)
{
    const uint64_t unknown = (uint64_t)1 << 40;
    uint64_t total = s->total ? s->total : unknown, free = s->total ? s->free : unknown,
             left = s->max - MIN(s->used, s->max);
    *ret_total = s->max ? s->max : total;
    *ret_free = s->max ? MIN(left, free) : free;
}
