import Primitives
import Testing

@testable import Store

struct HostExpiryTests {
    private var catalogue = Catalogue(nodes: 3)
    private var names: [String] { catalogue.store.keyspace.memberList.active.map(\.name) }
    private var expired: [UInt64] {
        (1...9).filter { catalogue.store.keyspace.expiredHost(NodeID($0)) != nil }
    }

    init() {
        for name in ["n4", "n5", "n6"] { addHost(name, at: name) }
        catalogue.create("single", on: ["n4"])
    }

    private mutating func addHost(_ name: String, at host: String) {
        var spec = MemberSpec()
        spec.name = name
        spec.url = "http://\(host):1"
        spec.role = .learner
        var change = ChangeMembers()
        change.specs = [spec]
        change.reusesURL = true
        _ = catalogue.run(change)
    }

    @Test mutating func `neither a voter nor a host with a replica expires`() {
        #expect(catalogue.remove("n6") == nil)
        #expect(catalogue.run(ExpireHosts { $0.nodes = (1...6).map { NodeID($0) } }) == nil)
        #expect(names == ["n1", "n2", "n3", "n4"] && expired == [5])
    }

    @Test mutating func `a removal deletes a node's inbox, and an expiry keeps it for a while`() {
        _ = catalogue.run(SendMessages { $0.messages = [OutgoingMessage([1], to: ["n5", "n6"])] })
        _ = catalogue.run(ExpireHosts { $0.nodes = [NodeID(5)] })
        #expect(catalogue.remove("n6") == nil && catalogue.store.keyspace.inbox("n6") == nil)
        #expect(catalogue.store.keyspace.inbox("n5")?.retentionTimer ?? 0 != 0)
        addHost("n5", at: "n5")
        let kept = catalogue.store.keyspace.inbox("n5")
        #expect(kept?.messages.count == 1 && kept?.retentionTimer == 0)
    }

    @Test mutating func `a removal spares the inbox of a participant with the node's name`() {
        _ = catalogue.run(RegisterParticipant(name: "n7", home: "n1", moves: false, timeToLive: 9_000))
        _ = catalogue.run(SendMessages { $0.messages = [OutgoingMessage([1], to: ["n7"])] })
        addHost("n7", at: "n7")
        #expect(catalogue.remove("n7") == nil && catalogue.store.keyspace.inbox("n7")?.messages.count == 1)
    }

    @Test mutating func `a removal revokes a member and its key, but an expiry does not`() {
        for node: UInt64 in [5, 6] { _ = catalogue.run(PublishMemberKey { $0.member = NodeID(node) }) }
        _ = catalogue.run(ExpireHosts { $0.nodes = [NodeID(5)] })
        #expect(catalogue.store.keyspace.revokedMembers.isEmpty)
        #expect(catalogue.remove("n6") == nil)
        _ = catalogue.run(PublishMemberKey { $0.member = NodeID(6) })
        #expect(Array(catalogue.store.keyspace.memberKeys.keys) == ["n5"])
        addHost("n5", at: "n5")
        #expect(catalogue.remove("n5") == nil)
        #expect(catalogue.store.keyspace.memberKeys.isEmpty)
        #expect(catalogue.store.keyspace.revokedMembers == [6...7])
    }

    @Test mutating func `only an expired host is added again, and only once`() {
        #expect(catalogue.remove("n6") == nil)
        _ = catalogue.run(ExpireHosts { $0.nodes = [NodeID(5)] })
        for (port, node) in [5, 5, 6].enumerated() {
            var action = ReadmitHost()
            action.node = NodeID(UInt64(node))
            action.url = "http://new:\(port)"
            _ = catalogue.run(action)
        }
        let member = catalogue.store.keyspace.memberList.active.last
        #expect(member?.id == NodeID(7) && member?.name == "n5" && member?.url == "http://new:0")
    }

    @Test mutating func `a returning host keeps its drain, and reports the locks of its old replicas`() {
        #expect(catalogue.run(DeleteNamespace { $0.name = "single" }) == nil)
        catalogue.store.keyspace.setPlacement(NodePlacement { $0.isDraining = true }, of: NodeID(4))
        _ = catalogue.run(ExpireHosts { $0.nodes = [NodeID(4)] })
        var action = ReadmitHost()
        action.node = NodeID(4)
        action.url = "http://n5:1"
        action.reusesURL = true
        _ = catalogue.run(action)
        #expect(names == ["n1", "n2", "n3", "n6", "n4"])
        #expect(catalogue.store.keyspace.placement(of: NodeID(7)).isDraining)
        #expect(catalogue.store.keyspace.deletedLocks().map(\.awaitedNodes) == [[NodeID(7)]])
    }

    @Test mutating func `only the last 1,000 expired hosts may return`() {
        let earlier: [ExpiredHost] = (100..<1_099).map { ExpiredHost(id: NodeID($0)) }
        catalogue.store.keyspace.coordination.set(RowKey(.expiredHosts), earlier)
        _ = catalogue.run(ExpireHosts { $0.nodes = [NodeID(5)] })
        #expect(catalogue.store.keyspace.expiredHost(NodeID(100)) != nil)
        _ = catalogue.run(ExpireHosts { $0.nodes = [NodeID(6)] })
        #expect(catalogue.store.keyspace.expiredHost(NodeID(100)) == nil && expired == [5, 6])
    }

    @Test mutating func `the list keeps 64 removed members, and earlier ones stay removed`() {
        var list: ClusterMembers = catalogue.store.keyspace.memberList
        for number in 1...ClusterMembers.maxRemovedMembers + 1 {
            list.lastNumber += 1
            list.all.append(ClusterMember(id: NodeID(list.lastNumber), name: "h", url: ""))
            list.remove([NodeID(list.lastNumber)])
            #expect(list.all.contains { $0.id == NodeID(7) } == (number <= ClusterMembers.maxRemovedMembers))
        }
        #expect(list.hasRemoved(NodeID(7)) && list.active.count == 6)
    }

    @Test mutating func `a new host displaces neither a voter nor the last replica`() {
        for host in ["n1", "n4", "n5"] { addHost("after-\(host)", at: host) }
        #expect(names == ["n1", "n2", "n3", "n4", "n6", "after-n5"] && expired == [5])
    }
}
