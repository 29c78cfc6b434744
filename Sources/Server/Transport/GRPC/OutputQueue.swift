/// A stream's unsent bytes. Only small messages that wait behind others are copied, so identical
/// responses share their memory.
struct OutputQueue {
    private static let maxCopiedBytes: Int = 64 << 10

    private(set) var count: Int = 0
    /// The unsent end of the flag and length that precede `current`, as a big-endian number.
    private var prefix: (value: Int, count: Int) = (0, 0)
    private var current: [UInt8] = []
    private var offset: Int = 0
    private var later: [[UInt8]] = []

    /// Appends a message with, if `isFramed`, its compression flag and length.
    mutating func append(message: [UInt8], isFramed: Bool) {
        if count == 0, later.isEmpty {
            prefix = (message.count, isFramed ? GRPCConnection.prefixBytes : 0)
            current = message
            count = prefix.count + message.count
            return
        }
        let isCopied: Bool = message.count <= Self.maxCopiedBytes
        func write(to buffer: inout [UInt8]) {
            if buffer.isEmpty, isCopied { buffer.reserveCapacity(GRPCConnection.prefixBytes + message.count) }
            if isFramed {
                buffer.append(0)
                withUnsafeBytes(of: UInt32(message.count).bigEndian) { buffer.append(contentsOf: $0) }
            }
            if isCopied { buffer.append(contentsOf: message) }
        }
        if (later.last?.count ?? current.count) > Self.maxCopiedBytes { later.append([]) }
        if later.isEmpty { write(to: &current) } else { write(to: &later[later.count - 1]) }
        if !isCopied { later.append(message) }
        count += (isFramed ? GRPCConnection.prefixBytes : 0) + message.count
    }

    /// Moves the next bytes into `buffer`, and returns their number.
    mutating func read(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let used: Int = min(prefix.count, buffer.count)
        for index in 0..<used {
            prefix.count -= 1
            buffer[index] = UInt8(truncatingIfNeeded: prefix.value >> (8 * prefix.count))
        }
        count -= used
        return used + readMessages(into: UnsafeMutableRawBufferPointer(rebasing: buffer[used...]))
    }

    private mutating func readMessages(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        while current.isEmpty, !later.isEmpty { current = later.removeFirst() }
        let range: Range<Int> = offset..<min(current.count, offset + buffer.count)
        current.withUnsafeBytes { buffer.copyMemory(from: .init(rebasing: $0[range])) }
        offset = range.upperBound
        count -= range.count
        if offset == current.count {
            current = []
            offset = 0
        }
        return range.count
    }
}
