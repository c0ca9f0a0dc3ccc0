/* One client overwrites the pages of a file while machines die and its shard moves. Its requests have no deadline, so
 * the file must always equal the model. */
#include <limits.h>

#include "tests/sim/bed.h"

#define FIRST_GROUP 100u
#define SECOND_GROUP 101u
#define CALLER 1u
#define PAGE_BYTES 4096u
#define PAGES 24u

struct paged_file {
    uint64_t version;
    uint8_t bytes[PAGES * PAGE_BYTES];
};

static enum rgkv_err request(struct sim *s, struct kv_request q)
{
    q.key = bytes_str("f");
    q.mode = 0644;
    return bed_request(s, CALLER, &q);
}

static void write_pages(struct sim *s, struct paged_file *f, unsigned first, unsigned n)
{
    struct kv_range range = {first * PAGE_BYTES, MIN(n, PAGES - first) * PAGE_BYTES};
    struct kv_request q = {.op = KV_PATCH, .n_ranges = 1, .ranges = &range};
    q.data = bytes_of(memset(f->bytes + range.offset, (int)(1 + draw(s, 255)), range.len), range.len);
    check(s, !request(s, q), "pages are written");
    f->version = s->bed->request_attr.version;
}

static void check_page(struct sim *s, const struct paged_file *f, unsigned page)
{
    struct kv_request get = {.op = KV_GET, .flags = KV_IF_VERSION, .version = f->version};
    get.offset = page * PAGE_BYTES;
    get.length = PAGE_BYTES;
    check(s,
          !request(s, get) && bytes_eq(buf_bytes(&s->bed->request_data), bytes_of(f->bytes + get.offset, get.length)),
          "a page has the bytes of its version");
}

static void overwrite(struct sim *s, struct paged_file *f)
{
    const struct paged_file old = *f;
    unsigned page = draw(s, PAGES);
    write_pages(s, f, page, 1 + draw(s, 2));
    check_page(s, f, draw(s, PAGES));
    check_page(s, &old, page);
}

static void pages_last(struct sim *s)
{
    struct paged_file f;
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
    check(s, !request(s, (struct kv_request){.op = KV_PUT}), "the file is made");
    write_pages(s, &f, 0, PAGES);
    for (unsigned round = 0; round < 4 && !s->failed; round++) {
        unsigned leader = leader_machine(s, FIRST_GROUP + draw(s, 2));
        move(s, kv_key_shard(bytes_str("f"), s->nshards), FIRST_GROUP + round % 2);
        for (unsigned i = 0; i < 12; i++) {
            if (i == 4 && leader != UINT_MAX)
                machine_down(s, leader);
            overwrite(s, &f);
        }
        if (leader != UINT_MAX)
            machine_up(s, leader);
    }
    pass(s, OLD_VERSION_TTL_US / 1000 + 3000);
    for (unsigned page = 0; page < PAGES; page++)
        check_page(s, &f, page);
}

const struct scenario scenarios_pages[] = {
    {"H3", "overwritten pages outlive kills, moves and their collection", 9, -1, SCRIPT(pages_last), .extra_s = 100},
    {0},
};
