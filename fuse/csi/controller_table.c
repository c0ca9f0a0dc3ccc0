/* The methods of the Controller service, and the statuses of their errors. */
#include <unistd.h>

#include "fuse/csi/controller.h"

static enum grpc_status status_of(enum rgkv_err err)
{
    if (err == RGKV_RANGE)
        return GRPC_OUT_OF_RANGE;
    if (err == RGKV_ABORTED || err == RGKV_FENCED)
        return GRPC_ABORTED;
    if (err == RGKV_BUSY || err == RGKV_NOT_PERMITTED)
        return GRPC_FAILED_PRECONDITION;
    return err ? csi_status_of(err) : GRPC_OK;
}

static enum grpc_status run(struct csi_call *call, enum rgkv_err (*work)(struct controller *k))
{
    struct controller k = {.call = call, .why = &call->why, .lock = -1};
    enum rgkv_err err = work(&k);
    cluster_close(&k.cluster);
    if (k.lock >= 0)
        close(k.lock);
    if (!err)
        buf_clear(&call->why);
    return status_of(err);
}

static enum grpc_status create_volume(struct csi_call *call) { return run(call, controller_create_volume); }
static enum grpc_status delete_volume(struct csi_call *call) { return run(call, controller_delete_volume); }
static enum grpc_status expand_volume(struct csi_call *call) { return run(call, controller_expand_volume); }
static enum grpc_status validate_volume(struct csi_call *call) { return run(call, controller_validate_volume); }
static enum grpc_status list_volumes(struct csi_call *call) { return run(call, controller_list_volumes); }
static enum grpc_status create_snapshot(struct csi_call *call) { return run(call, controller_create_snapshot); }
static enum grpc_status delete_snapshot(struct csi_call *call) { return run(call, controller_delete_snapshot); }
static enum grpc_status list_snapshots(struct csi_call *call) { return run(call, controller_list_snapshots); }

#define CAN(name) CSI__V1__CONTROLLER_SERVICE_CAPABILITY__RPC__TYPE__##name

static enum grpc_status get_capabilities(struct csi_call *call)
{
    static const Csi__V1__ControllerServiceCapability__RPC__Type types[] = {
        CAN(CREATE_DELETE_VOLUME), CAN(LIST_VOLUMES),  CAN(CREATE_DELETE_SNAPSHOT),   CAN(LIST_SNAPSHOTS),
        CAN(CLONE_VOLUME),         CAN(EXPAND_VOLUME), CAN(SINGLE_NODE_MULTI_WRITER),
    };
    Csi__V1__ControllerServiceCapability__RPC rpcs[ARRAY_LEN(types)];
    Csi__V1__ControllerServiceCapability all[ARRAY_LEN(types)], *pointers[ARRAY_LEN(types)];
    Csi__V1__ControllerGetCapabilitiesResponse response = CSI__V1__CONTROLLER_GET_CAPABILITIES_RESPONSE__INIT;
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        csi__v1__controller_service_capability__rpc__init(&rpcs[i]);
        csi__v1__controller_service_capability__init(&all[i]);
        rpcs[i].type = types[i];
        all[i].rpc = &rpcs[i];
        pointers[i] = &all[i];
    }
    response.capabilities = pointers;
    response.n_capabilities = ARRAY_LEN(types);
    return csi_reply(call, &response.base);
}

const struct csi_method csi_controller_methods[] = {
    {"ControllerGetCapabilities", get_capabilities},
    {"CreateVolume", create_volume},
    {"DeleteVolume", delete_volume},
    {"ControllerExpandVolume", expand_volume},
    {"ValidateVolumeCapabilities", validate_volume},
    {"ListVolumes", list_volumes},
    {"CreateSnapshot", create_snapshot},
    {"DeleteSnapshot", delete_snapshot},
    {"ListSnapshots", list_snapshots},
    {0},
};
