#include "fuse/core/state/space.h"

#include <stdlib.h>

#include "base/disk_marks.h"
#include "kv/request.h"

struct space_disk {
    uint64_t free, total; /* With the returning space, and with the node's reserve. */
    unsigned groups;
    bool is_silent;
};

struct space_stamp {
    unsigned disk;
    uint64_t gid, time_us;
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

/* The controller holds no data: "0,101" counts one group. */
static unsigned count_groups(const char *list)
{
    unsigned n = 0;
    for (char *end = NULL; list; list = *end == ',' ? end + 1 : NULL)
        n += strtoull(list, &end, 10) != 0;
    return n;
}

static bool parse_disk(const char *line, struct space_disk *ret_d)
{
    const char *free_bytes = field(line, "disk_free"), *soon = field(line, "disk_free_soon");
    const char *total = field(line, "disk_total"), *state = field(line, "state");
    if (!free_bytes || !total)
        return false;
    *ret_d = (struct space_disk){.free = strtoull(soon ? soon : free_bytes, NULL, 10),
                                 .total = strtoull(total, NULL, 10),
                                 .groups = count_groups(field(line, "groups")),
                                 .is_silent = state && !text_starts(state, "up")};
    return ret_d->total && ret_d->groups;
}

/* The list is like "101:5000,102:7000". */
static void parse_stamps(const char *list, struct space_disks *d)
{
    for (char *end = NULL; list; list = *end == ',' ? end + 1 : NULL) {
        uint64_t gid = strtoull(list, &end, 10);
        if (*end != ':')
            return;
        ARRAY_RESERVE_ONE(d->stamps, d->n_stamps, d->stamps_room);
        d->stamps[d->n_stamps++] = (struct space_stamp){d->n, gid, strtoull(end + 1, &end, 10)};
    }
}

bool space_disks_parse(struct bytes nodes, struct space_disks *d)
{
    struct space_disks parsed = {0};
    struct buf line = {0};
    struct space_disk disk;
    for (struct bytes text; (text = bytes_take_word(&nodes, "\n")).len;) {
        buf_set(&line, text);
        if (!parse_disk(buf_string(&line), &disk))
            continue;
        if (!disk.is_silent)
            parse_stamps(field(buf_string(&line), "stamps"), &parsed);
        ARRAY_RESERVE_ONE(parsed.disks, parsed.n, parsed.room);
        parsed.disks[parsed.n++] = disk;
    }
    buf_release(&line);
    if (!parsed.n)
        return false;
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
    *ret_copy = (struct space_disks){copy_array(d->disks, d->n * sizeof(*d->disks)),          d->n,        d->n,
                                     copy_array(d->stamps, d->n_stamps * sizeof(*d->stamps)), d->n_stamps, d->n_stamps};
}

void space_disks_release(struct space_disks *d)
{
    mem_free(d->disks);
    mem_free(d->stamps);
    *d = (struct space_disks){0};
}

/* ---- newer deletions ---- */

void space_disks_stamps(const struct space_disks *d, uint64_t gid, struct buf *out)
{
    for (unsigned i = 0, n = 0; i < d->n_stamps && n < KV_STAMPS_MAX; i++) {
        if (d->stamps[i].gid != gid)
            continue;
        buf_put_le64(out, d->stamps[i].time_us);
        n++;
    }
}

void space_disks_add(struct space_disks *d, uint64_t gid, struct bytes reply)
{
    struct reader r = reader_of(reply);
    for (unsigned i = 0; i < d->n_stamps; i++)
        if (d->stamps[i].gid == gid)
            d->disks[d->stamps[i].disk].free += read_le64(&r);
}

/* ---- the room ---- */

/* A node keeps the last bytes of its disk as a reserve. */
static uint64_t room_of(const struct space_disk *d) { return d->free - MIN(d->free, disk_low_water_bytes(d->total)); }

static int by_room_descending(const void *a, const void *b)
{
    return (room_of(a) < room_of(b)) - (room_of(a) > room_of(b));
}

/* True if `disk` counts towards the space. A silent node's disk counts only if all nodes are silent, because their last
 * reports are then the best information. */
static bool counts(const struct space_disks *d, const struct space_disk *disk)
{
    for (unsigned i = 0; disk->is_silent && i < d->n; i++)
        if (!d->disks[i].is_silent)
            return false;
    return true;
}

static void count_majority(const struct space_disks *d, unsigned copies, struct space *ret_s)
{
    struct space_disk sorted[MEMBERS_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < d->n; i++)
        if (counts(d, &d->disks[i]))
            sorted[n++] = d->disks[i];
    qsort(sorted, n, sizeof *sorted, by_room_descending);
    const struct space_disk *deciding = &sorted[MIN(copies / 2, n - 1)];
    ret_s->total = deciding->total;
    ret_s->free = room_of(deciding);
}

/* Silent nodes take no data, so the others hold fewer copies. */
static void count_sum(const struct space_disks *d, unsigned copies, struct space *ret_s)
{
    uint64_t replicas = 0, counted_replicas = 0, total = 0, room = 0;
    for (const struct space_disk *disk = d->disks; disk < d->disks + d->n; disk++) {
        replicas += disk->groups;
        if (!counts(d, disk))
            continue;
        counted_replicas += disk->groups;
        total += disk->total / copies;
        room += room_of(disk) / copies;
    }
    double factor = (double)replicas / (double)counted_replicas;
    ret_s->total = (uint64_t)((double)total * factor);
    ret_s->free = (uint64_t)((double)room * factor);
}

void space_count(const struct space_disks *d, unsigned copies, struct space *ret_s)
{
    if (!d->n)
        return;
    if (d->n <= MIN(copies, MEMBERS_MAX))
        count_majority(d, copies, ret_s);
    else
        count_sum(d, copies, ret_s);
    ret_s->free = MIN(ret_s->free, ret_s->total);
}

bool space_parse(struct bytes nodes, unsigned copies, struct space *ret_s)
{
    struct space_disks d = {0};
    bool parsed = space_disks_parse(nodes, &d);
    space_count(&d, copies, ret_s);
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
