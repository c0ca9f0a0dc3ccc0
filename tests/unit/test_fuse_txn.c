/* The text of transactions, and the identity of their caller. Each text is fed whole, and in pieces of many sizes. */
#include "tests/unit/unit.h"

#include <linux/capability.h>

#include "base/quote.h"
#include "fuse/caller/identity.h"
#include "fuse/txn/text.h"

static const struct mount_names names = {"/mnt/kv", ".snapshots"};

static void print_transaction(const struct txn_text *t, struct buf *out)
{
    struct txn_line l;
    for (struct bytes rest = buf_bytes(&t->lines); txn_next(&rest, &l);) {
        txn_text_cite(t, l.number, out);
        quote_name(out, bytes_first(l.data, MIN(l.data.len, 20)));
        buf_put_u8(out, '|');
    }
    txn_text_cite(t, 0, out);
}

/* Prints the transactions of the text, and then its error. */
static void parse(struct bytes text, size_t piece_bytes, struct buf *out)
{
    struct txn_text t = {0};
    enum rgkv_err err = RGKV_PENDING;
    while (text.len && err == RGKV_PENDING) {
        struct bytes piece = bytes_first(text, MIN(text.len, piece_bytes));
        text = bytes_from(text, piece.len);
        while (!(err = txn_text_feed(&t, &names, &piece, out))) {
            print_transaction(&t, out);
            txn_text_clear(&t);
        }
    }
    if (err == RGKV_PENDING)
        txn_text_is_unfinished(&t, out);
    else
        buf_printf(out, " (%s)", rgkv_err_name(err));
    txn_text_release(&t);
}

/* The result must contain `wanted`, and be the same for each size of pieces. */
static void expect_bytes(struct bytes text, const char *wanted)
{
    struct buf whole = {0};
    parse(text, SIZE_MAX, &whole);
    if (!strstr(buf_string(&whole), wanted))
        fail_msg("is: %s\nwanted: %s", whole.data, wanted);
    for (size_t size = 1; size < 8; size += 3) {
        struct buf split = {0};
        parse(text, size, &split);
        assert_string_equal(buf_string(&split), (char *)whole.data);
        buf_release(&split);
    }
    buf_release(&whole);
}

static void expect(const char *text, const char *wanted) { expect_bytes(bytes_str(text), wanted); }

static void every_kind_of_line_is_understood(void **state)
{
    expect(
        "if a version 812\nif b absent\nif c exists\nif d = x\nmv a b\nmkdir e\nput f 3\nok\nappend g = y\nrm h\n"
        "setfattr i user.k v\nsetfattr i user.rgkv.ttl = 30\ncommit\n",
        "line 1: if a version 812: \"\"|line 2: if b absent: \"\"|line 3: if c exists: \"\"|line 4: if d = ...: x|"
        "line 5: mv a b: \"\"|line 6: mkdir e: \"\"|line 7: put f: \"ok\\n\"|line 9: append g: y|line 10: rm h: \"\"|"
        "line 11: setfattr i user.k: v|line 12: setfattr i user.rgkv.ttl: 30|line 13: commit: ");
}

static void editors_may_add_comments_a_byte_order_mark_and_crlf(void **state)
{
    expect("\xef\xbb\xbf# one\r\n\r\n \tput a#b = #c  # two\r\ncommit\r\n", "line 3: put a#b: #c|line 4: commit: ");
}

static void counted_bytes_are_never_commands(void **state)
{
    expect("put a 14\ncommit\nrm b\r\n\ncommit\n", "line 1: put a: \"commit\\nrm b\\r\\n\\n\"|line 5: commit: ");
    expect("put a 2\nokput b 0\ncommit\n", "line 1: put a: ok|line 2: put b: \"\"|line 3: commit: ");
    expect("put a 9\nok\ncommit", "line 3: the text ends without the line commit");
    expect("put a 99\nok\ncommit\n", "line 1: the text ends after 10 of the 99 counted bytes");
}

static void the_last_commit_needs_no_line_ending_and_counts_once(void **state)
{
    expect("rm a\ncommit", "line 1: rm a: \"\"|line 2: commit: ");
    expect("rm a\ncommit\nrm b\ncommit\n", "|line 2: commit: line 3: rm b: \"\"|line 4: commit: ");
    expect("rm a\ncommi", "line 2: the text ends without the line commit");
}

static void an_error_after_an_early_commit_says_that_it_has_happened(void **state)
{
    struct buf out = {0};
    parse(bytes_str("rm a\ncommit later\n"), strlen("rm a\ncommit"), &out);
    assert_non_null(strstr(buf_string(&out), "; the transaction is committed"));
    buf_release(&out);
}

static void every_name_that_is_printed_can_be_read(void **state)
{
    for (unsigned c = 1; c < 256; c++) {
        struct buf text = {0}, wanted = {0};
        buf_printf(&text, "rm ");
        quote_name(&text, bytes_of((uint8_t[]){(uint8_t)c, 'x', (uint8_t)c}, 3));
        buf_printf(&wanted, "line 1: %.*s: \"\"|", (int)text.len, text.data);
        buf_printf(&text, "\ncommit\n");
        if (c != '/')
            expect_bytes(buf_bytes(&text), buf_string(&wanted));
        buf_release(&text);
        buf_release(&wanted);
    }
}

