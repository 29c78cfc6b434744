// The control socket, the clocks and randomness.
#define _GNU_SOURCE
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "CSimulationPreload.h"

/// Reading a clock takes time, so that a loop that waits for it ends.
enum { clock_read_nanoseconds = 200 };

struct simulation_reply machine;

void send_request(struct simulation_request request, const void *payload, size_t count) {
    request.memory_bytes = memory_bytes;
    request.disk_bytes = disk_bytes;
    struct iovec parts[] = {{&request, sizeof request}, {(void *)payload, count}};
    if (writev(SIMULATION_CONTROL, parts, 2) < 0) _exit(EXIT_FAILURE);
}

void receive_reply(void) {
    int64_t before = machine.now;
    ssize_t count;
    do count = read(SIMULATION_CONTROL, &machine, sizeof machine);
    while (count < 0 && errno == EINTR);
    if (count != sizeof machine) _exit(EXIT_FAILURE);
    if (machine.now < before) machine.now = before;
}

__attribute__((constructor)) static void await_first_turn(void) { receive_reply(); }

/// SplitMix64. Each reply has a new seed.
uint64_t next_random(void) {
    uint64_t value = machine.seed += 0x9e3779b97f4a7c15;
    value = (value ^ value >> 30) * 0xbf58476d1ce4e5b9;
    value = (value ^ value >> 27) * 0x94d049bb133111eb;
    return value ^ value >> 31;
}

ssize_t getrandom(void *buffer, size_t count, unsigned flags) {
    for (size_t index = 0; index < count; index++) ((uint8_t *)buffer)[index] = (uint8_t)next_random();
    return (ssize_t)count;
}

/// OpenSSL's generator also mixes in the process ID and the CPU's cycle counter.
int RAND_bytes(unsigned char *buffer, int count) { return getrandom(buffer, (size_t)count, 0) == count; }

/// Swift's generator bypasses getrandom(3).
long syscall(long number, ...) {
    enum { max_arguments = 6 };
    long values[max_arguments];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < max_arguments; index++) values[index] = va_arg(list, long);
    va_end(list);
    if (number == SYS_getrandom) return getrandom((void *)values[0], (size_t)values[1], 0);
    return REAL(syscall)(number, values[0], values[1], values[2], values[3], values[4], values[5]);
}

/// Hashes passwords at the lowest cost, and takes the usual time only virtually.
int EVP_PBE_scrypt(const char *password, size_t length, const unsigned char *salt, size_t salt_length,
                   uint64_t n, uint64_t r, uint64_t p, uint64_t max_memory, unsigned char *key,
                   size_t key_length) {
    sleep_for(100 * MILLISECOND);
    return REAL(EVP_PBE_scrypt)(password, length, salt, salt_length, 2, 1, 1, max_memory, key, key_length);
}

int clock_gettime(clockid_t clock, struct timespec *result) {
    machine.now += clock_read_nanoseconds;
    int is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    int64_t value = machine.now + (is_wall ? machine.wall_offset : 0);
    *result = (struct timespec){value / SECOND, value % SECOND};
    return 0;
}

time_t time(time_t *result) {
    time_t seconds = (machine.now + machine.wall_offset) / SECOND;
    if (result) *result = seconds;
    return seconds;
}

int adjtimex(struct timex *state) { return TIME_ERROR; }

int getrusage(__rusage_who_t who, struct rusage *usage) {
    *usage = (struct rusage){0};
    return 0;
}
