#ifndef PARLEY_CMEMORY_H
#define PARLEY_CMEMORY_H

/// Asks the processor to bring the cache line at `address` near. Any address will do; nothing is read.
static inline void parley_prefetch(const void *address) { __builtin_prefetch(address); }

/// Whether all `count` bytes are zero. Unlike a loop in Swift, it is fast in a debug build too.
static inline _Bool parley_is_zero(const unsigned char *bytes, long count) {
    return count == 0 || (bytes[0] == 0 && __builtin_memcmp(bytes, bytes + 1, count - 1) == 0);
}
#endif
