import HTTP
import Platform
import Reservations

/// The connections that a server has moved to I/O threads.
final class RemoteConnections {
    let writer: ConnectionWriter
    /// By slot. A handle stays until its worker has closed the connection.
    private var handles: [ConnectionHandle?] = []
    private var parsed: [(any ParsedRequest)?] = []
    private var connectionCounts: [Int]
    /// The connections that have moved since the last flush.
    var moved: [ConnectionID] = []
    /// The heads of the requests whose large bodies are arriving.
    var arriving: [ConnectionID: Request] = [:]
    /// The connections that were added to ``arriving`` since the application last asked.
    var newLargeBodies: Set<ConnectionID> = []
    var tunnelReports: [(thread: Int, value: any Sendable)] = []

    init(threads: [IOThread]) throws(SystemError) {
        let wakeup: Wakeup = try Wakeup()
        writer = ConnectionWriter(
            channels: threads.map { WorkerChannel(worker: $0.wakeup, server: wakeup) }, wakeup: wakeup)
        connectionCounts = threads.map { _ in 0 }
    }

    subscript(id: ConnectionID) -> ConnectionHandle? {
        guard id.slot < handles.count, let handle = handles[Int(id.slot)], handle.id == id else { return nil }
        return handle
    }

    /// Whether the workers have closed all connections, except watched ones.
    var isDrained: Bool { handles.allSatisfy { $0?.state.isWatched ?? true } }

    /// Passes a connection to the worker that has the fewest. `isShared` sends it ahead of this turn's
    /// commands, because another loop is about to respond on it.
    func add(_ slot: consuming Slot, as id: ConnectionID, isShared: Bool, total: BufferPool) {
        let thread: Int = connectionCounts.indices.min { connectionCounts[$0] < connectionCounts[$1] } ?? 0
        connectionCounts[thread] += 1
        while handles.count <= id.slot {
            handles.append(nil)
            parsed.append(nil)
        }
        let handle: ConnectionHandle = ConnectionHandle(slot, id: id, thread: thread, total: total)
        handle.output.enqueue(0, by: writer.wakeup)
        handles[Int(id.slot)] = handle
        moved.append(id)
        slot.handle = handle
        let command: WorkerCommand = .adopt(MovedConnection(slot))
        if isShared { writer.channels[thread].send([command]) } else { writer.send(command, on: thread) }
    }

    /// Returns false if the application has closed the connection.
    func recordRequest(_ request: (any ParsedRequest)?, on id: ConnectionID) -> Bool {
        if !arriving.isEmpty { arriving[id] = nil }
        parsed[Int(id.slot)] = request
        return self[id]?.beginRequest() == true
    }

    func takeParsedRequest(on id: ConnectionID) -> (any ParsedRequest)? {
        self[id] == nil ? nil : parsed[Int(id.slot)].take()
    }

    /// Forgets a connection that its worker has closed, and returns its last state.
    func remove(_ id: ConnectionID, from thread: Int) -> ConnectionHandle.State? {
        parsed[Int(id.slot)] = nil
        arriving[id] = nil
        newLargeBodies.remove(id)
        connectionCounts[thread] -= 1
        return handles[Int(id.slot)].take()?.close()
    }
}
