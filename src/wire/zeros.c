#include "wire/zeros.h"

#include "wire/fields.h"

static size_t slice_bytes(size_t total_bytes, size_t at) { return MIN(ZEROS_SLICE_BYTES, total_bytes - at); }
static uint64_t slice_bit(size_t at) { return UINT64_C(1) << at / ZEROS_SLICE_BYTES; }

/* True if the first byte is zero, and each byte equals the next. memcmp() stops early at a slice with data. */
static bool is_zeros(struct bytes slice)
{
    return !slice.data[0] && !memcmp(slice.data, slice.data + 1, slice.len - 1);
}

uint64_t zeros_find(struct bytes data)
{
    uint64_t zeros = 0;
    ASSERT(data.len <= DATA_BYTES_MAX);
    for (size_t at = 0; at < data.len; at += ZEROS_SLICE_BYTES)
        zeros |= is_zeros(bytes_of(data.data + at, slice_bytes(data.len, at))) ? slice_bit(at) : 0;
    return zeros;
}

void put_without_zeros(struct body_out *o, struct bytes data, uint64_t zeros)
{
    if (!zeros) {
        put_bytes(o, data);
        return;
    }
    put_number(o, data.len);
    put_tail(o, &zeros, 1);
    for (size_t at = 0; at < data.len; at += ZEROS_SLICE_BYTES)
        if (!(zeros & slice_bit(at)))
            put_bulk(o, bytes_of(data.data + at, slice_bytes(data.len, at)));
}

/* Accepts only the mask that zeros_find() gives for the result, so that each message has one encoding. */
struct bytes take_with_zeros(struct body_in *in)
{
    uint64_t len = in_range(in, take_number(in), 1, DATA_BYTES_MAX), zeros;
    take_tail(in, true, &zeros, 1);
    uint8_t *data = take_array(in, len, 1);
    for (size_t at = 0; in->ok && at < len; at += ZEROS_SLICE_BYTES) {
        struct bytes slice = zeros & slice_bit(at) ? BYTES_EMPTY : take_bulk(in, slice_bytes(len, at), len);
        zeros &= ~slice_bit(at);
        if (!slice.len)
            continue;
        in_refuse(in, is_zeros(slice));
        memcpy(data + at, slice.data, slice.len);
    }
    in_refuse(in, zeros != 0);
    return in->ok ? bytes_of(data, len) : BYTES_EMPTY;
}
