import Primitives

/// The claims of a verified JWT that bindings can match.
package struct SubjectClaims: FieldCodable, Equatable {
    private struct Entry: FieldCodable, Equatable {
        var name: String = ""
        var values: [[UInt8]] = []

        mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&name)
            try f.hidden(&values)
        }
    }

    /// Distinguishes the service accounts that have had one name in Kubernetes.
    package static let serviceAccountUID: String = "/kubernetes.io/serviceaccount/uid"

    private var entries: [Entry] = []

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&entries) }

    /// Takes a claim's name or a JSON pointer. A missing claim has no values.
    package subscript(claim: String) -> [[UInt8]] {
        get {
            let name: String = Self.canonicalName(claim)
            return entries.first { $0.name.hasSameBytes(as: name) }?.values ?? []
        }
        set {
            let name: String = Self.canonicalName(claim)
            entries.removeAll { $0.name.hasSameBytes(as: name) }
            if !newValue.isEmpty { entries.append(Entry(name: name, values: newValue)) }
        }
    }

    /// Returns the plain name for a pointer to a top-level claim, so that both spellings are equal.
    package static func canonicalName(_ claim: String) -> String {
        let slash: UInt8 = UInt8(ascii: "/")
        guard claim.utf8.first == slash,
            !claim.utf8.dropFirst().contains(where: { $0 == slash || $0 == UInt8(ascii: "~") })
        else { return claim }
        return String(decoding: claim.utf8.dropFirst(), as: UTF8.self)
    }
}

/// Finds the roles that bindings give to the groups in a subject's claims.
package struct RoleMapper {
    package struct Match: Equatable {
        package let binding: ClaimBinding
        package let roles: Set<String>
    }

    /// By binding and group. One change of a binding maps thousands of subjects.
    private var roles: [String: [[UInt8]: [String]]] = [:]

    package init() {}

    /// Returns the bindings that grant a role, by name.
    package mutating func matches(_ claims: SubjectClaims, among bindings: [ClaimBinding]) -> [Match] {
        var matches: [Match] = []
        for binding in bindings where binding.user == nil && binding.matches(claims) {
            let mapped: [[UInt8]: [String]] =
                roles[binding.name]
                ?? Dictionary(binding.groups.map { (Array($0.name.utf8), $0.roles) }) { $0 + $1 }
            roles[binding.name] = mapped
            let granted: Set<String> = Set(claims[binding.groupsClaim].flatMap { mapped[$0] ?? [] })
            if !granted.isEmpty { matches.append(Match(binding: binding, roles: granted)) }
        }
        return matches.sorted { $0.binding.name < $1.binding.name }
    }
}

extension [RoleMapper.Match] {
    package var roles: Set<String> { Set(flatMap(\.roles)) }
}
