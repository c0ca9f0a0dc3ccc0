#include "client/extents/plan.h"

/* Neighbours in a file mostly follow each other in the log, with a header or the padding of a block between them. */
static bool continues(const struct plan_run *run, const struct map_piece *piece)
{
    return run->segment == piece->segment && piece->offset >= run->offset &&
           piece->offset <= run->offset + run->len + PLAN_ALIGN_BYTES;
}

bool extent_plan_add(struct extent_plan *p, const struct map_piece *piece, uint32_t skip, uint32_t len, uint32_t to)
{
    struct plan_run *run = p->n_runs ? &p->runs[p->n_runs - 1] : NULL;
    if (p->n_parts == PLAN_PARTS_MAX)
        return false;
    if (!run || !continues(run, piece)) {
        uint32_t at = run ? run->at + run->len : 0;
        run = &p->runs[p->n_runs++];
        *run = (struct plan_run){piece->segment, piece->offset - piece->offset % PLAN_ALIGN_BYTES, .at = at};
    }
    uint32_t start = piece->offset - run->offset, end = roundup(start + piece->extent_len, PLAN_ALIGN_BYTES);
    run->len = MAX(run->len, end);
    p->parts[p->n_parts++] =
        (struct plan_part){run->at + start, piece->extent_len, piece->skip + skip, len, to, piece->checksum};
    return extent_plan_buffer_bytes(p) <= PLAN_BUFFER_BYTES;
}

/* Copies the next `len` bytes of a mixed reply. False: the reply has fewer. */
static bool take_gap(struct reader *gaps, uint8_t *to, size_t len)
{
    const struct bytes gap = read_bytes(gaps, len);
    if (gap.len)
        memcpy(to, gap.data, gap.len);
    return gaps->ok;
}

bool extent_plan_take_mixed(struct extent_plan *p, struct bytes reply, uint8_t *result, size_t len)
{
    struct reader gaps = reader_of(reply), pieces = reader_of(BYTES_EMPTY);
    if (reply.len != len) {
        const size_t end = reply.len - MIN(reply.len, sizeof(uint32_t));
        struct reader count = reader_of(bytes_from(reply, end));
        const uint64_t pieces_len = (uint64_t)read_le32(&count) * MAP_PIECE_BYTES;
        if (!count.ok || pieces_len > end)
            return false;
        gaps = reader_of(bytes_first(reply, end - pieces_len));
        pieces = reader_of(bytes_of(reply.data + end - pieces_len, pieces_len));
    }
    size_t at = 0;
    while (pieces.rest.len) {
        const struct map_piece piece = map_piece_take(&pieces);
        if (!pieces.ok || piece.from < at || piece.from + piece.len > len ||
            !take_gap(&gaps, result + at, piece.from - at) || !extent_plan_add(p, &piece, 0, piece.len, piece.from))
            return false;
        at = piece.from + piece.len;
    }
    return take_gap(&gaps, result + at, len - at) && reader_done(&gaps);
}

uint32_t extent_plan_buffer_bytes(const struct extent_plan *p)
{
    return p->n_runs ? p->runs[p->n_runs - 1].at + p->runs[p->n_runs - 1].len : 0;
}

bool extent_plan_verify(const struct extent_plan *p, const uint8_t *buffer)
{
    for (const struct plan_part *part = p->parts; part < p->parts + p->n_parts; part++) {
        const bool is_verified = part > p->parts && part->at == part[-1].at && /* An overwrite has split the extent. */
                                 part->extent_len == part[-1].extent_len && part->checksum == part[-1].checksum;
        if (!is_verified && hash64(bytes_of(buffer + part->at, part->extent_len)) != part->checksum)
            return false;
    }
    return true;
}

void extent_plan_gather(const struct extent_plan *p, const uint8_t *buffer, uint8_t *result)
{
    for (const struct plan_part *part = p->parts; part < p->parts + p->n_parts; part++)
        memcpy(result + part->to, buffer + part->at + part->skip, part->len);
}
