/* Nodes, paths and keys of the mount. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <unistd.h>

#include "fuse/core/inode/creation.h"
#include "fuse/core/inode/tree.h"

#define STORE_INO(n) ((3ull << 51) + (n))

static struct inode *node(struct inodes *t, struct inode *parent, const char *name, uint64_t ino, enum kv_type type)
{
    return inode_lookup(t, parent, name, ino, type);
}

static void assert_key(const struct inode *n, const char *wanted)
{
    struct key k;
    assert_int_equal(tree_key(n, &k), RGKV_OK);
    assert_string_equal(k.text, wanted);
    assert_int_equal(k.len, strlen(wanted));
}

static enum rgkv_err address(const struct inode *n, struct kv_request *q, enum kv_op op)
{
    static struct key room;
    *q = (struct kv_request){.op = op};
    return tree_address(n, &room, q);
}

static void a_key_is_the_path_without_the_leading_slash(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", 10, KV_DIR), *b = node(&t, a, "b", 11, KV_FILE);
    struct key k;
    assert_key(t.root, "");
    assert_key(b, "a/b");
    assert_int_equal(tree_child_key(t.root, "x", &k), RGKV_OK);
    assert_string_equal(k.text, "x");
    assert_int_equal(tree_child_key(a, "x", &k), RGKV_OK);
    assert_string_equal(k.text, "a/x");
    inodes_release(&t);
}

static void below_a_prefix_every_key_begins_with_it(void **state)
{
    struct inodes t;
    struct key k;
    char long_prefix[1020];
    inodes_init(&t);
    inodes_prefix(&t, "p/q", &(struct kv_attr){.ino = 9});
    struct inode *a = node(&t, t.root, "a", 10, KV_DIR);
    assert_false(inode_is_top(t.root));
    assert_key(t.root, "p/q");
    assert_key(a, "p/q/a");
    assert_int_equal(tree_child_key(t.root, "x", &k), RGKV_OK);
    assert_string_equal(k.text, "p/q/x");
    inode_name_remove(&t, t.root, "a");
    assert_int_equal(tree_key(a, &k), RGKV_STALE);
    inodes_release(&t);
    inodes_init(&t);
    memset(long_prefix, 'd', sizeof long_prefix);
    long_prefix[255] = long_prefix[511] = long_prefix[767] = '/';
    long_prefix[1019] = '\0';
    inodes_prefix(&t, long_prefix, &(struct kv_attr){.ino = 9});
    assert_int_equal(tree_child_key(t.root, "abcd", &k), RGKV_OK); /* 1019 + 1 + 4 */
    assert_int_equal(tree_child_key(t.root, "abcde", &k), RGKV_NAME_TOO_LONG);
    inodes_release(&t);
}

static void names_and_keys_over_their_limits_are_refused(void **state)
{
    struct inodes t;
    struct key k;
    char name[258];
    inodes_init(&t);
    memset(name, 'n', sizeof name);
    name[256] = '\0';
    assert_int_equal(tree_child_key(t.root, name, &k), RGKV_NAME_TOO_LONG);
    name[255] = '\0';
    assert_int_equal(tree_child_key(t.root, name, &k), RGKV_OK);
    struct inode *n = t.root;
    for (int i = 0; i < 4; i++)
        n = node(&t, n, name, 20 + (uint64_t)i, KV_DIR);
    assert_int_equal(tree_key(n, &k), RGKV_OK); /* 4 × 255 + 3 = 1023 */
    assert_int_equal(tree_child_key(n, "x", &k), RGKV_NAME_TOO_LONG);
    assert_int_equal(tree_child_key(t.root, ".", &k), RGKV_INVALID);
    assert_int_equal(tree_child_key(t.root, "..", &k), RGKV_INVALID);
    inodes_release(&t);
}

static void all_below_a_renamed_directory_follow_it(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", 10, KV_DIR), *b = node(&t, a, "b", 11, KV_DIR), *f = node(&t, b, "f", 12, KV_FILE);
    inode_name_add(&t, a, t.root, "z");
    assert_key(f, "z/b/f");
    assert_null(inode_child(&t, t.root, "a"));
    assert_ptr_equal(inode_child(&t, t.root, "z"), a);
    inodes_release(&t);
}