static void paths_are_normalized_and_stay_in_the_mount(void **state)
{
    expect("mv ./a//b /mnt/kv/c\ncommit\n", "line 1: mv a/b c: ");
    expect("mkdir a//\nrm b/.\ncommit\n", "line 1: mkdir a/: \"\"|line 2: rm b/: ");
    expect("mv a b/\n", "the target of mv ends with a slash; write the new path of the file (NOT_DIR)");
    expect("rm /mnt/kvx/c\n", "line 1: /mnt/kvx/c is not below the mount point /mnt/kv; ");
    expect("rm /0008000000000001/x\n", "is not below the mount point");
    expect("rm a/../b\n", "line 1: a/../b has a .. or a NUL byte (INVALID)");
    expect("rm \"a\\x00\"\n", "has a .. or a NUL byte");
    expect("rm .\n", "names no file");
    expect("mv a ./.ctrl/join\n", "is a control file or a snapshot (NOT_PERMITTED)");
    expect("if .snapshots/x absent\n", "is a control file or a snapshot");
}

static void a_wrong_line_is_named_and_explained(void **state)
{
    expect("\nmkdri a\n", "line 2: mkdri is not a command; did you mean mkdir? (INVALID)");
    expect("rm my file\n", "too many words (a word with spaces needs double quotes); write: rm PATH");
    expect("rm a\ncommit\ncommit\n", "line 3: the transaction is empty");
    expect("mv a\n", "the line is incomplete; write: mv PATH PATH");
    expect("put a hello\n", "neither = nor a byte count");
    expect("put a -1\n", "neither = nor a byte count");
    expect("if a version 18446744073709551616\n", "the version is not a number");
    expect("if a version\n", "the version is not a number");
    expect("if a etag 812\n", "the tag is not a value of user.rgkv.etag");
    expect("if a etag 1f-\n", "the tag is not a value of user.rgkv.etag");
    expect("if a there\n", "the condition is not known");
    expect("rm \"a\n", "a quote is not closed");
    expect("mv \"a\"b\n", "a closing quote must be followed by a space");
    expect("setfattr a trusted.x 1\n", "does not begin with user.");
    expect("setfattr a user.rgkv.version 1\n", "cannot be set");
    expect("setfattr a user.rgkv.ttl soon\n", "cannot have that value");
    expect_bytes(bytes_of("rm a\0\n", 6), "the line has a NUL byte");
}

static void limits_are_refused_before_the_rest_arrives(void **state)
{
    struct buf text = {0};
    for (unsigned i = 0; i <= TXN_LINES_MAX; i++)
        buf_printf(&text, "rm a\n");
    expect_bytes(buf_bytes(&text), "line 257: a transaction has at most 256 conditions and changes (TOO_LARGE)");
    expect("put a 999999\n", "the text ends after 0 of");
    expect("put a 1000000\n", "line 1: a transaction has at most 1000000 bytes of paths and values (TOO_LARGE)");
    expect("put b = c\nput a 999998\n", "line 2: a transaction has at most 1000000 bytes");
    expect("put a 18446744073709551615\n", "(TOO_LARGE)");
    buf_clear(&text);
    memset(buf_grow(&text, TXN_TEXT_LINE_BYTES_MAX + 1), ' ', TXN_TEXT_LINE_BYTES_MAX + 1);
    expect_bytes(buf_bytes(&text), "line 1: a line has at most 1048576 bytes (TOO_LARGE)");
    buf_release(&text);
}

static void a_caller_has_its_ids_for_file_access(void **state)
{
    struct identity id;
    assert_true(identity_parse("Name:\tx\nUmask:\t0027\nUid:\t1\t2\t3\t4\nGid:\t5\t6\t7\t8\nGroups:\t20 30 \n"
                               "NStgid:\t40\nCapEff:\t0000000000000002\n",
                               &id));
    assert_true(id.uid == 4 && id.gid == 8 && id.umask == 027);
    assert_true(identity_in_group(&id, 8) && identity_in_group(&id, 30) && !identity_in_group(&id, 40));
    assert_true(identity_can(&id, CAP_DAC_OVERRIDE) && !identity_can(&id, CAP_FOWNER));
    identity_release(&id);
    assert_false(identity_parse("Name:\tx\nUid:\t1\t2\t3\t4\n", &id));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_kind_of_line_is_understood),
        cmocka_unit_test(editors_may_add_comments_a_byte_order_mark_and_crlf),
        cmocka_unit_test(counted_bytes_are_never_commands),
        cmocka_unit_test(the_last_commit_needs_no_line_ending_and_counts_once),
        cmocka_unit_test(an_error_after_an_early_commit_says_that_it_has_happened),
        cmocka_unit_test(every_name_that_is_printed_can_be_read),
        cmocka_unit_test(paths_are_normalized_and_stay_in_the_mount),
        cmocka_unit_test(a_wrong_line_is_named_and_explained),
        cmocka_unit_test(limits_are_refused_before_the_rest_arrives),
        cmocka_unit_test(a_caller_has_its_ids_for_file_access),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
