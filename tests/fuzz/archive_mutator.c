/* libFuzzer's mutator for saved records (base/archive.h). It changes one field, and mends the lengths of the records
 * around it. Nearly every change of raw bytes would only be refused as damage. */
#include "base/archive.h"
#include "base/prng.h"

size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t max_size);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed);

#define GROWTH_BYTES 16u

struct field {
    uint8_t head; /* The tag times 2, plus 1 for bytes. */
    uint64_t number;
    struct bytes bytes;
    struct bytes whole;
};

static bool field_next(struct reader *r, struct field *ret_f)
{
    struct bytes before = r->rest;
    struct field f = {.head = read_u8(r)};
    if (f.head % 2)
        f.bytes = read_bytes(r, read_le32(r));
    for (uint8_t byte = 0x80, shift = 0; f.head % 2 == 0 && byte & 0x80 && shift < 64; shift += 7) {
        byte = read_u8(r);
        f.number |= (uint64_t)(byte & 0x7f) << shift;
    }
    f.whole = bytes_first(before, before.len - r->rest.len);
    *ret_f = f;
    return r->ok && f.head / 2 < ARCHIVE_TAGS;
}

static bool is_record(struct bytes bytes)
{
    struct field f;
    for (struct reader r = reader_of(bytes); r.rest.len;)
        if (!field_next(&r, &f))
            return false;
    return true;
}

static void put_number(struct buf *out, uint8_t head, uint64_t number)
{
    buf_put_u8(out, head);
    for (; number > 0x7f; number >>= 7)
        buf_put_u8(out, (uint8_t)(number | 0x80));
    buf_put_u8(out, (uint8_t)number);
}

static uint64_t other_number(struct prng *p, uint64_t number)
{
    const uint64_t bit = 1ull << prng_below(p, 64);
    const uint64_t choices[] = {number + 1, number - 1, number ^ bit, bit, bit - 1, prng_below(p, 8), UINT64_MAX};
    return choices[prng_below(p, ARRAY_LEN(choices))];
}

static void mutate_record(struct prng *p, struct bytes record, struct buf *out);

static void mutate_bytes(struct prng *p, const struct field *f, struct buf *out)
{
    struct buf content = {0};
    if (is_record(f->bytes)) {
        mutate_record(p, f->bytes, &content);
    } else {
        buf_put(&content, f->bytes);
        buf_grow(&content, GROWTH_BYTES);
        content.len = LLVMFuzzerMutate(content.data, f->bytes.len, content.len);
    }
    buf_put_u8(out, f->head);
    buf_put_le32(out, (uint32_t)content.len);
    buf_put(out, buf_bytes(&content));
    buf_release(&content);
}

static void mutate_field(struct prng *p, const struct field *f, struct buf *out)
{
    if (prng_chance(p, 1, 10)) {
        for (unsigned copies = 2 * (unsigned)prng_below(p, 2); copies; copies--)
            buf_put(out, f->whole);
    } else if (f->head % 2) {
        mutate_bytes(p, f, out);
    } else {
        put_number(out, f->head, other_number(p, f->number));
    }
}

/* A large field is chosen more often. A number that is 0 has no field, so some changes add one. */
static void mutate_record(struct prng *p, struct bytes record, struct buf *out)
{
    struct field f;
    size_t at = prng_below(p, record.len + 4), end = 0;
    for (struct reader r = reader_of(record); field_next(&r, &f); end += f.whole.len) {
        if (at >= end && at < end + f.whole.len)
            mutate_field(p, &f, out);
        else
            buf_put(out, f.whole);
    }
    if (at >= record.len)
        put_number(out, (uint8_t)(2 * prng_between(p, 1, 20)), other_number(p, 0));
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed)
{
    struct prng p;
    struct buf out = {0};
    prng_init(&p, seed);
    mutate_record(&p, bytes_of(data, size), &out);
    if (out.len && out.len <= max_size) {
        memcpy(data, out.data, out.len);
        size = out.len;
    }
    buf_release(&out);
    return size;
}
