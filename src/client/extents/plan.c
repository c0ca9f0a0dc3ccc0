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

uint32_t extent_plan_buffer_bytes(const struct extent_plan *p)
{
    return p->n_runs ? p->runs[p->n_runs - 1].at + p->runs[p->n_runs - 1].len : 0;
}

bool extent_plan_verify(const struct extent_plan *p, const uint8_t *buffer)
{
    for (const struct plan_part *part = p->parts; part < p->parts + p->n_parts; part++)
        if (hash64(bytes_of(buffer + part->at, part->extent_len)) != part->checksum)
            return false;
    return true;
}

void extent_plan_gather(const struct extent_plan *p, const uint8_t *buffer, uint8_t *result)
{
    for (const struct plan_part *part = p->parts; part < p->parts + p->n_parts; part++)
        memcpy(result + part->to, buffer + part->at + part->skip, part->len);
}
