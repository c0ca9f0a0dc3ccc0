/* Requests for fuzz_txn_steps.c: a line of each kind in each shard, through all steps. */
#include "kv/txn/steps.h"
#include "tests/fuzz/seeds.h"
#include "tests/fuzz/txn_actions.h"

static void line_put(struct buf *out, enum txn_verb verb, const char *key, const char *word)
{
    struct txn_line l = {.verb = verb, .number = 1, .key = bytes_str(key)};
    l.shard = kv_key_shard(l.key, FUZZ_SHARDS);
    if (verb == TXN_RENAME || verb == TXN_SET_XATTR)
        l.key2 = bytes_str(word);
    txn_line_put(out, &l);
}

static void action_put(struct buf *out, enum fuzz_action action, unsigned shard, struct bytes data)
{
    buf_put_u8(out, (uint8_t)(action << 1 | shard));
    buf_put_le16(out, (uint16_t)data.len);
    buf_put(out, data);
}

static void requests_put(struct buf *out, enum txn_verb verb, bool crosses)
{
    struct buf txn = {0}, step = {0};
    txn_caller_put(&txn, &(struct txn_caller){.checks_modes = crosses, .root_mode = 0755});
    line_put(&txn, TXN_MKDIR, "a/n", "");
    line_put(&txn, verb, verb == TXN_MKDIR ? "a/n/n" : "a/f", "a/n/g");
    if (crosses)
        line_put(&txn, TXN_PUT, "d/f", "");
    action_put(out, FUZZ_TXN, !crosses, buf_bytes(&txn));
    action_put(out, FUZZ_SEND, 0, BYTES_EMPTY);
    action_put(out, FUZZ_INTERFERE, 0, bytes_str("\4a/l a/m"));
    action_put(out, FUZZ_ADVANCE, 0, BYTES_EMPTY);
    action_put(out, FUZZ_SEND, 0, BYTES_EMPTY);
    txn_step_put(&step, &(struct txn_step){TXN_PREPARE, {0, 9}, .floor = 9, .txn = buf_bytes(&txn)});
    action_put(out, FUZZ_STEP, 1, buf_bytes(&step));
    buf_release(&txn);
    buf_release(&step);
}

void txn_step_seeds(const char *dir)
{
    for (unsigned i = 2 * TXN_IF_VERSION; i <= 2 * TXN_RENAME + 1; i++) {
        struct buf all = {0};
        requests_put(&all, i / 2, i % 2);
        seed_write(dir, "requests", i, all.data[0], bytes_from(buf_bytes(&all), 1));
        buf_release(&all);
    }
}