static void a_rename_detaches_what_it_replaces(void **state)
{
    struct inodes t;
    struct kv_request q;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", 10, KV_FILE), *b = node(&t, t.root, "b", 11, KV_FILE);
    inode_name_add(&t, a, t.root, "b");
    assert_key(a, "b");
    assert_ptr_equal(inode_child(&t, t.root, "b"), a);
    assert_int_equal(address(b, &q, KV_PUT), RGKV_OK);
    assert_true(kv_by_number(&q) && q.ino == 11);
    assert_ptr_equal(inode_find(&t, b->id), b);
    inodes_release(&t);
}

static void another_file_under_the_same_name_is_another_node(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *old = node(&t, t.root, "f", 10, KV_FILE);
    struct inode *new = node(&t, t.root, "f", 11, KV_FILE);
    assert_ptr_not_equal(old, new);
    assert_true(old->id != new->id);
    assert_true(old->names->stale);
    assert_ptr_equal(node(&t, t.root, "f", 11, KV_FILE), new);
    assert_int_equal(new->lookups, 2);
    inodes_release(&t);
}

static void a_buffered_creation_becomes_the_file_that_the_store_made(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *n = inode_create(&t, t.root, "f", STORE_INO(1), NULL);
    uint64_t shown = n->st_ino;
    assert_ptr_equal(node(&t, t.root, "f", STORE_INO(1), KV_FILE), n);
    assert_int_equal(n->ino, STORE_INO(1));
    assert_true(n->st_ino == shown);
    inodes_release(&t);
}

static void a_lookup_alone_never_makes_a_buffered_creation_another_file(void **state)
{
    struct inodes t;
    struct kv_request q;
    inodes_init(&t);
    struct inode *n = inode_create(&t, t.root, "f", STORE_INO(1), NULL);
    assert_ptr_not_equal(node(&t, t.root, "f", STORE_INO(2), KV_FILE), n);
    assert_int_equal(address(n, &q, KV_PUT), RGKV_STALE);
    inodes_release(&t);
}

static void a_creation_in_a_protected_directory_joins_only_a_trusted_owner(void **state)
{
    const struct creation c = {.creator = {.uid = 1}, .access = W_OK, .is_protected = true};
    const struct stored_rights dir = {.attr = {.mode = 01777, .uid = 2}};
    for (uint32_t owner = 1; owner <= 3; owner++) {
        const struct stored_rights file = {.attr = {.type = KV_FILE, .mode = 0666, .uid = owner}};
        assert_int_equal(creation_may_join(&c, &file, &dir), owner != 3);
    }
}

static void a_node_lives_until_the_last_lookup_is_forgotten_and_the_last_reference_dropped(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", 10, KV_DIR), *f = node(&t, a, "f", 11, KV_FILE);
    uint64_t a_id = a->id, f_id = f->id;
    inode_forget(&t, a_id, 1);
    assert_non_null(inode_find(&t, a_id)); /* its child is still known */
    inode_ref(f);
    inode_forget(&t, f_id, 1);
    assert_non_null(inode_find(&t, f_id));
    inode_unref(&t, f);
    assert_null(inode_find(&t, f_id));
    assert_null(inode_find(&t, a_id)); /* went with its last child */
    inodes_release(&t);
}

static void forgetting_too_much_or_the_unknown_does_no_harm(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", 10, KV_FILE);
    uint64_t id = a->id;
    inode_forget(&t, id, UINT64_MAX);
    assert_null(inode_find(&t, id));
    inode_forget(&t, 12345, 1);
    inode_forget(&t, INODE_ROOT, UINT64_MAX);
    assert_non_null(inode_find(&t, INODE_ROOT));
    inodes_release(&t);
}

static void below_a_removed_directory_nothing_has_a_path(void **state)
{
    struct inodes t;
    struct key k;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", 10, KV_DIR), *f = node(&t, a, "f", 11, KV_FILE);
    inode_name_remove(&t, t.root, "a");
    assert_int_equal(tree_key(f, &k), RGKV_STALE);
    assert_int_equal(tree_child_key(a, "x", &k), RGKV_STALE);
    inodes_release(&t);
}

