import Glibc

/// Writes to descriptors that other processes may share, such as standard output.
public enum SharedOutput {
    /// Writes a line with a single call if possible, so that the lines of different writers do not
    /// interleave. Blocks until the reader has made room.
    public static func write(_ line: [UInt8], to descriptor: Int32) throws(SystemError) {
        var rest: ArraySlice<UInt8> = line[...]
        while !rest.isEmpty {
            let count: Int = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count >= 0 {
                rest = rest.dropFirst(count)
            } else if errno == EAGAIN {
                var wanted: pollfd = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&wanted, 1, -1)
            } else if errno != EINTR {
                throw SystemError(code: errno, call: "write")
            }
        }
    }
}
