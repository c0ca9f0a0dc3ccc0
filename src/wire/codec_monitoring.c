/* SURVEY and EXTENTS_READ. */
#include "wire/codec.h"
#include "wire/fields.h"

static void survey_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->survey.node);
    put_text(o, m->survey.addr);
}

static void survey_decode(struct body_in *in, struct msg *m)
{
    m->survey.node = take_number(in);
    take_text(in, m->survey.addr, sizeof(m->survey.addr));
}

const struct codec codec_survey = {
    .name = "SURVEY",
    .struct_bytes = sizeof(struct msg_survey),
    .shape = {.numbers = 2},
    .bulk_max = ADDR_BYTES_MAX,
    .encode = survey_encode,
    .decode = survey_decode,
};

static void extents_read_encode(const struct msg *m, struct body_out *o) { put_number(o, m->extents_read.bytes); }
static void extents_read_decode(struct body_in *in, struct msg *m) { m->extents_read.bytes = take_number(in); }

const struct codec codec_extents_read = {
    .name = "EXTENTS_READ",
    .struct_bytes = sizeof(struct msg_extents_read),
    .shape = {.numbers = 1},
    .encode = extents_read_encode,
    .decode = extents_read_decode,
};
