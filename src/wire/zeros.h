/* Sends the bytes of a file without their runs of zeros, so that reading a hole costs almost no transfer.
 *
 * The data is cut into 64 *slices* at most, and a mask has one bit for each slice that holds only zeros. The encoding
 * is the length of the data as a number, and in the bulk the le64 mask and then the other slices. It looks only at the
 * bytes, so it is the same for files, snapshots and volumes, and it also covers zeros that a program has written. */
#ifndef RGKV_WIRE_ZEROS_H
#define RGKV_WIRE_ZEROS_H

#include "base/limits.h"
#include "wire/body.h"

#define ZEROS_SLICE_BYTES (DATA_BYTES_MAX / 64)

uint64_t zeros_find(struct bytes data); /* Returns the mask of at most DATA_BYTES_MAX bytes. */
/* `zeros` is the result of zeros_find(). If it is 0, this is put_bytes(), which every release can decode. */
void put_without_zeros(struct body_out *o, struct bytes data, uint64_t zeros);
struct bytes take_with_zeros(struct body_in *in); /* For a mask that is not 0. The result lives in the arena. */

#endif
