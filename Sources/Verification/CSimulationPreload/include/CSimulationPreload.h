// Replaces the C library's clock, randomness, scheduling, network and resource readings in a simulated
// process. Only one of its threads runs at a time, so nothing here needs a lock.
#pragma once
#include <dlfcn.h>
#include <stdbool.h>
#include <stddef.h>

#include "CSimulation.h"

/// The function that this library hides.
#define REAL(name)                                  \
    ({                                              \
        static void *found;                         \
        if (!found) found = dlsym(RTLD_NEXT, #name); \
        (__typeof__(&name))found;                   \
    })

#define NEVER INT64_MAX
#define MICROSECOND INT64_C(1000)
#define MILLISECOND (1000 * MICROSECOND)
#define SECOND (1000 * MILLISECOND)

#pragma GCC visibility push(hidden)

/// The simulator's last reply. Its time also advances while the process runs.
extern struct simulation_reply machine;

void send_request(struct simulation_request request, const void *payload, size_t count);
/// Blocks until the simulator replies.
void receive_reply(void);
uint64_t next_random(void);
/// Lets other threads and processes run.
void sleep_for(int64_t nanoseconds);
/// Whether the current thread has begun to take turns.
bool is_event_loop(void);
/// Notes a call that an event loop must not make. The path may be empty.
void record_blocking(const char *call, const char *path);
/// The last readings.
extern int64_t memory_bytes, disk_bytes;

#pragma GCC visibility pop
