// The background threads of a drill. One injects and undoes the fault, and one per node polls for the leader.

import CLISupport
import Commands
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Synchronization

/// The timeline of a drill. Times are in nanoseconds, on the same clock as the recorded client operations.
final class DrillLog: Sendable {
    struct Event: Sendable {
        var time: Int64
        var message: String
    }

    struct Contents: Sendable {
        var events: [Event] = []
        /// When the fault was injected and when it was undone, or nil if that has not happened.
        var begun, undone: Int64?
        /// Why the drill could not continue or the fault could not be undone.
        var failure: String?
        fileprivate var term: UInt64 = 0
    }

    private let contents = Mutex(Contents())
    private let report: @Sendable (String) -> Void

    /// Creates a log that reports each line as it is added.
    init(report: @escaping @Sendable (String) -> Void) { self.report = report }

    var all: Contents { contents.withLock { $0 } }

    func begin(_ message: String, at time: Int64) {
        contents.withLock {
            $0.begun = time
            add(message, at: time, to: &$0)
        }
    }

    func undo(_ message: String?, at time: Int64) {
        contents.withLock {
            $0.undone = time
            if let message { add(message, at: time, to: &$0) }
        }
    }

    func note(_ message: String, at time: Int64) { contents.withLock { add(message, at: time, to: &$0) } }

    func fail(_ reason: String) { contents.withLock { $0.failure = $0.failure ?? reason } }

    /// Records a leader that a node reported, unless a leader of this or a later term is already known.
    func record(leader: String, term: UInt64, at time: Int64) {
        contents.withLock {
            guard term > $0.term else { return }
            $0.term = term
            if $0.begun != nil { add("\(leader) leads in term \(term)", at: time, to: &$0) }
        }
    }

    private func add(_ message: String, at time: Int64, to contents: inout Contents) {
        contents.events.append(Event(time: time, message: message))
        report(Self.line(message, at: time - (contents.begun ?? time)))
    }

    private static func line(_ message: String, at time: Int64) -> String {
        let number = "\(time / 1_000_000)"
        return String(repeating: " ", count: max(0, 7 - number.count)) + "\(number) ms  \(message)"
    }
}

/// Injects a fault while the clients run, and always tries to undo it.
struct DrillConductor: Sendable {
    /// How long the clients run before and after the fault.
    static let before = Instant.TimeAmount.seconds(2)
    static let after = Instant.TimeAmount.seconds(3)

    let kind: DrillKind
    let span: Instant.TimeAmount
    let cluster: DrillCluster
    let record: CheckRecord
    let log: DrillLog

    func run() {
        pause(Self.before)
        guard !record.isEnding else { return }
        var client = client(without: nil)
        let fault: DrillFault
        do throws(ClientError) {
            let leader = try client.leader()
            log.record(leader: leader.name, term: leader.term.rawValue, at: record.time)
            fault = cluster.fault(kind, leader: leader.name, for: span)
        } catch { return fail("\(error)") }
        if case .wait(let name) = fault.recovery { client = self.client(without: name) }
        log.begin(fault.summary, at: record.time)
        let end = Clock.now() + span
        if case .endFlood(let name) = fault.recovery {
            flood(name, after: fault.call, until: end, &client)
            return undo(fault, nil, &client)
        }
        var id: String?
        do throws(ClientError) {
            let json = try client.sendChecked(fault.call).json()
            id = json.text("id")
            let missing = (json.items("refused") ?? []) + (json.items("unreachable") ?? [])
            if !missing.isEmpty {
                fail("\(missing.compactMap(\.string).joined(separator: ", ")) did not accept the fault")
            }
        } catch { fail("\(error)") }
        pause(end - Clock.now())
        undo(fault, id, &client)
    }

    private func flood(
        _ name: String, after setup: ParleyRequest, until end: Instant,
        _ client: inout ClusterClient<CurlTransport>
    ) {
        guard let node = cluster.nodes.first(where: { $0.name == name }) else {
            return fail("\(name) is no member")
        }
        do {
            _ = try client.sendChecked(setup)
            let flood: ListFlood = ListFlood(endpoint: node.endpoint, record: record, end: end)
            try flood.run()
            log.note(flood.summary, at: record.time)
        } catch { fail("\(error)") }
    }

    /// Records why the drill cannot continue, and stops the clients.
    private func fail(_ reason: String) {
        log.fail(reason)
        record.end()
    }

    /// Sleeps, returning early if the clients are stopping.
    private func pause(_ span: Instant.TimeAmount) {
        let end = Clock.now() + span
        while Clock.now() < end, !record.isEnding { record.ending.wait(until: end) }
    }

    /// Returns a client that tries the node `name` last.
    private func client(without name: String?) -> ClusterClient<CurlTransport> {
        let nodes = cluster.nodes.filter { $0.name != name } + cluster.nodes.filter { $0.name == name }
        return ClusterClient(
            endpoints: nodes.map(\.endpoint), timeout: .seconds(5), transport: CurlTransport())
    }

    private func undo(_ fault: DrillFault, _ id: String?, _ client: inout ClusterClient<CurlTransport>) {
        let deadline = Clock.now() + span + .seconds(10)
        var failure = ""
        repeat {
            switch fault.recovery {
            case .nothing: return log.undo(nil, at: record.time)
            case .endFlood:
                do throws(ClientError) {
                    _ = try client.sendChecked(ListFlood.cleanup)
                    return log.undo("the flood's keys are deleted", at: record.time)
                } catch { failure = "\(error)" }
            case .wait(let name):
                guard let node = cluster.nodes.first(where: { $0.name == name }) else { return }
                let attempt = client.send(ParleyRequest("GET", "/livez"), to: node.endpoint)
                if case .answered(let response) = attempt, response.status == 200 {
                    return log.undo("\(name) resumes", at: record.time)
                }
                failure = "\(name) does not respond"
            case .heal:
                // If the injection's response was lost, the fault may be active under an unknown id, so
                // delete all faults. The drill verified beforehand that there were no others.
                var call = ParleyRequest(
                    "DELETE", "/faults" + (id.map { "/" + percentEncoded(Array($0.utf8)) } ?? ""))
                call.isIdempotent = true
                do throws(ClientError) {
                    _ = try client.sendChecked(call)
                    return log.undo("the fault is healed", at: record.time)
                } catch {
                    if case .refused(let problem) = error, problem.status == 404 {
                        return log.undo("the fault has expired", at: record.time)
                    }
                    failure = "\(error)"
                }
            }
            usleep(50_000)
        } while Clock.now() < deadline
        log.fail("the fault could not be undone: \(failure). Faults expire by themselves after a while")
    }
}

/// Polls one node for its current leader.
struct LeaderPoller: Sendable {
    let endpoint: Endpoint
    let record: CheckRecord
    let log: DrillLog

    func run() {
        let transport = CurlTransport()
        while !record.isEnding {
            let attempt = transport.perform(
                ParleyRequest("GET", "/leader"), at: endpoint, timeout: .seconds(1),
                connectTimeout: .seconds(1))
            if case .answered(let response) = attempt, response.status == 200,
                let json = try? response.json(),
                let name = json.text("name"), let term = json.number("term")
            {
                log.record(leader: name, term: term, at: record.time)
            }
            record.ending.wait(until: Clock.now() + .milliseconds(20))
        }
    }
}
