// Tells ThreadSanitizer about the contended path of Swift's Mutex, which is in a library without instrumentation.
// Otherwise it reports races between accesses that hold the lock.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"
#define SWIFT_CALL __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

// Weak, because the scripts' other programs load this library too.
__attribute__((weak)) void __tsan_acquire(void *address);
__attribute__((weak)) void __tsan_release(void *address);

SWIFT_CALL void lock(uint32_t thread, SELF void *mutex) __asm__(LOCK);
SWIFT_CALL void unlock(SELF void *mutex) __asm__(UNLOCK);

SWIFT_CALL void lock(uint32_t thread, SELF void *mutex) {
    ((__typeof__(lock) *)dlsym(RTLD_NEXT, LOCK))(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT_CALL void unlock(SELF void *mutex) {
    __tsan_release(mutex);
    ((__typeof__(unlock) *)dlsym(RTLD_NEXT, UNLOCK))(mutex);
}
