package import Primitives

/// A file in the subdirectory `sites` of a location. Its name has all that a serving node needs, because
/// nodes may be unable to read files.
package enum SiteRecord: Hashable, Sendable {
    /// The location's identity.
    case location(UInt64)
    /// The status of a standby node.
    case standby(ClusterID, node: String)
    /// Asks the standby nodes for their status.
    case request(UInt64)
    case succession(Succession)
    /// A node of the old site has seen the succession, and has then copied its last writes.
    case stopping(HistoryID, node: String), stopped(HistoryID, node: String)
    /// The log entries from which the successor continues.
    case cut(HistoryID)
    case serving(HistoryID)
    /// A restore has continued the history instead of the successor.
    case abandoned(HistoryID)
    /// The cluster has moved its backups elsewhere, or ended them.
    case retired(HistoryID)

    /// The decision that a standby site replaces a cluster.
    package struct Succession: Hashable, Sendable {
        /// The old cluster's history ID, which all copies of its disks share.
        package let identity: HistoryID
        /// The history of backups that the successor continues.
        package let history: HistoryID
        package let successor: ClusterID

        package init(of identity: HistoryID, history: HistoryID, by successor: ClusterID) {
            self.identity = identity
            self.history = history
            self.successor = successor
        }
    }

    package static let directory: String = "sites"

    package init?(_ name: String) {
        let parts: [Substring] = name.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count >= 2, let id = UInt64(parts[1], radix: 16) else { return nil }
        let rest: String = parts.count == 3 ? String(parts[2]) : ""
        let numbers: [UInt64] = rest.split(separator: ".").compactMap { UInt64($0, radix: 16) }
        switch parts[0] {
        case "location": self = .location(id)
        case "standby": self = .standby(ClusterID(id), node: String(rest.dropLast(Self.ending.count)))
        case "request": self = .request(id)
        case "succession" where numbers.count == 2:
            self = .succession(
                Succession(of: HistoryID(id), history: HistoryID(numbers[0]), by: ClusterID(numbers[1])))
        case "stopping": self = .stopping(HistoryID(id), node: String(rest.dropLast(Self.ending.count)))
        case "stopped": self = .stopped(HistoryID(id), node: String(rest.dropLast(Self.ending.count)))
        case "cut": self = .cut(HistoryID(id))
        case "serving": self = .serving(HistoryID(id))
        case "abandoned": self = .abandoned(HistoryID(id))
        case "retired": self = .retired(HistoryID(id))
        default: return nil
        }
        guard self.name == name else { return nil }
    }

    /// Tells a node's name from the suffix of an unfinished file.
    private static let ending: String = ".node"

    package var name: String {
        func hex(_ number: UInt64) -> String { hexadecimal(number, digits: 16) }
        return switch self {
        case .location(let id): "location.\(hex(id))"
        case .standby(let cluster, let node): "standby.\(hex(cluster.rawValue)).\(node)\(Self.ending)"
        case .request(let id): "request.\(hex(id))"
        case .succession(let record):
            "succession.\(hex(record.identity.rawValue)).\(hex(record.history.rawValue))."
                + hex(record.successor.rawValue)
        case .stopping(let id, let node): "stopping.\(hex(id.rawValue)).\(node)\(Self.ending)"
        case .stopped(let id, let node): "stopped.\(hex(id.rawValue)).\(node)\(Self.ending)"
        case .cut(let id): "cut.\(hex(id.rawValue))"
        case .serving(let id): "serving.\(hex(id.rawValue))"
        case .abandoned(let id): "abandoned.\(hex(id.rawValue))"
        case .retired(let id): "retired.\(hex(id.rawValue))"
        }
    }
}

extension Set<SiteRecord> {
    package var locations: [UInt64] {
        compactMap { if case .location(let id) = $0 { id } else { nil } }.sorted()
    }

    package var successions: [SiteRecord.Succession] {
        compactMap { if case .succession(let record) = $0 { record } else { nil } }
            .sorted { ($0.identity, $0.successor) < ($1.identity, $1.successor) }
    }

    /// The successions whose successor has served, or may yet serve.
    package var validSuccessions: [SiteRecord.Succession] {
        successions.filter { contains(.serving($0.identity)) || !contains(.abandoned($0.identity)) }
    }

    /// The successions whose successor may yet serve.
    package var openSuccessions: [SiteRecord.Succession] {
        validSuccessions.filter { !contains(.serving($0.identity)) }
    }

    package var standbyNodes: [SiteRecord] {
        filter { if case .standby = $0 { true } else { false } }.sorted { $0.name < $1.name }
    }
}
