/* Which containers the plug-in starts, judged by the container engine's records. */
#include "tests/unit/unit.h"

#include "fuse/plugin/docker/due.h"

#define REFUSAL "VolumeDriver.Mount: the cluster does not answer; " DUE_PROMISE

static json_t *container(const char *policy, const char *status, const char *error)
{
    return json_pack("{ss ss s{ss ss} s{s{ss}}}", "Id", "a1", "Name", "/db", "State", "Status", status, "Error", error,
                     "HostConfig", "RestartPolicy", "Name", policy);
}

static bool in_docker(const char *policy, const char *status, const char *error)
{
    json_t *c = container(policy, status, error);
    bool is_due = due_in_docker(c, true);
    json_decref(c);
    return is_due;
}

static bool in_podman(const char *policy, const char *events, bool by_podman_restart)
{
    json_t *c = container(policy, "exited", "");
    bool is_due = due_in_podman(c, bytes_str(events), by_podman_restart);
    json_decref(c);
    return is_due;
}

static void docker_needs_a_policy_and_our_promise(void **state)
{
    assert_true(in_docker("unless-stopped", "exited", REFUSAL));
    assert_true(in_docker("on-failure", "exited", REFUSAL));
    assert_false(in_docker("no", "exited", REFUSAL));
    assert_false(in_docker("always", "restarting", REFUSAL));
    assert_false(in_docker("always", "exited", ""));
    assert_false(in_docker("always", "exited", "VolumeDriver.Mount: it is owned by a mount on kv2"));
}

static void podman_restart_means_the_policy_always(void **state)
{
    assert_true(in_podman("always", "a1 mount\nb2 start\n", true));
    assert_false(in_podman("unless-stopped", "", true));
    assert_false(in_podman("always", "", false));
    assert_false(in_podman("always", "a1 create\n", true));
    assert_false(in_podman("always", "a1 start\na1 died\n", true));
}

static void a_restart_of_podman_is_due_until_a_start_or_a_stop(void **state)
{
    assert_true(in_podman("on-failure", "a1 start\na1 died\na1 restart\na1 cleanup\n", false));
    assert_false(in_podman("always", "b2 restart\n", false));
    assert_false(in_podman("always", "a1 restart\na1 start\na1 died\n", false));
    assert_false(in_podman("always", "a1 restart\na1 stop\n", false));
}

static void podman_5_records_the_stop_of_a_waiting_container(void **state)
{
    json_t *c = container("always", "exited", "");
    json_put(json_object_get(c, "State"), "StoppedByUser", json_true());
    assert_false(due_in_podman(c, bytes_str("a1 restart\n"), true));
    json_decref(c);
}

static bool needs_db(const char *json)
{
    json_t *c = json_parse(bytes_str(json)), *db = container("always", "exited", "");
    bool needs = due_needs(c, db);
    json_decref(c);
    json_decref(db);
    return needs;
}

static void a_container_needs_the_owner_of_its_network(void **state)
{
    assert_true(needs_db("{\"HostConfig\": {\"NetworkMode\": \"container:a1\"}}"));
    assert_true(needs_db("{\"HostConfig\": {\"NetworkMode\": \"container:db\"}}"));
    assert_true(needs_db("{\"Dependencies\": [\"b2\", \"a1\"]}"));
    assert_false(needs_db("{\"HostConfig\": {\"NetworkMode\": \"db\"}, \"Dependencies\": [\"b2\"]}"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(docker_needs_a_policy_and_our_promise),
        cmocka_unit_test(podman_restart_means_the_policy_always),
        cmocka_unit_test(a_restart_of_podman_is_due_until_a_start_or_a_stop),
        cmocka_unit_test(podman_5_records_the_stop_of_a_waiting_container),
        cmocka_unit_test(a_container_needs_the_owner_of_its_network),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
