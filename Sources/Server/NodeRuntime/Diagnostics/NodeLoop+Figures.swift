// The figures by which a node judges itself and the others.
import API
import Consensus
import Diagnostics
import FaultInjection
import Gossip
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store
import TLS
import Watches

extension NodeLoop {
    /// This node, as it tells what is wrong.
    var witness: Witness { Witness(node: configuration.name, url: roster.ownMember.clientURL, time: wall) }

    /// What this node finds out about itself and about what all hold alike. Asked again at once, it says the
    /// same: that costs nothing.
    func diagnose() -> Diagnosis {
        if let diagnosis = doctor.diagnosis, now < diagnosis.until { return diagnosis.found }
        let witness = witness
        let figures =
            machineFigures() + clusterFigures() + lineFigures() + serviceFigures + [consistencyFigures]
        let shared = SharedFigures(keyspace: node.replica.keyspace, time: wall)
        let found = Diagnosis(
            own: figures.flatMap { $0.findings(by: witness) },
            shared: shared.all(trail.newest(TransitionTrail.most, of: .task)) { [doctor, now] in
                doctor.growth(of: $0, at: now)
            }.map { need, figures in (need, figures.findings(by: witness)) })
        doctor.diagnosis = (found, now + .milliseconds(500))
        return found
    }

    /// The machine and the process.
    private func machineFigures() -> [any Judged] {
        let use = ProcessUse.now()
        var disk = DiskFigures(folder: configuration.dataDirectory)
        disk.shortage = room.ownDisk.map { ($0.present, $0.bound) } ?? room.lastRoom
        disk.hasReserve = room.lastRoom != nil
        disk.refusesWrites = room.obstacle?.kind == .disk
        disk.isStalled = node.replica.isStalled
        let syncs = doctor.lastSyncs(at: now)
        (disk.syncs, disk.slowSyncs, disk.took) = (syncs.count, syncs.slow, syncs.took)
        var figures: [any Judged] = [
            MemoryFigures(
                used: room.used, warning: room.budget.warning, limit: room.budget.limit,
                isFull: room.ownMemory != nil, categories: memoryBreakdown.categories),
            disk,
            DescriptorFigures(
                open: use.descriptors, limit: use.descriptorLimit, connections: server.openConnections,
                mostConnections: server.maxConnections),
            ClockFigures(
                correction: clockWatch.isWrong ? .microseconds(Int(clockWatch.correction)) : .zero),
        ]
        figures += secrets?.figures(hasPeers: !roster.peers.isEmpty) ?? []
        if let clock = backupClock { figures.append(clock.figures(since: startedAt, at: now)) }
        return figures
    }

    /// Clients, leaders and copies.
    private func clusterFigures() -> [any Judged] {
        let times = trail.newest(TransitionTrail.most, of: .raft).filter {
            wall.milliseconds - $0.time.milliseconds < LeaderFigures.memory.milliseconds
        }
        let causes = times.map(\.cause).filter(LeaderFigures.reasons.contains)
        var figures: [any Judged] = [
            RefusalFigures(counts: doctor.lastRefusals(at: now)),
            WatcherFigures(
                behind: watches.behind, open: watches.count,
                for: doctor.watchersBehindSince.map { now - $0 } ?? .zero),
            LeaderFigures(
                changes: doctor.leaderChanges.map { now - $0 },
                causes: Dictionary(grouping: causes) { $0 }.mapValues(\.count)),
        ]
        if let missingVote { figures.append(StandingFigures.withoutVote(missingVote)) }
        if let faults = faults?.table.faults, !faults.isEmpty {
            figures.append(FaultFigures(faults.map { roster.words($0.fault.kind) }))
        }
        return figures + copyFigures()
    }

    /// On the leader, whose copies are behind. One that has just begun to lead does not know it yet.
    private func copyFigures() -> [any Judged] {
        let raft = node.replica.raft
        guard raft.role == .leader, let leaderSince, wall.milliseconds - leaderSince.milliseconds > 3_000
        else { return [] }
        copies.look(at: raft.peers, commit: raft.commit, now: now)
        return raft.peers.filter { copies.late.contains($0.id) }.map { peer in
            StandingFigures.behind(
                peer: name(of: peer.id), entries: Int(raft.lastIndex.rawValue &- peer.match.rawValue),
                copies.age(of: peer, commit: raft.commit, now: now))
        }
    }

    /// The ways to the others, and their names.
    private func lineFigures() -> [any Judged] {
        let view = datagrams.membership.view(at: now)
        var figures: [any Judged] = doctor.names.filter { roster.member($0.key) != nil }.map(\.value)
        if let pause = doctor.pause {
            figures.append(PauseFigures(length: pause.length, ended: now - pause.ended))
        }
        for member in view.members {
            guard let peer = roster.member(member.id) else { continue }
            let thinness = node.linkPlace(member.id).flatMap { node.links[$0].thinness(at: now) }
            figures.append(
                LineFigures(
                    to: peer.name, at: peer.host, cut: member.cut, roundTrip: doctor.roundTrip(to: member.id),
                    carries: thinness))
        }
        return figures
    }

    /// Who is there, by what became of the questions.
    func memberFigures(
        _ answers: [NodeID: (answer: MemberFigures.Answer, report: Report?)], hasVote: Bool
    ) -> MemberFigures {
        let voters = node.replica.raft.configuration.voters
        let view = datagrams.membership.view(at: now)
        var figures = MemberFigures()
        figures.voters = voters.count
        figures.hasVote = hasVote && voters.contains(roster.own)
        figures.leader = leaderHint?.name
        figures.leaderless = doctor.leaderlessSince.map { now - $0 } ?? .zero
        figures.version = parleyVersion
        figures.peers = roster.peers.map { known in
            var peer = MemberFigures.Peer(name: known.name, url: known.url)
            let (answer, report) = answers[known.id] ?? (.none, nil)
            let lacksVote = report?.findings.contains { $0.code == Finding.Code.noVote.rawValue } ?? false
            peer.answer = answer
            peer.hasVote = voters.contains(known.id) && !lacksVote
            let place = node.linkPlace(known.id)
            let member = view.members.first { $0.id == known.id }
            let heard = [place.flatMap { node.links[$0].lastHeard }, member?.heard].compactMap { $0 }.max()
            peer.silence = heard.map { now - $0 }
            peer.isHeardByOthers = member?.reach == .indirect
            if member?.reach == Reach.none { peer.lostDatagrams = now - (member?.heard ?? startedAt) }
            peer.version = place.flatMap { levels[$0]?.version }
            return peer
        }
        return figures
    }
}

extension MemberView {
    /// Which way does not work although others reach the member. A few datagrams may be lost by chance.
    fileprivate var cut: LineFigures.Cut? {
        guard missed >= 3 else { return nil }
        return switch diagnosis {
        case .onewayTo: .there
        case .onewayFrom: .back
        default: nil
        }
    }
}

extension Roster.Member {
    /// The host in its URL.
    fileprivate var host: String {
        let place = url.split(separator: "/").last ?? ""
        return String(place.prefix(upTo: place.lastIndex(of: ":") ?? place.endIndex))
    }
}
