import NodeSettings
package import Platform
package import Store

/// Runs the probes of an event loop's replicas on one thread, which exists only while there are sessions.
package final class ProbeService {
    private let networks: CheckNetworks
    private let authorities: String?
    private weak var thread: ProbeThread?
    /// The latest thread, which is joined only after the event loop has ended.
    private var handle: OwnedThread?
    private var lastSession: UInt64 = 0

    init(_ configuration: NodeConfiguration) {
        networks = configuration.checkNetworks
        authorities = configuration.checkAuthorities
    }

    deinit {
        thread?.send(.stop)
        handle.take()?.join()
    }

    package func openSession(report: @escaping ProbeThread.ReportHandler) throws(SystemError) -> ProbeSession
    {
        let running: ProbeThread =
            if let thread { thread } else { try ProbeThread(networks: networks, authorities: authorities) }
        if thread == nil { handle = running.takeHandle() }
        thread = running
        lastSession += 1
        running.send(.open(session: lastSession, report))
        return ProbeSession(id: lastSession, thread: running)
    }
}

/// The probes of one replica. Releasing the session cancels them.
package final class ProbeSession {
    package static let maxProbes: Int = 512

    private let id: UInt64
    private let thread: ProbeThread

    fileprivate init(id: UInt64, thread: ProbeThread) {
        self.id = id
        self.thread = thread
    }

    deinit { thread.send(.close(session: id)) }

    package func start(_ check: CheckDefinition, id probe: UInt64) {
        thread.send(.start(check, id: probe, session: id))
    }
}
