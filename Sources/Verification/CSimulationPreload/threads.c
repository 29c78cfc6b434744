// Runs one thread at a time, in a seeded order. A thread runs until it blocks, or is preempted where it wakes
// another or is woken. When all are blocked, the process waits for the simulator.
#define _GNU_SOURCE
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "CSimulationPreload.h"

enum { max_threads = 2048, max_descriptors = 8192, max_call_bytes = 256 };
/// A process that never blocks is preempted after this many calls that could have blocked.
enum { calls_per_slice = 256 };
/// One in this many uses of an eventfd preempts the thread, and one in this many of those also delays it.
enum { preemption_odds = 8, delay_odds = 16, max_delay_milliseconds = 5 };

struct thread {
    pthread_t real;
    sem_t turn;
    void *(*body)(void *);
    void *value;
    bool has_ended;
    // What the thread waits for.
    int64_t deadline;
    const struct pollfd *descriptors;
    nfds_t count;
    const struct thread *joined;
    /// Whether the thread has begun to take turns, and where it first waited since its last one.
    bool is_event_loop, is_starting;
    char blocking_call[max_call_bytes];
};

static struct thread main_thread;
static struct thread *threads[max_threads] = {&main_thread};
static int thread_count = 1;
static struct thread *current = &main_thread;
static int calls;

__attribute__((constructor)) static void prepare_main_thread(void) { sem_init(&main_thread.turn, 0, 0); }

static void wait_for_simulator(enum simulation_call call, int64_t deadline) {
    send_request((struct simulation_request){.call = call, .deadline = deadline}, NULL, 0);
    receive_reply();
    calls = 0;
}

/// Returns a random thread that can run, or else sets the earliest deadline.
static struct thread *find_runnable(int64_t *deadline) {
    static struct pollfd all[max_descriptors];
    nfds_t count = 0;
    for (int index = 0; index < thread_count; index++) {
        const struct thread *thread = threads[index];
        if (count + thread->count > max_descriptors) abort();
        for (nfds_t own = 0; own < thread->count; own++) all[count++] = thread->descriptors[own];
    }
    REAL(poll)(all, count, 0);
    struct thread *chosen = NULL;
    uint64_t candidates = 0;
    count = 0;
    for (int index = 0; index < thread_count; index++) {
        struct thread *thread = threads[index];
        bool can_run = thread->deadline <= machine.now || (thread->joined && thread->joined->has_ended);
        for (nfds_t own = 0; own < thread->count; own++) can_run |= all[count++].revents != 0;
        if (can_run && next_random() % ++candidates == 0) chosen = thread;
        if (thread->deadline < *deadline) *deadline = thread->deadline;
    }
    return chosen;
}

static struct thread *choose_thread(void) {
    while (true) {
        int64_t deadline = NEVER;
        struct thread *chosen = find_runnable(&deadline);
        if (chosen) return chosen;
        wait_for_simulator(simulation_wait, deadline);
    }
}

static void await_turn(struct thread *self) {
    while (sem_wait(&self->turn) != 0) {}
    // The destructors of a thread that has ended must not run beside this one.
    if (current->has_ended) REAL(pthread_join)(current->real, NULL);
    current = self;
}

static void block(const struct pollfd *descriptors, nfds_t count, int64_t deadline) {
    struct thread *self = current;
    self->descriptors = descriptors;
    self->count = count;
    self->deadline = deadline;
    if (++calls >= calls_per_slice) wait_for_simulator(simulation_preempted, machine.now + MILLISECOND);
    struct thread *next = choose_thread();
    if (next == self) return;
    sem_post(&next->turn);
    await_turn(self);
}

/// Blocks until a descriptor is ready or the timeout has passed. A negative timeout never passes.
static void await_ready(const struct pollfd *descriptors, nfds_t count, int64_t timeout) {
    if (timeout == 0 && ++calls < calls_per_slice) return;
    block(descriptors, count, timeout < 0 ? NEVER : machine.now + timeout);
}

bool is_event_loop(void) { return current->is_event_loop; }

void record_blocking(const char *call, const char *path) {
    if (!current->is_event_loop || *current->blocking_call) return;
    snprintf(current->blocking_call, max_call_bytes, *path ? "%s of %s" : "%s", call, path);
}

/// A wait is reported only now, because a loop may wait after its last turn.
static void begin_turn(void) {
    char *call = current->blocking_call;
    current->is_event_loop = !current->is_starting;
    if (!*call) return;
    send_request((struct simulation_request){.call = simulation_blocked_loop}, call, strlen(call));
    receive_reply();
    *call = 0;
}

