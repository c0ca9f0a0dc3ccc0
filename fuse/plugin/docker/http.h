/* Serves one HTTP request on an accepted connection, with libmicrohttpd. */
#ifndef RGKV_FUSE_PLUGIN_DOCKER_HTTP_H
#define RGKV_FUSE_PLUGIN_DOCKER_HTTP_H

void http_serve(int connection); /* Takes the descriptor, and blocks until the connection has ended. */

#endif
