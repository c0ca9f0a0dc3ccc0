/* One client changes a sparse file of up to 16 TiB, and renames it between shards, while machines die, shards move and
 * disks fill. Its requests have no deadline, so the file must always equal the model. */
#include <limits.h>

#include "tests/sim/bed.h"
#include "tests/sim/vfs_mem.h"

#define CHUNK ((uint64_t)VALUE_CHUNK_BYTES)
#define FIRST_GROUP 100u
#define SECOND_GROUP 101u
#define CALLER 1u
#define MARKS 2u /* The bytes at the start of a chunk that may be written. */

static const uint32_t places[] = {0, 1, 100, 127, 128, 65535, 65536, 16777216, VALUE_CHUNKS_MAX - 1};
#define PLACES ((unsigned)ARRAY_LEN(places))

struct sparse_file {
    char key[2];     /* A letter. */
    unsigned places; /* The file ends with the chunk of the last of them. */
    uint8_t marks[PLACES][MARKS];
};

static uint64_t end_of(unsigned n_places) { return n_places ? (places[n_places - 1] + 1ull) * CHUNK : 0; }

static enum rgkv_err request(struct sim *s, const struct sparse_file *f, struct kv_request q)
{
    q.key = bytes_str(f->key);
    q.mode = 0644;
    return bed_request(s, CALLER, &q);
}

static void check_file(struct sim *s, const struct sparse_file *f)
{
    uint64_t allocated = 0;
    for (unsigned p = 0; p < f->places; p++) {
        bool has_data = f->marks[p][0] || f->marks[p][1];
        struct kv_request get = {.op = KV_GET, .offset = places[p] * CHUNK, .length = MARKS};
        check(s, !request(s, f, get) && bytes_eq(buf_bytes(&s->bed->request_data), bytes_of(f->marks[p], MARKS)),
              "a chunk has the bytes that were written");
        get.flags = KV_EXTENT;
        check(s, !request(s, f, get) && (le_read(s->bed->request_data.data, 8) == get.offset) == has_data,
              "a chunk is a hole unless it was written");
        allocated += has_data * CHUNK;
    }
    const struct kv_attr *a = &s->bed->request_attr;
    check(s, !request(s, f, (struct kv_request){.op = KV_STAT}) && a->size == end_of(f->places), "the size is right");
    check(s, kv_attr_allocated(a) == allocated, "only written chunks count");
}

static void resize(struct sim *s, struct sparse_file *f, unsigned n_places)
{
    struct kv_request q = {.op = KV_PATCH, .flags = KV_TRUNCATE, .new_size = end_of(n_places)};
    check(s, !request(s, f, q), "the file is truncated");
    memset(f->marks + n_places, 0, (PLACES - n_places) * MARKS);
    f->places = n_places;
}

static void punch(struct sim *s, struct sparse_file *f, unsigned first, unsigned end)
{
    struct kv_request q = {.op = KV_PATCH, .flags = KV_PUNCH, .span = {places[first] * CHUNK, end_of(end)}};
    check(s, !request(s, f, q), "a hole is punched");
    memset(f->marks + first, 0, (end - first) * MARKS);
}

static void write_mark(struct sim *s, struct sparse_file *f)
{
    unsigned p = draw(s, f->places), i = draw(s, MARKS);
    f->marks[p][i] = (uint8_t)(1 + draw(s, 255));
    struct kv_request q = {.op = KV_PATCH, .n_ranges = 1, .ranges = &(struct kv_range){places[p] * CHUNK + i, 1}};
    q.data = bytes_of(&f->marks[p][i], 1);
    check(s, !request(s, f, q), "a byte is written");
}

/* Only a long run of chunks with data is collected as a range of keys. The model does not know these bytes. */
static void fill_first_chunks(struct sim *s, const struct sparse_file *f)
{
    static const uint8_t bytes[128] = {1};
    struct kv_range ranges[sizeof(bytes)];
    for (unsigned i = 0; i < sizeof(bytes); i++)
        ranges[i] = (struct kv_range){i * CHUNK, 1};
    struct kv_request q = {.op = KV_PATCH, .n_ranges = sizeof(bytes), .ranges = ranges};
    q.data = bytes_of(bytes, sizeof(bytes));
    check(s, !request(s, f, q), "each of the first chunks gets a byte");
}

static void change(struct sim *s, struct sparse_file *f)
{
    unsigned choice = draw(s, 12), first = draw(s, f->places);
    char key[2] = {(char)('a' + draw(s, 26))};
    if (choice == 0) {
        resize(s, f, 1 + draw(s, PLACES));
        resize(s, f, PLACES);
    } else if (choice <= 2) {
        punch(s, f, first, first + 1 + draw(s, f->places - first));
    } else if (choice == 3) {
        check(s, !request(s, f, (struct kv_request){.op = KV_RENAME, .key2 = bytes_str(key)}), "the file is renamed");
        f->key[0] = key[0];
    } else {
        write_mark(s, f);
    }
}

static void begin(struct sim *s, struct sparse_file *ret_f)
{
    *ret_f = (struct sparse_file){.key = "a"};
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
    check(s, !request(s, ret_f, (struct kv_request){.op = KV_PUT}), "the file is made");
    resize(s, ret_f, PLACES);
}

static void check_after_collection(struct sim *s, const struct sparse_file *f)
{
    check_file(s, f);
    pass(s, OLD_VERSION_TTL_US / 1000 + 3000);
    check_file(s, f);
}

static void holes_last(struct sim *s)
{
    struct sparse_file f;
    begin(s, &f);
    for (unsigned round = 0; round < 6 && !s->failed; round++) {
        unsigned leader = leader_machine(s, FIRST_GROUP + draw(s, 2));
        move(s, kv_key_shard(bytes_str(f.key), s->nshards), FIRST_GROUP + draw(s, 2));
        for (unsigned i = 0; i < 16; i++) {
            if (i == 4 && leader != UINT_MAX)
                machine_down(s, leader);
            change(s, &f);
        }
        if (leader != UINT_MAX)
            machine_up(s, leader);
        check_file(s, &f);
    }
    fill_first_chunks(s, &f);
    punch(s, &f, 0, PLACES);
    for (unsigned i = 0; i < PLACES; i++)
        write_mark(s, &f);
    check_after_collection(s, &f);
}

static void holes_when_full(struct sim *s)
{
    struct sparse_file f;
    begin(s, &f);
    for (unsigned i = 0; i < 30; i++)
        write_mark(s, &f);
    for (unsigned i = 3; i < s->n_machines; i++)
        vfs_mem_set_capacity(s->machines[i].disk, vfs_mem_used(s->machines[i].disk) + DISK_LOW_WATER_BYTES / 2);
    pass(s, 2500);
    struct kv_request write = {.op = KV_PATCH, .n_ranges = 1, .ranges = &(struct kv_range){0, 1}};
    write.data = bytes_str("x");
    check(s, request(s, &f, write) != RGKV_OK, "full disks refuse a write");
    punch(s, &f, 1, 6);
    resize(s, &f, PLACES - 1);
    check_after_collection(s, &f);
}

const struct scenario scenarios_holes[] = {
    {"H1", "a sparse file outlives kills, moves, renames and its collection", 9, -1, SCRIPT(holes_last),
     .extra_s = 100},
    {"H2", "full disks allow holes and truncations", 9, -1, SCRIPT(holes_when_full), .extra_s = 100},
    {0},
};
