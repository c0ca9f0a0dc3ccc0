#include "wire/guard.h"

#include <stdlib.h>
#include <tpl.h>

#define LENGTH_AT 4u       /* behind magic and flags */
#define FORMAT_AT 8u
#define FORMAT_BYTES_MAX sizeof("U#A(U#)A(U#)A(U#)A(U#)")
#define HEAD_BYTES_MAX (FORMAT_AT + FORMAT_BYTES_MAX + 4 * (1 + SHAPE_TABLES_MAX))

extern tpl_hook_t tpl_hook;

static int oops_quiet(const char *format, ...) { return 0; }

/* tpl goes on after this as if nothing had happened, so it must not return. The guard leaves no way to get here. */
static void fatal_bug(const char *format, ...) { ASSERT(!"tpl: fatal"); }

static const char *const formats[] = {"U#", "U#A(U#)", "U#A(U#)A(U#)", "U#A(U#)A(U#)A(U#)", "U#A(U#)A(U#)A(U#)A(U#)"};
static_assert(ARRAY_LEN(formats) == SHAPE_TABLES_MAX + 1, "a format for each number of tables");

/* Magic, flags, length and format as tpl writes them, for each number of tables. */
static uint8_t heads[ARRAY_LEN(formats)][FORMAT_AT + FORMAT_BYTES_MAX];

static size_t format_bytes(const struct shape *s)
{
    ASSERT(s->n_tables < ARRAY_LEN(formats));
    return sizeof("U#") + s->n_tables * strlen("A(U#)");
}

/* tpl_map takes one address and one count per '#'; those that the format does not name are not looked at. */
static void head_learn(unsigned n_tables)
{
    const struct shape s = {.numbers = 1, .n_tables = n_tables};
    uint64_t number = 0;
    uint8_t image[256];
    size_t len = shape_bytes(&s, (unsigned[SHAPE_TABLES_MAX]){0});
    static_assert(SHAPE_TABLES_MAX == 4, "one pair for each table");
    tpl_node *map = tpl_map((char *)(uintptr_t)formats[n_tables], &number, 1, &number, 1, &number, 1, &number, 1, &number, 1);
    ASSERT(map && len <= sizeof(image));
    int err = tpl_pack(map, 0);
    ASSERT(!err);
    err = tpl_dump(map, TPL_MEM | TPL_PREALLOCD, image, len);
    ASSERT(!err);
    tpl_free(map);
    memcpy(heads[n_tables], image, FORMAT_AT + format_bytes(&s));
}

/* Before main, so that no thread ever sees them change: tpl's only global state, and ours. */
__attribute__((constructor)) static void tpl_prepare(void)
{
    tpl_hook.oops = oops_quiet;
    tpl_hook.fatal = fatal_bug;
    tpl_hook.malloc = mem_alloc;
    tpl_hook.realloc = mem_realloc;
    tpl_hook.free = mem_free;
    tpl_hook.gather_max = 1;
    for (unsigned t = 0; t < ARRAY_LEN(formats); t++)
        head_learn(t);
}

size_t shape_numbers_at(const struct shape *s) { return FORMAT_AT + format_bytes(s) + 4 * (1 + s->n_tables); }

static uint8_t *put_native32(uint8_t *to, uint32_t v)
{
    memcpy(to, &v, sizeof(v));
    return to + sizeof(v);
}

uint8_t *shape_head_write(const struct shape *s, uint8_t *image, size_t image_bytes)
{
    size_t len = FORMAT_AT + format_bytes(s);
    memcpy(image, heads[s->n_tables], len);
    put_native32(image + LENGTH_AT, (uint32_t)image_bytes);
    uint8_t *to = put_native32(image + len, s->numbers);
    for (unsigned t = 0; t < s->n_tables; t++)
        to = put_native32(to, s->tables[t].columns);
    return to;
}

size_t shape_bytes(const struct shape *s, const unsigned rows[SHAPE_TABLES_MAX])
{
    size_t bytes = shape_numbers_at(s) + 8 * s->numbers;
    for (unsigned t = 0; t < s->n_tables; t++)
        bytes += 4 + (size_t)8 * rows[t] * s->tables[t].columns;
    return bytes;
}

size_t shape_bytes_max(const struct shape *s)
{
    unsigned rows[SHAPE_TABLES_MAX] = {0};
    for (unsigned t = 0; t < s->n_tables; t++)
        rows[t] = s->tables[t].rows_max;
    return shape_bytes(s, rows);
}

static uint32_t take_native32(struct reader *r)
{
    uint32_t v = 0;
    struct bytes b = read_bytes(r, sizeof(v));
    if (r->ok)
        memcpy(&v, b.data, sizeof(v));
    return v;
}

static bool head_ok(struct reader *r, const struct shape *s)
{
    uint8_t head[HEAD_BYTES_MAX];
    size_t len = (size_t)(shape_head_write(s, head, r->rest.len) - head);
    return bytes_eq(read_bytes(r, len), bytes_of(head, len)) && r->ok;
}

static bool table_ok(struct reader *r, const struct shape_table *t, unsigned *ret_rows)
{
    uint32_t rows = take_native32(r);
    if (!r->ok || rows > t->rows_max)
        return false;
    read_bytes(r, (size_t)8 * rows * t->columns);
    *ret_rows = rows;
    return r->ok;
}

bool guard_image(struct bytes image, const struct shape *s, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    struct reader r = reader_of(image);
    if (!head_ok(&r, s))
        return false;
    read_bytes(&r, (size_t)8 * s->numbers);
    for (unsigned t = 0; t < s->n_tables; t++)
        if (!table_ok(&r, &s->tables[t], &ret_rows[t]))
            return false;
    return reader_done(&r);
}
