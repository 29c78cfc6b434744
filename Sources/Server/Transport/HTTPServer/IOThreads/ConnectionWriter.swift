import Platform

/// Collects one event loop's commands for the connections that a server has on I/O threads.
public final class ConnectionWriter {
    /// Signalled when a client has read a part of a backlog that this loop has written.
    let wakeup: Wakeup
    let channels: [WorkerChannel]
    private var commands: [[WorkerCommand]]

    init(channels: [WorkerChannel], wakeup: Wakeup) {
        self.channels = channels
        self.wakeup = wakeup
        commands = channels.map { _ in [] }
    }

    /// Queues a command for a connection of an I/O thread. Returns false if it can't take that now.
    @discardableResult
    public func send(_ command: consuming ConnectionCommand, to connection: ConnectionHandle) -> Bool {
        guard let thread = connection.thread, connection.accept(command, from: wakeup) else { return false }
        commands[thread].append(.connection(connection, command))
        return true
    }

    func send(_ command: WorkerCommand, on thread: Int) { commands[thread].append(command) }

    func broadcast(_ command: WorkerCommand) {
        for thread in commands.indices { send(command, on: thread) }
    }

    var hasCommands: Bool { commands.contains { !$0.isEmpty } }

    /// Sends each thread its commands in one batch.
    public func flush() {
        for thread in commands.indices where !commands[thread].isEmpty {
            channels[thread].send(commands[thread].takeBatch())
        }
    }
}
