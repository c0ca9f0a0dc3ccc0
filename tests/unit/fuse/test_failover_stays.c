/* The pods that the fail-over leaves on a dead machine. */
#include "tests/unit/failover_world.h"

static void a_pod_with_unfenced_storage_stays(void **state)
{
    static const char *const sources[] = {"{'persistentVolumeClaim': {'claimName': 'foreign'}}",
                                          "{'persistentVolumeClaim': {'claimName': 'shared'}}",
                                          "{'persistentVolumeClaim': {'claimName': 'unbound'}}",
                                          "{'ephemeral': {}}",
                                          "{'hostPath': {}}",
                                          "{'flexVolume': {'driver': 'rgkvfs/volume'}}",
                                          "{'invented': {}}"};
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        begin(1);
        (void)add_claim("foreign", "nfs", false);
        (void)add_claim("shared", "rgkvfs", true);
        add_use(pod("db"), "more", parse("%s", sources[i]), false);
        assert_stays("shop/db stays on the machine kv1.example: it can write to \"more\"");
    }
}

static void a_pod_without_a_successor_elsewhere_stays(void **state)
{
    static const char *const cases[][2] = {
        {"{'metadata': {'ownerReferences': []}}", "no controller"},
        {"{'metadata': {'ownerReferences': [{'kind': 'ConfigMap'}]}}", "no controller"},
        {"{'metadata': {'ownerReferences': [{'kind': 'DaemonSet', 'controller': true}]}}", "no controller"},
        {"{'spec': {'tolerations': [{'operator': 'Exists'}]}}", "it tolerates"},
        {"{'spec': {'tolerations': [{'key': '" FAILOVER_TAINT "'}]}}", "it tolerates"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        begin(1);
        edit(pod("db"), parse("%s", cases[i][0]));
        assert_stays(cases[i][1]);
    }
}

static void a_job_stays_until_kubernetes_evicts_it(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'metadata': {'ownerReferences': [{'kind': 'Job', 'controller': true}]}}"));
    assert_stays("its Job");
    edit(pod("db"), parse("{'metadata': {'deletionTimestamp': 'now'}}"));
    run(65);
    assert_true(has_moved("db"));
}

static void a_pod_whose_template_names_the_node_stays(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'metadata': {'managedFields': [{'fieldsV1': {'f:spec': {'f:nodeName': {}}}}]}}"));
    assert_stays("nodeName");
}

static void a_pod_with_only_ephemeral_volumes_stays(void **state)
{
    begin(1);
    edit(KUBE_AT(w.persistent, "data"), parse("{'spec': {'claimRef': {'name': 'db-data'}}}"));
    edit(pod("db"), parse("{'spec': {'volumes': [{'name': 'data', 'ephemeral': {}}]}}"));
    (void)add_claim("web", "rgkvfs", true);
    add_use(pod("db"), "web", NULL, true);
    assert_stays("ephemeral");
    edit(pod("db"), parse("{'metadata': {'deletionTimestamp': 'now'}}"));
    run(65);
    assert_true(has_moved("db"));
}

#define TERMS(terms)                                                                                                   \
    "'affinity': {'nodeAffinity': {'requiredDuringSchedulingIgnoredDuringExecution': {'nodeSelectorTerms': [" terms    \
    "]}}}"
#define RULE(key, operator, values) "{'key': '" key "', 'operator': '" operator"', 'values': [" values "]}"
#define LABELS(rules) "{'matchExpressions': [" rules "]}"
#define FIELDS(rules) "{'matchFields': [" rules "]}"

/* Only n2 takes pods. */
static void a_pod_moves_only_if_another_node_matches(void **state)
{
    static const struct {
        bool moves;
        const char *spec;
    } cases[] = {
        {true, "'nodeSelector': {'disk': 'ssd', 'cores': '8'}"},
        {false, "'nodeSelector': {'disk': 'ssd', 'cores': '4'}"},
        {false, "'nodeSelector': {'gpu': ''}"},
        {false, "'nodeSelector': {'disk': 'hdd'}, " TERMS(LABELS(RULE("disk", "Exists", "")))},
        {true, "'affinity': {'nodeAffinity': {'preferredDuringSchedulingIgnoredDuringExecution': [{}]}}"},
        {true, TERMS(LABELS(RULE("disk", "In", "'hdd', 'ssd'")))},
        {false, TERMS(LABELS(RULE("disk", "In", "'hdd'")))},
        {true, TERMS(LABELS(RULE("gpu", "NotIn", "''")))},
        {false, TERMS(LABELS(RULE("disk", "NotIn", "'ssd'")))},
        {true, TERMS(LABELS(RULE("disk", "Exists", "") "," RULE("gpu", "DoesNotExist", "")))},
        {false, TERMS(LABELS(RULE("disk", "Exists", "") "," RULE("gpu", "Exists", "")))},
        {false, TERMS(LABELS(RULE("disk", "DoesNotExist", "")))},
        {true, TERMS(LABELS(RULE("cores", "Gt", "'7'") "," RULE("cores", "Lt", "'10'")))},
        {false, TERMS(LABELS(RULE("cores", "Gt", "'8'")) "," LABELS(RULE("cores", "Lt", "'8'")))},
        {false, TERMS(LABELS(RULE("disk", "Lt", "'8'")) "," LABELS(RULE("gpu", "Lt", "'8'")))},
        {true, TERMS(LABELS(RULE("gpu", "Exists", "")) "," FIELDS(RULE("metadata.name", "In", "'n2'")))},
        {false, TERMS(FIELDS(RULE("metadata.name", "In", "'n1'")))},
        {false, TERMS(FIELDS(RULE("metadata.name", "In", "'n3'")))},
        {false, TERMS("{}")},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        begin(1);
        edit(node(1), parse("{'metadata': {'labels': {'disk': 'ssd', 'cores': '8'}}}"));
        edit(node(2), parse("{'spec': {'unschedulable': true}}"));
        edit(pod("db"), parse("{'spec': {%s}}", cases[i].spec));
        if (cases[i].moves)
            assert_moves();
        else
            assert_stays("no other node");
    }
}

