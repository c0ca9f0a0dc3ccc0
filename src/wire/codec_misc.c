/* HELLO, REFUSED, TRANSFER, STARTS and IDENTITY. */
#include "wire/codec.h"
#include "wire/fields.h"

static void hello_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->hello.node);
    put_number(o, m->hello.client);
    put_text(o, m->hello.addr);
    put_text(o, m->hello.version);
}

static void hello_decode(struct body_in *in, struct msg *m)
{
    m->hello.node = take_number(in);
    m->hello.client = take_number(in);
    take_text(in, m->hello.addr, sizeof(m->hello.addr));
    take_text(in, m->hello.version, sizeof(m->hello.version));
}

const struct codec codec_hello = {
    .name = "HELLO",
    .struct_bytes = sizeof(struct msg_hello),
    .shape = {.numbers = 4},
    .bulk_max = ADDR_BYTES_MAX + 32,
    .encode = hello_encode,
    .decode = hello_decode,
};

static void refused_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->refused.err);
    put_text(o, m->refused.why);
}

static void refused_decode(struct body_in *in, struct msg *m)
{
    m->refused.err = take_err(in);
    take_text(in, m->refused.why, sizeof(m->refused.why));
}

const struct codec codec_refused = {
    .name = "REFUSED",
    .struct_bytes = sizeof(struct msg_refused),
    .shape = {.numbers = 2},
    .bulk_max = sizeof(((struct msg_refused *)0)->why),
    .encode = refused_encode,
    .decode = refused_decode,
};

static void transfer_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->transfer.gid);
    put_number(o, m->transfer.incarnation);
    put_number(o, m->transfer.member);
}

static void transfer_decode(struct body_in *in, struct msg *m)
{
    m->transfer.gid = take_number(in);
    m->transfer.incarnation = take_number(in);
    m->transfer.member = take_number(in);
}

const struct codec codec_transfer = {
    .name = "TRANSFER",
    .struct_bytes = sizeof(struct msg_transfer),
    .shape = {.numbers = 3},
    .encode = transfer_encode,
    .decode = transfer_decode,
};

static void epochs_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX]) { ret_rows[0] = m->epochs.n; }

static void epochs_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->epochs.node);
    for (unsigned i = 0; i < m->epochs.n; i++)
        put_boot_epoch(o, 0, &m->epochs.epochs[i]);
}

static void epochs_decode(struct body_in *in, struct msg *m)
{
    unsigned n = in->rows[0];
    m->epochs.node = take_number(in);
    struct boot_epoch *epochs = take_array(in, n, sizeof(*epochs));
    for (unsigned i = 0; epochs && i < n; i++)
        take_boot_epoch(in, 0, &epochs[i]);
    m->epochs.epochs = epochs;
    m->epochs.n = epochs ? n : 0;
}

const struct codec codec_boot_epochs = {
    .name = "STARTS",
    .struct_bytes = sizeof(struct msg_boot_epochs),
    .shape = {.numbers = 1, .n_tables = 1, .tables = {{.columns = START_COLUMNS, .rows_max = BOOT_EPOCHS_MAX}}},
    .bulk_max = BOOT_EPOCHS_MAX * ADDR_BYTES_MAX,
    .rows = epochs_rows,
    .encode = epochs_encode,
    .decode = epochs_decode,
};

#define IDENTITY_ROWS 2u /* The holder and the claimant. */

static void identity_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX]) { ret_rows[0] = IDENTITY_ROWS; }

static void identity_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->identity.step);
    put_boot_epoch(o, 0, &m->identity.holder);
    put_boot_epoch(o, 0, &m->identity.claimant);
}

static void identity_decode(struct body_in *in, struct msg *m)
{
    m->identity.step = (enum identity_step)in_range(in, take_number(in), 0, IDENTITY_STEP_LAST);
    in_refuse(in, in->rows[0] != IDENTITY_ROWS);
    if (!in->ok)
        return;
    take_boot_epoch(in, 0, &m->identity.holder);
    take_boot_epoch(in, 0, &m->identity.claimant);
}

const struct codec codec_identity = {
    .name = "IDENTITY",
    .struct_bytes = sizeof(struct msg_identity),
    .shape = {.numbers = 1, .n_tables = 1, .tables = {{.columns = START_COLUMNS, .rows_max = IDENTITY_ROWS}}},
    .bulk_max = IDENTITY_ROWS * ADDR_BYTES_MAX,
    .rows = identity_rows,
    .encode = identity_encode,
    .decode = identity_decode,
};
