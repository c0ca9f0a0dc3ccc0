/* The text of transactions, and the identity of their caller. Each text is fed whole, and in pieces of many sizes. */
#include "tests/unit/unit.h"

#include <linux/capability.h>

#include "base/quote.h"
#include "fuse/core/caller/identity.h"
#include "fuse/virtual/txn/text.h"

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
    if (t.warning.len)
        buf_printf(out, " warning: %s", buf_string(&t.warning));
    txn_text_release(&t);
}

/* The result must contain `wanted`, and be the same for each size of pieces. */
static void expect_bytes(struct bytes text, const char *wanted)
{
    struct buf whole = {0};
    parse(text, SIZE_MAX, &whole);
    if (!strstr(buf_string(&whole), wanted))
        fail_msg("is: %s\nwanted: %s", whole.data, wanted);
    bool is_slow = text.len > TXN_TEXT_LINE_BYTES_MAX && !getenv("RGKVFS_FULL");
    for (size_t size = is_slow ? 7 : 1; size < 8; size += 3) {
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

static void expect_no_warning(const char *text)
{
    struct buf out = {0};
    parse(bytes_str(text), SIZE_MAX, &out);
    if (!strstr(buf_string(&out), "commit: ") || strstr((char *)out.data, "warning"))
        fail_msg("is: %s", out.data);
    buf_release(&out);
}

static void a_valid_text_that_looks_like_a_mistake_keeps_its_meaning_and_gets_a_warning(void **state)
{
    expect("put a = 'x'\ncommit\n", "put a: 'x'|line 2: commit:  warning: line 1: the quotation marks are part");
    expect("rm a\nif b = \xe2\x80\x9cx\xe2\x80\x9d\ncommit\n", "warning: line 2: the quotation marks");
    expect("put a = x\\n\ncommit\n", "warning: line 1: the backslash is part of the word");
    expect("put dir\\a = 1\ncommit\n", "warning: line 1: the backslash is part of the word: a path has slashes");
    expect("put a\xe2\x80\x8b = 1\ncommit\n", "warning: line 1: an invisible or wide space");
    expect("put a= 1\n\ncommit\n", "put a=: \"\\n\"|line 3: commit:  warning: line 1: the = is part of the word");
    expect_no_warning("put day=1/a = YQ==\nput \xff\xc3 = 2\ncommit\n");
    expect("put a = 1;\ncommit\n", "put a: 1;|line 2: commit:  warning: line 1: a semicolon");
    expect("mkdir a\xc2\xa0\ncommit\n", "warning: line 1: a no-break space");
    expect("rm a # b\rrm c\ncommit\n", "warning: line 1: a CR alone");
    expect("put a 4\r\nred\r\ncommit\r\n", "put a: \"red\\r\"|line 3: commit:  warning: line 1: the text has CRLF");
    expect("put a 4\nconfirm b\ncommit\n", "mv or commit; this is the rest of a line");
    expect("put a 5\nconfirm b\ncommit\n", "rm b: \"\"|line 3: commit:  warning: line 2: this is the rest of a line");
    expect("put a 2\nab#cd\ncommit\n", "warning: line 2: this is the rest of a line");
    expect("put a 5\nrm b\ncommit\n", "warning: line 1: the number counts the bytes that follow");
    expect_no_warning("put it's = \"'x';\\n\" # 'y';\r\nput b 2\nok\nput c 2\n\r\nput d 2\nokcommit\n");
}

static void a_typing_mistake_is_refused_with_its_cause(void **state)
{
    expect("put a = 1\rput b = 2\rcommit\r", "line 1: the lines end with CR alone; use LF or CRLF (INVALID)");
    expect("put a = 1\rcommit", "the lines end with CR alone");
    expect("put a = 1; put b = 2\n", "; a semicolon does not end a line");
    expect("put\xc2\xa0"
           "a = 1\n",
           "; a no-break space is part of a word");
    expect("put a = 'x y'\n", "; the quotation marks are part of the word");
    expect("put a 42\ncommit\n", "7 of the 42 counted bytes, which include the line commit; to store the number");
    expect("  put a 42\n  commit # done\n", "counted bytes, which include the line commit");
    expect("put a=1\n", "line 1: the = must be a word of its own");
    expect("append a =1\n", "line 1: the = must be a word of its own");
    expect_no_warning("put a = \"x\rcommit\"\ncommit\n");
}

static void utf16_is_understood_in_both_byte_orders(void **state)
{
    static const uint16_t text[] = u"\ufeffput \u010a\U0001f600 = \u0a0a\r\nput b 3\nok\ncommit\r\nrm c\ncommit";
    for (unsigned form = 0; form < 4; form++) {
        struct buf file = {0};
        for (size_t i = form & 1; text[i]; i++)
            buf_put_le16(&file, form & 2 ? __builtin_bswap16(text[i]) : text[i]);
        expect_bytes(buf_bytes(&file), "line 1: put \u010a\U0001f600: \u0a0a|line 2: put b: \"ok\\n\"|line 4: commit: "
                                       "line 5: rm c: \"\"|line 6: commit: ");
        buf_release(&file);
    }
}

static void the_last_commit_needs_no_line_ending_and_counts_once(void **state)
{
    expect("rm a\ncommit", "line 1: rm a: \"\"|line 2: commit: ");
    expect("rm a\ncommit\nrm b\ncommit\n", "|line 2: commit: line 3: rm b: \"\"|line 4: commit: ");
    expect("rm a\ncommit # done", "line 1: rm a: \"\"|line 2: commit: ");
    expect("rm a\ncommit # one\nrm b\ncommit # two", "|line 2: commit: line 3: rm b: \"\"|line 4: commit: ");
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
        cmocka_unit_test(a_valid_text_that_looks_like_a_mistake_keeps_its_meaning_and_gets_a_warning),
        cmocka_unit_test(a_typing_mistake_is_refused_with_its_cause),
        cmocka_unit_test(utf16_is_understood_in_both_byte_orders),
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
