import Admission
import Primitives
import Store

/// Serves the member list and its changes.
final class ClusterService {
    private let executor: CallExecutor

    init(_ executor: CallExecutor) { self.executor = executor }

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        guard call.method != .memberList else {
            let isLinearizable = try fields.bool(1, "linearizable")
            return executor.read(call, isLinearizable: isLinearizable) { [self] in
                respond(call, executor.replica.status.members)
            }
        }
        guard !executor.replica.isNamespace else {
            throw EtcdError(.unimplemented, "a namespace's replicas are placed automatically: see parley ns")
        }
        guard call.method != .memberAdd else {
            throw EtcdError(.unimplemented, "a member needs a name: start it with parley serve --join")
        }
        var spec = MemberSpec { $0.presence = .known }
        let id = NodeID(try fields.uint64(1, "ID"))
        if call.method == .memberUpdate {
            let urls = try fields.strings(2, "peerURLs")
            guard urls.count == 1, let url = ClusterMember.normalised(url: urls[0]) else {
                throw .badMemberURLs
            }
            spec.url = url
        } else {
            spec.role = call.method == .memberRemove ? .leaver : .voter
        }
        executor.authorize(call, [ChangeMembers().permission]) { [self] in
            executor.read(call) { [self] in change(id, to: spec, for: call) }
        }
    }

    private func change(_ id: NodeID, to spec: MemberSpec, for call: EtcdCall) {
        guard let member = executor.replica.keyspace.memberList.active.first(where: { $0.id == id }) else {
            return call.finish(.memberNotFound)
        }
        guard spec.role != .voter || member.role == .learner else { return call.finish(.notLearner) }
        var spec = spec
        spec.name = member.name
        call.audit([Array(member.name.utf8)])
        executor.write(call, action: ChangeMembers { $0.specs = [spec] }) { [self] list in
            respond(
                call,
                list.active.map {
                    .init(id: $0.id, name: $0.name, peerURL: $0.url, isLearner: $0.role == .learner)
                })
        }
    }

    private func respond(_ call: EtcdCall, _ members: [ReplicaStatus.Member]) {
        let keyspace = executor.replica.keyspace
        executor.respond(call, at: .zero) { writer in
            writer.messages(2, "members", members) { writer, member in
                writer.uint64(1, "ID", member.id.rawValue)
                writer.string(2, "name", member.name)
                writer.strings(3, "peerURLs", [member.peerURL])
                writer.strings(4, "clientURLs", keyspace.etcdURL(of: member.id).map { [$0] } ?? [])
                writer.bool(5, "isLearner", member.isLearner)
            }
        }
    }
}
