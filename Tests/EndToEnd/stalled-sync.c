// A library for LD_PRELOAD. While the file $STALL exists, it blocks the syncs of log files whose path contains its first word,
// and creates $STALL.reached. Other files are left alone: the event loop itself syncs a new replica's format level.
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    const char *control = getenv("STALL");
    FILE *stream = control == NULL ? NULL : fopen(control, "re");
    if (stream != NULL) {
        char pattern[256], name[PATH_MAX], path[PATH_MAX] = {0};
        int words = fscanf(stream, "%255s", pattern);
        fclose(stream);
        snprintf(name, sizeof name, "/proc/self/fd/%d", file);
        if (words == 1 && readlink(name, path, sizeof path - 1) > 0 && strstr(path, pattern) != NULL &&
            strstr(path, "/log/") != NULL) {
            snprintf(name, sizeof name, "%s.reached", control);
            close(creat(name, 0600));
            while (access(control, F_OK) == 0) usleep(10000);
        }
    }
    return syscall(SYS_fdatasync, file);
}
