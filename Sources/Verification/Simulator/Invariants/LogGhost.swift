import Consensus
import Primitives

/// The observer's copy of a log. It stores each entry's term and a cumulative checksum, so comparing two logs
/// up to any index is a single comparison.
struct LogGhost: Sendable {
    /// The term and cumulative checksum of an entry.
    struct Mark: Sendable, Equatable {
        var term: Term
        /// The checksum of the log up to this entry.
        var chain: UInt64
    }

    /// The checksum of the empty log.
    static let origin: UInt64 = 0x243f_6a88_85a3_08d3

    /// The position before the first stored entry.
    private(set) var base = LogPosition.origin
    private(set) var baseChain = LogGhost.origin
    private var marks: [Mark] = []

    init() {}

    /// Creates an empty log that continues after `base`.
    init(after base: LogPosition, chain: UInt64) {
        self.base = base
        baseChain = chain
    }

    /// The index of the last entry, or of `base` if the log is empty.
    var lastIndex: LogIndex { base.index + UInt64(marks.count) }
    /// The position of the last entry, or `base` if the log is empty.
    var last: LogPosition { LogPosition(index: lastIndex, term: marks.last?.term ?? base.term) }

    /// Returns the term and checksum at `index`, or nil if `index` is before `base` or past the end.
    func mark(at index: LogIndex) -> Mark? {
        guard index > base.index else {
            return index == base.index ? Mark(term: base.term, chain: baseChain) : nil
        }
        let position = Int(index - base.index) - 1
        return position < marks.count ? marks[position] : nil
    }

    func term(at index: LogIndex) -> Term? { mark(at: index)?.term }
    func chain(at index: LogIndex) -> UInt64? { mark(at: index)?.chain }

    mutating func append(_ mark: Mark) { marks.append(mark) }

    /// Removes the entries from `index` on.
    mutating func truncate(from index: LogIndex) {
        guard index <= lastIndex else { return }
        marks.removeLast(min(marks.count, Int(lastIndex - index) + 1))
    }

    /// Drops entries that the node has compacted, once enough have accumulated.
    mutating func forget(upTo index: LogIndex) {
        guard index > base.index, index <= lastIndex, index - base.index > 4096,
            let mark = mark(at: index)
        else { return }
        marks.removeFirst(Int(index - base.index))
        base = LogPosition(index: index, term: mark.term)
        baseChain = mark.chain
    }
}

/// A fast, non-cryptographic checksum that is the same on every machine.
struct ChainHash {
    private(set) var value: UInt64

    init(_ start: UInt64) { value = start }

    mutating func add(_ word: UInt64) {
        value = (value ^ word) &* 0x9e37_79b9_7f4a_7c15
        value ^= value >> 29
    }

    mutating func add(_ bytes: [UInt8]) {
        add(UInt64(bytes.count))
        unsafe bytes.withUnsafeBytes { bytes in
            var index = 0
            while index + 8 <= bytes.count {
                unsafe add(
                    UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self)))
                index += 8
            }
            var rest: UInt64 = 0
            while index < bytes.count {
                rest = unsafe rest << 8 | UInt64(bytes[index])
                index += 1
            }
            add(rest)
        }
    }
}
