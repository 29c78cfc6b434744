// Batched UDP I/O. One system call per datagram would cost more than all the other processing.

import CPlatform
import Glibc

/// A reusable batch of datagrams to send in order.
public struct OutgoingDatagrams: Sendable {
    /// The maximum number of datagrams per system call.
    private static let most = 64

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
        var (first, offset, taken, refusals) = (0, 0, 0, 0)
        while first < count {
            let most = Int32(min(Self.most, count - first))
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
                                receiverLengths + first, most)
                        }
                    }
                }
            }
            if sent <= 0 {
                // If the socket buffer is full, the remaining datagrams would fail too.
                if errno == EAGAIN || errno == ENOBUFS || sent == 0 { break }
                // Retry once, because the kernel may report an earlier datagram's error on this call.
                refusals += 1
                if refusals == 1, errno == ECONNREFUSED || errno == EINTR { continue }
            }
            let passed = max(1, Int(sent))
            refusals = 0
            taken += max(0, Int(sent))
            for place in first..<first + passed { offset += Int(lengths[place]) }
            first += passed
        }
        return taken
    }
}

/// A reusable batch of received datagrams.
public struct IncomingDatagrams: Sendable {
    private static let most = 64

    private let room: Int
    private var bytes: [UInt8]
    private var lengths = [UInt32](repeating: 0, count: most)
    /// The number of datagrams in the batch.
    public private(set) var count = 0

    /// Creates a batch for datagrams of up to the given size.
    public init(room: Int) {
        self.room = room
        bytes = [UInt8](repeating: 0, count: room * Self.most)
    }

    /// Whether the batch is full, in which case more datagrams may be pending.
    public var isFull: Bool { count == Self.most }

    /// The bytes of a datagram, truncated to the maximum size. Keeping the slice forces the next receive to
    /// copy the whole buffer.
    public subscript(place: Int) -> ArraySlice<UInt8> {
        precondition(place < count, "the batch has only \(count) datagrams")
        let start = place * room
        return bytes[start..<start + min(room, Int(lengths[place]))]
    }

    fileprivate mutating func receive(on socket: Int32) {
        let (room, most) = (room, Int32(Self.most))
        count = 0
        for _ in 0..<4 {
            let came = bytes.withUnsafeMutableBufferPointer { bytes in
                lengths.withUnsafeMutableBufferPointer { lengths in
                    parley_receive_datagrams(socket, bytes.baseAddress, room, most, lengths.baseAddress)
                }
            }
            if came >= 0 {
                count = Int(came)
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
        for place in receivers.indices where receivers[place].ss_family == sa_family_t(AF_INET) {
            let address = SocketAddress(storage: receivers[place], length: receiverLengths[place])
                .mappedToIPv6
            (receivers[place], receiverLengths[place]) = (address.storage, address.length)
        }
    }
}