static void only_the_roots_ctrl_is_the_control_tree(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", 10, KV_DIR);
    assert_true(tree_is_ctrl(t.root, ".ctrl"));
    assert_false(tree_is_ctrl(t.root, "ctrl"));
    assert_false(tree_is_ctrl(a, ".ctrl"));
    inodes_release(&t);
}

static void the_kernel_is_asked_to_forget_what_nobody_uses(void **state)
{
    struct inodes t;
    uint64_t ids[8];
    char name[16];
    inodes_init(&t);
    struct inode *dir = node(&t, t.root, "dir", 10, KV_DIR), *open_file = inode_ref(node(&t, t.root, "open", 11, KV_FILE));
    uint64_t dir_id = dir->id, first = open_file->id + 1;
    for (unsigned i = 0; i < INODES_KEPT - 3; i++) {
        snprintf(name, sizeof name, "%u", i);
        node(&t, dir, name, 100 + i, KV_FILE);
    }
    assert_int_equal(inodes_old(&t, ids, 8), 0);
    for (unsigned i = 0; i < 3; i++) {
        snprintf(name, sizeof name, "new%u", i);
        node(&t, dir, name, 9000000 + i, KV_FILE);
    }
    assert_int_equal(inodes_old(&t, ids, 2), 2);
    assert_true(ids[0] == first && ids[1] == first + 1); /* neither the directory, which holds others, nor the open file */
    assert_int_equal(inodes_old(&t, ids, 8), 3);
    assert_int_equal(ids[0], first + 2);
    for (uint64_t id = first; id <= t.made; id++)
        inode_forget(&t, id, 1);
    assert_int_equal(inodes_old(&t, ids, 8), 0);
    assert_non_null(inode_find(&t, dir_id));
    inode_unref(&t, open_file);
    inodes_release(&t);
}

static void a_file_of_the_store_has_one_number_wherever_it_is(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", STORE_INO(1), KV_DIR), *f = node(&t, a, "f", STORE_INO(2), KV_FILE);
    assert_int_equal(f->id, STORE_INO(2));
    assert_ptr_equal(node(&t, t.root, "g", STORE_INO(2), KV_FILE), f); /* renamed by somebody else, or another name of it */
    assert_string_equal(inode_name(f), "g");
    inode_forget(&t, STORE_INO(2), 1);
    assert_non_null(inode_find(&t, STORE_INO(2)));
    inode_forget(&t, STORE_INO(2), 1);
    assert_null(inode_find(&t, STORE_INO(2)));
    assert_int_equal(node(&t, a, "f", STORE_INO(2), KV_FILE)->id, STORE_INO(2));
    inodes_release(&t);
}

static void a_file_has_all_the_names_of_its_links_and_no_others(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *d = node(&t, t.root, "d", STORE_INO(1), KV_DIR), *f = node(&t, d, "a", STORE_INO(2), KV_FILE);
    f->last.links = 2;
    assert_ptr_equal(node(&t, d, "b", STORE_INO(2), KV_FILE), f);
    assert_ptr_equal(inode_child(&t, d, "a"), f);
    node(&t, d, "b", STORE_INO(3), KV_FILE);
    assert_string_equal(inode_name(f), "a");
    f->last.links = 1;
    node(&t, d, "c", STORE_INO(2), KV_FILE);
    assert_null(inode_child(&t, d, "a"));
    inode_forget(&t, STORE_INO(2), UINT64_MAX);
    inode_forget(&t, STORE_INO(3), UINT64_MAX);
    assert_int_equal(d->refs, 0);
    inodes_release(&t);
}

static void every_request_for_a_file_is_by_its_number_also_when_another_has_its_name(void **state)
{
    const enum kv_op ops[] = {KV_PUT, KV_APPEND, KV_PATCH, KV_SETATTR, KV_GET, KV_STAT, KV_XATTR_SET, KV_HARD_LINK, KV_UPLOAD_OPEN};
    struct inodes t;
    struct kv_request q;
    inodes_init(&t);
    struct inode *d = node(&t, t.root, "d", STORE_INO(1), KV_DIR), *f = node(&t, d, "f", STORE_INO(2), KV_FILE);
    d->numbered = true;
    node(&t, d, "f", STORE_INO(3), KV_FILE);
    for (size_t i = 0; i < ARRAY_LEN(ops); i++) {
        assert_int_equal(address(f, &q, ops[i]), RGKV_OK);
        assert_true(kv_by_number(&q) && q.ino == STORE_INO(2));
        assert_true(bytes_eq(q.key, bytes_str("/0018000000000001/f")));
    }
    inodes_release(&t);
}

