/* Input: the text of an import. It is also taken as one file: its key, NUL, its value.
 *
 * A plan that has refused nothing must be a tree of valid paths, in which each directory precedes its contents. An
 * import must get back from the line of an export exactly the key and the value. */
#include <stdlib.h>

#include "fuse/cli/keys/input.h"
#include "fuse/cli/keys/record.h"
#include "rows/key.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/wire_frame.h"

static bool was_accepted;

bool fuzz_was_accepted(void) { return was_accepted; }

static void count_refusal(void *n_refused, struct bytes key, const char *reason)
{
    ASSERT(*reason);
    ++*(size_t *)n_refused;
}

static void check_tree(const struct import_plan *p)
{
    ASSERT(p->n && !p->keys[0].path_len && p->keys[0].type == KV_DIR);
    ARRAY_FOR_EACH(const struct plan_key, k, p->keys + 1, p->n - 1) {
        const struct plan_key *dir = plan_find(p, key_parent(plan_path(k)));
        ASSERT(kv_key_check(plan_path(k)) == RGKV_OK && plan_path(k).data[0] != '/');
        ASSERT(plan_find(p, plan_path(k)) == k && dir && dir < k && dir->type == KV_DIR);
        ASSERT(k->mode == PLAN_NO_MODE || k->mode <= RECORD_MODE_BITS);
        ASSERT(k->type != KV_DIR || !plan_value(k).len);
    }
}

/* Returns true if the whole text has become the plan. The caller releases the plan. */
static bool read_plan(struct bytes text, struct import_plan *ret_p)
{
    static size_t n_refused;
    struct input_losses losses = {0};
    struct buf why = {0};
    n_refused = 0;
    *ret_p = (struct import_plan){.path_bytes_max = KEY_BYTES_MAX, .refuse = count_refusal, .arg = &n_refused};
    const enum rgkv_err err = input_parse(text, ret_p, &losses, &why);
    ASSERT(err ? err == RGKV_INVALID && why.len : !why.len);
    buf_release(&why);
    if (err)
        return false;
    plan_complete(ret_p);
    if (!n_refused)
        check_tree(ret_p);
    return !n_refused;
}

static void check_round_trip(struct bytes key, struct bytes value)
{
    struct record_printer printer = {0};
    struct import_plan plan;
    if (!key.len || key.len > KEY_BYTES_MAX || plan_check_names(key))
        return;
    record_print(&printer, key,
                 &(struct scan_entry){.attr = {.type = KV_FILE, .mode = 0600, .size = value.len}, .data = value});
    record_print_revision(&printer, BYTES_EMPTY, 1);
    ASSERT(read_plan(buf_bytes(&printer.out), &plan));
    const struct plan_key *k = plan_find(&plan, key);
    ASSERT(k && k->type == KV_FILE && k->mode == 0600 && bytes_eq(plan_value(k), value));
    plan_release(&plan);
    record_printer_release(&printer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *copy = exact_copy(bytes_of(data, size));
    struct bytes input = bytes_of(copy, size);
    struct import_plan plan;
    was_accepted = read_plan(input, &plan);
    plan_release(&plan);
    const struct bytes key = bytes_take_field(&input, '\0');
    check_round_trip(key, input);
    free(copy);
    return 0;
}
