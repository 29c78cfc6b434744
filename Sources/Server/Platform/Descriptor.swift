import Glibc

/// A uniquely owned file descriptor that is closed when the value is destroyed.
public struct Descriptor: ~Copyable, Sendable {
    /// The raw descriptor. It is valid only while this value is alive.
    public let number: Int32

    /// Takes ownership of a descriptor, which no other code may close.
    public init(owning number: Int32) {
        precondition(number >= 0, "invalid file descriptor")
        self.number = number
    }

    deinit {
        // Don't retry `close` after EINTR, because Linux frees the descriptor even if the call is
        // interrupted.
        let failed = close(number) != 0
        precondition(!failed || errno != EBADF, "descriptor \(number) was already closed")
    }

    /// Gives up ownership. The caller must close the returned descriptor.
    public consuming func release() -> Int32 {
        let number = number
        discard self
        return number
    }
}
