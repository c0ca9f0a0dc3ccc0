/* Logs the command line of each program that starts, as one line. A test names this library in /etc/ld.so.preload of a
 * machine, and creates the log. The log is in /dev/shm, which also services with ProtectSystem= can write. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* The C library passes the arguments of main to a constructor. One write keeps the lines of two programs apart. */
__attribute__((constructor)) static void log_command(int argc, char **argv)
{
    char *line = NULL;
    size_t length = 0;
    FILE *stream = open_memstream(&line, &length);
    if (!stream)
        abort();
    for (int i = 0; i < argc; i++)
        (void)fprintf(stream, "%s%c", argv[i], i + 1 < argc ? ' ' : '\n');
    if (fclose(stream) != 0)
        abort();

    int log = open("/dev/shm/commands", O_WRONLY | O_APPEND | O_CLOEXEC);
    if (log >= 0) {
        if (write(log, line, length) < 0)
            perror("/dev/shm/commands");
        close(log);
    }
    free(line);
}
