// Batched UDP I/O. One system call per datagram would cost more than all the other processing.

import CPlatform
import Glibc

/// A reusable batch of datagrams to send in order.
public struct OutgoingDatagrams: Sendable {
    /// The maximum number of datagrams per system call.
    private static let batchSize = 64

    private var bytes: [UInt8] = []
    private var lengths: [UInt32] = []
    private var receivers: [sockaddr_storage] = []
    private var receiverLengths: [socklen_t] = []

    /// Creates an empty batch.
    public init() {}

    /// The number of datagrams in the batch.
    public var count: Int { lengths.count }

    /// Adds a datagram to the batch.
    public mutating func append(_ datagram: [UInt8], to receiver: SocketAddress) {
        bytes.append(contentsOf: datagram)
        lengths.append(UInt32(datagram.count))
        receivers.append(receiver.storage)
        receiverLengths.append(receiver.length)
    }

    mutating func removeAll() {
        bytes.removeAll(keepingCapacity: true)
        lengths.removeAll(keepingCapacity: true)
        receivers.removeAll(keepingCapacity: true)
        receiverLengths.removeAll(keepingCapacity: true)
    }

    /// Sends the datagrams, and returns how many the kernel accepted.
    fileprivate func send(on socket: Int32) -> Int {
        var (first, offset, accepted, failures) = (0, 0, 0, 0)
        while first < count {
            let batchSize = Int32(min(Self.batchSize, count - first))
            let sent = bytes.withUnsafeBufferPointer { bytes in
                lengths.withUnsafeBufferPointer { lengths in
                    receivers.withUnsafeBufferPointer { receivers in
                        receiverLengths.withUnsafeBufferPointer { receiverLengths -> Int32 in
                            guard let bytes = bytes.baseAddress, let lengths = lengths.baseAddress,
                                let receivers = receivers.baseAddress,
                                let receiverLengths = receiverLengths.baseAddress
                            else { return 0 }
                            return parley_send_datagrams(
                                socket, bytes + offset, lengths + first, receivers + first,
                                receiverLengths + first, batchSize)
                        }
                    }
                }
            }
            if sent <= 0 {
                // If the socket buffer is full, the remaining datagrams would fail too.
                if errno == EAGAIN || errno == ENOBUFS || sent == 0 { break }
                // Retry once, because the kernel may report an earlier datagram's error on this call.
                failures += 1
                if failures == 1, errno == ECONNREFUSED || errno == EINTR { continue }
            }
            let passed = max(1, Int(sent))
            failures = 0
            accepted += max(0, Int(sent))
            for index in first..<first + passed { offset += Int(lengths[index]) }
            first += passed
        }
        return accepted
    }
}

/// A reusable batch of received datagrams.
public struct IncomingDatagrams: Sendable {
    private static let batchSize = 64

    private let maxDatagramBytes: Int
    private var bytes: [UInt8]
    private var lengths = [UInt32](repeating: 0, count: batchSize)
    /// The number of datagrams in the batch.
    public private(set) var count = 0

    /// Creates a batch for datagrams of up to the given size.
    public init(maxDatagramBytes: Int) {
        self.maxDatagramBytes = maxDatagramBytes
        bytes = [UInt8](repeating: 0, count: maxDatagramBytes * Self.batchSize)
    }

    /// Whether the batch is full, in which case more datagrams may be pending.
    public var isFull: Bool { count == Self.batchSize }

    /// The bytes of one datagram, truncated to the maximum size. Don't keep the slice: it shares the batch's
    /// buffer, so the next receive would have to copy that buffer.
    public subscript(index: Int) -> ArraySlice<UInt8> {
        precondition(index < count, "the batch has only \(count) datagrams")
        let start = index * maxDatagramBytes
        return bytes[start..<start + min(maxDatagramBytes, Int(lengths[index]))]
    }

    fileprivate mutating func receive(on socket: Int32) {
        let (maxDatagramBytes, batchSize) = (maxDatagramBytes, Int32(Self.batchSize))
        count = 0
        for _ in 0..<4 {
            let received = bytes.withUnsafeMutableBufferPointer { bytes in
                lengths.withUnsafeMutableBufferPointer { lengths in
                    parley_receive_datagrams(
                        socket, bytes.baseAddress, maxDatagramBytes, batchSize, lengths.baseAddress)
                }
            }
            if received >= 0 {
                count = Int(received)
                return
            }
            guard errno == ECONNREFUSED || errno == EINTR else { return }
        }
    }
}

extension UDPSocket {
    /// Sends and empties a batch. Returns how many datagrams the kernel accepted; the rest count as lost.
    public func send(_ batch: inout OutgoingDatagrams) -> Int {
        if address.family == AF_INET6 { batch.mapToIPv6() }
        defer { batch.removeAll() }
        return batch.send(on: descriptor.number)
    }

    /// Fills the batch with pending datagrams, if there are any.
    public func receive(into batch: inout IncomingDatagrams) {
        batch.receive(on: descriptor.number)
    }
}

extension OutgoingDatagrams {
    /// Converts IPv4 destinations to IPv4-mapped IPv6 addresses.
    fileprivate mutating func mapToIPv6() {
        for index in receivers.indices where receivers[index].ss_family == sa_family_t(AF_INET) {
            let address = SocketAddress(storage: receivers[index], length: receiverLengths[index])
                .mappedToIPv6
            (receivers[index], receiverLengths[index]) = (address.storage, address.length)
        }
    }
}
