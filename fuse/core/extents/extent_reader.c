#include "fuse/core/extents/extent_reader.h"

#include <sys/mman.h>
#include <unistd.h>

#include "client/extents/extents.h"
#include "fuse/core/extents/extent_process.h"
#include "fuse/core/helper/helper.h"
#include "net/channel.h"
#include "net/net_driver.h"

#define REPORT_BYTES_MIN (4u << 20) /* A report for each read would wake the node as often as local reads do. */

struct extent_reader {
    struct mount *m;
    struct net_driver driver;
    struct extent_options options; /* As last given to the engine. */
    struct helper *helper;
    struct extent_slot *slots; /* NULL: no process runs. */
    int slots_fd;              /* Only while the process starts. */
    bool is_busy[EXTENT_READS_MAX];
    struct pass_counts passes; /* As last seen. */
    uint64_t unreported_bytes;
    bool is_root;
};

static const struct ctrl_member *member_of(const struct net_client *client, struct map_source source)
{
    const struct ctrl_group *g = ctrl_view_group(client_view(net_client_engine(client)), source.gid);
    return g ? ctrl_member_find(g->members, g->n, source.member) : NULL;
}

static void count_bytes(struct extent_reader *r, const struct extent_plan *plan)
{
    for (unsigned i = 0; i < plan->n_parts; i++)
        r->unreported_bytes += plan->parts[i].len;
    const struct ctrl_member *member = member_of(r->m->client, plan->source);
    if (!member || r->unreported_bytes < REPORT_BYTES_MIN)
        return;
    net_client_report_extents_read(r->m->client, member->addr, r->unreported_bytes);
    r->unreported_bytes = 0;
}

/* ---- the process ---- */

static void run(void *arg, int socket)
{
    const struct extent_reader *r = arg;
    extent_process_start(socket, r->slots_fd, r->m->options->mountpoint);
}

static void end_read(struct extent_reader *r, unsigned slot, const uint8_t *buffer)
{
    r->is_busy[slot] = false;
    r->m->stats.extent_reads += buffer != NULL;
    r->m->stats.extent_read_failures += !buffer;
    client_extents_read(net_client_mutable_engine(r->m->client), slot, buffer, mount_boot_us());
}

static void acknowledged(void *arg, uint8_t slot)
{
    struct extent_reader *r = arg;
    ASSERT(slot < EXTENT_READS_MAX && r->is_busy[slot]);
    if (r->slots[slot].is_verified)
        count_bytes(r, &r->slots[slot].plan);
    end_read(r, slot, r->slots[slot].is_verified ? r->slots[slot].buffer : NULL);
}

static void unmap_slots(struct extent_reader *r)
{
    if (r->slots)
        munmap(r->slots, EXTENT_SLOTS_BYTES);
    r->slots = NULL;
}

static void process_ended(void *arg)
{
    struct extent_reader *r = arg;
    unmap_slots(r);
    for (unsigned slot = 0; slot < EXTENT_READS_MAX; slot++)
        if (r->is_busy[slot])
            end_read(r, slot, NULL);
}

static void send_byte(struct extent_reader *r) { helper_send(r->helper, bytes_of("", 1)); }

/* Sizes the memfd, maps it into memory and initializes its slots. MADV_DONTFORK stops other children of the mount from
 * keeping them allocated. */
static struct extent_slot *map_slots(int fd)
{
    if (ftruncate(fd, EXTENT_SLOTS_BYTES))
        return NULL;
    struct extent_slot *slots = mmap(NULL, EXTENT_SLOTS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (slots == MAP_FAILED)
        return NULL;
    (void)madvise(slots, EXTENT_SLOTS_BYTES, MADV_DONTFORK);
    for (unsigned slot = 0; slot < EXTENT_READS_MAX; slot++)
        sem_init(&slots[slot].start, true, 0);
    return slots;
}

/* The first byte sent forks the helper. */
static void start_process(struct extent_reader *r)
{
    r->slots_fd = memfd_create(EXTENT_PROCESS_NAME, MFD_CLOEXEC);
    if (r->slots_fd < 0)
        return;
    r->slots = map_slots(r->slots_fd);
    if (r->slots)
        send_byte(r);
    close(r->slots_fd);
}

/* ---- the driver's hooks ---- */

/* Gives the engine its options, including a cache size that a remount has changed. Extent reads are allowed while the
 * mount has a *pass*: a node's permission to open its segments. When any pass ends, drops all maps and descriptors. */
static void configure(struct extent_reader *r)
{
    struct client *engine = net_client_mutable_engine(r->m->client);
    const struct pass_counts now = net_client_channels(r->m->client)->passes;
    const bool has_ended = now.ended != r->passes.ended;
    const struct extent_options wanted = {.is_allowed = now.valid > 0, .cache_bytes = r->m->options->cache_bytes};
    r->passes = now;
    if (has_ended)
        client_extents_set(engine, &(struct extent_options){0});
    if (has_ended && r->slots)
        send_byte(r);
    if (has_ended || wanted.is_allowed != r->options.is_allowed || wanted.cache_bytes != r->options.cache_bytes)
        client_extents_set(engine, &wanted);
    r->options = wanted;
}

static void update_reason(struct extent_reader *r)
{
    struct client *engine = net_client_mutable_engine(r->m->client);
    struct local_member member;
    struct extent_path path = {.is_root = r->is_root};
    if (!client_extent_reason_is_due(engine, &member))
        return;
    if (member.addr) {
        path.has_tls = net_client_has_tls(r->m->client, member.addr);
        path.has_socket = channels_is_up(net_client_channels(r->m->client), member.addr);
    }
    r->m->extent_reason = client_extent_reason(engine, member, path);
}

static bool take_turn(void *arg)
{
    configure(arg);
    update_reason(arg);
    return false;
}

static const struct segment_pass *pass_for(const struct net_client *client, struct map_source source)
{
    const struct ctrl_member *member = member_of(client, source);
    return member ? channels_pass(net_client_channels(client), member->addr) : NULL;
}

static void start_read(void *arg, unsigned slot, const struct extent_plan *plan)
{
    struct extent_reader *r = arg;
    const struct segment_pass *pass = pass_for(r->m->client, plan->source);
    if (pass && !r->slots)
        start_process(r);
    if (!pass || !r->slots) {
        end_read(r, slot, NULL);
        return;
    }
    r->is_busy[slot] = true;
    r->slots[slot].pass = *pass;
    r->slots[slot].plan = *plan;
    sem_post(&r->slots[slot].start);
}

/* ---- the mount's calls ---- */

void extent_reader_start(struct mount *m)
{
    static const struct net_driver_hooks hooks = {.turn = take_turn, .read_extents = start_read};
    struct extent_reader *r = m->extent_reader = mem_alloc(sizeof *r);
    *r = (struct extent_reader){.m = m, .is_root = geteuid() == 0};
    r->helper = helper_new(m->loop, &(struct helper_hooks){run, acknowledged, process_ended, r});
    net_client_drive(m->client, &r->driver, &hooks, r);
}

void extent_reader_close(struct mount *m)
{
    struct extent_reader *r = m->extent_reader;
    helper_free(r->helper);
    unmap_slots(r);
    mem_free(r);
    m->extent_reader = NULL;
}
