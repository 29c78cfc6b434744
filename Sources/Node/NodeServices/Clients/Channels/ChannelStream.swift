import HTTP
import Primitives
import Reservations
import Transport

/// The end of a channel that receives requests.
final class ServerChannel {
    /// Nil in a node's channel to itself.
    let connection: ConnectionID?
    /// The same for all channels of one process.
    let peer: ConnectionID
    let info: ConnectionInfo
    let frames: Multiplexer = Multiplexer()
    var templates: [UInt64: Request] = [:]
    var streams: [UInt64: ChannelStream] = [:]
    var needsFlush: Bool = false
    /// Whether the peer has sent a ping, and so will not stay silent while the channel works.
    var expectsPings: Bool = false
    var heardAt: Instant = .zero
    var nextReceipt: Instant = .zero
    /// Its part of ``ChannelServer/bufferedOutput``.
    var countedBytes: Int = 0
    var outputMemory: Reservation = Reservation()

    init(connection: ConnectionID?, peer: ConnectionID, info: ConnectionInfo) {
        self.connection = connection
        self.peer = peer
        self.info = info
    }
}

/// One request on a channel. To the rest of the node, it looks like a connection of its own.
final class ChannelStream {
    enum State {
        case receiving, waiting, streaming
        /// The response is complete, but a part of it is still unsent.
        case responded
        case closed
    }

    let channel: ServerChannel
    let response: OutgoingStream
    let isRelayed: Bool
    /// Nil until the request is complete.
    var id: ConnectionID?
    var partialRequest: Request?
    /// Apart from the request, whose `body` has an observer and so is copied by every change.
    var partialBody: [UInt8] = []
    /// The request's body, from its first frame until the response begins.
    var memory: Reservation = Reservation()
    /// Set if another event loop serves the request.
    var handle: ConnectionHandle?
    var state: State = .receiving
    var hasResponseBegun: Bool = false
    var reportsDrain: Bool = false
    var hasClientClosed: Bool = false

    init(on channel: ServerChannel, response: OutgoingStream, isRelayed: Bool) {
        self.channel = channel
        self.response = response
        self.isRelayed = isRelayed
    }

    var isWaiting: Bool { state == .waiting || state == .streaming }
}

/// Gives streams the slots by which the node's tables are indexed.
struct StreamTable {
    /// A request that was cancelled may still complete, and then needs its caller's entries in those tables.
    private static let reuseDistance: Int = 1_024

    private(set) var count: Int = 0
    private var bySlot: [ChannelStream?] = []
    private var free: [ConnectionID] = []
    private var cancelled: FIFO<ConnectionID> = FIFO()

    subscript(id: ConnectionID) -> ChannelStream? {
        guard id.slot < bySlot.count, let stream = bySlot[Int(id.slot)], stream.id == id else { return nil }
        return stream
    }

    mutating func insert(_ stream: ChannelStream, newSlot: () -> UInt32) -> ConnectionID {
        let last: ConnectionID = free.popLast() ?? ConnectionID(slot: newSlot(), generation: 0)
        let id: ConnectionID = ConnectionID(slot: last.slot, generation: last.generation &+ 1)
        while bySlot.count <= id.slot { bySlot.append(nil) }
        bySlot[Int(id.slot)] = stream
        stream.id = id
        count += 1
        return id
    }

    mutating func remove(_ stream: ChannelStream) {
        guard let id = stream.id.take() else { return }
        stream.handle.take()?.close()
        bySlot[Int(id.slot)] = nil
        count -= 1
        if stream.isRelayed, !stream.hasResponseBegun { cancelled.append(id) } else { free.append(id) }
        if cancelled.count > Self.reuseDistance, let oldest = cancelled.next() { free.append(oldest) }
    }
}
