import API
import Admission
import HTTP
import NodeServices
import Platform
import Primitives
import Store

/// Adds the results of a group's other shards to a read that one of them has admitted and confirmed.
final class SiblingReader {
    /// The time for which one read may hold up the event loop. The remaining shards are asked again.
    private static let maxDuration: Instant.TimeAmount = .milliseconds(5)

    private let core: ReplicaCore
    private let responder: Responder
    private let sibling: (ShardID) -> ReplicaCore?

    /// `sibling` returns nil for a shard that the group does not serve.
    init(core: ReplicaCore, responder: Responder, sibling: @escaping (ShardID) -> ReplicaCore?) {
        self.core = core
        self.responder = responder
        self.sibling = sibling
    }

    /// The read index is the group's, so it holds for each shard that the group serves afterwards.
    func extend(
        _ result: inout ReadResult, of plan: ReadPlan, _ context: ResponseContext, on handle: RequestHandle
    ) {
        if case .key = plan.target { return }
        guard let record = responder.inFlight[handle], let request = record.routable,
            let read = GroupRead(plan, of: request), case .response(var response) = result,
            let version = core.keyspace.access.rootVersion
        else { return }
        let deadline: Instant = Clock.now() + Self.maxDuration
        read.extend(
            &response, api: responder.api, context: context, hasTime: { Clock.now() < deadline },
            state: { id in
                // With other permissions, a shard must admit the read itself.
                guard let shard = sibling(id), shard.keyspace.access.rootVersion == version else {
                    return nil
                }
                return GroupRead.State(
                    record.caller.map { shard.keyspace.restricted(for: $0, with: .read) } ?? shard.keyspace,
                    timeLeft: read.showsTimers ? shard.timeLeft() : nil)
            })
        result = .response(response)
    }
}
