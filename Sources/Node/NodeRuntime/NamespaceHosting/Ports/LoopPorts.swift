import Platform
import Primitives

/// The etcd and Consul ports of one event loop.
final class LoopPorts: EventSource {
    var onFailure: (String) -> Void = { _ in }
    private var contexts: [Int: PortContext] = [:]
    /// The ports that the poller does not know yet.
    private var starting: [(context: PortContext, start: PortFactory)] = []
    private var sources: [any EventSource] = []

    func add(_ context: PortContext, at index: Int, start: @escaping PortFactory) {
        contexts[index] = context
        starting.append((context, start))
    }

    func perform(_ command: PortCommand, at index: Int) { contexts[index]?.perform(command) }

    var deadline: Instant { sources.reduce(starting.isEmpty ? .never : .zero) { min($0, $1.deadline) } }

    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        for source in sources where source.handle(event, on: poller) { return true }
        return false
    }

    func dispatch(on poller: borrowing Poller) {
        while let (context, start) = starting.popLast() {
            do { sources.append(try start(context, poller)) } catch {
                onFailure("can't serve a port: \(error)")
            }
        }
        for source in sources { source.dispatch(on: poller) }
    }

    func finishTurn(on poller: borrowing Poller) { for source in sources { source.finishTurn(on: poller) } }
    func flush(on poller: borrowing Poller) { for source in sources { source.flush(on: poller) } }

    func close() {
        while let source = sources.popLast() { source.close() }
        for context in exchange(&contexts, with: [:]).values { context.close() }
    }
}
