#include "fuse/catalog/placing.h"

#include <stdlib.h>

#include "base/staging_name.h"
#include "client/volume_list/volume_list.h"
#include "fuse/catalog/private.h"
#include "fuse/catalog/records.h"
#include "fuse/catalog/rename.h"
#include "net/own_addr.h"

struct candidates {
    struct shard_question question; /* It borrows the next two members. */
    struct space_disks disks;
    struct shard_use *uses;
};

enum rgkv_err placing_read_disks(struct cluster *c, struct buf *why)
{
    const struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_NODES, .number = CTRL_READ_WITH_STAMPS};
    return cluster_ask(c, &q, why);
}

/* The caller must call candidates_release(), even after an error. */
static enum rgkv_err candidates_init(struct candidates *s, struct cluster *c, const char *name,
                                     struct expected_size size, struct buf *why)
{
    *s = (struct candidates){.uses = mem_zalloc(c->view.nshards * sizeof(*s->uses))};
    s->question = (struct shard_question){.view = &c->view,
                                          .disks = &s->disks,
                                          .uses = s->uses,
                                          .home = kv_key_shard(bytes_str(name), c->view.nshards),
                                          .size = size};
    if (c->view.n_groups < 2)
        return RGKV_OK;
    enum rgkv_err err = placing_read_disks(c, why);
    if (!err)
        (void)space_disks_parse(buf_bytes(&c->reply.data), &s->disks);
    return err;
}

static void candidates_release(struct candidates *s)
{
    space_disks_release(&s->disks);
    mem_free(s->uses);
}

/* A volume outside the group that its name hashes to needs both groups for a first lookup. So it is placed elsewhere
 * only with growth, or if that group lacks room. */
static bool may_leave_group(const struct candidates *s)
{
    return s->disks.growth_copies || shard_home_lacks_room(&s->question);
}

static struct shard_use use_of(const struct volume_part *p, bool is_local)
{
    struct shard_use use = {.is_listed = true, .is_empty = !p->entries.len && !p->resume.len, .is_local = is_local};
    struct reader r = reader_of(p->entries);
    for (struct volume_entry e; volume_entry_next(&r, &e);) {
        bool counts = !bytes_starts(e.name, bytes_str(".")) || staging_is_name(e.name);
        use.volumes += counts;
        use.unused_volumes += counts && !e.token && !e.bytes;
    }
    return use;
}

/* One reply covers the group's shards from `first` on, as far as a page goes. */
static enum rgkv_err list_from(struct cluster *c, uint32_t first, bool is_local, struct shard_use *uses,
                               struct buf *why)
{
    enum rgkv_err err = cluster_ask_kv(c, (struct kv_request){.op = KV_VOLUME_LIST, .shard = first}, why);
    struct reader r = reader_of(err ? BYTES_EMPTY : buf_bytes(&c->reply.data));
    for (struct volume_part p; volume_part_next(&r, &p);)
        if (p.shard < c->view.nshards)
            uses[p.shard] = use_of(&p, is_local);
    return err;
}

/* Reads at most two pages, because the root may have millions of files: from the home on, and from the first shard. */
static enum rgkv_err list_group(struct cluster *c, struct candidates *s, uint64_t gid, bool is_local, struct buf *why)
{
    const uint32_t starts[] = {s->question.home, 0};
    enum rgkv_err err = RGKV_OK;
    for (size_t i = 0; i < ARRAY_LEN(starts) && !err; i++) {
        uint32_t first = starts[i];
        while (first < c->view.nshards && c->view.shards[first].holder != gid)
            first++;
        if (first < c->view.nshards && !s->uses[first].is_listed)
            err = list_from(c, first, is_local, s->uses, why);
    }
    return err;
}

static enum rgkv_err choose_in_own_group(struct cluster *c, struct candidates *s, uint32_t *ret_shard, struct buf *why)
{
    uint32_t home = s->question.home, n = c->view.nshards, distance = 0;
    enum rgkv_err err = list_group(c, s, c->view.shards[home].holder, false, why);
    while (distance < n && !s->uses[(home + distance) % n].is_empty)
        distance++;
    *ret_shard = distance < n ? (home + distance) % n : home;
    return err;
}

static bool has_local_member(const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (own_addr_is_local(m->addr))
            return true;
    return false;
}

/* A group that does not reply soon is passed over. */
static uint32_t choose_in_any_group(struct cluster *c, struct candidates *s)
{
    struct buf unused = {0};
    uint64_t timeout_us = c->timeout_us;
    c->timeout_us = VOLUME_LIST_GROUP_US;
    ARRAY_FOR_EACH(const struct ctrl_group, g, c->view.groups, c->view.n_groups)
        if (space_of_group(&s->disks, g->n, g->gid).fill > FILL_FULL)
            (void)!list_group(c, s, g->gid, has_local_member(g), &unused);
    c->timeout_us = timeout_us;
    buf_release(&unused);
    return shard_choose(&s->question);
}

enum rgkv_err placing_choose_shard(struct cluster *c, const char *name, struct expected_size size, uint32_t *ret_shard,
                                   struct buf *why)
{
    struct candidates s;
    enum rgkv_err err = candidates_init(&s, c, name, size, why);
    if (!err) /* Otherwise the records' shard would look empty. */
        err = records_prepare(c, why);
    if (!err && may_leave_group(&s))
        *ret_shard = choose_in_any_group(c, &s);
    else if (!err)
        err = choose_in_own_group(c, &s, ret_shard, why);
    candidates_release(&s);
    return err;
}

static void make_in_shard(struct cluster *c, const char *name, uint32_t shard, const struct volume_directory *dir,
                          struct buf *why)
{
    char hidden[HIDDEN_NAME_BYTES];
    struct buf room = {0};
    uint64_t random;
    arc4random_buf(&random, sizeof random);
    shard_hidden_name(MKDIR_PREFIX, random, shard, c->view.nshards, hidden);
    enum rgkv_err err = store_change(c, volume_directory_request(dir, bytes_str(hidden), &room), why);
    if (!err && rename_directory(c, hidden, name, why))
        (void)!store_change(c, (struct kv_request){.op = KV_RMDIR, .key = bytes_str(hidden)}, why);
    buf_release(&room);
}

void placing_make_directory(struct cluster *c, const char *name, const struct volume_directory *dir)
{
    struct candidates s;
    struct buf unused = {0};
    bool may_leave = !candidates_init(&s, c, name, (struct expected_size){0}, &unused) && may_leave_group(&s);
    uint32_t shard = may_leave ? choose_in_any_group(c, &s) : s.question.home;
    if (shard != s.question.home)
        make_in_shard(c, name, shard, dir, &unused);
    candidates_release(&s);
    buf_release(&unused);
}
