/* Sends the bytes of a file without their runs of zeros, so that reading a hole costs almost no transfer.
 *
 * The data is cut into at most 64 *slices*, and a mask has one bit for each slice that holds only zeros. The message
 * has the data's length as a number. Its bulk has the le64 mask, followed by the other slices. The mask depends only on
 * the bytes, so it works alike for files, snapshots and volumes, and also covers zeros that a program has written. */
#ifndef RGKV_WIRE_ZEROS_H
#define RGKV_WIRE_ZEROS_H

#include "base/limits.h"
#include "wire/body.h"

#define ZEROS_SLICE_BYTES (DATA_BYTES_MAX / 64)

/* Returns the mask of the slices that hold only zeros. `data` has at most DATA_BYTES_MAX bytes. */
uint64_t zeros_find(struct bytes data);
/* `zeros` is the result of zeros_find(). If it is 0, this is put_bytes(), which every release can decode. */
void put_without_zeros(struct body_out *o, struct bytes data, uint64_t zeros);
struct bytes take_with_zeros(struct body_in *in); /* For a mask that is not 0. The result lives in the arena. */

#endif
