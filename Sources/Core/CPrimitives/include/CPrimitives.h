#ifndef PARLEY_CPRIMITIVES_H
#define PARLEY_CPRIMITIVES_H
#include <stddef.h>
#include <stdint.h>

/// CRC-32C (Castagnoli, RFC 3720 appendix B.4) of `count` bytes, continuing from `crc` (0 to begin).
/// Uses SSE4.2 where the processor has it, a slice-by-8 table elsewhere.
uint32_t parley_crc32c(uint32_t crc, const void *bytes, size_t count);

/// Asks the processor to bring the cache line at `address` near. Any address will do; nothing is read.
static inline void parley_prefetch(const void *address) { __builtin_prefetch(address); }

/// Whether all `count` bytes are zero. Unlike a loop in Swift, it is fast in a debug build too.
static inline _Bool parley_is_zero(const unsigned char *bytes, long count) {
    return count == 0 || (bytes[0] == 0 && __builtin_memcmp(bytes, bytes + 1, count - 1) == 0);
}
#endif
