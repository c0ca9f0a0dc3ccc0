/* The keys that a node gets from its data directory, its options and the shared file. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/renewal.h"
#include "rgkvd/keys.h"

#define OLD_ID 77u /* odd: the node was created without a key */

struct world {
    char dir[64], data[96], shared[96], own[128];
    struct keys keys;
    struct manifest manifest;
    struct buf why;
};

static int setup(void **state)
{
    struct world *w = mem_zalloc(sizeof(*w));
    snprintf(w->dir, sizeof(w->dir), "/tmp/rgkv-keys.XXXXXX");
    assert_non_null(mkdtemp(w->dir));
    snprintf(w->data, sizeof(w->data), "%s/data", w->dir);
    snprintf(w->shared, sizeof(w->shared), "%s/etc/key", w->dir);
    snprintf(w->own, sizeof(w->own), "%s/key", w->data);
    assert_int_equal(mkdir(w->data, 0700), 0);
    assert_int_equal(setenv("RGKVFS_KEY", w->shared, 1), 0);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    char etc[96];
    snprintf(etc, sizeof(etc), "%s/etc", w->dir);
    unlink(w->own);
    unlink(w->shared);
    rmdir(etc);
    rmdir(w->data);
    int rc = rmdir(w->dir);
    buf_release(&w->why);
    mem_free(w);
    return rc;
}

static mode_t mode_of(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 ? st.st_mode & 0777 : 0;
}

/* *ret_id is the node's id, or 0 for a node without keys. */
static enum rgkv_err open_keys(struct world *w, bool key, bool insecure, uint64_t *ret_id)
{
    struct options o = {.data = w->data,
                        .key = key ? w->shared : NULL,
                        .insecure = insecure,
                        .n_controllers = 1,
                        .controllers = {"h1:7400"}};
    struct tls_identity *i;
    w->keys = (struct keys){0};
    buf_clear(&w->why);
    enum rgkv_err err = keys_open(&w->keys, &o, &w->manifest, &i, &w->why);
    assert_int_equal(!err, !w->why.len);
    *ret_id = i ? tls_identity_id(i) : 0;
    tls_identity_unref(i);
    return err;
}

static bool why_contains(const struct world *w, const char *words)
{
    return memmem(w->why.data, w->why.len, words, strlen(words)) != NULL;
}

static void a_new_node_creates_its_own_key_and_the_shared_file(void **state)
{
    struct world *w = *state;
    uint64_t first, second;
    assert_int_equal(open_keys(w, false, false, &first), RGKV_OK);
    assert_true(first && first % 2 == 0 && first == w->manifest.node);
    assert_int_equal(mode_of(w->own), 0600);
    assert_int_equal(mode_of(w->shared), 0600);
    assert_string_equal(w->keys.text.at[0], "h1:7400");
    struct key_secret cluster = w->keys.text.cluster;
    unlink(w->own); /* another node of this machine */
    w->manifest.node = 0;
    assert_int_equal(open_keys(w, false, false, &second), RGKV_OK);
    assert_int_not_equal(first, second);
    assert_memory_equal(&cluster, &w->keys.text.cluster, sizeof(cluster));
}

static void a_node_of_a_cluster_uses_only_its_own_key_file(void **state)
{
    struct world *w = *state;
    uint64_t id, again;
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    w->manifest.cluster = 5;
    unlink(w->shared);
    assert_int_equal(open_keys(w, false, false, &again), RGKV_OK);
    assert_int_equal(again, id);
    assert_int_equal(mode_of(w->shared), 0);
    assert_int_equal(open_keys(w, false, true, &id), RGKV_CONFLICT);
    assert_true(why_contains(w, "without --insecure"));
    struct key_text cut;
    assert_int_equal(key_file_read(w->own, &cut, &w->why), RGKV_OK);
    cut.has_node = false;
    assert_int_equal(key_file_replace(w->own, &cut, &w->why), RGKV_OK);
    assert_int_equal(open_keys(w, false, false, &id), RGKV_DAMAGED);
    assert_true(why_contains(w, "has lost its identity"));
    unlink(w->own);
    assert_int_equal(open_keys(w, false, false, &id), RGKV_CONFLICT);
    assert_true(why_contains(w, "/key is missing"));
}

