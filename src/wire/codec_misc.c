/* HELLO, CHANNEL, REFUSED, TRANSFER, STARTS, IDENTITY and PRESENCE. */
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

static void channel_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->channel.step);
    put_number(o, m->channel.netns);
    put_number(o, m->channel.parent);
    put_text(o, m->channel.addr);
    put_bytes(o, m->channel.ticket);
    put_bytes(o, m->channel.proof);
}

static void channel_decode(struct body_in *in, struct msg *m)
{
    m->channel.step = (enum channel_step)in_range(in, take_number(in), CHANNEL_REQUEST, CHANNEL_STEP_LAST);
    m->channel.netns = take_number(in);
    m->channel.parent = take_number(in);
    take_text(in, m->channel.addr, sizeof(m->channel.addr));
    m->channel.ticket = take_bytes(in, CHANNEL_SECRET_BYTES);
    m->channel.proof = take_bytes(in, CHANNEL_SECRET_BYTES);
}

const struct codec codec_channel = {
    .name = "CHANNEL",
    .struct_bytes = sizeof(struct msg_channel),
    .shape = {.numbers = 6},
    .bulk_max = ADDR_BYTES_MAX + 2 * CHANNEL_SECRET_BYTES,
    .encode = channel_encode,
    .decode = channel_decode,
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

static void presence_encode(const struct msg *m, struct body_out *o)
{
    const struct presence *p = &m->presence;
    put_number(o, p->node);
    put_text(o, p->host);
    put_number(o, p->mount.mountpoint_hash);
    put_text(o, p->mount.options);
    put_text(o, p->mount.directory);
    put_number(o, p->mount.volume_token);
    put_number(o, p->mount.volume_lost);
    put_number(o, p->unmounted);
}

static void presence_decode(struct body_in *in, struct msg *m)
{
    struct presence *p = &m->presence;
    p->node = take_number(in);
    take_text(in, p->host, sizeof(p->host));
    p->mount.mountpoint_hash = take_number(in);
    take_text(in, p->mount.options, sizeof(p->mount.options));
    take_text(in, p->mount.directory, sizeof(p->mount.directory));
    p->mount.volume_token = take_number(in);
    p->mount.volume_lost = in_bool(in, take_number(in));
    p->unmounted = in_bool(in, take_number(in));
}

const struct codec codec_presence = {
    .name = "PRESENCE",
    .struct_bytes = sizeof(struct presence),
    .shape = {.numbers = 8},
    .bulk_max = HOST_BYTES_MAX + MOUNT_OPTIONS_BYTES_MAX + KEY_COMPONENT_BYTES_MAX,
    .encode = presence_encode,
    .decode = presence_decode,
};
