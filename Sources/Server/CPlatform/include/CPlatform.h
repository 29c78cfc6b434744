// What Linux offers and `import Glibc` does not show to Swift.
//
// The header must not define _GNU_SOURCE: it would change `fd_set` under the toolchain's own Glibc module.
// Whatever needs it is a function in CPlatform.c.
#ifndef PARLEY_CPLATFORM_H
#define PARLEY_CPLATFORM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/types.h>

/// accept4(2) without the peer's address; the new socket is non-blocking and closed on exec.
int parley_accept(int listener);

/// Makes a listening socket drop segments that ask for a new connection. 0, or -1 with errno.
int parley_drop_newcomers(int listener);

/// epoll_wait(2) with a timeout in nanoseconds; negative waits for ever. Falls back to whole milliseconds,
/// rounded up, where the kernel or a container's filter refuses epoll_pwait2.
int parley_epoll_wait(int poller, struct epoll_event *events, int capacity, int64_t nanoseconds);

/// poll(2) for readability of one descriptor; negative waits for ever.
int parley_wait_readable(int descriptor, int64_t nanoseconds);

/// getrandom(2) until the buffer is full: 0, or -1 with errno.
int parley_random(void *buffer, size_t count);

/// Blocks the signals in the calling thread and makes a signalfd for them.
int parley_signal_descriptor(const int *signals, int count);

/// The next pending signal of a signalfd, 0 if there is none, or -1 with errno.
int parley_next_signal(int descriptor);

/// Ignores SIGPIPE for the whole process.
void parley_ignore_broken_pipes(void);

/// Leaves no zombies of children that end.
void parley_ignore_children(void);

/// pthread_create with every signal blocked in the new thread, which gets the name (15 bytes at most count).
/// 0, or an errno value.
int parley_start_thread(uintptr_t *thread, const char *name, void (*entry)(void *), void *context);
int parley_join_thread(uintptr_t thread);
int parley_detach_thread(uintptr_t thread);

/// The number of CPUs in the calling thread's affinity mask.
int parley_allowed_cpus(void);

/// Sets the nice value of the calling thread alone.
int parley_set_nice(int value);

/// The name of the calling thread.
void parley_thread_name(char *buffer, size_t capacity);

/// fallocate(2) with mode 0.
int parley_allocate(int descriptor, int64_t offset, int64_t length);

/// Processor time that the calling thread has used, in nanoseconds.
int64_t parley_thread_cpu_time(void);

/// How far CLOCK_REALTIME can be from true time in microseconds, as adjtimex(2) knows it from whoever disciplines the
/// clock; -1 if nobody does, or the kernel does not say.
int64_t parley_clock_error(void);

/// recvmmsg(2) of up to 64 datagrams, each into `room` bytes of the buffer; `lengths` are the true ones, which may be
/// more. How many came, or -1 with errno.
int parley_receive_datagrams(int socket, unsigned char *buffer, size_t room, int capacity, uint32_t *lengths);

/// sendmmsg(2) of up to 64 datagrams that lie one behind the other; each receiver is a sockaddr_storage. How many the
/// kernel took, or -1 with errno.
int parley_send_datagrams(int socket, const unsigned char *bytes, const uint32_t *lengths,
                          const void *receivers, const uint32_t *receiver_lengths, int count);

/// The sender of a datagram, and the IP_PKTINFO or IPV6_PKTINFO message with the address that it was sent to.
struct parley_return_path {
    uint64_t sender[4], control[6];
    uint32_t sender_length, control_length;
};

/// recvmsg(2) of one datagram and its return path. The number of bytes, or -1 with errno.
ssize_t parley_receive_request(int socket, void *buffer, size_t capacity, struct parley_return_path *path);

/// sendmsg(2) along a return path.
void parley_send_reply(int socket, const void *bytes, size_t count, struct parley_return_path path);

/// statvfs(3): what may still be written to the file system that a path is on, and all that fits, in bytes. 0, or -1
/// with errno.
int parley_disk_room(const char *path, int64_t *available, int64_t *total);

/// sync_file_range(2): begins to write what is cached of a file, and waits for what was begun before. 0, or -1 with
/// errno.
int parley_push_file(int file);

/// Returns 1 if a file has no name and is open nowhere else; 0 if not, or if that is unknown.
int parley_is_last_reference(int file);

/// malloc_trim(3): gives what was freed back to the kernel.
void parley_trim_memory(void);

/// mallopt(3): maps allocations of at least `bytes` separately, and turns off glibc's adaptive threshold.
void parley_set_mmap_threshold(int bytes);

#endif
