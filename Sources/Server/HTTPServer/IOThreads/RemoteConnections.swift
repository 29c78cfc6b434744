import HTTP
import Platform
import Primitives

/// A server's view of its connections on I/O threads. It answers the application's queries from a copy of
/// their state, and collects commands for the workers.
///
/// The copy is late only in ways that the network also is: a connection may have closed or written more.
final class RemoteConnections {
    /// It has no references, so reading it costs no reference counting.
    struct State: BitwiseCopyable {
        var generation: UInt32 = 0
        var worker: Int = 0
        var socket: Int32 = -1
        var account: Int = 0
        /// The last account other than 0, which gets the bytes that are reported late.
        var chargedAccount: Int = 0
        /// False in an unused slot, and once the application has closed the connection.
        var isOpen: Bool = false
        var awaitsResponse: Bool = false
        var isStreaming: Bool = false
        var isWatched: Bool = false
        /// Whether the request in flight is a long poll or an endless stream.
        var isOpenEnded: Bool = false
        /// The output that the worker has not confirmed yet.
        var queuedBytes: Int = 0
        var unsentBytes: Int = 0
        var bufferedBytes: Int = 0

        var outputCount: Int { queuedBytes + unsentBytes }
        var endsAtHalfClose: Bool { awaitsResponse && (isOpenEnded || isWatched) }
    }

    let wakeup: Wakeup
    let channels: [WorkerChannel]
    // No access calls out of this class, so these need no exclusivity checks.
    /// By slot.
    @exclusivity(unchecked) private var states: [State] = []
    @exclusivity(unchecked) private var infos: [ConnectionInfo] = []
    @exclusivity(unchecked) private var parsed: [(any ParsedRequest)?] = []
    @exclusivity(unchecked) private var commands: [[WorkerCommand]]
    /// The memory of all connections' output.
    @exclusivity(unchecked) private(set) var bufferedOutput: Int = 0
    private var connectionCounts: [Int]
    /// The heads of the requests whose large bodies are arriving.
    @exclusivity(unchecked) private(set) var arriving: [ConnectionID: Request] = [:]
    /// The connections that were added to ``arriving`` since the application last asked.
    @exclusivity(unchecked) var newLargeBodies: Set<ConnectionID> = []
    var tunnelReports: [(thread: Int, value: any Sendable)] = []

    init(threads: [IOThread]) throws(SystemError) {
        let wakeup: Wakeup = try Wakeup()
        self.wakeup = wakeup
        channels = threads.map { WorkerChannel(worker: $0.wakeup, server: wakeup) }
        commands = threads.map { _ in [] }
        connectionCounts = threads.map { _ in 0 }
    }

    // MARK: Queries

    /// The state of a connection if it is open.
    subscript(id: ConnectionID) -> State? {
        guard id.slot < states.count else { return nil }
        let state: State = states[Int(id.slot)]
        return state.isOpen && state.generation == id.generation ? state : nil
    }

    /// The state of a connection until its worker has closed it.
    func lastState(of id: ConnectionID) -> State? {
        id.slot < states.count && states[Int(id.slot)].socket >= 0 ? states[Int(id.slot)] : nil
    }

    func info(of id: ConnectionID) -> ConnectionInfo? { self[id] == nil ? nil : infos[Int(id.slot)] }

    /// Whether the workers have closed all connections, except watched ones.
    var isDrained: Bool { states.allSatisfy { $0.socket < 0 || $0.isWatched } }

    // MARK: Commands

    /// Passes a connection to the worker that has the fewest.
    func add(_ slot: consuming Slot, as id: ConnectionID) {
        let worker: Int = connectionCounts.indices.min { connectionCounts[$0] < connectionCounts[$1] } ?? 0
        connectionCounts[worker] += 1
        while states.count <= id.slot {
            states.append(State())
            parsed.append(nil)
            infos.append(ConnectionInfo())
        }
        infos[Int(id.slot)] = slot.connectionInfo
        states[Int(id.slot)] = State(
            generation: id.generation, worker: worker, socket: slot.socket.number, account: slot.account,
            chargedAccount: slot.account,
            isOpen: true, awaitsResponse: slot.awaitsResponse, isStreaming: slot.isStreaming,
            isWatched: slot.isWatched, isOpenEnded: slot.isOpenEnded, unsentBytes: slot.outputCount,
            bufferedBytes: slot.countedOutput)
        bufferedOutput += slot.countedOutput
        commands[worker].append(.adopt(id, MovedConnection(slot)))
    }

