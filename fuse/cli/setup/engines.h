/* rgkvfs plugin enable: starts the volume plug-in and the CSI driver, and makes them known to the container engines. */
#ifndef RGKV_FUSE_SETUP_ENGINES_H
#define RGKV_FUSE_SETUP_ENGINES_H

#include "base/bytes.h"

/* Sets Podman and Docker up, also before they are installed, and enables and starts the plug-in.
 * PENDING: there is no systemd. */
MUST_USE enum rgkv_err engines_start_plugin(struct buf *why);
void engines_offer_plugin(void); /* Suggests rgkvfs plugin enable, unless that has run. */

MUST_USE enum rgkv_err engines_check_kubelet_dir(const char *dir, struct buf *why); /* INVALID. */
/* Lets the CSI driver run whenever the kubelet's directory exists, and prints the next step. `kubelet_dir` has passed
 * that check; NULL keeps the earlier one. NOT_FOUND: it is given, but the driver is not installed. IO. */
MUST_USE enum rgkv_err engines_start_csi(const char *kubelet_dir, struct buf *why);

#endif
