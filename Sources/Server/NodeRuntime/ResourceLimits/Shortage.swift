import API
import HTTP
import Primitives

/// What a node has too little of to take writes that need room.
struct Shortage: Equatable, Sendable {
    enum Kind: String { case memory, disk }

    var kind: Kind
    /// The node that is short.
    var node: String
    /// The memory in use, or what is free on the disk, in bytes.
    var present: Int
    /// The memory that the node may have, or what it needs on the disk, in bytes.
    var bound: Int

    /// In words for clients and operators.
    var words: String {
        switch kind {
        case .memory:
            "\(node) uses \(mebibytes(present)) of the \(mebibytes(bound)) of memory that it may have "
                + "(--memory-limit). Delete keys, drop history (POST /compact?keep=1), or give the nodes "
                + "more; `parley doctor` shows what uses the memory"
        case .disk:
            "\(node) has \(mebibytes(present)) free on its disk, and needs \(mebibytes(bound)) for its log "
                + "and the next checkpoint. Delete keys, drop history (POST /compact?keep=1), or make the "
                + "disk larger"
        }
    }

    var problem: ProblemCode { kind == .memory ? .memoryFull : .storageFull }
}

extension Shortage {
    /// As nodes tell it to each other, behind the path of a request; the release before passes over it.
    var query: String { "short=\(kind.rawValue),\(node),\(present),\(bound)" }

    /// Reads what ``query`` wrote, beside other things; nil if it is not there.
    init?(query: [UInt8]) {
        let all = query.split(separator: UInt8(ascii: "&")).map { String(decoding: $0, as: UTF8.self) }
        guard let text = all.first(where: { $0.hasPrefix("short=") }) else { return nil }
        let parts = text.dropFirst("short=".count).split(separator: ",")
        guard parts.count == 4, let kind = Kind(rawValue: String(parts[0])),
            let present = Int(parts[2]), let bound = Int(parts[3])
        else { return nil }
        self.init(kind: kind, node: String(parts[1]), present: present, bound: bound)
    }
}

/// As in `384 MiB`.
func mebibytes(_ bytes: Int) -> String { "\((bytes + 1 << 19) >> 20) MiB" }
