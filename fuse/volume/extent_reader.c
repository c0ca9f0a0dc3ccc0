#include "fuse/volume/extent_reader.h"

#include <sys/mman.h>
#include <unistd.h>

#include "client/volume/extent_reason.h"
#include "fuse/core/helper/helper.h"
#include "fuse/volume/extent_process.h"
#include "net/channel.h"

#define SLOTS_BYTES (EXTENT_READS_MAX * sizeof(struct extent_slot))
#define REPORT_BYTES_MIN (4u << 20) /* A report for each read would wake the node as often as local reads do. */

struct extent_reader {
    struct mount *m;
    struct volume *volume;
    struct helper *helper;
    struct extent_slot *slots; /* NULL: no process runs. */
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

static void run(void *arg, int socket) { extent_process_run(((struct extent_reader *)arg)->slots, socket); }

static void end_read(struct extent_reader *r, unsigned slot, const uint8_t *buffer)
{
    r->is_busy[slot] = false;
    r->m->stats.extent_reads += buffer != NULL;
    r->m->stats.extent_read_failures += !buffer;
    volume_extents_read(r->volume, slot, buffer, mount_boot_us());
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
        munmap(r->slots, SLOTS_BYTES);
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

/* The first byte sent forks the helper. MADV_DONTFORK then stops later children from keeping the slots allocated. */
static void start_process(struct extent_reader *r)
{
    void *memory = mmap(NULL, SLOTS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED)
        return;
    r->slots = memory;
    for (unsigned slot = 0; slot < EXTENT_READS_MAX; slot++)
        sem_init(&r->slots[slot].start, true, 0);
    send_byte(r);
    if (r->slots)
        (void)madvise(r->slots, SLOTS_BYTES, MADV_DONTFORK);
}

/* ---- the driver's calls ---- */

struct extent_reader *extent_reader_new(struct mount *m, struct volume *v)
{
    struct extent_reader *r = mem_alloc(sizeof *r);
    *r = (struct extent_reader){.m = m, .volume = v, .is_root = geteuid() == 0};
    r->helper = helper_new(m->loop, &(struct helper_hooks){run, acknowledged, process_ended, r});
    return r;
}

void extent_reader_free(struct extent_reader *r)
{
    helper_free(r->helper);
    unmap_slots(r);
    mem_free(r);
}

void extent_reader_follow_passes(struct extent_reader *r)
{
    const struct pass_counts now = net_client_channels(r->m->client)->passes, before = r->passes;
    r->passes = now;
    if (now.ended != before.ended || now.valid != before.valid)
        volume_allow_extent_reads(r->volume, now.valid > 0);
    if (now.ended != before.ended && r->slots)
        send_byte(r);
}

void extent_reader_update_reason(struct extent_reader *r)
{
    if (!volume_extent_reason_is_due(r->volume))
        return;
    const struct local_member member = volume_local_member(r->volume);
    struct extent_path path = {.is_root = r->is_root};
    if (member.addr) {
        path.has_tls = net_client_has_tls(r->m->client, member.addr);
        path.has_socket = channels_is_up(net_client_channels(r->m->client), member.addr);
    }
    r->m->extent_reason = volume_extent_reason(r->volume, member, path);
}

static const struct segment_pass *pass_for(const struct net_client *client, struct map_source source)
{
    const struct ctrl_member *member = member_of(client, source);
    return member ? channels_pass(net_client_channels(client), member->addr) : NULL;
}

void extent_reader_start(struct extent_reader *r, unsigned slot, const struct extent_plan *plan)
{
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
