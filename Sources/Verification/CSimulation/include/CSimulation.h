// The protocol between the simulator and the library that it preloads into each simulated process, and the
// system calls that the simulator can't make from Swift.
#pragma once
#include <stdint.h>

/// The descriptor of a simulated process's control socket.
#define SIMULATION_CONTROL 3
#define SIMULATION_MAX_DATAGRAM 65536
/// The Unix socket, in the working directory, at which the simulator accepts all connections.
#define SIMULATION_NETWORK "network"

enum simulation_call {
    simulation_wait,
    simulation_preempted,
    simulation_connect,
    simulation_datagram,
    // Sent before the change, so that the simulator can save the old contents.
    simulation_write,
    simulation_truncate,
    // Sent after the change. The payload has the paths, each with a terminating zero.
    simulation_create,
    simulation_rename,
    simulation_remove,
    simulation_begin_sync,
    simulation_end_sync,
    /// An event loop has waited between two of its turns. The payload names the call, and any path.
    simulation_blocked_loop,
};

/// From a process. A payload may follow it. All calls but a datagram get a reply.
struct simulation_request {
    enum simulation_call call;
    /// The destination, in host byte order.
    uint32_t address, port;
    /// When a waiting process must run again, even without input.
    int64_t deadline;
    int64_t memory_bytes, disk_bytes;
    /// The file of a write, truncation or sync.
    uint64_t inode;
    /// The range of a write. The offset of a truncation is the new size.
    int64_t offset, count;
    /// The disk's version when the sync began. Later changes do not become durable.
    int64_t disk_version;
};

/// From the simulator: the state of the machine. Times are in nanoseconds.
struct simulation_reply {
    int64_t now, wall_offset, sync_latency, disk_capacity;
    /// Increases with each change on the disk.
    int64_t disk_version;
    uint64_t seed;
    uint32_t address;
    /// The errno of a connection attempt.
    int32_t error;
};

/// Starts a program in `directory`, with fixed addresses where the kernel allows that. Returns its pid or -1.
int simulation_spawn(const char *directory, char *const *arguments, char *const *environment, int control,
                     int output);

/// These return a non-blocking Unix socket, or -1.
int simulation_listen(const char *path);
int simulation_accept(int listener);
int simulation_dial(const char *path, int type);

/// Keeps this process and its children on one CPU, or undoes that. Only one of them runs at a time,
/// and waking another CPU is several times slower than a context switch.
void simulation_pin(int is_pinned);
