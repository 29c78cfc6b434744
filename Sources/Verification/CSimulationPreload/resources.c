// Gives the directory in SIMULATION_VOLUME a capacity, makes syncs take virtual time, and reports the heap's
// size as the process's memory. The files are real, but sparse and never synced. Changes and syncs are
// reported to the simulator, which undoes unsynced changes in a power failure.
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <malloc.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "CSimulationPreload.h"

enum { block_bytes = 4096, max_depth = 8, memory_granularity = 1 << 20 };
static const int64_t other_volume_bytes = INT64_C(1) << 40;
/// Measuring the heap is slow.
static const int64_t memory_interval = 5 * MILLISECOND;

int64_t memory_bytes, disk_bytes;
static bool is_disk_measured;
static int statm = -1;

static int add_file(const char *path, const struct stat *status, int kind, struct FTW *position) {
    if (kind == FTW_F) disk_bytes += status->st_size;
    return 0;
}

static const char *volume(void) { return getenv("SIMULATION_VOLUME"); }

static int64_t free_bytes(void) {
    if (!is_disk_measured) {
        disk_bytes = 0;
        // Without FTW_PHYS, the C library allocates a tree of inode numbers, which vary between runs.
        nftw(volume(), add_file, max_depth, FTW_PHYS);
        is_disk_measured = true;
    }
    return disk_bytes < machine.disk_capacity ? machine.disk_capacity - disk_bytes : 0;
}

static bool is_on_volume(const char *path) {
    char target[PATH_MAX] = "";
    return strstr(path, volume()) || (readlink(path, target, sizeof target - 1) > 0 && strstr(target, volume()));
}

/// Notes an event loop's access to the volume.
static void record_access(const char *call, const char *path) {
    if (is_event_loop() && strstr(path, volume())) record_blocking(call, path);
}

static void record_file_access(const char *call, int file) {
    if (!is_event_loop() || file == SIMULATION_CONTROL) return;
    char link[NAME_MAX], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0) record_access(call, path);
}

