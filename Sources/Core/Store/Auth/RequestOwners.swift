package import Primitives

// A request id consists of a time and a counter, so it can be guessed. To keep users from looking up each
// other's requests, the id also contains a hash of the sender's `Authorizer.owner`. Any node can compare
// that hash with the caller's without storing anything.

extension RequestID {
    /// Returns the hash of a user name that is embedded in request ids. Changing this function would make
    /// replicas diverge.
    static func tag(of user: String) -> UInt64 {
        (fnv1a(user.utf8) &* 0x9e37_79b9_7f4a_7c15) & 0xffff_ffff_0000_0000
    }

    /// Returns this id tagged with the sender's user, or unchanged for an anonymous request.
    package func sent(by sender: ResolvedPrincipal?) -> RequestID {
        sender.map { RequestID(high: high, low: $0.requestTag | low & 0xffff_ffff) } ?? self
    }

    func wasSent(by user: String) -> Bool { low & 0xffff_ffff_0000_0000 == Self.tag(of: user) }
}

extension Keyspace {
    /// Returns the reason that the calling user may not see a request's outcome, or nil if that is allowed.
    package func readerDenial(ofRequest request: RequestReference) -> AccessRejection? {
        guard case .id(let id) = request, let authorizer = authorizedReader?.authorizer,
            !id.wasSent(by: authorizer.owner)
        else { return nil }
        return authorizer.rejection(of: [RequiredPermission(.read, .requests)])
    }
}
