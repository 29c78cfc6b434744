#define _GNU_SOURCE
#include "CSimulation.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/personality.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { exec_failed = 127 };

int simulation_spawn(const char *directory, char *const *arguments, char *const *environment, int control,
                     int output) {
    pid_t pid = fork();
    if (pid != 0) return pid;
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    personality(ADDR_NO_RANDOMIZE);
    dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    dup2(control, SIMULATION_CONTROL);
    fcntl(SIMULATION_CONTROL, F_SETFD, 0);
    closefrom(SIMULATION_CONTROL + 1);
    if (chdir(directory) == 0) execve(arguments[0], arguments, environment);
    _exit(exec_failed);
}

static int open_socket(const char *path, int type, int listens) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    strcpy(address.sun_path, path);
    int number = socket(AF_UNIX, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (number < 0) return -1;
    struct sockaddr *generic = (struct sockaddr *)&address;
    int failed = listens ? bind(number, generic, sizeof address) || listen(number, SOMAXCONN)
                         : connect(number, generic, sizeof address);
    if (!failed) return number;
    close(number);
    return -1;
}

int simulation_listen(const char *path) { return open_socket(path, SOCK_STREAM, 1); }
int simulation_accept(int listener) { return accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC); }
int simulation_dial(const char *path, int type) { return open_socket(path, type, 0); }

/// Returns a CPU that no other simulator has claimed, or else the current one. A claim is a name in the
/// abstract namespace of Unix sockets, so it ends with its process.
static int claim_cpu(int claim, const cpu_set_t *allowed) {
    for (int cpu = 0; cpu < CPU_SETSIZE; cpu++) {
        if (!CPU_ISSET(cpu, allowed)) continue;
        struct sockaddr_un name = {.sun_family = AF_UNIX};
        snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "parley-simulation-cpu-%d", cpu);
        if (bind(claim, (struct sockaddr *)&name, sizeof name) == 0) return cpu;
    }
    return sched_getcpu();
}

void simulation_pin(int is_pinned) {
    static cpu_set_t original;
    static int claim;
    cpu_set_t wanted = original;
    if (is_pinned) {
        sched_getaffinity(0, sizeof original, &original);
        CPU_ZERO(&wanted);
        claim = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        CPU_SET(claim_cpu(claim, &original), &wanted);
    } else {
        close(claim);
    }
    sched_setaffinity(0, sizeof wanted, &wanted);
}