    /// Returns false if the connection is closed, or can't take the command now.
    @discardableResult
    func send(_ command: consuming ConnectionCommand, to id: ConnectionID) -> Bool {
        guard var state = self[id] else { return false }
        let bytes: Int = command.outputBytes
        switch command {
        case .respond, .render, .endStream:
            guard state.awaitsResponse else { return false }
            state.awaitsResponse = false
            state.isStreaming = false
            state.isOpenEnded = false
        case .beginStream(_, let length, let isFinite):
            guard state.awaitsResponse else { return false }
            state.isStreaming = true
            if length == nil, !isFinite { state.isOpenEnded = true }
        case .write, .renderChunk: guard state.isStreaming else { return false }
        case .watch(let isWatched): state.isWatched = isWatched
        case .rejectArriving: arriving[id] = nil
        case .close: state.isOpen = false
        case .beginLongPoll: state.isOpenEnded = state.awaitsResponse
        case .reportDrain, .limitUnsent, .enableKeepalive: break
        }
        state.queuedBytes += bytes
        states[Int(id.slot)] = state
        bufferedOutput += bytes
        commands[state.worker].append(.connection(id, command))
        return true
    }

    func send(_ command: WorkerCommand, on worker: Int) { commands[worker].append(command) }

    func broadcast(_ command: WorkerCommand) {
        for worker in commands.indices { send(command, on: worker) }
    }

    func setAccount(_ account: Int, of id: ConnectionID) {
        guard self[id] != nil else { return }
        states[Int(id.slot)].account = account
        if account > 0 { states[Int(id.slot)].chargedAccount = account }
    }

    var hasCommands: Bool { commands.contains { !$0.isEmpty } }

    /// Sends each worker the turn's commands.
    func flush() {
        for worker in commands.indices where !commands[worker].isEmpty {
            channels[worker].send(commands[worker].takeBatch())
        }
    }

    // MARK: Reports

    /// Returns the account for the connection's bytes.
    func record(_ progress: ConnectionProgress, of id: ConnectionID) -> Int {
        let index: Int = Int(id.slot)
        let before: Int = states[index].bufferedBytes
        bufferedOutput += progress.bufferedBytes - before - progress.acceptedBytes
        states[index].queuedBytes -= progress.acceptedBytes
        states[index].unsentBytes = progress.unsentBytes
        states[index].bufferedBytes = progress.bufferedBytes
        return states[index].chargedAccount
    }

    /// Returns false if the application has closed the connection.
    func recordRequest(_ request: (any ParsedRequest)?, on id: ConnectionID) -> Bool {
        if !arriving.isEmpty { arriving[id] = nil }
        guard self[id] != nil else { return false }
        states[Int(id.slot)].awaitsResponse = true
        parsed[Int(id.slot)] = request
        return true
    }

    func takeParsedRequest(on id: ConnectionID) -> (any ParsedRequest)? {
        self[id] == nil ? nil : parsed[Int(id.slot)].take()
    }

    func recordLargeBody(_ head: Request, on id: ConnectionID) {
        arriving[id] = head
        newLargeBodies.insert(id)
    }

    /// Forgets a connection that its worker has closed, and returns its last state.
    func remove(_ id: ConnectionID) -> State {
        let state: State = exchange(&states[Int(id.slot)], with: State())
        parsed[Int(id.slot)] = nil
        arriving[id] = nil
        newLargeBodies.remove(id)
        bufferedOutput -= state.queuedBytes + state.bufferedBytes
        connectionCounts[state.worker] -= 1
        return state
    }
}
