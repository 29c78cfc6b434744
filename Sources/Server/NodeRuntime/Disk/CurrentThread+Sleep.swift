import Glibc
import Platform
import Primitives

extension CurrentThread {
    /// Sleeps for about this long. Must not be called on the node loop, except to inject a pause.
    static func sleep(for span: Instant.TimeAmount) {
        guard span > .zero else { return }
        var left = timespec(
            tv_sec: Int(span.nanoseconds / 1_000_000_000), tv_nsec: Int(span.nanoseconds % 1_000_000_000))
        var rest = timespec()
        while nanosleep(&left, &rest) != 0 && errno == EINTR { left = rest }
    }
}