/// A node starts by taking over its signals. It serves nothing before it has locked its data directory.
int signalfd(int descriptor, const sigset_t *mask, int flags) {
    current->is_starting = true;
    current->is_event_loop = false;
    *current->blocking_call = 0;
    return REAL(signalfd)(descriptor, mask, flags);
}

int flock(int file, int operation) {
    current->is_starting = false;
    return REAL(flock)(file, operation);
}

void sleep_for(int64_t nanoseconds) { block(NULL, 0, machine.now + nanoseconds); }

/// Threads exchange their messages around an eventfd, so this is where their order matters.
static void maybe_preempt(void) {
    if (next_random() % preemption_odds != 0) return;
    bool is_delayed = next_random() % delay_odds == 0;
    sleep_for(is_delayed ? (int64_t)(next_random() % (max_delay_milliseconds * MILLISECOND)) : 0);
}

int eventfd_write(int event, eventfd_t value) {
    maybe_preempt();
    int result = REAL(eventfd_write)(event, value);
    maybe_preempt();
    return result;
}

int eventfd_read(int event, eventfd_t *value) {
    maybe_preempt();
    int result = REAL(eventfd_read)(event, value);
    maybe_preempt();
    return result;
}

static void *run_thread(void *argument) {
    struct thread *self = argument;
    await_turn(self);
    self->value = self->body(self->value);
    self->has_ended = true;
    for (int index = 0; index < thread_count; index++) {
        if (threads[index] == self) threads[index] = threads[--thread_count];
    }
    sem_post(&choose_thread()->turn);
    return NULL;
}

int pthread_create(pthread_t *handle, const pthread_attr_t *attributes, void *(*body)(void *), void *value) {
    struct thread *thread = calloc(1, sizeof *thread);
    if (!thread || thread_count == max_threads) abort();
    thread->body = body;
    thread->value = value;
    sem_init(&thread->turn, 0, 0);
    if (REAL(pthread_create)(&thread->real, NULL, run_thread, thread) != 0) abort();
    threads[thread_count++] = thread;
    *handle = (pthread_t)thread;
    return 0;
}

int pthread_join(pthread_t handle, void **value) {
    record_blocking("pthread_join", "");
    current->joined = (struct thread *)handle;
    block(NULL, 0, NEVER);
    if (value) *value = current->joined->value;
    current->joined = NULL;
    return 0;
}

int pthread_detach(pthread_t handle) { return 0; }

/// The whole simulation would wait for a thread of low priority.
int setpriority(__priority_which_t which, id_t who, int priority) { return 0; }

static int64_t nanoseconds_of(const struct timespec *time) {
    return time ? time->tv_sec * SECOND + time->tv_nsec : -1;
}

int nanosleep(const struct timespec *time, struct timespec *rest) {
    record_blocking("nanosleep", "");
    sleep_for(nanoseconds_of(time));
    return 0;
}

int usleep(useconds_t microseconds) {
    record_blocking("usleep", "");
    sleep_for(microseconds * MICROSECOND);
    return 0;
}

int poll(struct pollfd *descriptors, nfds_t count, int milliseconds) {
    if (milliseconds != 0) record_blocking("poll", "");
    await_ready(descriptors, count, milliseconds * MILLISECOND);
    return REAL(poll)(descriptors, count, 0);
}

int ppoll(struct pollfd *descriptors, nfds_t count, const struct timespec *timeout, const sigset_t *mask) {
    if (nanoseconds_of(timeout) != 0) record_blocking("ppoll", "");
    await_ready(descriptors, count, nanoseconds_of(timeout));
    return REAL(poll)(descriptors, count, 0);
}

int epoll_wait(int poller, struct epoll_event *events, int capacity, int milliseconds) {
    begin_turn();
    await_ready(&(struct pollfd){.fd = poller, .events = POLLIN}, 1, milliseconds * MILLISECOND);
    return REAL(epoll_wait)(poller, events, capacity, 0);
}

int epoll_pwait2(int poller, struct epoll_event *events, int capacity, const struct timespec *timeout,
                 const sigset_t *mask) {
    begin_turn();
    await_ready(&(struct pollfd){.fd = poller, .events = POLLIN}, 1, nanoseconds_of(timeout));
    return REAL(epoll_wait)(poller, events, capacity, 0);
}
