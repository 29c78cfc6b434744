// Turns Internet sockets into Unix sockets whose other end is the simulator, so no packet leaves the process.
#define _GNU_SOURCE
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "CSimulationPreload.h"

enum { max_sockets = 8192, first_ephemeral_port = 32768 };

/// By descriptor. The type of any other descriptor is zero.
static struct simulated_socket {
    int type;
    struct sockaddr_in local, remote;
} sockets[max_sockets];

static int is_simulated(int number) { return number >= 0 && number < max_sockets && sockets[number].type; }

static struct sockaddr_in ephemeral_address(uint32_t host, int number) {
    return (struct sockaddr_in){AF_INET, htons(first_ephemeral_port + number), {htonl(host)}};
}

static struct simulation_request request_to(const struct sockaddr_in *remote, enum simulation_call call) {
    return (struct simulation_request){call, ntohl(remote->sin_addr.s_addr), ntohs(remote->sin_port)};
}

static int copy_address(const struct sockaddr_in *address, void *result, socklen_t *length) {
    memcpy(result, address, *length < sizeof *address ? *length : sizeof *address);
    *length = sizeof *address;
    return 0;
}

int socket(int domain, int type, int protocol) {
    if (domain != AF_INET) {
        errno = EAFNOSUPPORT;
        return -1;
    }
    int number = REAL(socket)(AF_UNIX, type, 0);
    if (number < 0) return -1;
    if (number >= max_sockets) abort();
    sockets[number].type = type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC);
    sockets[number].local = ephemeral_address(machine.address, number);
    return number;
}

int close(int number) {
    if (is_simulated(number)) sockets[number].type = 0;
    return REAL(close)(number);
}

int bind(int number, __CONST_SOCKADDR_ARG address, socklen_t length) {
    if (!is_simulated(number)) return REAL(bind)(number, address, length);
    sockets[number].local = *address.__sockaddr_in__;
    struct sockaddr_un path = {AF_UNIX};
    snprintf(path.sun_path, sizeof path.sun_path, "%d-%u-%d", sockets[number].type, machine.address,
             ntohs(sockets[number].local.sin_port));
    unlink(path.sun_path);
    return REAL(bind)(number, (struct sockaddr *)&path, sizeof path);
}

int connect(int number, __CONST_SOCKADDR_ARG address, socklen_t length) {
    struct sockaddr_un path = {AF_UNIX, SIMULATION_NETWORK};
    if (!is_simulated(number)) abort();
    if (REAL(connect)(number, (struct sockaddr *)&path, sizeof path) != 0) return -1;
    sockets[number].remote = *address.__sockaddr_in__;
    send_request(request_to(&sockets[number].remote, simulation_connect), NULL, 0);
    receive_reply();
    errno = machine.error;
    return machine.error ? -1 : 0;
}

int accept4(int listener, __SOCKADDR_ARG address, socklen_t *length, int flags) {
    int number = REAL(accept4)(listener, (struct sockaddr *)NULL, NULL, flags);
    if (number < 0) return -1;
    // The simulator sends the client's address first.
    uint32_t client;
    if (number >= max_sockets || read(number, &client, sizeof client) != sizeof client) abort();
    sockets[number] = sockets[listener];
    sockets[number].remote = ephemeral_address(client, number);
    if (length) copy_address(&sockets[number].remote, address.__sockaddr__, length);
    return number;
}

int getsockname(int number, __SOCKADDR_ARG address, socklen_t *length) {
    if (!is_simulated(number)) return REAL(getsockname)(number, address, length);
    return copy_address(&sockets[number].local, address.__sockaddr__, length);
}

int getpeername(int number, __SOCKADDR_ARG address, socklen_t *length) {
    if (!is_simulated(number)) return REAL(getpeername)(number, address, length);
    return copy_address(&sockets[number].remote, address.__sockaddr__, length);
}

int setsockopt(int number, int level, int name, const void *value, socklen_t length) {
    return is_simulated(number) ? 0 : REAL(setsockopt)(number, level, name, value, length);
}

ssize_t sendto(int number, const void *bytes, size_t count, int flags, __CONST_SOCKADDR_ARG address,
               socklen_t length) {
    if (length == 0) return send(number, bytes, count, flags);
    send_request(request_to(address.__sockaddr_in__, simulation_datagram), bytes, count);
    return (ssize_t)count;
}

int sendmmsg(int number, struct mmsghdr *messages, unsigned count, int flags) {
    for (unsigned index = 0; index < count; index++) {
        const struct msghdr *message = &messages[index].msg_hdr;
        send_request(request_to(message->msg_name, simulation_datagram), message->msg_iov->iov_base,
                     message->msg_iov->iov_len);
    }
    return (int)count;
}

/// The resolver's own sockets would bypass this library.
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **result) {
    struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};
    numeric.ai_flags = (numeric.ai_flags | AI_NUMERICHOST) & ~AI_ADDRCONFIG;
    return REAL(getaddrinfo)(host, port, &numeric, result);
}

int getnameinfo(const struct sockaddr *address, socklen_t length, char *host, socklen_t host_length,
                char *port, socklen_t port_length, int flags) {
    if (flags & NI_NAMEREQD) return EAI_NONAME;
    return REAL(getnameinfo)(address, length, host, host_length, port, port_length, flags);
}
