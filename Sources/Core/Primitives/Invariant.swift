/// Stops the process if an invariant does not hold, in every build. Unlike `precondition`, it prints its
/// message and location in an optimized build too. Use `assert` for an expensive check.
@inlinable @inline(__always)
public func invariant(
    _ condition: Bool, _ message: @autoclosure () -> String = "an invariant does not hold",
    file: StaticString = #fileID, line: UInt = #line
) {
    if !condition { fatalError(message(), file: file, line: line) }
}
