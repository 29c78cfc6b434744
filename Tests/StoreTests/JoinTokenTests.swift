import Primitives
import Testing

@testable import Store

struct JoinTokenTests {
    private var catalogue = Catalogue(nodes: 3)
    private var state: Keyspace { catalogue.store.keyspace }
    private var names: [String] { state.memberList.active.map(\.name) }

    init() {
        var root = AccessUser()
        (root.name, root.roles) = ("root", [AccessRole.administrator])
        catalogue.store.keyspace.set(root)
        createToken("any")
    }

    private mutating func createToken(_ id: String, replacing member: String? = nil) {
        var action = CreateJoinToken()
        (action.token.id, action.token.timeToLive, action.replaces) = (id, 60_000, member)
        check(apply(action), is: nil)
    }

    private mutating func apply(_ action: some Action) -> Rejection? {
        do throws(Rejection) {
            _ = try action.apply(in: &catalogue.store.keyspace, for: .none)
            return nil
        } catch { return error }
    }

    private mutating func join(
        _ name: String, token: String = "any", _ configure: (inout JoinCluster) -> Void = { _ in }
    ) -> Rejection? {
        var action = JoinCluster()
        (action.token, action.name, action.url, action.key) = (
            token, name, "https://\(name):1", "key-\(name)"
        )
        configure(&action)
        return apply(action)
    }

    private func check(
        _ result: Rejection?, is expected: Rejection?, at place: SourceLocation = #_sourceLocation
    ) {
        #expect(result == expected, sourceLocation: place)
    }

    private func rejected(_ reason: MembershipRejection) -> Rejection { .coordination(.member(reason)) }

    @Test func `a join token has no permission, and expires`() {
        let principal = Principal(user: AccessToken.joinUser, token: "any")
        #expect(state.access.permissions(of: principal, at: state.lastTime) == nil)
        #expect(state.joinToken("any", at: state.tokenExpiry(after: 59_999)) != nil)
        #expect(state.joinToken("any", at: state.tokenExpiry(after: 60_000)) == nil)
    }

    @Test mutating func `a join can be repeated, but takes no member's name, key or URL`() {
        check(join("n4"), is: nil)
        check(join("n4"), is: nil)
        check(join("n4") { $0.key = "other" }, is: rejected(.exists("n4")))
        check(join("n4") { $0.key = nil }, is: rejected(.exists("n4")))
        check(join("n5") { $0.key = "key-n4" }, is: rejected(.exists("n4")))
        check(join("n5") { $0.url = "https://n4:1" }, is: rejected(.duplicateURL("https://n4:1", of: "n5")))
        check(join("n5", token: "unknown"), is: .access(.unknownPrincipal))
        #expect(names == ["n1", "n2", "n3", "n4"])
    }

    @Test mutating func `a dead host loses its URL to a new one`() {
        check(join("n4"), is: nil)
        check(join("n5") { ($0.url, $0.unreachable) = ("https://n4:1", [NodeID(4)]) }, is: nil)
        #expect(names == ["n1", "n2", "n3", "n5"])
    }

    @Test mutating func `a token replaces only its member, and not a successor of that name`() {
        check(join("n4"), is: nil)
        for id in ["first", "second"] { createToken(id, replacing: "n4") }
        check(join("n5") { $0.replaces = "n4" }, is: rejected(.otherReplacement("")))
        check(join("n5", token: "first"), is: rejected(.otherReplacement("n4")))
        check(join("n5", token: "first") { $0.replaces = "n3" }, is: rejected(.otherReplacement("n4")))
        check(join("n4", token: "first") { ($0.replaces, $0.key) = ("n4", "new") }, is: nil)
        check(join("n5", token: "second") { $0.replaces = "n4" }, is: rejected(.otherReplacement("")))
        #expect(state.certifiedHost(withKey: "key-n4") == nil)
        #expect(state.certifiedHost(withKey: "new")?.id == NodeID(5))
    }

    @Test mutating func `a node without the secret neither votes nor replaces a voter`() {
        createToken("voter", replacing: "n3")
        check(join("n4") { $0.role = .voter }, is: rejected(.lacksSecret("n4")))
        check(join("n4", token: "voter") { $0.replaces = "n3" }, is: rejected(.lacksSecret("n4")))
        check(join("n4"), is: nil)
        let promotion = ChangeMembers { $0.specs = [MemberSpec { ($0.name, $0.role) = ("n4", .voter) }] }
        check(apply(promotion), is: rejected(.lacksSecret("n4")))
    }

    @Test mutating func `a key follows its host's move, expiry and return, until it is removed`() {
        for name in ["n4", "n5"] { check(join(name), is: nil) }
        let move = ChangeMembers { $0.specs = [MemberSpec { ($0.name, $0.url) = ("n4", "https://new:1") }] }
        check(apply(move), is: nil)
        check(apply(ExpireHosts { $0.nodes = [NodeID(4), NodeID(5)] }), is: nil)
        #expect(state.certifiedHost(withKey: "key-n4")?.url == "https://new:1")
        check(apply(ReadmitHost { ($0.node, $0.url) = (NodeID(4), "https://new:1") }), is: nil)
        #expect(state.certifiedHost(withKey: "key-n4")?.id == NodeID(6))
        for name in ["n4", "n5"] {
            #expect(catalogue.remove(name) == nil)
            #expect(state.certifiedHost(withKey: "key-\(name)") == nil)
        }
        #expect(state.expiredHost(NodeID(5)) == nil)
    }
}