static void a_file_in_an_unindexed_directory_is_routed_by_the_path_until_that_is_lost(void **state)
{
    struct inodes t;
    struct kv_request q;
    inodes_init(&t);
    struct inode *d = node(&t, t.root, "d", STORE_INO(1), KV_DIR), *f = node(&t, d, "f", STORE_INO(2), KV_FILE);
    assert_int_equal(address(f, &q, KV_PUT), RGKV_OK);
    assert_true(kv_by_number(&q) && bytes_eq(q.key, bytes_str("d/f")));
    inode_name_remove(&t, t.root, "d");
    assert_int_equal(address(f, &q, KV_PUT), RGKV_OK);
    assert_true(kv_by_number(&q) && bytes_eq(q.key, bytes_str("/0018000000000002")));
    inodes_release(&t);
}

static void a_creation_that_met_another_file_is_found_by_that_number(void **state)
{
    struct inodes t;
    struct kv_request q;
    inodes_init(&t);
    struct inode *f = inode_create(&t, t.root, "f", STORE_INO(1), NULL);
    assert_int_equal(address(f, &q, KV_PUT), RGKV_OK);
    assert_true(q.flags == KV_AS_INO && q.new_ino == STORE_INO(1));
    inode_is(&t, f, STORE_INO(2));
    assert_ptr_equal(node(&t, t.root, "g", STORE_INO(2), KV_FILE), f);
    inode_forget(&t, STORE_INO(1), UINT64_MAX);
    assert_null(inode_of_file(&t, STORE_INO(2)));
    inodes_release(&t);
}

static void directories_that_others_turned_inside_out_are_no_circle(void **state)
{
    struct inodes t;
    inodes_init(&t);
    struct inode *a = node(&t, t.root, "a", STORE_INO(1), KV_DIR), *b = node(&t, a, "b", STORE_INO(2), KV_DIR), *c = node(&t, b, "c", STORE_INO(3), KV_DIR);
    assert_ptr_equal(node(&t, c, "a", STORE_INO(1), KV_DIR), a);
    assert_false(inode_below(a, t.root)); /* where b is now is not known */
    assert_ptr_equal(node(&t, t.root, "b", STORE_INO(2), KV_DIR), b);
    assert_true(inode_below(a, t.root));
    inodes_release(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_kernel_is_asked_to_forget_what_nobody_uses),
        cmocka_unit_test(a_key_is_the_path_without_the_leading_slash),
        cmocka_unit_test(below_a_prefix_every_key_begins_with_it),
        cmocka_unit_test(names_and_keys_over_their_limits_are_refused),
        cmocka_unit_test(all_below_a_renamed_directory_follow_it),
        cmocka_unit_test(a_rename_detaches_what_it_replaces),
        cmocka_unit_test(another_file_under_the_same_name_is_another_node),
        cmocka_unit_test(a_buffered_creation_becomes_the_file_that_the_store_made),
        cmocka_unit_test(a_lookup_alone_never_makes_a_buffered_creation_another_file),
        cmocka_unit_test(a_creation_in_a_protected_directory_joins_only_a_trusted_owner),
        cmocka_unit_test(a_node_lives_until_the_last_lookup_is_forgotten_and_the_last_reference_dropped),
        cmocka_unit_test(forgetting_too_much_or_the_unknown_does_no_harm),
        cmocka_unit_test(below_a_removed_directory_nothing_has_a_path),
        cmocka_unit_test(a_file_of_the_store_has_one_number_wherever_it_is),
        cmocka_unit_test(directories_that_others_turned_inside_out_are_no_circle),
        cmocka_unit_test(only_the_roots_ctrl_is_the_control_tree),
        cmocka_unit_test(a_file_has_all_the_names_of_its_links_and_no_others),
        cmocka_unit_test(every_request_for_a_file_is_by_its_number_also_when_another_has_its_name),
        cmocka_unit_test(a_file_in_an_unindexed_directory_is_routed_by_the_path_until_that_is_lost),
        cmocka_unit_test(a_creation_that_met_another_file_is_found_by_that_number),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
