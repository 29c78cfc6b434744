// The only code that reads the system's clocks and random source. All other code receives times and random
// seeds as arguments.

import CPlatform
import Glibc
public import Primitives

/// The machine's clocks.
public enum Clock {
    /// Returns the monotonic time. It keeps counting while the machine is suspended, because the other nodes'
    /// clocks keep running and leases expire meanwhile.
    public static func now() -> Instant {
        if isPlanted(.sleepDoesNotCount) { return Instant(nanoseconds: read(CLOCK_MONOTONIC)) }
        return Instant(nanoseconds: read(CLOCK_BOOTTIME))
    }

    /// Returns how long to wait for `deadline` in nanoseconds, capped at one second. The cap forces a regular
    /// recheck of the clock, because kernel timeouts do not count time in which the machine is suspended.
    static func waitInterval(until deadline: Instant) -> Int64 {
        min(max(0, (deadline - now()).nanoseconds), 1_000_000_000)
    }

    /// Returns the wall-clock time, which an operator or NTP may step in either direction.
    public static func wallTime() -> WallTime { WallTime(milliseconds: read(CLOCK_REALTIME) / 1_000_000) }

    /// Returns the wall-clock time in microseconds since 1970.
    public static func wallMicroseconds() -> Int64 { read(CLOCK_REALTIME) / 1_000 }

    /// Returns the CPU time that the calling thread has used.
    public static func threadTime() -> Instant.TimeAmount {
        Instant.TimeAmount(nanoseconds: parley_thread_cpu_time())
    }

    /// Returns the kernel's bound on the wall clock's error, or nil if the clock is not synchronized
    /// (adjtimex(2)).
    public static func errorBound() -> Instant.TimeAmount? {
        let microseconds = parley_clock_error()
        return microseconds < 0 ? nil : Instant.TimeAmount(nanoseconds: microseconds * 1_000)
    }

    private static func read(_ clock: clockid_t) -> Int64 {
        var time = timespec()
        let result = clock_gettime(clock, &time)
        precondition(result == 0, "clock_gettime failed")
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}

/// Random bytes from the kernel, suitable for secrets and seeds.
public enum Entropy {
    /// Returns `count` random bytes.
    public static func bytes(_ count: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            let result = parley_random(buffer.baseAddress, count)
            precondition(result == 0, "could not get random bytes from the kernel")
            filled = count
        }
    }

    /// Returns 64 random bits.
    public static func seed() -> UInt64 {
        var seed: UInt64 = 0
        let result = parley_random(&seed, 8)
        precondition(result == 0, "could not get random bytes from the kernel")
        return seed
    }
}
