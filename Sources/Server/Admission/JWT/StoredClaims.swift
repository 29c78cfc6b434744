import JSON
import Store

extension WebToken {
    /// Beyond this size, a list keeps only the values that a binding uses.
    private static let maxNamedBytes: Int = 8 << 10
    private static let maxOtherBytes: Int = 1 << 10
    private static let maxDepth: Int = 3
    /// These describe one JWT or session, and must stay out of the log.
    private static let volatileClaims: Set<String> = [
        "exp", "iat", "nbf", "jti", "nonce", "at_hash", "c_hash", "s_hash", "auth_time", "sid",
        "session_state",
        "aio", "rh", "uti", "_claim_sources",
    ]

    /// Returns the claims that the bindings name, and as many others as fit, which a later binding may name.
    func storedClaims(for bindings: [ClaimBinding]) -> SubjectClaims {
        var stored: SubjectClaims = SubjectClaims()
        // Thousands of bindings may name the same claim.
        var seen: Set<[UInt8]> = []
        func isNew(_ name: String) -> Bool {
            seen.insert(Array(SubjectClaims.canonicalName(name).utf8)).inserted
        }
        var named: [String] = ["sub", SubjectClaims.serviceAccountUID].filter(isNew)
        for binding in bindings {
            for claim in binding.claims where isNew(claim.name) { named.append(claim.name) }
            if binding.user == nil { named += [binding.userClaim, binding.groupsClaim].filter(isNew) }
        }
        var room: Int = Self.maxNamedBytes
        for name in named.map(SubjectClaims.canonicalName).sorted() {
            var found: [[UInt8]] = values(of: name) ?? []
            if found.count > 1, Self.size(name, found) > room {
                found = Self.used(found, of: name, by: bindings)
            }
            stored[name] = found
            room -= Self.size(name, found)
        }
        room = Self.maxOtherBytes
        for name in Self.pointers(in: claims, below: "", depth: 1) where room > 0 && isNew(name) {
            guard let found = values(of: name), Self.size(name, found) <= room else { continue }
            stored[name] = found
            room -= Self.size(name, found)
        }
        return stored
    }

    private static func size(_ name: String, _ values: [[UInt8]]) -> Int {
        values.reduce(name.utf8.count) { $0 + $1.count + 1 }
    }

    private static func used(_ values: [[UInt8]], of name: String, by bindings: [ClaimBinding]) -> [[UInt8]] {
        func isSame(_ claim: String) -> Bool { SubjectClaims.canonicalName(claim).hasSameBytes(as: name) }
        let groups: [ClaimBinding.Group] = bindings.filter { isSame($0.groupsClaim) }.flatMap(\.groups)
        var kept: Set<[UInt8]> = Set(groups.map { Array($0.name.utf8) })
        for claim in bindings.flatMap(\.claims) where isSame(claim.name) {
            if let value = values.first(where: { claim.matches($0) }) { kept.insert(value) }
        }
        return values.filter { kept.remove($0) != nil }
    }

    private static func pointers(in object: JSONValue, below parent: String, depth: Int) -> [String] {
        (object.members ?? []).filter { !volatileClaims.contains($0.name) }.flatMap { member -> [String] in
            let pointer: String =
                parent + "/" + member.name.replacing("~", with: "~0").replacing("/", with: "~1")
            guard member.value.members != nil else { return [pointer] }
            return depth < maxDepth ? pointers(in: member.value, below: pointer, depth: depth + 1) : []
        }
    }
}