static void a_node_without_keys_stays_so_until_it_is_given_one(void **state)
{
    struct world *w = *state;
    uint64_t id;
    w->manifest.node = OLD_ID;
    w->manifest.cluster = 5;
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    assert_int_equal(id, 0);
    assert_int_equal(open_keys(w, true, true, &id), RGKV_OK);
    assert_int_equal(id, OLD_ID);
    assert_true(w->keys.follows);
    assert_int_equal(open_keys(w, false, true, &id), RGKV_OK); /* and back */
    assert_int_equal(id, 0);
    assert_int_equal(mode_of(w->own), 0);
    assert_int_equal(open_keys(w, true, false, &id), RGKV_OK);
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    assert_int_equal(id, OLD_ID);
}

static void a_new_node_can_run_without_keys(void **state)
{
    struct world *w = *state;
    uint64_t id;
    assert_int_equal(open_keys(w, false, true, &id), RGKV_OK);
    assert_int_equal(id, 0);
    assert_int_equal(mode_of(w->own) + mode_of(w->shared), 0);
}

static void a_file_that_others_can_read_is_not_used(void **state)
{
    struct world *w = *state;
    uint64_t id;
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    assert_int_equal(chmod(w->shared, 0640), 0);
    assert_int_equal(open_keys(w, false, false, &id), RGKV_NOT_PERMITTED);
    assert_true(why_contains(w, "chmod 600 /tmp/rgkv-keys."));
}

/* A truncated last line could mean something else, such as another path. */
static void a_file_that_is_too_long_is_refused_and_not_read_in_part(void **state)
{
    struct world *w = *state;
    uint64_t id;
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    FILE *f = fopen(w->shared, "a");
    assert_non_null(f);
    for (unsigned i = 0; i < 100; i++)
        fputs("# where this key came from, and who may have it\n", f);
    fclose(f);
    assert_int_equal(open_keys(w, false, false, &id), RGKV_INVALID);
    assert_true(why_contains(w, "more than 4096 bytes"));
}

static void a_blank_node_follows_the_shared_file(void **state)
{
    struct world *w = *state;
    struct key_text other = {.has_cluster = true};
    uint64_t id;
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    assert_null(keys_again(&w->keys, true, &w->why));
    assert_int_equal(w->why.len, 0);
    key_new(&other.cluster);
    assert_int_equal(key_file_replace(w->shared, &other, &w->why), RGKV_OK);
    struct tls_identity *now = keys_again(&w->keys, true, &w->why);
    assert_non_null(now);
    assert_true(why_contains(w, "has another key now"));
    assert_int_equal(tls_identity_id(now), id); /* the node is the same */
    tls_identity_unref(now);
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    assert_memory_equal(&other.cluster, &w->keys.text.cluster, sizeof(other.cluster));
}

static struct tls_identity *reload(struct world *w)
{
    buf_clear(&w->why);
    struct tls_identity *now = keys_again(&w->keys, false, &w->why);
    assert_int_equal(now != NULL, w->why.len != 0);
    return now;
}

static void a_node_of_a_cluster_adopts_only_a_renewal_of_its_key(void **state)
{
    struct world *w = *state;
    struct key_text other = {.has_cluster = true};
    uint64_t id;
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    struct key_secret first = w->keys.text.cluster;
    w->manifest.cluster = 5;
    key_new(&other.cluster);
    assert_int_equal(key_file_replace(w->shared, &other, &w->why), RGKV_OK);
    assert_null(reload(w)); /* of another cluster on this machine */
    other.cluster = first;
    assert_int_equal(key_file_replace(w->shared, &other, &w->why), RGKV_OK);
    assert_int_equal(renewal_begin(w->shared, &w->why), RGKV_OK);
    struct tls_identity *both = reload(w);
    assert_non_null(both);
    assert_non_null(tls_identity_renews(both));
    assert_int_equal(tls_identity_id(both), id);
    assert_null(reload(w));
    assert_int_equal(renewal_begin(w->shared, &w->why), RGKV_BUSY);
    struct tls_identity *after = keys_renewed(&w->keys, &w->why);
    assert_non_null(after);
    assert_null(tls_identity_renews(after));
    assert_int_equal(tls_identity_cluster(after), tls_identity_cluster(both));
    tls_identity_unref(both);
    tls_identity_unref(after);
}

