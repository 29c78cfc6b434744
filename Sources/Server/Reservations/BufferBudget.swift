/// A node's memory for the bytes of requests and responses, on all ports and threads.
///
/// A request needs the pools in the order in which they are declared, and never waits for an earlier one.
/// So the holders of one pool can always finish, however full those before it are.
public final class BufferBudget: Sendable {
    /// What a connection takes before it carries a request: its receive buffer, TLS and HTTP/2 sessions.
    public let connections: BufferPool = BufferPool()
    /// The bodies and pipelined input of clients, from their first byte until their response.
    public let requests: BufferPool = BufferPool()
    /// The Raft messages and snapshots that are arriving. No client can take this memory.
    public let peerRequests: BufferPool = BufferPool()
    /// The pages of shards that are being merged.
    public let merges: BufferPool = BufferPool()
    /// The responses that other threads are rendering.
    public let rendering: BufferPool = BufferPool()
    /// The output that clients have not received.
    public let responses: BufferPool = BufferPool()
    /// The part of ``responses`` that is in the kernel, which a container's limit includes.
    public let sockets: BufferPool = BufferPool()

    /// Creates a budget without limits.
    public init() {}
}
