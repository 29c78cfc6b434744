// What happens in a drill beside its clients: one thread disturbs the cluster and puts it right again, and
// one for each node looks who leads.

import CLISupport
import Commands
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Synchronization

/// What happened when. Times are those of the clients' history, in nanoseconds.
final class DrillLog: Sendable {
    struct Event: Sendable {
        var time: Int64
        var words: String
    }

    struct Contents: Sendable {
        var events: [Event] = []
        /// When the cluster was disturbed, and when it was put right again; nil if it was not.
        var begun, undone: Int64?
        /// Why the drill could not go on, or the cluster not be put right.
        var failure: String?
        fileprivate var term: UInt64 = 0
    }

    private let contents = Mutex(Contents())
    private let tell: @Sendable (String) -> Void

    /// A log whose lines are told as they come.
    init(tell: @escaping @Sendable (String) -> Void) { self.tell = tell }

    var all: Contents { contents.withLock { $0 } }

    func begin(_ words: String, at time: Int64) {
        contents.withLock {
            $0.begun = time
            add(words, at: time, to: &$0)
        }
    }

    func undo(_ words: String?, at time: Int64) {
        contents.withLock {
            $0.undone = time
            if let words { add(words, at: time, to: &$0) }
        }
    }

    func fail(_ reason: String) { contents.withLock { $0.failure = $0.failure ?? reason } }

    /// Somebody knows this leader. What is old news to others is passed over.
    func note(leader: String, term: UInt64, at time: Int64) {
        contents.withLock {
            guard term > $0.term else { return }
            $0.term = term
            if $0.begun != nil { add("\(leader) leads in term \(term)", at: time, to: &$0) }
        }
    }

    private func add(_ words: String, at time: Int64, to contents: inout Contents) {
        contents.events.append(Event(time: time, words: words))
        tell(Self.line(words, at: time - (contents.begun ?? time)))
    }

    private static func line(_ words: String, at time: Int64) -> String {
        let number = "\(time / 1_000_000)"
        return String(repeating: " ", count: max(0, 7 - number.count)) + "\(number) ms  \(words)"
    }
}

/// Disturbs the cluster while the clients of a check run, and puts it right, whatever happens.
struct DrillConductor: Sendable {
    /// How long clients go on before and after the disturbance.
    static let before = Instant.Span.seconds(2)
    static let after = Instant.Span.seconds(3)

    let kind: DrillKind
    let span: Instant.Span
    let cluster: DrillCluster
    let record: CheckRecord
    let log: DrillLog

    func run() {
        pause(Self.before)
        guard !record.isEnding else { return }
        var client = client(without: nil)
        let deed: DrillDeed
        do throws(ClientError) {
            let leader = try client.leader()
            log.note(leader: leader.name, term: leader.term.rawValue, at: record.time)
            deed = cluster.deed(kind, leader: leader.name, for: span)
        } catch { return fail("\(error)") }
        if case .wait(let name) = deed.undoing { client = self.client(without: name) }
        log.begin(deed.words, at: record.time)
        let end = Clock.now() + span
        var id: String?
        do throws(ClientError) {
            let json = try client.succeed(deed.call).json()
            id = json.text("id")
            let missing = (json.items("refused") ?? []) + (json.items("unreachable") ?? [])
            if !missing.isEmpty {
                fail("\(missing.compactMap(\.string).joined(separator: ", ")) took no fault")
            }
        } catch { fail("\(error)") }
        pause(end - Clock.now())
        undo(deed, id, &client)
    }

    /// Notes why the drill can't go on, and ends the clients.
    private func fail(_ reason: String) {
        log.fail(reason)
        record.end()
    }

    /// Waits, but not when the clients end.
    private func pause(_ span: Instant.Span) {
        let end = Clock.now() + span
        while Clock.now() < end, !record.isEnding { record.ending.wait(until: end) }
    }

    /// Asks the nodes, a certain one last.
    private func client(without name: String?) -> ClusterClient<CurlTransport> {
        let nodes = cluster.nodes.filter { $0.name != name } + cluster.nodes.filter { $0.name == name }
        return ClusterClient(endpoints: nodes.map(\.endpoint), timeout: .seconds(5), carrier: CurlTransport())
    }

    private func undo(_ deed: DrillDeed, _ id: String?, _ client: inout ClusterClient<CurlTransport>) {
        let deadline = Clock.now() + span + .seconds(10)
        var failure = ""
        repeat {
            switch deed.undoing {
            case .nothing: return log.undo(nil, at: record.time)
            case .wait(let name):
                guard let node = cluster.nodes.first(where: { $0.name == name }) else { return }
                let attempt = client.ask(Call("GET", "/livez"), at: node.endpoint)
                if case .answered(let answer) = attempt, answer.status == 200 {
                    return log.undo("\(name) goes on", at: record.time)
                }
                failure = "\(name) does not answer"
            case .heal:
                // Who did not say under what id it took the fault may have taken it: there are no others.
                var call = Call("DELETE", "/faults" + (id.map { "/" + percentEncoded(Array($0.utf8)) } ?? ""))
                call.mayRepeat = true
                do throws(ClientError) {
                    _ = try client.succeed(call)
                    return log.undo("that is healed", at: record.time)
                } catch {
                    if case .refused(let problem) = error, problem.status == 404 {
                        return log.undo("that has healed", at: record.time)
                    }
                    failure = "\(error)"
                }
            }
            usleep(50_000)
        } while Clock.now() < deadline
        log.fail("the cluster could not be put right: \(failure). Faults end by themselves after a while")
    }
}

/// Looks again and again whom one node takes for the leader.
struct DrillWatch: Sendable {
    let endpoint: Endpoint
    let record: CheckRecord
    let log: DrillLog

    func run() {
        let transport = CurlTransport()
        while !record.isEnding {
            let attempt = transport.perform(
                Call("GET", "/leader"), at: endpoint, timeout: .seconds(1), connectTimeout: .seconds(1))
            if case .answered(let answer) = attempt, answer.status == 200, let json = try? answer.json(),
                let name = json.text("name"), let term = json.number("term")
            {
                log.note(leader: name, term: term, at: record.time)
            }
            record.ending.wait(until: Clock.now() + .milliseconds(20))
        }
    }
}
