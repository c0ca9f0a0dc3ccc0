/* A mount notices the loss of its ephemeral files by the token of its owner session. */
#include "tests/unit/client_fake.h"

#include "client/owner/owner.h"

/* Two files were made ephemeral at these versions. Returns whether the next renewal, which finds a session with this
 * token, reports a loss. */
static bool reports_loss(uint64_t first_version, uint64_t second_version, uint64_t token)
{
    struct fake *f = fake_connected();
    struct owner *o = owner_new(f->c);
    struct owner_request renewal;
    struct buf data = {0};
    owner_arm(o);
    owner_note_file(o, 0, first_version);
    owner_note_file(o, 0, second_version);
    assert_true(owner_next(o, f->now, &renewal));
    owner_status_put(&data, &(struct owner_status){.token = token, .has_files = true});
    struct kv_reply reply = {.data = buf_bytes(&data)};
    bool lost = owner_replied(o, renewal.id, &(struct client_effect){.reply = &reply});
    buf_release(&data);
    owner_free(o);
    fake_free(f);
    return lost;
}

static void a_session_that_is_newer_than_a_file_is_a_loss(void **state)
{
    assert_false(reports_loss(10, 30, 10));
    assert_true(reports_loss(10, 30, 20));
}

static void the_order_of_the_replies_does_not_matter(void **state)
{
    assert_false(reports_loss(30, 10, 10));
    assert_true(reports_loss(30, 10, 20));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_session_that_is_newer_than_a_file_is_a_loss),
        cmocka_unit_test(the_order_of_the_replies_does_not_matter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
