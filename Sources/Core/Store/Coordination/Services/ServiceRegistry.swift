// The rows of the service registry: instances, the indexes that find them, and summaries that save scans.

import Primitives

/// The number of instances with each status.
package struct HealthCounts: FieldCodable, Equatable {
    package private(set) var passing = 0, warning = 0, critical = 0
    package init() {}

    package var total: Int { passing + warning + critical }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("passing", &passing)
        try f("warning", &warning)
        try f("critical", &critical)
    }

    fileprivate mutating func move(from old: HealthStatus?, to new: HealthStatus?) {
        func change(_ status: HealthStatus) -> Int { (new == status ? 1 : 0) - (old == status ? 1 : 0) }
        passing += change(.passing)
        warning += change(.warning)
        critical += change(.critical)
    }
}

/// A service that has instances.
package struct ServiceSummary: FieldCodable, Equatable {
    /// The name as the first instance spelled it.
    package fileprivate(set) var name = ""
    package fileprivate(set) var counts = HealthCounts()
    fileprivate var index: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&counts)
        try f.hidden(&index)
    }
}

/// The registry as a whole. Indexes are never zero and never decrease.
package struct RegistrySummary: FieldCodable, Equatable {
    /// Moves with every change.
    package fileprivate(set) var index: UInt64 = 1
    package fileprivate(set) var counts = HealthCounts()
    /// The index of every service without instances, so that a removed service needs no tombstone.
    fileprivate var removalIndex: UInt64 = 1
    /// The lowest index of any service since the last restore.
    fileprivate var floor: UInt64 = 1
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&index)
        try f.hidden(&counts)
        try f.hidden(&removalIndex)
        try f.hidden(&floor)
    }
}

extension RowKey {
    /// Reported as changed when ``RegistrySummary/index`` moves.
    package static let registry = RowKey(.serviceRegistry)

    /// The row that is reported as changed when a service's index moves.
    package static func service(_ name: String) -> RowKey { RowKey(.service, ServiceName.folded(name)) }

    /// The instance that this row holds; nil for a row of another kind.
    package var instanceKey: InstanceKey? {
        guard kind == .serviceInstance else { return nil }
        return trailingInstanceKey
    }

    init(_ kind: RowKind, names: [String]) {
        self.init(bytes: names.reduce(into: [kind.rawValue]) { $0 += Array($1.utf8) + [0] })
    }

    fileprivate init(_ kind: RowKind, under prefix: String..., for key: InstanceKey) {
        self.init(kind, names: prefix + [key.service, key.id, key.node])
    }

