// Fragmentation and reassembly of messages that exceed a link's message size.

internal import Primitives

/// Splits a large message into fragments that each fit into a link message.
public enum Fragment {
    /// The header holds the message number, the fragment index and the fragment count.
    static let headerBytes = 8 + 2 + 2
    /// The maximum content size of a fragment, in bytes.
    static let partBytes = Link.maxMessageBytes - headerBytes
    /// The maximum number of fragments per message. Each holds about a kilobyte.
    public static let maxParts = 256
    /// The maximum message size, in bytes.
    public static let maxMessageBytes = partBytes * maxParts
    /// The maximum size of a message that needs only one fragment.
    public static let maxUnfragmentedBytes = partBytes

    /// Returns the number of fragments for a message of this length.
    public static func partCount(_ length: Int) -> Int { max(1, (length + partBytes - 1) / partBytes) }

    /// Returns a message's fragments in order, or none if it is too long.
    ///
    /// - Parameter number: Must be unique among this process's messages.
    public static func parts(of bytes: [UInt8], number: UInt64) -> [[UInt8]] {
        guard bytes.count <= maxMessageBytes else { return [] }
        let count = partCount(bytes.count)
        return (0..<count).map { part in
            var writer = ByteWriter(capacity: Link.maxMessageBytes)
            writer.fixed(number)
            writer.fixed(UInt16(part))
            writer.fixed(UInt16(count))
            writer.raw(bytes[min(bytes.count, part * partBytes)..<min(bytes.count, (part + 1) * partBytes)])
            return writer.take()
        }
    }
}

/// Reassembles the fragmented messages of one peer. Fragments may be reordered or duplicated. A duplicate of
/// a single-fragment message is returned again.
///
/// When ``maxIncomplete`` messages are incomplete, a new one evicts an older one. On a perfect link this
/// never evicts a message that could still complete: at most one receive window of fragments is in flight,
/// and ``maxIncomplete`` messages have more fragments than that.
public struct Reassembler: Sendable {
    private struct Incomplete: Sendable {
        var number: UInt64
        var parts: [ArraySlice<UInt8>?]
        var missing: Int
    }

    /// The maximum number of incomplete messages.
    static let maxIncomplete = ReceiveWindow.window

    private var incomplete: [Incomplete] = []
    /// The number of evicted incomplete messages, and of malformed fragments.
    public private(set) var abandoned: UInt64 = 0, malformed: UInt64 = 0

    /// Creates an empty reassembler.
    public init() {}

    /// Adds a fragment, and returns the message if it is now complete.
    public mutating func receive(_ bytes: ArraySlice<UInt8>) -> [UInt8]? {
        var reader = ByteReader(bytes)
        do throws(ByteReaderError) {
            let number = try reader.fixed(UInt64.self)
            let part = Int(try reader.fixed(UInt16.self))
            let count = Int(try reader.fixed(UInt16.self))
            let content = reader.rest
            guard part < count, count <= Fragment.maxParts,
                part + 1 == count || content.count == Fragment.partBytes
            else { throw .malformed }
            return count == 1 ? Array(content) : insert(content, part, of: count, number)
        } catch {
            malformed += 1
            return nil
        }
    }

    private mutating func insert(
        _ content: ArraySlice<UInt8>, _ part: Int, of count: Int, _ number: UInt64
    ) -> [UInt8]? {
        let index: Int
        if let known = incomplete.firstIndex(where: { $0.number == number }) {
            index = known
        } else {
            if incomplete.count == Self.maxIncomplete {
                incomplete.removeFirst()
                abandoned += 1
            }
            incomplete.append(
                Incomplete(number: number, parts: Array(repeating: nil, count: count), missing: count))
            index = incomplete.count - 1
        }
        guard incomplete[index].parts.count == count else {
            malformed += 1
            return nil
        }
        guard incomplete[index].parts[part] == nil else { return nil }
        incomplete[index].parts[part] = content
        incomplete[index].missing -= 1
        guard incomplete[index].missing == 0 else { return nil }
        return incomplete.remove(at: index).parts.flatMap { $0 ?? [] }
    }
}
