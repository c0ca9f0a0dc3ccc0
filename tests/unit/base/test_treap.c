/* The treap against a model: an array with a flag for each key. */
#include "base/prng.h"
#include "tests/unit/unit.h"

#define KEYS 48
#define STEPS 4000
#define PRIORITIES 16 /* Few, so that many nodes have equal priorities. */

struct node {
    struct node *lower, *higher;
    unsigned priority;
    int key;
};

/* Nodes are never freed. The first `n_frozen` belong to an older version of the tree, and must not change. */
static struct node nodes[STEPS * KEYS];
static size_t n_nodes, n_frozen;
static struct prng prng;

static struct node *node_new(struct node content)
{
    assert_true(n_nodes < ARRAY_LEN(nodes));
    nodes[n_nodes] = content;
    return &nodes[n_nodes++];
}

static struct node *unshare_node(struct node *n) { return n < &nodes[n_frozen] ? node_new(*n) : n; }

#define TREAP_NODE struct node
#define TREAP_KEY int
#define TREAP_COMPARE(wanted, n) ((wanted) - (n)->key)
#define TREAP_UNSHARE unshare_node
#include "base/treap.h"

struct version {
    struct node *root;
    bool has[KEYS];
};

static int below(int limit) { return (int)prng_below(&prng, (uint64_t)limit); }
static int key_of(const struct node *n) { return n ? n->key : KEYS; }

static int model_seek(const struct version *v, int key)
{
    while (key < KEYS && !v->has[key])
        key++;
    return key;
}

/* Checks that the subtree is a heap, and has exactly the model's keys from `from` to before `to`. */
static void assert_subtree(const struct version *v, const struct node *n, int from, int to, unsigned priority_max)
{
    if (!n) {
        assert_true(model_seek(v, from) >= to);
        return;
    }
    assert_true(from <= n->key && n->key < to && v->has[n->key] && n->priority <= priority_max);
    assert_subtree(v, n->lower, from, n->key, n->priority);
    assert_subtree(v, n->higher, n->key + 1, to, n->priority);
}

static void assert_matches(const struct version *v)
{
    assert_subtree(v, v->root, 0, KEYS, PRIORITIES);
    for (int key = 0; key < KEYS; key++) {
        assert_int_equal(key_of(treap_find(v->root, key)), v->has[key] ? key : KEYS);
        assert_int_equal(key_of(treap_seek(v->root, key, true)), model_seek(v, key));
        assert_int_equal(key_of(treap_seek(v->root, key, false)), model_seek(v, key + 1));
    }
}

static void toggle(struct version *v, int key)
{
    if (v->has[key]) {
        const struct node *n = treap_remove(&v->root, key);
        assert_true(n->key == key && !n->lower && !n->higher);
    } else {
        treap_insert(&v->root, node_new((struct node){.priority = (unsigned)below(PRIORITIES), .key = key}), key);
    }
    v->has[key] = !v->has[key];
}

static void remove_range(struct version *v, int from, int to)
{
    struct node *lower, *middle, *higher;
    treap_split(v->root, from, &lower, &higher);
    treap_split(higher, to, &middle, &higher);
    assert_subtree(v, middle, from, to, PRIORITIES);
    v->root = treap_join(lower, higher);
    for (int key = from; key < to; key++)
        v->has[key] = false;
}

static void change_at_random(struct version *v)
{
    int key = below(KEYS);
    if (below(20))
        toggle(v, key);
    else
        remove_range(v, key, key + below(KEYS - key + 1));
}

static int start(void **state)
{
    n_nodes = n_frozen = 0;
    prng_init(&prng, 1);
    return 0;
}

static void a_treap_has_the_keys_of_its_model_and_stays_a_heap(void **state)
{
    struct version v = {0};
    for (unsigned step = 0; step < STEPS; step++) {
        change_at_random(&v);
        assert_matches(&v);
    }
}

static void changes_leave_an_older_version_with_shared_nodes_intact(void **state)
{
    struct version v = {0}, older = {0};
    for (unsigned step = 0; step < STEPS; step++) {
        if (!below(3)) {
            older = v;
            n_frozen = n_nodes;
        }
        change_at_random(&v);
        assert_matches(&v);
        assert_matches(&older);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_treap_has_the_keys_of_its_model_and_stays_a_heap, start),
        cmocka_unit_test_setup(changes_leave_an_older_version_with_shared_nodes_intact, start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
