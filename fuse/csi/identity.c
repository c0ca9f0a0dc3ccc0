/* The calls by which the sidecars and the kubelet learn who the driver is. */
#include "fuse/csi/call.h"
#include "fuse/csi/registration.pb-c.h"
#include "fuse/host/local.h"
#include "fuse/plugin/attach/settings.h"

#define PROBE_US 8000000u /* A refused key is known after 4 s, and a sidecar waits 10 s. */

static enum grpc_status get_plugin_info(struct csi_call *call)
{
    Csi__V1__GetPluginInfoResponse info = CSI__V1__GET_PLUGIN_INFO_RESPONSE__INIT;
    info.name = CSI_DRIVER_NAME;
    info.vendor_version = PACKAGE_VERSION;
    return csi_reply(call, &info.base);
}

static enum grpc_status get_plugin_capabilities(struct csi_call *call)
{
    Csi__V1__PluginCapability__Service service = CSI__V1__PLUGIN_CAPABILITY__SERVICE__INIT;
    Csi__V1__PluginCapability__VolumeExpansion expansion = CSI__V1__PLUGIN_CAPABILITY__VOLUME_EXPANSION__INIT;
    Csi__V1__PluginCapability controls = CSI__V1__PLUGIN_CAPABILITY__INIT, expands = controls;
    Csi__V1__PluginCapability *all[] = {&controls, &expands};
    Csi__V1__GetPluginCapabilitiesResponse response = CSI__V1__GET_PLUGIN_CAPABILITIES_RESPONSE__INIT;
    service.type = CSI__V1__PLUGIN_CAPABILITY__SERVICE__TYPE__CONTROLLER_SERVICE;
    expansion.type = CSI__V1__PLUGIN_CAPABILITY__VOLUME_EXPANSION__TYPE__ONLINE;
    controls.service = &service;
    expands.volume_expansion = &expansion;
    response.capabilities = all;
    response.n_capabilities = ARRAY_LEN(all);
    return csi_reply(call, &response.base);
}

/* A sidecar waits while the driver is not ready, and exits after an error. So an outage is only "not ready". */
static enum grpc_status probe(struct csi_call *call)
{
    Csi__V1__BoolValue ready = CSI__V1__BOOL_VALUE__INIT;
    Csi__V1__ProbeResponse response = CSI__V1__PROBE_RESPONSE__INIT;
    struct cluster c;
    enum rgkv_err err = settings_connect(&c, PROBE_US, &call->why);
    cluster_close(&c);
    if (err && csi_status_of(err) != GRPC_UNAVAILABLE)
        return GRPC_FAILED_PRECONDITION;
    if (err)
        local_log("the driver is not ready: %s", buf_string(&call->why));
    ready.value = !err;
    response.ready = &ready;
    return csi_reply(call, &response.base);
}

const struct csi_method csi_identity_methods[] = {{"GetPluginInfo", get_plugin_info},
                                                  {"GetPluginCapabilities", get_plugin_capabilities},
                                                  {"Probe", probe},
                                                  {NULL}};

static enum grpc_status get_info(struct csi_call *call)
{
    Pluginregistration__PluginInfo info = PLUGINREGISTRATION__PLUGIN_INFO__INIT;
    char *csi_version = "1.0.0"; /* The kubelet wants the major version 1, and compares the rest between starts. */
    info.type = "CSIPlugin";
    info.name = CSI_DRIVER_NAME;
    info.supported_versions = &csi_version;
    info.n_supported_versions = 1;
    return csi_reply(call, &info.base);
}

/* After a failed registration, server.c recreates the socket, so that the kubelet tries again. */
static enum grpc_status notify_registration_status(struct csi_call *call)
{
    const Pluginregistration__RegistrationStatus *status = call->request;
    if (status->plugin_registered)
        local_log("the kubelet has registered the driver");
    else
        local_log("the kubelet has not registered the driver: %s", status->error);
    return GRPC_OK;
}

const struct csi_method csi_registration_methods[] = {{"GetInfo", get_info},
                                                      {"NotifyRegistrationStatus", notify_registration_status},
                                                      {NULL}};
