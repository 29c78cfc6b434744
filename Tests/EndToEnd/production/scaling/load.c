// load METHOD CLIENTS TARGETS: closed-loop clients, each with one connection to one port on loopback.
// TARGETS has lines of "PORT PATH", and a client draws its paths from those of its port.
// Each line on standard input prints "successes errors relayed p50 p99" since the previous one, with times in ms.
// With TOKEN in the environment, the clients send it, and use TLS without verifying the test's own certificates.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { MAX_NODES = 64, MAX_PATHS = 1 << 14, MAX_SAMPLES = 1 << 20, MAX_EVENTS = 512, VALUE_SIZE = 256 };

typedef struct {
    int port, count;
    char *paths[MAX_PATHS];
} Node;

typedef struct {
    Node *node;
    SSL *tls;
    int socket, used;
    double sent;
    char input[4096];
} Client;

static Node nodes[MAX_NODES];
static int node_count, poller, successes, errors, relayed;
static float samples[MAX_SAMPLES];
static const char *method;
static char *request_end;
static SSL_CTX *tls_context;

static void require(int condition, const char *step) {
    if (condition) return;
    perror(step);
    exit(2);
}

static double milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static void read_targets(const char *name) {
    FILE *file = fopen(name, "r");
    require(file != NULL, name);
    int port;
    for (char path[256]; fscanf(file, "%d %255s", &port, path) == 2;) {
        Node *node = nodes;
        while (node < nodes + node_count && node->port != port) node++;
        if (node == nodes + node_count) require(++node_count <= MAX_NODES, "too many ports");
        require(node->count < MAX_PATHS, "too many paths");
        node->port = port;
        node->paths[node->count++] = strdup(path);
    }
    require(node_count > 0, "no targets");
    fclose(file);
}

static void send_request(Client *client) {
    Node *node = client->node;
    char output[2048];
    int size = snprintf(output, sizeof output, "%s %s HTTP/1.1\r\nHost: 127.0.0.1:%d\r\n%s", method,
                        node->paths[random() % node->count], node->port, request_end);
    require(size < (int)sizeof output, "too long a request");
    client->sent = milliseconds();
    client->used = 0;
    // The next read reports the broken connection.
    if ((client->tls ? SSL_write(client->tls, output, size) : write(client->socket, output, size)) != size)
        shutdown(client->socket, SHUT_RDWR);
}

// A node closes a new connection that stays silent, so the first request follows at once.
static void start(Client *client) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(client->node->port)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    client->socket = socket(AF_INET, SOCK_STREAM, 0);
    require(connect(client->socket, (void *)&address, sizeof address) == 0, "connect");
    setsockopt(client->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (tls_context) {
        client->tls = SSL_new(tls_context);
        require(SSL_set_fd(client->tls, client->socket) == 1 && SSL_connect(client->tls) == 1, "TLS handshake");
    }
    fcntl(client->socket, F_SETFL, O_NONBLOCK);
    epoll_ctl(poller, EPOLL_CTL_ADD, client->socket, &(struct epoll_event){EPOLLIN, {.ptr = client}});
    send_request(client);
}

static void receive(Client *client) {
    char *end = client->input + client->used;
    int room = sizeof client->input - 1 - client->used;
    int size = client->tls ? SSL_read(client->tls, end, room) : read(client->socket, end, room);
    if (size <= 0) {
        if (client->tls && SSL_get_error(client->tls, size) == SSL_ERROR_WANT_READ) return;
        errors++;
        SSL_free(client->tls);
        ERR_clear_error();
        close(client->socket);
        start(client);
        return;
    }
    client->used += size;
    end[size] = 0;
    char *head_end = strstr(client->input, "\r\n\r\n"), *length = strcasestr(client->input, "content-length:");
    if (!head_end || (length && head_end + 4 + atoi(strchr(length, ':') + 1) > end + size)) return;
    if (client->input[strlen("HTTP/1.1 ")] == '2') {
        if (successes < MAX_SAMPLES) samples[successes] = milliseconds() - client->sent;
        successes++;
        relayed += strcasestr(client->input, "parley-replicas:") != NULL;
    } else {
        errors++;
    }
    send_request(client);
}

static int compare(const void *left, const void *right) {
    return (*(const float *)left > *(const float *)right) - (*(const float *)left < *(const float *)right);
}

static void report(void) {
    long count = successes < MAX_SAMPLES ? successes : MAX_SAMPLES;
    qsort(samples, count, sizeof(float), compare);
    printf("%d %d %d %.1f %.1f\n", successes, errors, relayed, samples[count / 2], samples[count * 99 / 100]);
    fflush(stdout);
    successes = errors = relayed = 0;
}

int main(int count, char **arguments) {
    require(count == 4, "usage: load METHOD CLIENTS TARGETS");
    signal(SIGPIPE, SIG_IGN);
    method = arguments[1];
    read_targets(arguments[3]);

    char *token = getenv("TOKEN"), *credentials = "", value[VALUE_SIZE + 1] = {0};
    if (token) {
        tls_context = SSL_CTX_new(TLS_client_method());
        require(tls_context && asprintf(&credentials, "Authorization: Bearer %s\r\n", token) > 0, "TLS");
    }
    memset(value, 'v', VALUE_SIZE);
    int size = strcmp(method, "PUT") == 0
                   ? asprintf(&request_end, "%sContent-Length: %d\r\n\r\n%s", credentials, VALUE_SIZE, value)
                   : asprintf(&request_end, "%s\r\n", credentials);
    require(size > 0, "asprintf");

    poller = epoll_create1(0);
    int client_count = atoi(arguments[2]);
    Client *clients = calloc(client_count, sizeof *clients);
    for (int index = 0; index < client_count; index++) {
        clients[index].node = &nodes[index % node_count];
        start(&clients[index]);
    }
    epoll_ctl(poller, EPOLL_CTL_ADD, STDIN_FILENO, &(struct epoll_event){EPOLLIN, {.ptr = NULL}});
    for (struct epoll_event events[MAX_EVENTS];;) {
        for (int ready = epoll_wait(poller, events, MAX_EVENTS, -1), index = 0; index < ready; index++) {
            char line[16];
            if (events[index].data.ptr) receive(events[index].data.ptr);
            else if (read(STDIN_FILENO, line, sizeof line) > 0) report();
            else return 0;
        }
    }
}
