import Primitives
import Store

/// Messages that a node has accepted, and that may not have reached an inbox at a peer.
package struct LinkGap: Equatable {
    /// Empty for broadcasts.
    package var inbox: String = ""
    /// Empty if the messages may be of any channel.
    package var channel: String = ""
    package var count: UInt64

    func encoded() -> [UInt8] {
        var writer: ByteWriter = ByteWriter()
        writer.string(inbox)
        writer.string(channel)
        writer.varint(count)
        return writer.take()
    }
}

extension LinkGap {
    init?(_ bytes: ArraySlice<UInt8>) {
        var reader: ByteReader = ByteReader(bytes)
        guard let inbox = try? reader.string(), let channel = try? reader.string(),
            let count = try? reader.varint()
        else { return nil }
        self.init(inbox: inbox, channel: channel, count: count)
    }
}

/// The gaps that one peer must learn of, or will have to if their link messages are not delivered.
struct PendingGaps {
    private var unreported: [String: LinkGap] = [:]
    private var inFlight: [UInt64: LinkGap] = [:]

    mutating func add(_ gap: LinkGap, unlessDelivered number: UInt64?) {
        if let number { return inFlight[number] = gap }
        var merged: LinkGap = gap
        if let earlier = unreported[gap.inbox] {
            merged.count += earlier.count
            if !earlier.channel.hasSameBytes(as: gap.channel) { merged.channel = "" }
        }
        unreported[gap.inbox] = merged
    }

    mutating func end(_ number: UInt64, wasDelivered: Bool) {
        if let gap = inFlight.removeValue(forKey: number), !wasDelivered { add(gap, unlessDelivered: nil) }
    }

    mutating func takeUnreported() -> [LinkGap] {
        unreported.isEmpty ? [] : exchange(&unreported, with: [:]).values.sorted { $0.inbox < $1.inbox }
    }
}
