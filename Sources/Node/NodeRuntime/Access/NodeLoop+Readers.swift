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

    /// A connection begins to keep a lease alive: from now on it depends on the permissions for that lease.
    func requirePermissions(forLease id: String, on connection: ConnectionID) {
        guard let caller = callers[connection], caller.needs == [Need(.acquire, .leases, .some)] else {
            return
        }
        callers[connection]?.needs = node.replica.keyspace.needs(
            to: .acquire, lease: id, by: judge(caller.who))
    }
}
