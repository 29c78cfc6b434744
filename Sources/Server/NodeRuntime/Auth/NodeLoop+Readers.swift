// Permissions for what a request turns out to be about, which its route cannot name in advance.
import API
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    /// The user that sent the request in flight on a connection; nil while authentication is off.
    func user(on connection: ConnectionID) -> String? { callers.known(on: connection)?.who.user }

    /// The caller with its current permissions; nil while authentication is off. An anonymous request from
    /// before it was enabled has no permissions.
    func reader(on connection: ConnectionID) -> Judge? {
        guard node.replica.keyspace.access.isEnabled else { return nil }
        return judge(callers.known(on: connection)?.who ?? Principal(user: ""))
    }

    /// Whether the caller has a permission now. Every caller has while authentication is off.
    func allows(_ need: Need, on connection: ConnectionID) -> Bool {
        reader(on: connection)?.allows(need) ?? true
    }

    /// A message's delivery record, if the caller sent the message or may read all of its recipients.
    func readableRecord(_ id: RequestID, on connection: ConnectionID) -> MessageRecord? {
        guard let record = outbox.record(id) else { return nil }
        let isOwn = record.user == user(on: connection)
        let isReadable = record.recipients.allSatisfy { recipient in
            allows(Need(.read, .participants, recipient.inbox), on: connection)
                || isOwn && allows(Need(.write, .participants, recipient.inbox), on: connection)
        }
        return isReadable ? record : nil
    }

    /// The caller of a lease route, which demands only the permission for some lease.
    private func leaseCaller(on connection: ConnectionID) -> Caller? {
        callers[connection].flatMap { $0.needs == [Need(.acquire, .leases, .some)] ? $0 : nil }
    }

    /// Why a connection may no longer keep its lease alive; nil if it may.
    func denial(ofHoldOn connection: ConnectionID) -> AccessRefusal? {
        guard let hold = holds[connection], let caller = leaseCaller(on: connection) else { return nil }
        let judge = judge(caller.who)
        return judge.refusal(of: node.replica.keyspace.needs(to: .acquire, lease: hold.lease, by: judge))
    }

    /// Why the node may not end a hold by this command for its client; nil if it may. It goes by the
    /// permissions at the request's start, so that a lease is still revoked when its holder's token expires.
    func denial(ofEnd command: CoordinationCommand, on connection: ConnectionID) -> AccessRefusal? {
        guard case .act(let action) = command, let judge = leaseCaller(on: connection)?.known.judge
        else { return nil }
        return action.value.needs(in: node.replica.keyspace, by: judge).flatMap(judge.refusal)
    }
}