/// Replaces a function only to record its calls.
#define RECORDED(type, name, parameters, record, subject, ...) \
    type name parameters {                                     \
        record(#name, subject);                                \
        return REAL(name)(subject, ##__VA_ARGS__);             \
    }

RECORDED(int, access, (const char *path, int mode), record_access, path, mode)
RECORDED(int, stat, (const char *path, struct stat *status), record_access, path, status)
RECORDED(int, lstat, (const char *path, struct stat *status), record_access, path, status)
RECORDED(DIR *, opendir, (const char *path), record_access, path)
RECORDED(ssize_t, read, (int file, void *buffer, size_t count), record_file_access, file, buffer, count)
RECORDED(ssize_t, write, (int file, const void *bytes, size_t count), record_file_access, file, bytes, count)

static void report_file(int file, struct simulation_request request) {
    struct stat status;
    if (fstat(file, &status) != 0) return;
    request.inode = status.st_ino;
    send_request(request, NULL, 0);
    receive_reply();
}

/// A write of no bytes can still change the file's size.
static void report_write(int file, off_t offset, size_t count) {
    struct simulation_request request = {.call = simulation_write, .offset = offset, .count = (int64_t)count};
    report_file(file, request);
}

/// Reports a directory operation if it has succeeded, and returns its result.
static int report_paths(int result, enum simulation_call call, const char *path, const char *target) {
    if (result < 0) return result;
    char paths[2 * PATH_MAX];
    char *end = stpcpy(stpcpy(paths, path) + 1, target) + 1;
    send_request((struct simulation_request){.call = call}, paths, (size_t)(end - paths));
    receive_reply();
    return result;
}

static bool has_data_from(int file, off_t offset) {
    off_t position = lseek(file, 0, SEEK_CUR);
    bool has_data = lseek(file, offset, SEEK_DATA) >= 0 || errno != ENXIO;
    lseek(file, position, SEEK_SET);
    return has_data;
}

/// Returns whether there is space for a file to have this size.
static bool reserve(int file, off_t size) {
    struct stat status;
    if (fstat(file, &status) != 0 || size <= status.st_size) return true;
    char link[NAME_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (is_on_volume(link)) {
        if (size - status.st_size > free_bytes()) return false;
        disk_bytes += size - status.st_size;
    }
    return REAL(ftruncate)(file, size) == 0;
}

int statvfs(const char *path, struct statvfs *result) {
    record_access("statvfs", path);
    bool is_limited = is_on_volume(path);
    *result = (struct statvfs){
        .f_frsize = block_bytes,
        .f_blocks = (is_limited ? machine.disk_capacity : other_volume_bytes) / block_bytes,
        .f_bavail = (is_limited ? free_bytes() : other_volume_bytes) / block_bytes,
    };
    return 0;
}

int posix_fallocate(int file, off_t offset, off_t count) {
    record_file_access("fallocate", file);
    report_write(file, offset, 0);
    return reserve(file, offset + count) ? 0 : ENOSPC;
}

ssize_t pwrite(int file, const void *buffer, size_t count, off_t offset) {
    record_file_access("pwrite", file);
    const char *bytes = buffer;
    bool is_zero = count > block_bytes && bytes[0] == 0 && memcmp(bytes, bytes + 1, count - 1) == 0;
    // Filling a new log segment with zeros replaces nothing that is worth saving.
    report_write(file, offset, is_zero && !has_data_from(file, offset) ? 0 : count);
    if (!reserve(file, offset + (off_t)count)) {
        errno = ENOSPC;
        return -1;
    }
    if (is_zero && fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, (off_t)count) == 0) {
        return (ssize_t)count;
    }
    return REAL(pwrite)(file, buffer, count, offset);
}

int ftruncate(int file, off_t size) {
    record_file_access("ftruncate", file);
    is_disk_measured = false;
    report_file(file, (struct simulation_request){.call = simulation_truncate, .offset = size});
    return REAL(ftruncate)(file, size);
}

int unlink(const char *path) {
    record_access("unlink", path);
    is_disk_measured = false;
    return report_paths(REAL(unlink)(path), simulation_remove, path, "");
}

int rmdir(const char *path) {
    record_access("rmdir", path);
    return report_paths(REAL(rmdir)(path), simulation_remove, path, "");
}

int mkdir(const char *path, mode_t mode) {
    record_access("mkdir", path);
    return report_paths(REAL(mkdir)(path, mode), simulation_create, path, "");
}

int rename(const char *path, const char *target) {
    record_access("rename", path);
    if (is_on_volume(target)) is_disk_measured = false;
    return report_paths(REAL(rename)(path, target), simulation_rename, path, target);
}

int fsync(int file) {
    record_blocking("fsync", "");
    report_file(file, (struct simulation_request){.call = simulation_begin_sync});
    int64_t version = machine.disk_version;
    sleep_for(machine.sync_latency / 2 + (int64_t)(next_random() % (uint64_t)machine.sync_latency));
    report_file(file, (struct simulation_request){.call = simulation_end_sync, .disk_version = version});
    return 0;
}

int fdatasync(int file) { return fsync(file); }
int sync_file_range(int file, off64_t offset, off64_t count, unsigned flags) { return 0; }
int posix_fadvise(int file, off_t offset, off_t count, int advice) { return 0; }

/// The event loop of every other machine seems to wait for a CPU all the time.
static int open_scheduler_statistics(void) {
    int file = memfd_create("schedstat", MFD_CLOEXEC);
    if (file >= 0) dprintf(file, "0 %ld 0\n", (long)(machine.address % 2 ? machine.now : 0));
    return file;
}

int open(const char *path, int flags, ...) {
    if (strstr(path, "self/schedstat")) return open_scheduler_statistics();
    // The statistics of the host's cgroups vary in length, which would change the heap.
    if (strcmp(path, "/proc/self/cgroup") == 0) path = "/dev/null";
    record_access("open", path);
    bool is_new = flags & O_CREAT && REAL(access)(path, F_OK) != 0;
    va_list list;
    va_start(list, flags);
    int file = REAL(open)(path, flags & ~O_TRUNC, flags & O_CREAT ? va_arg(list, int) : 0);
    va_end(list);
    if (is_new) report_paths(file, simulation_create, path, "");
    if (!is_new && file >= 0 && flags & O_TRUNC) ftruncate(file, 0);
    if (file >= 0) REAL(posix_fadvise)(file, 0, 0, POSIX_FADV_RANDOM);  // No read-ahead into holes.
    if (strcmp(path, "/proc/self/statm") == 0) statm = file;
    return file;
}

/// Reads the hole at the end of a log segment without filling the page cache with zeros.
static ssize_t read_sparse(int file, void *buffer, size_t count, off_t offset) {
    off_t position = lseek(file, 0, SEEK_CUR);
    bool is_hole = lseek(file, offset, SEEK_DATA) < 0 && errno == ENXIO &&
                   offset + (off_t)count <= lseek(file, 0, SEEK_END);
    lseek(file, position, SEEK_SET);
    if (!is_hole) return REAL(pread)(file, buffer, count, offset);
    memset(buffer, 0, count);
    return (ssize_t)count;
}

ssize_t pread(int file, void *buffer, size_t count, off_t offset) {
    static int64_t next_measurement;
    if (file != statm) {
        record_file_access("pread", file);
        return read_sparse(file, buffer, count, offset);
    }
    if (machine.now >= next_measurement) {
        struct mallinfo2 heap = mallinfo2();
        // The heap depends slightly on paths and the file system, and nodes send its size to their peers.
        memory_bytes = ((int64_t)(heap.uordblks + heap.hblkhd) / memory_granularity + 1) * memory_granularity;
        next_measurement = machine.now + memory_interval;
    }
    return snprintf(buffer, count, "0 %ld 0", (long)(memory_bytes / getpagesize()));
}
