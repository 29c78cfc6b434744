import Primitives

/// Identifies an instance of a service.
///
/// A key without a service and an ID identifies a *node entry*, which holds the address and the checks of a
/// host itself.
package struct InstanceKey: FieldCodable, Hashable {
    /// The service's name in lower case.
    package private(set) var service = ""
    package var id = ""
    /// The host within which the ID is unique; empty if the ID is unique within the service.
    package var node = ""

    package init() {}
    package init(service: String, id: String, node: String = "") {
        (self.service, self.id, self.node) = (ServiceName.folded(service), id, node)
    }

    /// The key of a host's node entry.
    package init(host: String) { node = host }

    package var isNodeEntry: Bool { service.isEmpty && id.isEmpty && !node.isEmpty }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&service)
        try f.hidden(&id)
        try f.hidden(&node)
    }

    /// Compares bytes, as row keys do.
    package static func == (a: InstanceKey, b: InstanceKey) -> Bool {
        a.id.hasBytes(of: b.id) && a.node.hasBytes(of: b.node) && a.service.hasBytes(of: b.service)
    }
}

/// The rules for names of services, which appear in DNS.
package enum ServiceName {
    package static let rule: String =
        "DNS labels joined by dots, 253 bytes at most: each has 1 to 63 letters, digits, spaces or any "
        + "of '-_:#@', with a letter or digit at each end"
    private static let maxBytes: Int = 253

    package static func isValid(_ name: String) -> Bool {
        name.utf8.count <= maxBytes
            && name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
                .allSatisfy { isLabel($0, punctuation: "-_:#@ ") }
    }

    /// Returns whether a name is a single, plain DNS label.
    package static func isLabel(_ name: String) -> Bool { isLabel(name.utf8, punctuation: "-_") }

    private static func isLabel(_ bytes: some BidirectionalCollection<UInt8>, punctuation: String) -> Bool {
        func isAlphanumeric(_ byte: UInt8) -> Bool { 48...57 ~= byte || 97...122 ~= (byte | 32) }
        guard let first = bytes.first, let last = bytes.last else { return false }
        return bytes.count <= 63 && isAlphanumeric(first) && isAlphanumeric(last)
            && bytes.allSatisfy { isAlphanumeric($0) || punctuation.utf8.contains($0) }
    }

    /// Converts ASCII letters to lower case. Unicode tables vary by release, so replicas can't use them.
    package static func folded(_ name: String) -> String {
        guard name.utf8.contains(where: { 65...90 ~= $0 }) else { return name }
        return String(decoding: name.utf8.map { 65...90 ~= $0 ? $0 | 32 : $0 }, as: UTF8.self)
    }
}

/// An entry of metadata, or an HTTP header.
package struct NamedValue: FieldCodable, Equatable {
    package var name = "", value = ""
    package init() {}
    package init(_ name: String, _ value: String) { (self.name, self.value) = (name, value) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&value)
    }
}

/// A further address of an instance. Clients give it any form, such as a URL.
package struct TaggedAddress: FieldCodable, Equatable {
    package var tag: String = ""
    package var address: String = ""
    package var port: Int = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&tag)
        try f.hidden(&address)
        try f.hidden(&port)
    }
}

/// An instance's tagged addresses, and the status of its host.
package struct InstanceDetails: FieldCodable, Equatable {
    package var taggedAddresses: [TaggedAddress] = []
    package var nodeTaggedAddresses: [NamedValue] = []
    /// A copy of the status of the host's node entry, which the registry keeps up to date.
    package internal(set) var hostStatus: HealthStatus = .passing
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&taggedAddresses)
        try f.hidden(&nodeTaggedAddresses)
        try f.hidden(&hostStatus)
    }
}

