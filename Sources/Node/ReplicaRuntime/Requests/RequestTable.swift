// Requests that the node has accepted and not yet responded to.

package import API
import Admission
package import NodeServices
package import Primitives
package import Store
package import Transport

/// A request that waits for the replica. Rare and large cases are `indirect`, which keeps the enum small and
/// cheap to move.
package enum PendingRequest {
    /// A write of one command.
    case write(RequestHandle, WritePlan)
    /// An import; its commands are committed one after the other.
    case importing(ImportState)
    /// A read that waits for its ReadIndex round.
    case read(RequestHandle, ReadPlan, since: Instant)
    /// A request about the node, such as its status, that waits for a ReadIndex round to be linearizable.
    indirect case local(RequestHandle, LocalPlan)
    /// A message to a recipient that this node does not know yet.
    indirect case message(RequestHandle, MessagePlan)
    /// A batch of messages with a recipient that this node does not know yet.
    indirect case messages(RequestHandle, [MessagePlan], RequestTraits)
    /// A read of log entries from disk.
    indirect case log(RequestHandle, LocalPlan)
    /// The renewal of a lease that the node keeps alive for a connected client.
    case renewal(RequestHandle, since: Instant)
    /// A read index and a command for the reader of an inbox.
    indirect case inboxRead(RequestHandle, (ProblemCode?) -> Void)
    indirect case inboxWrite(RequestHandle, (Result<Outcome, Problem>) -> Void)
    /// A large body that is still arriving from a client that may have no valid credentials.
    case largeBody(ConnectionID)
    /// A read index or a password check for admission, another API or another replica. The closure gets
    /// the error, if there is one.
    case continuation((ProblemCode?) -> Void)
    /// A command of another API, or a new password that is being hashed.
    case proposal((Result<Outcome, Problem>) -> Void)
    case hashing((Result<Redacted, Problem>) -> Void)
    /// A command that no client waits for.
    case background
    /// One that gives something up, and must follow its shard to another group.
    indirect case release(CoordinationCommand)

    /// The progress of an import. It is a class, so that the growing response is never copied.
    package final class ImportState {
        let handle: RequestHandle
        let ticket: Ticket
        var plan: ImportPlan
        var deadline: Instant
        /// The ID of the first command, without which no other one is applied.
        let requestID: RequestID
        var stamp: WriteStamp?
        var hasSubmitted: Bool = false
        /// Whether the store may reject the pending command as a copy of a relayed one.
        var mayBeDuplicate: Bool = false

        init(handle: RequestHandle, ticket: Ticket, plan: ImportPlan, deadline: Instant, requestID: RequestID)
        {
            self.ticket = ticket
            (self.handle, self.plan) = (handle, plan)
            (self.deadline, self.requestID) = (deadline, requestID)
        }
    }

    /// The waiting client, and whether its permissions are checked again before the request takes effect. A
    /// write's permissions are checked when its command is applied.
    fileprivate var client: (handle: RequestHandle, isCheckedLater: Bool)? {
        switch self {
        case .write(let handle, _), .inboxWrite(let handle, _):
            (handle, true)
        case .importing(let importing): (importing.handle, true)
        case .read(let handle, _, _), .local(let handle, _), .message(let handle, _),
            .messages(let handle, _, _), .log(let handle, _), .inboxRead(let handle, _):
            (handle, false)
        case .renewal, .largeBody, .continuation, .proposal, .hashing, .background, .release: nil
        }
    }
}

/// The requests that wait for the replica, keyed by the token that the replica returns with each result.
package struct RequestTable {
    private static let ownerShift: UInt64 = 44
    static let owners: ClosedRange<UInt64> = 1...(UInt64.max >> ownerShift - 1)

    private var byToken: [UInt64: PendingRequest] = [:]
    private var lastToken: UInt64

    /// The tables of a replica's stores have different owners, so that a token names its table.
    init(owner: UInt64 = 0) { lastToken = owner << Self.ownerShift }

    static func owner(of token: UInt64) -> UInt64 { token >> ownerShift }

    var isEmpty: Bool { byToken.isEmpty }
    var count: Int { byToken.count }

    package mutating func insert(_ request: PendingRequest) -> UInt64 {
        // The number wraps without changing the owner.
        let numbers: UInt64 = 1 << Self.ownerShift - 1
        lastToken = lastToken & ~numbers | (lastToken + 1) & numbers
        byToken[lastToken] = request
        return lastToken
    }

    package mutating func remove(_ token: UInt64) -> PendingRequest? { byToken.removeValue(forKey: token) }

    /// Drops the requests of clients that have lost their permission. Returns the handles of the requests
    /// that were kept because their permissions will be checked again later.
    mutating func cancel(on handles: Set<RequestHandle>) -> Set<RequestHandle> {
        var staying: Set<RequestHandle> = []
        byToken = byToken.filter { _, request in
            guard let client = request.client, handles.contains(client.handle) else { return true }
            if client.isCheckedLater { staying.insert(client.handle) }
            return client.isCheckedLater
        }
        return staying
    }

    /// Removes and returns all requests, oldest first. The replica's later results for them are ignored.
    mutating func removeAll() -> [PendingRequest] {
        defer { byToken = [:] }
        return byToken.sorted { $0.key < $1.key }.map(\.value)
    }
}

/// Generates request IDs from the time, a per-process value and a counter.
struct RequestIDGenerator {
    private let process: UInt64
    private var counter: UInt64

    init(seed: UInt64) {
        process = seed
        counter = seed &* 0x9e37_79b9_7f4a_7c15
    }

    mutating func next(at wall: WallTime) -> RequestID {
        counter &+= 1
        return RequestID(high: UInt64(bitPattern: wall.milliseconds) << 16 | process & 0xffff, low: counter)
    }
}