static void a_node_that_missed_a_renewal_adopts_the_new_file(void **state)
{
    struct world *w = *state;
    uint64_t id, again;
    assert_int_equal(open_keys(w, false, false, &id), RGKV_OK);
    w->manifest.cluster = 5;
    assert_int_equal(renewal_begin(w->shared, &w->why), RGKV_OK);
    assert_int_equal(renewal_end(w->shared, &w->why), RGKV_OK);
    assert_int_equal(open_keys(w, false, false, &again), RGKV_OK);
    assert_int_equal(again, id);
    assert_true(w->keys.text.has_before); /* until the list of keys ends the renewal */
}

static void a_peers_wrong_key_is_logged_once_a_minute(void **state)
{
    struct world *w = *state;
    static const uint64_t at_s[] = {100, 101, 159, 161};
    for (unsigned i = 0; i < ARRAY_LEN(at_s); i++) {
        buf_clear(&w->why);
        keys_explain(&w->keys, "h2:7400", CONN_OTHER_KEY, true, at_s[i] * 1000000, &w->why);
        assert_int_equal(why_contains(w, "h2:7400 has another cluster key"), i % 3 == 0);
    }
    keys_explain(&w->keys, "h3:7400", CONN_OTHER_KEY, true, 162000000, &w->why);
    assert_true(why_contains(w, "h3:7400"));
}

static const char three[][ADDR_BYTES_MAX] = {"h1:7400", "h2:7400", "h3:7400"};

static void a_node_with_the_majoritys_secret_blames_the_peer(void **state)
{
    struct world *w = *state;
    struct dissent d;
    dissent_init(&d, three, 3, "h2:7400");
    assert_int_equal(dissent_differed(&d, "h3:7400", 1), DISSENT_WAIT);
    assert_int_equal(dissent_differed(&d, "h3:7400", 1 + DISSENT_WAIT_US), DISSENT_UNDECIDED);
    dissent_agreed(&d, "h1:7400");
    assert_int_equal(dissent_differed(&d, "h3:7400", 2 + DISSENT_WAIT_US), DISSENT_PEER);
    keys_explain_dissent(&w->keys, "h3:7400", DISSENT_PEER, 1, &w->why);
    assert_true(why_contains(w, "from this machine to that one"));
}

static void a_node_against_the_majority_blames_itself(void **state)
{
    struct dissent d;
    dissent_init(&d, three, 3, "h3:7400");
    assert_int_equal(dissent_differed(&d, "h1:7400", 1), DISSENT_WAIT);
    assert_int_equal(dissent_differed(&d, "h4:7400", 2), DISSENT_WAIT);
    assert_int_equal(dissent_differed(&d, "h2:7400", 3), DISSENT_SELF);
    assert_false(dissent_has_lasted(&d, 3));
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_new_node_creates_its_own_key_and_the_shared_file),
        TEST(a_node_of_a_cluster_uses_only_its_own_key_file),
        TEST(a_node_without_keys_stays_so_until_it_is_given_one),
        TEST(a_new_node_can_run_without_keys),
        TEST(a_file_that_others_can_read_is_not_used),
        TEST(a_file_that_is_too_long_is_refused_and_not_read_in_part),
        TEST(a_blank_node_follows_the_shared_file),
        TEST(a_node_of_a_cluster_adopts_only_a_renewal_of_its_key),
        TEST(a_node_that_missed_a_renewal_adopts_the_new_file),
        TEST(a_peers_wrong_key_is_logged_once_a_minute),
        TEST(a_node_with_the_majoritys_secret_blames_the_peer),
        TEST(a_node_against_the_majority_blames_itself),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