    private var names: [String] {
        bytes.dropFirst().dropLast().split(separator: 0, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    /// The first name, also if other bytes follow it.
    var firstName: String { String(decoding: bytes.dropFirst().prefix { $0 != 0 }, as: UTF8.self) }

    var lastName: String { names.last ?? "" }

    /// The instance whose key ends the key of an instance's row or index row.
    var trailingInstanceKey: InstanceKey {
        let parts = Array(names.suffix(3))
        return InstanceKey(service: parts[0], id: parts[1], node: parts[2])
    }
}

// MARK: - Reads

extension Keyspace {
    package var registry: RegistrySummary { coordination.value(.registry) ?? RegistrySummary() }

    package func service(_ name: String) -> ServiceSummary? { coordination.value(.service(name)) }

    /// Returns a number that grows whenever the service's instances or their checks change.
    package func serviceIndex(_ name: String) -> UInt64 {
        let registry = registry
        return max(service(name)?.index ?? registry.removalIndex, registry.floor)
    }

    /// Returns the services that the reader may see, in name order.
    package func services(after cursor: String? = nil, limit: Int = .max) -> [ServiceSummary] {
        var services: [ServiceSummary] = []
        coordination.forEach(RowKey(.service), after: cursor.map(RowKey.service)) { _, value in
            let service: ServiceSummary = Coordination.decode(value)
            if allowsReader(.service(.read, service.name)) { services.append(service) }
            return services.count < limit
        }
        return services
    }

    /// Returns the tags of all instances of a service, in order.
    package func tags(ofService name: String) -> [String] {
        coordination.keys(RowKey(.serviceTag, ServiceName.folded(name))).map(\.lastName)
    }

    package func instance(_ key: InstanceKey) -> ServiceInstance? {
        coordination.value(RowKey(.serviceInstance, for: key))
    }

    /// Returns a service's instances by ID and node, if the reader may see them. The empty name gives the
    /// node entries.
    package func instances(of service: String) -> [ServiceInstance] {
        guard service.isPrintable, allowsReader(.service(.read, service)) else { return [] }
        return decodeInstances(RowKey(.serviceInstance, ServiceName.folded(service)), after: nil, limit: .max)
    }

    /// Returns the instances and the node entry of a host, as far as the reader may see them.
    package func instances(onNode node: String) -> [ServiceInstance] {
        guard node.isPrintable else { return [] }
        return coordination.keys(RowKey(.instanceByNode, node)).map(\.trailingInstanceKey)
            .filter { allowsReader(.service(.read, $0.service)) }.compactMap { instance($0) }
    }

    /// Returns a page of all instances and node entries, whatever the reader may see.
    package func allInstances(after key: InstanceKey?, limit: Int) -> [ServiceInstance] {
        let cursor = key.map { RowKey(.serviceInstance, for: $0) }
        return decodeInstances(RowKey(.serviceInstance), after: cursor, limit: limit)
    }

    /// Returns the instances of a service or of all services, whatever the reader may see; nil if their
    /// listing would exceed `maxBytes`.
    package func allInstances(of service: String? = nil, maxBytes: Int) -> [ServiceInstance]? {
        guard service?.isPrintable != false else { return [] }
        var (instances, left): ([ServiceInstance], Int) = ([], maxBytes)
        let names: [String] = service.map { [ServiceName.folded($0)] } ?? []
        coordination.forEachRecord(RowKey(.serviceInstance, names: names), after: nil) { record in
            let instance: ServiceInstance = Coordination.decode(Row(record).value)
            instances.append(instance)
            left -= record.valueCount + instance.listingOverhead
            return left >= 0
        }
        return left >= 0 ? instances : nil
    }

    private func decodeInstances(_ prefix: RowKey, after cursor: RowKey?, limit: Int) -> [ServiceInstance] {
        var instances: [ServiceInstance] = []
        coordination.forEachRecord(prefix, after: cursor) { record in
            instances.append(Coordination.decode(Row(record).value))
            return instances.count < limit
        }
        return instances
    }
}

// MARK: - Writes

extension Keyspace {
    /// Stores an instance in place of `old`, which has the same key. Indexes move only if a client can see a
    /// difference, in the instance or in its host.
    @discardableResult mutating func storeInstance(
        _ instance: ServiceInstance, replacing old: ServiceInstance?, hasHostChanged: Bool = false
    ) -> ServiceInstance {
        var new = instance
        (new.createIndex, new.modifyIndex) = (old?.createIndex ?? 0, old?.modifyIndex ?? 0)
        new.details.hostStatus = hostStatus(of: new)
        if hasHostChanged || old?.visibleBytes != new.visibleBytes {
            new.modifyIndex = recordChange(of: new, from: old, to: new)
            if old == nil { new.createIndex = new.modifyIndex }
        }
        let row = RowKey(.serviceInstance, for: new.key)
        coordination.set(row, new)
        coordination.notifications.append(.changed(row))
        if new.key.isNodeEntry, new.modifyIndex != old?.modifyIndex { propagateHealth(ofHost: new.node) }
        return new
    }

    mutating func removeInstance(_ old: ServiceInstance) {
        _ = recordChange(of: old, from: old, to: nil)
        let row = RowKey(.serviceInstance, for: old.key)
        coordination.remove(row)
        coordination.notifications.append(.changed(row))
        if old.key.isNodeEntry { propagateHealth(ofHost: old.node) }
    }

    /// Wakes the queries that list the cluster's own nodes, which have no rows here.
    mutating func recordChangeOfNodes() {
        guard rules.indexesChangesOfNodes else { return }
        var registry: RegistrySummary = registry
        registry.index = coordination.nextNumber() + 1
        registry.removalIndex = registry.index
        coordination.set(.registry, registry)
        coordination.notifications.append(.changed(.registry))
    }

    /// Moves all indexes after a restore, because clients may have seen later states of the old cluster.
    mutating func advanceRegistryIndexes() {
        guard var registry: RegistrySummary = coordination.value(.registry) else { return }
        let index = coordination.lastNumber
        (registry.index, registry.floor) = (index, index)
        coordination.set(.registry, registry)
    }

    /// Updates the index rows and the summaries, and returns the index of the change.
    private mutating func recordChange(
        of subject: ServiceInstance, from old: ServiceInstance?, to new: ServiceInstance?
    ) -> UInt64 {
        if let old { expireSessions(boundTo: old, replacedBy: new) }
        let (oldRows, newRows) = (old?.indexRows ?? [], new?.indexRows ?? [])
        for row in oldRows where !newRows.contains(row) { coordination.remove(row) }
        for row in newRows where !oldRows.contains(row) { coordination.set(row) }
        var registry = registry
        // The counter starts at 1, which is the index of an empty registry.
        registry.index = coordination.nextNumber() + 1
        if !subject.key.isNodeEntry {
            let row = RowKey.service(subject.service)
            var service = service(subject.service) ?? ServiceSummary { $0.name = subject.service }
            service.index = registry.index
            service.counts.move(from: old?.status, to: new?.status)
            registry.counts.move(from: old?.status, to: new?.status)
            if service.counts.total == 0 {
                coordination.remove(row)
                registry.removalIndex = registry.index
            } else {
                coordination.set(row, service)
            }
            coordination.notifications.append(.changed(row))
            countTags(from: old?.tagRows ?? [], to: new?.tagRows ?? [])
        }
        coordination.set(.registry, registry)
        coordination.notifications.append(.changed(.registry))
        return registry.index
    }

    /// Updates the use counts of tags.
    private mutating func countTags(from old: [RowKey], to new: [RowKey]) {
        guard old != new else { return }
        for (row, step) in new.map({ ($0, 1) }) + old.map({ ($0, -1) }) {
            let count: Int = coordination.value(row) ?? 0
            if count + step == 0 { coordination.remove(row) } else { coordination.set(row, count + step) }
        }
    }
}

extension ServiceInstance {
    fileprivate var indexRows: [RowKey] {
        let key = key
        return [
            RowKey(.instanceByID, under: id, node, for: key), RowKey(.instanceByNode, under: node, for: key),
        ]
            + checks.map { RowKey(.instanceByCheck, under: $0.id, node, for: key) }
    }

    fileprivate var tagRows: [RowKey] { tags.map { RowKey(.serviceTag, names: [key.service, $0]) } }

    fileprivate var visibleBytes: [UInt8] {
        var copy = self
        for index in checks.indices { copy.checks[index].version = 0 }
        return copy.encoded
    }

    /// An estimate of the bytes that a listing adds to the stored ones. Each check repeats the tags.
    package var listingOverhead: Int { 768 + checks.count * tags.reduce(256) { $0 + $1.utf8.count + 3 } }

    /// An estimate of the memory that the instance's rows use.
    var storedBytes: Int {
        (indexRows + tagRows).reduce(encoded.count + 2 * RowFootprint.rowOverhead) {
            $0 + $1.bytes.count + RowFootprint.rowOverhead
        }
    }
}

extension RequiredPermission {
    package static func service(_ permission: Permission, _ name: String) -> RequiredPermission {
        RequiredPermission(permission, .services, ServiceName.folded(name))
    }
}
