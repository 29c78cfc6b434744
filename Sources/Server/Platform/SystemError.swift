// The common wrapper for system calls. It retries after EINTR, turns failures into errors, and traps on
// failures that can only be bugs in this program.

import Glibc

/// A failed system call.
public struct SystemError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The `errno` value.
    public let code: Int32
    /// The name of the system call.
    public let call: String

    /// Creates an error for `call` with this `errno` value.
    public init(code: Int32, call: String) {
        self.code = code
        self.call = call
    }

    /// The system's message for the code, e.g. `Address already in use`.
    public var reason: String { String(cString: strerror(code)) }

    /// The call, the message and the code, on one line.
    public var description: String { "\(call): \(reason) (errno \(code))" }
}

/// Makes a system call, retries it after EINTR, and throws `errno` if it returns -1.
///
/// Traps on `EBADF` and `EFAULT`, which mean that this program has lost track of a descriptor or buffer.
/// Continuing could write to the wrong file.
@discardableResult
public func systemCall<Value: SignedInteger>(
    _ call: StaticString, _ body: () -> Value
) throws(SystemError) -> Value {
    while true {
        let result = body()
        if result >= 0 { return result }
        let code = errno  // Save errno before another call overwrites it.
        if code == EINTR { continue }
        precondition(
            code != EBADF && code != EFAULT,
            "\(call) failed with errno \(code), which indicates a bug in this program")
        throw SystemError(code: code, call: call.description)
    }
}
