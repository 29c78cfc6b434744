// What standby nodes and `parley promote` tell each other through the location.
import Primitives
import Store

/// The last entry that a standby has applied to a store.
struct StorePosition: FieldCodable, Equatable {
    var name: String = ""
    var history: HistoryID = .zero
    var index: LogIndex = .zero

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&history)
        try f.hidden(&index)
    }
}

/// Why a standby lacks writes of a store, or all of it.
struct StoreProblem: FieldCodable, Equatable {
    var name: String = ""
    var message: String = ""

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&message)
    }
}

extension StoreProblem {
    /// A problem of no single store.
    init(site message: String) { self.init(name: "", message: message) }

    var text: String { name.isEmpty ? message : "\(name): \(message)" }
}

/// Where a promotion places a store.
struct StorePlacement: FieldCodable, Equatable {
    var name: String = ""
    var nodes: [String] = []
    /// Whether it will wait for hosts.
    var isDeferred: Bool = false

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&nodes)
        try f.hidden(&isDeferred)
    }
}

/// The contents of a succession's record, by which a repeated command recognises its own work.
struct SuccessionDetails: FieldCodable {
    var clusterName: String = ""
    var time: WallTime = WallTime(milliseconds: 0)
    /// The other standby sites at that time.
    var bystanders: [ClusterID] = []

    var takeover: String { "\(clusterName) took over at \(time.rfc3339)" }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&clusterName)
        try f.hidden(&time)
        try f.hidden(&bystanders)
    }
}

struct StandbyStatus: FieldCodable, Equatable {
    var clusterName: String = ""
    var memberCount: Int = 0
    /// The last request that the node has seen, which shows that it is running.
    var request: UInt64 = 0
    /// The followed cluster's history ID, and the history of its backups; zero until `default` is loaded.
    var identity: HistoryID = .zero
    var history: HistoryID = .zero
    /// Whether the node has tried to load every store that it will host.
    var isLoaded: Bool = false
    /// Whether it has stopped following for a promotion, so that the positions are final.
    var isFrozen: Bool = false
    /// Whether the old site has then confirmed that it has stopped.
    var hasSeenStop: Bool = false
    var positions: [StorePosition] = []
    var problems: [StoreProblem] = []
    var placements: [StorePlacement] = []
    /// The other histories that may be current.
    var rivals: [HistoryID] = []
    /// No write before this time is missing.
    var completeUntil: WallTime = WallTime(milliseconds: 0)

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&clusterName)
        try f.hidden(&memberCount)
        try f.hidden(&request)
        try f.hidden(&identity)
        try f.hidden(&history)
        try f.hidden(&isLoaded)
        try f.hidden(&isFrozen)
        try f.hidden(&hasSeenStop)
        try f.hidden(&positions)
        try f.hidden(&problems)
        try f.hidden(&placements)
        try f.hidden(&rivals)
        try f.hidden(&completeUntil)
    }
}

/// The state from which all members of a promoted site continue.
struct PromotionCut: FieldCodable, Equatable {
    var positions: [StorePosition] = []
    /// The namespaces that are left out.
    var omitted: [String] = []

    init() {}

    /// Takes each store's most advanced position, and leaves out the namespaces that no node could load.
    init(of reports: [StandbyStatus]) {
        let all: [String: [StorePosition]] = Dictionary(grouping: reports.flatMap(\.positions), by: \.name)
        positions = all.values.compactMap { $0.max { $0.index < $1.index } }.sorted { $0.name < $1.name }
        let absent: [String] = reports.flatMap(\.problems).map(\.name).filter {
            !$0.isEmpty && all[$0] == nil
        }
        omitted = Set(absent.map { Namespace.split($0).namespace }).sorted()
    }

    subscript(store: String) -> StorePosition? { positions.first { $0.name == store } }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&positions)
        try f.hidden(&omitted)
    }
}