static void a_bound_pod_stays_on_a_tainted_node(void **state)
{
    begin(1);
    (void)add_claim("local", "rgkvfs", false);
    edit(node(0), parse("{'metadata': {'labels': {'usb': 'yes'}}}"));
    edit(add_pod("bound", "local"), parse("{'spec': {'nodeSelector': {'usb': 'yes'}}}"));
    shut_down();
    volume("local")->owner = NOBODY;
    run(100);
    assert_true(has_moved("db"));
    assert_int_equal(w.n_deletions, 1);
    assert_int_equal(n_lines("shop/bound stays on the machine kv1.example: no other node matches"), 1);
    edit(pod("bound"), parse("{'metadata': {'deletionTimestamp': 'now'}}"));
    run(65);
    assert_int_equal(w.n_deletions, 2);
}

static void the_class_can_turn_it_off(void **state)
{
    begin(1);
    edit(KUBE_AT(w.persistent, "data"), parse("{'spec': {'csi': {'volumeAttributes': {'failover': 'false'}}}}"));
    assert_stays("failover=false");
}

static void a_pod_with_one_live_owner_stays(void **state)
{
    begin(1);
    (void)add_claim("wal", "rgkvfs", false);
    add_use(pod("db"), "wal", NULL, false);
    run(1);
    volume("wal")->is_renewed_anyway = true;
    assert_stays("the owner of its volume wal still has its lease");
}

static void a_pod_that_stays_keeps_its_neighbours_and_theirs(void **state)
{
    begin(1);
    (void)add_claim("wal", "rgkvfs", false);
    (void)add_claim("apart", "rgkvfs", false);
    add_use(add_pod("middle", "data"), "wal", NULL, true);
    edit(add_pod("bare", "wal"), parse("{'metadata': {'ownerReferences': []}}"));
    (void)add_pod("free", "apart");
    cut_power();
    run(100);
    assert_true(has_moved("free"));
    assert_int_equal(w.n_fences + w.n_deletions, 2);
    assert_int_equal(n_lines("shop/db stays on the machine kv1.example: it shares the volume data with the pod mid"),
                     1);
}

static void the_last_schedulable_node_gets_no_taint(void **state)
{
    static const char *const patches[] = {"{'spec': {'unschedulable': true}}", "{'status': {'conditions': []}}",
                                          "{'spec': {'taints': [{'key': 'gpu', 'effect': 'NoSchedule'}]}}"};
    for (size_t i = 0; i < ARRAY_LEN(patches); i++) {
        begin(1);
        edit(node(1), parse("%s", patches[i]));
        (void)json_object_del(w.csi_nodes, "n3");
        assert_stays("no other node");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pod_with_unfenced_storage_stays),
        cmocka_unit_test(a_pod_without_a_successor_elsewhere_stays),
        cmocka_unit_test(a_job_stays_until_kubernetes_evicts_it),
        cmocka_unit_test(a_pod_whose_template_names_the_node_stays),
        cmocka_unit_test(a_pod_with_only_ephemeral_volumes_stays),
        cmocka_unit_test(a_pod_moves_only_if_another_node_matches),
        cmocka_unit_test(a_bound_pod_stays_on_a_tainted_node),
        cmocka_unit_test(the_class_can_turn_it_off),
        cmocka_unit_test(a_pod_with_one_live_owner_stays),
        cmocka_unit_test(a_pod_that_stays_keeps_its_neighbours_and_theirs),
        cmocka_unit_test(the_last_schedulable_node_gets_no_taint),
    };
    return cmocka_run_group_tests(tests, NULL, clear);
}
