// What is wrong, in words: the node that is asked asks all others, and adds what it sees of them.
import API
import Diagnostics
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import JSON
import NodeCore
import PeerTransport
import Primitives
import Replication
import Store
import Watches

extension NodeLoop {
    /// Where a node is asked for its findings by another one.
    static let findingsPath = "/peer/findings"
    /// Numbers from here on, and below those of ``hearsStanding(_:)``, are those of such questions.
    private static let firstExamination: UInt64 = 1 << 61

    /// A client wants to know what is wrong. Whoever asks while the others are being asked gets the same.
    func examine(_ traits: RequestTraits, on connection: ConnectionID) {
        if doctor.consultation == nil { doctor.consultation = consult() }
        doctor.consultation?.askers.append((connection, traits))
        if doctor.consultation?.open.isEmpty == true { endConsultation() }
    }

    private func consult() -> Consultation {
        var consultation = Consultation(deadline: now + Consultation.patience)
        for peer in roster.peers {
            consultation.answers[peer.id] = (.none, nil)
            // No question gets through a way that is cut on purpose, nor its answer.
            if let table = faults?.table,
                table.cuts(roster.own, peer.id, at: now) || table.cuts(peer.id, roster.own, at: now)
            {
                continue
            }
            doctor.lastQuestion += 1
            let number = Self.firstExamination | doctor.lastQuestion
            let question = question(from: roster.own, to: peer.id)
            let url = peer.url + Self.findingsPath + historyQuery
            if peers.post(.send(peer: peer.id, batch: number, url: url, body: question)) {
                consultation.open[number] = peer.id
            }
        }
        return consultation
    }

    /// Another node asks what is wrong with this one.
    func tellFindings(_ request: Request, on connection: ConnectionID) {
        let asker = asker(in: request)
        if let asker, rejectsHistory(of: request, from: asker, on: connection) { return }
        if gate.hasOnlyRestoreProof(request, from: server.visitor(of: connection)) {
            return rejectUnprovenPeer(on: connection)
        }
        guard let asker, roster.member(asker) != nil else {
            return refusePeer(connection, .misdirectedHost, "another node is meant; this is \(roster.own)")
        }
        var json = JSONWriter()
        json.beginObject()
        Report(of: configuration.name, diagnose().own).write(to: &json)
        json.endObject()
        let response = Response(status: 200, contentType: "application/json", body: json.take())
        server.respond(to: connection, response, at: now, into: &inbound)
    }

    /// Whether the transport's report is about such a question.
    func hearsFindings(_ news: PeerReport) -> Bool {
        let range = Self.firstExamination..<Self.firstExamination << 1
        switch news {
        case .answered(let peer, let number, let status, let body) where range.contains(number):
            let report = status == 200 ? Report(parsing: body) : nil
            let isForeign = isHistoryRejected(status, body, by: peer)
            take(
                (isForeign ? .foreignHistory : Self.answer(status, body, isReport: report != nil), report),
                to: number)
        case .failed(_, let number, let reason, let reached) where range.contains(number):
            take((reached ? .none : .unreachable(reason), nil), to: number)
        default: return false
        }
        return true
    }

    private static func answer(_ status: Int, _ body: [UInt8], isReport: Bool) -> MemberFigures.Answer {
        if isReport { return .told }
        // This is what earlier releases say to what they don't know.
        if status == 404, String(decoding: body, as: UTF8.self).contains("peers use ") { return .tooOld }
        return status == 421 || status == 404 || status == 200 ? .stranger : .refused(status: status)
    }

    private func take(_ answer: (MemberFigures.Answer, Report?), to number: UInt64) {
        // What comes too late counts no more.
        guard let peer = doctor.consultation?.open.removeValue(forKey: number) else { return }
        doctor.consultation?.answers[peer] = answer
        if doctor.consultation?.open.isEmpty == true { endConsultation() }
    }

    /// Tells everybody who waits what is wrong.
    func endConsultation() {
        guard let consultation = doctor.consultation else { return }
        doctor.consultation = nil
        let diagnosis = diagnose()
        let members = memberFigures(consultation.answers, hasVote: missingVote == nil)
        let told = consultation.answers.values.compactMap(\.report)
        let own = members.findings(by: witness) + members.relevant(diagnosis.own + told.flatMap(\.findings))
        let unknown = members.unknown + told.flatMap(\.unknown)
        for (connection, traits) in consultation.askers {
            let shared = diagnosis.shared.filter { servesData && allows($0.need, on: connection) }.flatMap(
                \.findings)
            var report = Report(of: configuration.name, own + shared, unknown: unknown)
            report.memory = memoryBreakdown.categories.map { .init($0.name, .integer(Int64($0.bytes))) }
            answer(connection, api.render(report, traits: traits, context: context()))
        }
    }

    /// Looks at what only shows over time.
    func lookAround() {
        doctor.note(datagrams.membership.view(at: now))
        doctor.look(
            at: now, hasLeader: leaderHint != nil, watchersBehind: watches.behind,
            refusedConnections: server.counters.refused,
            queues: node.replica.keyspace.queues(limit: Doctor.queues))
    }
}
