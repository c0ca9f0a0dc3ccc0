/* Groups of members that more than one codec carries: what they take of a shape, and how they go in and out. */
#ifndef RGKV_WIRE_FIELDS_H
#define RGKV_WIRE_FIELDS_H

#include "kv/cache/read_lease.h"
#include "kv/lock/fence.h"
#include "wire/body.h"
#include "wire/msg.h"

#define CURSOR_BYTES_MAX (2 * KEY_BYTES_MAX) /* a row's key: an object's key and its prefix */

static inline enum rgkv_err take_err(struct body_in *in)
{
    return (enum rgkv_err)in_range(in, take_number(in), RGKV_OK, RGKV_ERR_COUNT - 1);
}

/* ---- struct kv_request ---- */
#define KV_REQUEST_NUMBERS 15
#define KV_REQUEST_TAIL_BYTES 32u
#define KV_REQUEST_BULK_MAX (2 * KEY_BYTES_MAX + DATA_BYTES_MAX + KV_REQUEST_TAIL_BYTES + 96 + FENCE_BYTES_MAX + LEASE_REQUEST_BYTES_MAX)
/* A range takes 16 bytes. The numbers and headers take less than 1 KiB. */
static_assert(KV_REQUEST_BULK_MAX + PATCH_RANGES_MAX * 16 + 1024 <= ENTRY_BYTES_MAX,
              "the largest request with the largest fence fits into one entry, and so into one frame");
#define HAS_FENCE 0x40000000u /* In the operation: le32 length and the fence follow the tail. */
#define HAS_LEASE 0x20000000u /* The same for a request's lease, behind the fence, and for a reply's facts. */
#define HAS_SNAPSHOT 0x10000000u /* le64 id of a snapshot follows the lease. */
#define IS_LARGE 0x08000000u /* A request has `large`. In a reply le64 hole bytes follow the tail. */
#define KNOWS_ACLS 0x04000000u /* A request has `acls`. */
#define ABOVE_MODE_SHIFT 16u   /* A request's umask and a reply's `security` share a number with the mode. */
#define HAS_LIMIT 0x01000000u    /* le64 max_bytes follows that id. */
#define IS_LOCAL 0x02000000u     /* le64 token and batch of a local read follow that limit. */
#define HAS_MARGIN 0x00800000u   /* A request has `asks_margin`. In a reply le64 margin follows the hole bytes. */
#define IS_ACKNOWLEDGED 0x00400000u /* A request has `acknowledged`. */
#define NAMES_VERSION 0x00200000u   /* le64 version of a local read follows its token and batch. */
#define OMITS_ZEROS 0x00100000u     /* A request has `omits_zeros`. The data of a reply is encoded as in zeros.h. */
#define HAS_OPENED 0x00080000u      /* The three le64 numbers of `opened` follow that version. */
#define HAS_HOLD 0x00040000u        /* le64 `hold` follows `opened`. */
#define HAS_PARENT_TIME 0x00020000u /* le64 `parent_ns` follows `hold`. */
#define HAS_ORIGIN 0x00010000u      /* le64 origin follows a request's `parent_ns`, or a reply's margin. */
#define KNOWS_ORIGINS 0x00008000u   /* A request has `follows`. */
void put_trailer(struct body_out *o, struct bytes trailer); /* nothing if it is empty */
struct bytes take_trailer(struct body_in *in, bool announced, uint32_t bytes_max);
#define KV_RANGES_TABLE {.columns = 2, .rows_max = PATCH_RANGES_MAX}
size_t kv_request_bulk_bytes(const struct kv_request *q);
/* Numbers that a newer format added: they end the bulk, and are left out if all are 0, so that older releases read the rest as before.
 * HAS_TAIL in a field of the image announces them. */
#define HAS_TAIL 0x80000000u
void put_tail(struct body_out *o, const uint64_t *numbers, unsigned n);
void take_tail(struct body_in *in, bool announced, uint64_t *ret_numbers, unsigned n);
void put_kv_request(struct body_out *o, const struct kv_request *q, unsigned table);
void take_kv_request(struct body_in *in, struct kv_request *q, unsigned table);

/* ---- struct ctrl_command: tables 0 to 2 ---- */
#define CTRL_COMMAND_NUMBERS 13
#define CTRL_COMMAND_TABLES                                                                                \
    {.columns = 2, .rows_max = GROUPS_MAX}, {.columns = 1, .rows_max = GROUPS_MAX * MEMBERS_MAX},          \
        {.columns = 1, .rows_max = GROUPS_MAX}
#define CTRL_COMMAND_BULK_MAX ((GROUPS_MAX * MEMBERS_MAX + 1) * ADDR_BYTES_MAX + sizeof(struct fs_snapshot_command) + sizeof(struct machines_command))
unsigned verify_command_rows(const struct verify_command *c); /* codec_verify.c. Rows have one number each. */
void put_verify_command(struct body_out *o, unsigned table, const struct verify_command *c);
void take_verify_command(struct body_in *in, unsigned table, struct verify_command *c);
size_t ctrl_command_bulk_bytes(const struct ctrl_command *c);
void ctrl_command_rows(const struct ctrl_command *c, unsigned ret_rows[SHAPE_TABLES_MAX]);
void put_ctrl_command(struct body_out *o, const struct ctrl_command *c);
void take_ctrl_command(struct body_in *in, struct ctrl_command *c);

/* ---- struct raft_member, struct founding (its members are rows of a table that may hold others too) ---- */
#define RAFT_MEMBER_COLUMNS 3
void put_raft_member(struct body_out *o, unsigned table, const struct raft_member *m);
void take_raft_member(struct body_in *in, unsigned table, struct raft_member *m);
#define START_COLUMNS 4
void put_boot_epoch(struct body_out *o, unsigned table, const struct boot_epoch *s);
void take_boot_epoch(struct body_in *in, unsigned table, struct boot_epoch *s);
#define FOUNDING_NUMBERS 3
void put_founding(struct body_out *o, unsigned table, const struct founding *f);
void take_founding(struct body_in *in, unsigned table, struct founding *f);

#endif