/// A registered instance of a service.
package struct ServiceInstance: FieldCodable, Equatable {
    /// The API through which an instance was registered.
    package enum Origin: UInt8, StringEnumValue { case native = 1, agent, catalog }

    /// The service's name as it was registered.
    package var service = ""
    package var id = "", node = ""
    package var origin = Origin.native
    /// An IP address or a host name; empty for the node's address.
    package var address = ""
    package var port = 0
    package var tags: [String] = []
    package var meta: [NamedValue] = []
    package var passingWeight = 1, warningWeight = 1
    package var enablesTagOverride = false
    package var nodeID = "", nodeAddress = ""
    package var nodeMeta: [NamedValue] = []
    package var details: InstanceDetails = InstanceDetails()
    package var checks: [HealthCheck] = []
    /// The reason why the instance is in maintenance; nil if it is not.
    package internal(set) var maintenance: String?
    package internal(set) var createIndex: UInt64 = 0, modifyIndex: UInt64 = 0

    package init() {}

    package var key: InstanceKey { InstanceKey(service: service, id: id, node: node) }
    /// The address to publish; empty if there is none. Earlier releases stored unspecified addresses.
    package var effectiveAddress: String {
        HostAddress.published(address) ?? HostAddress.published(nodeAddress) ?? ""
    }

    /// The worst status of the checks and the host. Maintenance counts as critical.
    package var status: HealthStatus {
        maintenance != nil ? .critical : checks.reduce(details.hostStatus) { max($0, $1.status) }
    }

    /// Returns whether the instance has a tag, in any case.
    package func hasTag(_ tag: String) -> Bool {
        let wanted = ServiceName.folded(tag)
        return tags.contains { ServiceName.folded($0) == wanted }
    }

    package func indexOfCheck(_ id: String) -> Int? { checks.firstIndex { $0.id.hasBytes(of: id) } }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&service)
        try f.hidden(&id)
        try f.hidden(&node)
        try f.hidden(&origin)
        try f.hidden(&address)
        try f.hidden(&port)
        try f.hidden(&tags)
        try f.hidden(&meta)
        try f.hidden(&passingWeight)
        try f.hidden(&warningWeight)
        try f.hidden(&enablesTagOverride, extendedBy: &details, unless: InstanceDetails())
        try f.hidden(&nodeID)
        try f.hidden(&nodeAddress)
        try f.hidden(&nodeMeta)
        try f.hidden(&checks)
        try f.hidden(&maintenance)
        try f.hidden(&createIndex)
        try f.hidden(&modifyIndex)
    }

    /// Why the instance can't be registered; nil if it can.
    package var validationError: String? {
        let tagged: [String] =
            details.taggedAddresses.map(\.address) + details.nodeTaggedAddresses.map(\.value)
        if let unspecified = ([address, nodeAddress] + tagged).first(where: HostAddress.isUnspecified) {
            return "no client can connect to the address \(unspecified): register the host's own address"
        }
        return storageError
    }

    /// The rules that apply to log entries. A stricter rule here would change the effect of old entries.
    var storageError: String? {
        if !key.isNodeEntry {
            guard ServiceName.isValid(service) else { return "a service's name must be \(ServiceName.rule)" }
            guard Limits.isValidName(id) else { return "an instance's id must have \(Limits.nameRule)" }
        }
        guard node.isEmpty || Limits.isValidName(node) else { return "a node must have \(Limits.nameRule)" }
        guard [address, nodeAddress].allSatisfy({ $0.isEmpty || CheckTarget.isHost($0) }) else {
            return "an address must be an IP address or a host name, without a port or brackets"
        }
        guard 0...65_535 ~= port else { return "a port must be between 0 and 65535" }
        guard 1...65_535 ~= passingWeight, 0...65_535 ~= warningWeight else {
            return "a weight must be at most 65535, and the passing weight at least 1"
        }
        guard tags.count <= 256, tags.allSatisfy({ $0.utf8.count <= Limits.tagBytes && $0.isPrintable })
        else {
            return
                "an instance may have 256 tags of up to \(Limits.tagBytes) bytes, without control characters"
        }
        guard
            [meta, nodeMeta].allSatisfy({ $0.count <= 64 && $0.allSatisfy { Limits.isValidName($0.name) } })
        else { return "metadata may have 64 entries, whose names have \(Limits.nameRule)" }
        guard checks.count <= Limits.checksPerInstance else {
            return "an instance may have at most \(Limits.checksPerInstance) checks"
        }
        for (index, check) in checks.enumerated() {
            if let error = check.validationError { return error }
            if indexOfCheck(check.id) != index { return "two checks have the id '\(check.id)'" }
        }
        return encoded.count > Limits.instanceBytes
            ? "an instance may have at most \(Limits.instanceBytes) bytes" : nil
    }
}

extension Limits {
    package static let serviceInstances = 100_000
    package static let checksPerInstance = 16
    package static let instanceBytes = 64 << 10
    static let tagBytes: Int = 16 << 10
    /// The maximum length of a check's output, and of the reason for maintenance.
    package static let checkOutputBytes = 1_024
    static let nameRule = "1 to \(nameBytes) bytes without control characters"
}

extension String {
    /// Compares bytes. `==` depends on Unicode tables, which vary by release.
    func hasBytes(of other: String) -> Bool { utf8.elementsEqual(other.utf8) }

    var isPrintable: Bool { utf8.allSatisfy { $0 > 31 && $0 != 127 } }
}

extension FieldCodable {
    var encoded: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.take()
    }
}
