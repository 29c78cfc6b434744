// Reads the services in registrations.

import JSON
import Primitives
import Store

extension RequestObject {
    func pairs(_ name: String) throws(ConsulError) -> [NamedValue] {
        try value(name, "an object of strings") { value -> [NamedValue]? in
            let pairs = value.members?.compactMap { member in
                member.value.string.map { NamedValue(member.name, $0) }
            }
            return pairs?.count == value.members?.count ? pairs?.sorted { $0.name < $1.name } : nil
        } ?? []
    }

    fileprivate func taggedAddresses() throws(ConsulError) -> [TaggedAddress] {
        var addresses: [TaggedAddress] = []
        for member in try value("TaggedAddresses", "an object", \.members) ?? [] {
            let fields: RequestObject = try RequestObject(member.value, named: "each of TaggedAddresses")
            try fields.allowOnly(["Address", "Port"])
            var tagged: TaggedAddress = TaggedAddress()
            tagged.tag = member.name
            tagged.address = try fields.string("Address") ?? ""
            tagged.port = Int(try fields.number("Port", upTo: UInt64(UInt16.max)) ?? 0)
            addresses.append(tagged)
        }
        return addresses.sorted { $0.tag < $1.tag }
    }

    /// The objects in `Check` and `Checks`.
    func checks() throws(ConsulError) -> [RequestObject] {
        try ([object("Check")] + objects("Checks")).filter { !$0.isEmpty }
    }

    func status() throws(ConsulError) -> HealthStatus? {
        guard let word = try string("Status") else { return nil }
        guard let status = HealthStatus(APIValue.text(word)) else {
            throw .badRequest("Invalid check status: \(quoted(word.utf8))")
        }
        return status
    }
}

extension ServiceInstance {
    /// Reads an instance without its checks. The caller reads the `others` fields.
    init(_ fields: RequestObject, nameField: String, others: [String]) throws(ConsulError) {
        try fields.allowOnly(
            others + [
                nameField, "ID", "Tags", "Address", "Port", "Meta", "Weights", "EnableTagOverride",
                "TaggedAddresses",
            ])
        guard let name = try fields.string(nameField) else { throw .badRequest("Missing service name") }
        self.init()
        (service, id) = (name, try fields.string("ID") ?? name)
        (address, port) = (
            try fields.string("Address") ?? "", Int(try fields.number("Port", upTo: 65_535) ?? 0)
        )
        (tags, meta) = (try fields.strings("Tags"), try fields.pairs("Meta"))
        enablesTagOverride = try fields.flag("EnableTagOverride")
        details.taggedAddresses = try fields.taggedAddresses()
        let weights = try fields.object("Weights")
        try weights.allowOnly(["Passing", "Warning"])
        guard !weights.isEmpty else { return }
        passingWeight = Int(try weights.number("Passing", upTo: 65_535) ?? 0)
        warningWeight = Int(try weights.number("Warning", upTo: 65_535) ?? 0)
    }
}
