/* A mount with the real client/pin has large files open, which the administrator removes and overwrites. It must go on
 * reading their bytes, and their rows must go in the end. */
#include <stdio.h>

#include "client/handover.h"
#include "client/pin/pinner.h"
#include "tests/sim/bed.h"
#include "tests/sim/outages.h"
#include "tests/sim/vfs_mem.h"

#define FILES 4u /* The even ones are removed, and the odd ones changed in place. */
#define FILE_BYTES 70000u
#define CALLS_MAX 64u
#define GRACE_MS (OLD_VERSION_TTL_US / 1000)

struct open_file {
    char key[16];
    uint8_t fill; /* Each of its bytes. */
    struct pin_target target;
    bool wanted;
};

static struct {
    struct sim_caller *caller;
    struct pinner *pinner;
    uint64_t calls[CALLS_MAX]; /* The pinner's ids; 0: free. */
    struct open_file files[FILES];
    uint64_t table_bytes; /* Before the files were made. */
    struct sim_op op;     /* The request that the scenario waits for. */
    enum rgkv_err err;
    struct kv_attr attr;
    struct buf data;
} mount;

/* The store refuses a pin for a file that has not changed, so this mount needs no KV_STAT. */
static void polled(struct bytes slots)
{
    for (struct open_file *f = mount.files; f < mount.files + FILES; f++) {
        if (!f->target.ino || !pinner_may_have_changed(slots, f->target.ino))
            continue;
        if (f->wanted)
            pinner_release(mount.pinner, f->target);
        pinner_want(mount.pinner, f->target, bytes_str(f->key));
        f->wanted = true;
    }
}

static void request_done(struct sim *s, const struct client_effect *e)
{
    if (e->tag != &mount.op) {
        uint64_t *id = e->tag;
        polled(pinner_replied(mount.pinner, *id, e).slots);
        *id = 0;
        return;
    }
    mount.op.busy = false;
    mount.err = e->err;
    mount.attr = e->err ? (struct kv_attr){0} : e->reply->attr;
    buf_set(&mount.data, e->err ? BYTES_EMPTY : e->reply->data);
}

static void live(struct sim *s, uint64_t ms)
{
    for (uint64_t end_us = s->now_us + ms * 1000; s->now_us < end_us && !s->failed; pass(s, 100)) {
        struct pinner_request r;
        while (outage_is_running(s, mount.caller) && pinner_next(mount.pinner, s->now_us, &r)) {
            uint64_t *id = mount.calls;
            while (*id)
                ASSERT(++id < mount.calls + CALLS_MAX);
            *id = r.id;
            struct client_request q = {.kind = CLIENT_KV, .tag = id, .kv = &r.kv};
            q.deadline_us = s->now_us + PINNER_TIMEOUT_US;
            client_submit(mount.caller->client, &q, s->now_us);
        }
        caller_drain(s, mount.caller);
    }
}

static enum rgkv_err request(struct sim *s, const struct kv_request *q)
{
    if (s->failed)
        return RGKV_UNKNOWN;
    mount.op.busy = true;
    client_submit(mount.caller->client, &(struct client_request){.kind = CLIENT_KV, .tag = &mount.op, .kv = q},
                  s->now_us);
    caller_drain(s, mount.caller);
    bed_await(s, &mount.op, "a request of the mount");
    return mount.err;
}

static struct kv_request filling(enum kv_op op, const struct open_file *f, uint8_t fill)
{
    static uint8_t bytes[FILE_BYTES];
    static const struct kv_range all = {0, FILE_BYTES};
    struct kv_request q = {
        .op = op, .key = bytes_str(f->key), .mode = 0644, .ranges = &all, .n_ranges = op == KV_PATCH};
    q.data = bytes_of(memset(bytes, fill, FILE_BYTES), FILE_BYTES);
    return q;
}

static struct kv_request by_number(struct kv_request q, const struct open_file *f)
{
    q.key = bytes_str(f->key);
    q.flags = KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS | (f->target.version ? KV_IF_VERSION : 0);
    q.ino = f->target.ino;
    q.version = f->target.version;
    return q;
}

static void begin(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    memset(&mount, 0, sizeof mount);
    mount.caller = caller_add(s);
    mount.caller->on_done = request_done;
    mount.pinner = pinner_new(mount.caller->client);
    pinner_set_polling(mount.pinner, true);
    live(s, 3000);
    mount.table_bytes = table_bytes(s);
    for (unsigned i = 0; i < FILES; i++) {
        struct open_file *f = &mount.files[i];
        snprintf(f->key, sizeof f->key, "open%u", i);
        struct kv_request put = filling(KV_PUT, f, f->fill = (uint8_t)(1 + i));
        check(s, !request(s, &put), "the mount makes a file");
        f->target = (struct pin_target){mount.attr.ino, i % 2 ? mount.attr.version : 0};
    }
}

static void others_take_the_files(struct sim *s)
{
    for (const struct open_file *f = mount.files; f < mount.files + FILES; f++) {
        struct kv_request change = filling(KV_PATCH, f, 0xee), remove = {.op = KV_DELETE, .key = change.key};
        check(s, !bed_request(s, 0, f->target.version ? &change : &remove), "another client changes the file");
    }
}

