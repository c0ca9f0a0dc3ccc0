/* Messages to systemd for a service of Type=notify: sd_notify(3), without the library. */
#ifndef RGKV_LOOP_NOTIFY_H
#define RGKV_LOOP_NOTIFY_H

/* Sends `lines`, such as "READY=1" or "MAINPID=12\nREADY=1", as one datagram to the socket that NOTIFY_SOCKET names.
 * It does nothing without that variable. A failure is not reported: systemd's own time-out shows it. */
void notify_systemd(const char *lines);
/* Sends the sentence as the service's status, with the errno. Line ends in it become spaces. */
void notify_systemd_failure(int number, const char *sentence);

#endif
