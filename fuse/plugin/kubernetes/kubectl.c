#include "fuse/plugin/kubernetes/kubectl.h"

#include <stdlib.h>
#include <unistd.h>

#include "fuse/host/output.h"
#include "loop/config_variables.h"

#define K3S_ADMIN "/etc/rancher/k3s/k3s.yaml"
#define K3S_NODE "/var/lib/rancher/k3s/agent/kubelet.kubeconfig"
#define KUBEADM_NODE "/etc/kubernetes/kubelet.conf"
#define REQUEST_TIMEOUT "--request-timeout=10s"
#define PROCESS_TIMEOUT_US 30000000u /* kubectl's own timeout does not cover a helper for credentials. */
#define NAME_BYTES_MAX 253u

const char *kubectl_admin_config(void)
{
    const char *named = getenv(config_definitions[CONFIG_KUBECONFIG].name);
    if (named && *named)
        return named;
    return access(K3S_ADMIN, F_OK) ? NULL : K3S_ADMIN;
}

const char *kubectl_node_config(void)
{
    if (!access(K3S_NODE, F_OK))
        return K3S_NODE;
    if (!access(KUBEADM_NODE, F_OK))
        return KUBEADM_NODE;
    const char *admin = kubectl_admin_config();
    return admin ? admin : K3S_NODE;
}

bool kubectl_is_name(const char *text)
{
    size_t len = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789.-");
    return len && len <= NAME_BYTES_MAX && !text[len] && *text != '.' && *text != '-';
}

/* ---- the process ---- */

/* argv begins with "k3s", "kubectl". A machine without k3s runs the rest. */
static int exchange(const char *const *argv, const json_t *body, struct buf *out, struct buf *errors)
{
    char *input = json_dumps(body, 0);
    int status = PROGRAM_NOT_RUN;
    for (int first = 0; first < 2 && status == PROGRAM_NOT_RUN; first++) {
        buf_clear(errors);
        status = output_exchange(argv + first, bytes_str(input ? input : ""), PROCESS_TIMEOUT_US, out, errors);
    }
    free(input);
    return status;
}

/* kubectl has one exit status for all failures. Its last line names the reason that the server gave. */
static enum rgkv_err explain(struct bytes errors, struct buf *why)
{
    struct bytes last = bytes_str("no reply");
    for (struct bytes line; (line = bytes_take_word(&errors, "\n")).len;)
        last = line;
    buf_printf(why, "kubectl: %.*s", (int)last.len, (const char *)last.data);
    if (bytes_starts(last, bytes_str("Error from server (NotFound)")))
        return RGKV_NOT_FOUND;
    if (bytes_starts(last, bytes_str("Error from server (Conflict)")) ||
        bytes_starts(last, bytes_str("Error from server (AlreadyExists)")))
        return RGKV_CONFLICT;
    return RGKV_UNKNOWN;
}

/* ---- requests ---- */

enum rgkv_err kubectl_request(const char *config, const char *verb, const char *path, const json_t *body,
                              json_t **ret_reply, struct buf *why)
{
    struct buf out = {0}, errors = {0};
    int status = exchange(PROGRAM_ARGV("k3s", "kubectl", "--kubeconfig", config, REQUEST_TIMEOUT, verb, "--raw", path,
                                       body ? "--filename=-" : NULL),
                          body, &out, &errors);
    enum rgkv_err err = status ? explain(buf_bytes(&errors), why) : RGKV_OK;
    if (!err && ret_reply) {
        json_t *reply = json_parse(buf_bytes(&out));
        if (reply)
            *ret_reply = reply;
        else
            err = FAILURE(why, RGKV_UNKNOWN, "kubectl: the reply for %s is no JSON", path);
    }
    buf_release(&out);
    buf_release(&errors);
    return err;
}

enum rgkv_err kubectl_delete_pod(const char *config, struct kubectl_pod pod, enum kubectl_grace grace, struct buf *why)
{
    if (!kubectl_is_name(pod.namespace) || !kubectl_is_name(pod.name))
        return FAILURE(why, RGKV_INVALID, "%s/%s is not the name of a pod", pod.namespace, pod.name);
    struct buf path = {0}, reason = {0};
    json_t *options = json_pack("{ss ss}", "apiVersion", "v1", "kind", "DeleteOptions");
    if (*pod.uid)
        json_put(options, "preconditions", json_pack("{so}", "uid", json_text(bytes_str(pod.uid))));
    if (grace == KUBECTL_AT_ONCE)
        json_put(options, "gracePeriodSeconds", json_integer(0));
    buf_printf(&path, "/api/v1/namespaces/%s/pods/%s", pod.namespace, pod.name);
    bool has_failed = kubectl_request(config, "delete", buf_string(&path), options, NULL, &reason) == RGKV_UNKNOWN;
    if (has_failed)
        buf_put(why, buf_bytes(&reason));
    json_decref(options);
    buf_release(&path);
    buf_release(&reason);
    return has_failed ? RGKV_UNKNOWN : RGKV_OK;
}