static void mount_has_the_files(struct sim *s, bool writes)
{
    for (struct open_file *f = mount.files; f < mount.files + FILES; f++) {
        struct kv_request get = by_number((struct kv_request){.op = KV_GET, .length = FILE_BYTES}, f);
        bool read = !request(s, &get) && bytes_eq(buf_bytes(&mount.data), filling(KV_PUT, f, f->fill).data);
        check(s, read, "the mount reads the bytes that it has open");
        if (f->target.version || !writes)
            continue;
        struct kv_request write = by_number(filling(KV_PATCH, f, f->fill += FILES), f);
        check(s, !request(s, &write), "the mount writes its removed file");
    }
}

static void end(struct sim *s, uint64_t ms)
{
    for (unsigned i = 1; i < FILES; i += 2) {
        struct kv_request remove = {.op = KV_DELETE, .key = bytes_str(mount.files[i].key)};
        check(s, !bed_request(s, 0, &remove), "another client removes the file");
    }
    live(s, ms + GRACE_MS + 10000);
    check(s, table_bytes(s) < mount.table_bytes + FILE_BYTES, "the rows of the files go");
    pinner_free(mount.pinner);
    buf_release(&mount.data);
    outage_kill(s, mount.caller);
}

static void unmount(struct sim *s)
{
    pinner_stop(mount.pinner);
    live(s, 3000);
    check(s, pinner_is_idle(mount.pinner), "an unmount ends all pins");
    end(s, 0);
}

static void mount_archive(struct archive *a)
{
    ARCHIVE_PART(a, 1, client_archive, mount.caller->client);
    ARCHIVE_PART(a, 2, pinner_archive, mount.pinner);
    archive_leave(a);
    ASSERT(!archive_has_failed(a));
}

static void upgrade(struct sim *s)
{
    struct archive_pass saved, loaded;
    struct archive a;
    archive_save(&saved, &a);
    mount_archive(&a);
    pinner_free(mount.pinner);
    caller_renew(s, mount.caller);
    mount.pinner = pinner_new(mount.caller->client);
    memset(mount.calls, 0, sizeof mount.calls);
    archive_load(&loaded, buf_bytes(&saved.out), &a);
    mount_archive(&a);
    pinner_set_polling(mount.pinner, true);
    archive_pass_release(&saved);
    archive_pass_release(&loaded);
}

static void pins_last(struct sim *s)
{
    begin(s);
    others_take_the_files(s);
    live(s, draw(s, 3000));
    unsigned leader = leader_machine(s, 100);
    machine_down(s, leader);
    live(s, draw(s, 3000));
    upgrade(s);
    join(s, GIDS(101));
    live(s, 5000);
    machine_up(s, leader);
    leave(s, GIDS(100));
    live(s, GRACE_MS + 10000);
    mount_has_the_files(s, true);
    group_crash(s, GIDS(101));
    group_start(s, GIDS(101));
    live(s, GRACE_MS + 10000);
    mount_has_the_files(s, false);
    unmount(s);
}

static void long_outages(struct sim *s)
{
    begin(s);
    others_take_the_files(s);
    group_crash(s, GIDS(100));
    live(s, GRACE_MS + 10000);
    group_start(s, GIDS(100));
    live(s, 1000);
    for (unsigned machine = 3; machine < 6; machine++)
        machine_suspend(s, &s->machines[machine], 1000, 2 * PIN_EXPIRY_US);
    live(s, 10000);
    outage_cut(s, mount.caller, ALL_MACHINES, ALL_MACHINES);
    live(s, GRACE_MS + 10000);
    outage_cut(s, mount.caller, 0, 0);
    mount_has_the_files(s, true);
    unmount(s);
}

static void set_room(struct sim *s, uint64_t bytes)
{
    for (unsigned i = 3; i < 6; i++)
        vfs_mem_set_capacity(s->machines[i].disk, vfs_mem_used(s->machines[i].disk) + bytes);
}

static void full_disks(struct sim *s)
{
    begin(s);
    others_take_the_files(s);
    set_room(s, DISK_LOW_WATER_BYTES / 2);
    live(s, 2 * OLD_VERSION_FULL_TTL_US / 1000);
    struct kv_request put = filling(KV_PUT, &mount.files[0], 0);
    check(s, request(s, &put) == RGKV_NO_SPACE, "the disks are full");
    mount_has_the_files(s, false);
    set_room(s, 100 * DISK_LOW_WATER_BYTES);
    unmount(s);
}

static void mount_dies(struct sim *s)
{
    begin(s);
    others_take_the_files(s);
    live(s, PIN_EXPIRY_US / 1000 + GRACE_MS + 20000);
    mount_has_the_files(s, true);
    outage_kill(s, mount.caller);
    end(s, PIN_EXPIRY_US / 1000);
}

const struct scenario scenarios_pins[] = {
    {"O1", "open files outlive kills, moves and an upgrade of their mount", 9, -1, SCRIPT(pins_last), .extra_s = 300},
    {"O2", "open files outlive outages that are longer than the grace period", 6, -1, SCRIPT(long_outages),
     .extra_s = 300},
    {"O3", "open files stay while full disks reclaim old versions", 6, -1, SCRIPT(full_disks), .extra_s = 150},
    {"O4", "pins last while their mount lives, and no longer", 6, -1, SCRIPT(mount_dies), .extra_s = 800},
    {0},
};
