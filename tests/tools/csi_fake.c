/* Handlers that take the place of the driver's Controller and Node, so that a test decides what a call does. The
 * program csi-fake is the real server with these handlers. DeleteVolume acts on its volume_id:
 *
 *     hold     logs "holds", waits until the caller gives up, and logs "goes on"
 *     stay     logs "stays PID", and waits for a signal
 *     die      is killed, and leaves a child that keeps the handler's pipe open
 *     other    fails with NOT_FOUND, with the id as its message
 *
 * ListVolumes replies with a token of max_entries bytes. */
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "fuse/csi/call.h"
#include "fuse/host/local.h"

static void await_cancellation(const struct csi_call *call) { (void)poll(&(struct pollfd){call->connection}, 1, -1); }

static enum grpc_status act(struct csi_call *call)
{
    const char *id = ((const Csi__V1__DeleteVolumeRequest *)call->request)->volume_id;
    if (!strcmp(id, "hold")) {
        local_log("holds");
        await_cancellation(call);
        local_log("goes on");
    } else if (!strcmp(id, "stay")) {
        local_log("stays %d", getpid());
        pause();
    } else if (!strcmp(id, "die")) {
        if (fork())
            (void)raise(SIGKILL);
        await_cancellation(call);
    } else {
        return FAILURE(&call->why, GRPC_NOT_FOUND, "%s", id);
    }
    _exit(0); /* A check for leaks in a hundred processes would take long. */
}

static enum grpc_status list(struct csi_call *call)
{
    size_t len = (size_t)((const Csi__V1__ListVolumesRequest *)call->request)->max_entries;
    Csi__V1__ListVolumesResponse response = CSI__V1__LIST_VOLUMES_RESPONSE__INIT;
    response.next_token = memset(mem_zalloc(len + 1), 'x', len);
    enum grpc_status status = csi_reply(call, &response.base);
    mem_free(response.next_token);
    return status;
}

const struct csi_method csi_controller_methods[] = {{"DeleteVolume", act}, {"ListVolumes", list}, {NULL}};
const struct csi_method csi_node_methods[] = {{NULL}};
