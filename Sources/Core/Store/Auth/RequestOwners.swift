package import Primitives

// A request id is a time and a counter, so it can be guessed. The id of a user's request therefore carries a
// hash of the user's name, which every node can check without storing anything.

extension RequestID {
    /// The bits that stand for a user. States depend on this function.
    static func tag(of user: String) -> UInt64 {
        (fnv1a(user.utf8) &* 0x9e37_79b9_7f4a_7c15) & 0xffff_ffff_0000_0000
    }

    /// This id as that of a request by `sender`; unchanged for an anonymous request.
    package func sent(by sender: KnownPrincipal?) -> RequestID {
        sender.map { RequestID(high: high, low: $0.requestTag | low & 0xffff_ffff) } ?? self
    }

    func wasSent(by user: String) -> Bool { low & 0xffff_ffff_0000_0000 == Self.tag(of: user) }
}

extension Keyspace {
    /// Why the reader may not see the outcome of a request; nil if it may. Nodes of earlier releases do not
    /// tag their ids, so below the level all are visible.
    package func readerDenial(ofRequest request: RequestName) -> AccessRefusal? {
        guard case .id(let id) = request, let judge = viewer?.judge, agreedLevel >= .owners,
            !id.wasSent(by: judge.who.user)
        else { return nil }
        return judge.refusal(of: [Need(.read, .requests)])
    }
}
