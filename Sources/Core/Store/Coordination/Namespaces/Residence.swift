package import Primitives

/// Which group has a shard, once that need not be the group that it began in.
package struct Residence: FieldCodable, Equatable {
    /// The shard's ID if a carrier has it; zero while it is the own store of its group.
    package var shard: ShardID = .zero
    /// The number of the move that brought the shard to its group; 0 if it began there.
    package var epoch: UInt64 = 0
    /// The number of the latest move that has begun.
    package var lastEpoch: UInt64 = 0
    /// The carrier that the shard is moving to, and why.
    package var destination: GroupID?
    package var reason: MoveReason = .request
    /// The carrier that has the replicas which an operator has requested, until the shard has arrived there.
    package var target: GroupID?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&shard, &epoch, &lastEpoch)
        try f.hidden(&destination, &reason, &target)
    }
}

extension Namespace {
    /// The ID under which the shard is backed up and addressed, whichever group has it.
    package var shardID: ShardID { isCarried ? residence.shard : group }
    /// Whether the entry is a shard in a carrier.
    package var isCarried: Bool { residence.shard != .zero }
    /// Whether the entry is a group that carries shards.
    package var isCarrier: Bool { Self.carrierID(in: name) != nil }

    /// The group in which the shard will be once its moves have finished.
    var finalGroup: GroupID { residence.target ?? residence.destination ?? group }
    /// The name in messages to clients, which can't address a carrier.
    var clientName: String { isCarrier ? baseName : name }

    /// Whether a shard is in a group, or is to move there.
    func needs(_ carrier: GroupID) -> Bool {
        group == carrier || residence.destination == carrier || residence.target == carrier
    }

    package static func carrierName(_ group: GroupID, of namespace: String) -> String {
        "\(namespace)@\(group)"
    }

    static func carrierID(in name: String) -> GroupID? {
        guard let sign = name.utf8.lastIndex(of: UInt8(ascii: "@")) else { return nil }
        return UInt64(name[name.utf8.index(after: sign)...]).map { GroupID($0) }
    }

    var row: RowKey { isCarrier ? RowKey(.carrier, group.rawValue) : RowKey(.namespace, name) }

    /// Returns the entry with the placement of a carrier.
    func placed(in carrier: Namespace?) -> Namespace {
        guard let carrier else { return self }
        var entry: Namespace = self
        entry.replicaCount = carrier.replicaCount
        entry.replicas = carrier.replicas
        entry.founderCount = carrier.founderCount
        entry.lastReplicaID = carrier.lastReplicaID
        entry.version = carrier.version
        entry.settledVersion = carrier.settledVersion
        entry.isReady = carrier.isReady
        entry.isPinned = carrier.isPinned
        entry.moveReason = carrier.moveReason
        return entry
    }

    /// Returns the entry that the shard will have when its move to this carrier has finished.
    package func arrived(in carrier: Namespace) -> Namespace {
        var entry: Namespace = placed(in: carrier)
        entry.residence.shard = shardID
        entry.residence.epoch = residence.lastEpoch
        entry.residence.destination = nil
        entry.group = carrier.group
        return entry
    }
}

extension Keyspace {
    /// The groups that carry shards, in the order of their IDs.
    package var carriers: [Namespace] { coordination.resources(.carrier, after: nil, limit: .max) }

    package func carrier(_ group: GroupID) -> Namespace? {
        coordination.value(RowKey(.carrier, group.rawValue))
    }

    package func carriers(of namespace: String) -> [Namespace] {
        carriers.filter { $0.baseName == namespace }
    }

    /// Returns one entry for each Raft group: the stores that have a group of their own, then the carriers.
    package func groups() -> [Namespace] {
        let stored: [Namespace] = coordination.resources(.namespace, after: nil, limit: .max)
        return stored.filter { !$0.isCarried } + carriers
    }
}
