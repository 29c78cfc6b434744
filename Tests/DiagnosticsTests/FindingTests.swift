import JSON
import Primitives
import Testing

@testable import Diagnostics

private let witness = Witness(
    node: "n1", url: "http://n1.example:7071", time: WallTime(milliseconds: 1_800_000_000_000))
private let minute = Instant.Span.seconds(60)
private let day = Instant.Span.seconds(86_400)

private func ago(_ span: Instant.Span) -> WallTime { witness.ago(span) }

private func disk(_ change: (inout DiskFigures) -> Void) -> DiskFigures {
    var disk = DiskFigures(folder: "/data")
    change(&disk)
    return disk
}

private func consistency(_ change: (inout ConsistencyFigures) -> Void) -> ConsistencyFigures {
    var figures = ConsistencyFigures()
    change(&figures)
    return figures
}

private func refusals(_ counts: [String: Int]) -> RefusalFigures { RefusalFigures(counts: counts) }

private func leaders(_ changes: Int) -> LeaderFigures {
    LeaderFigures(
        changes: (0..<changes).map { minute * $0 }, causes: ["leader_disconnected": 3, "transfer": 1])
}

private func line(
    _ cut: LineFigures.Cut? = nil, trip: Int = 1, carries: Int? = nil
) -> LineFigures {
    LineFigures(to: "n2", at: "n2.example", cut: cut, roundTrip: .milliseconds(trip), carries: carries)
}

private func lock(_ held: Instant.Span, _ waited: Instant.Span) -> LockFigures {
    LockFigures(name: "deploy", holder: "alice", held: held, waiters: 2, waited: waited)
}

private func tasks(_ failures: Int, completed: Int) -> TaskFigures {
    TaskFigures(
        kind: "thumb", failures: failures, tasks: 1, completed: completed, first: ago(minute), last: "t-5",
        reason: "no such picture")
}

private func backup(_ failure: String?, age: Instant.Span) -> BackupFigures {
    BackupFigures(place: "/backups", interval: minute, failure: failure, age: age, uptime: day)
}

private func key(_ writes: Int, of all: Int, bytes: Int) -> KeyFigures {
    KeyFigures(key: "a", writes: writes, all: all, bytes: bytes, span: .seconds(20))
}

private func members(_ change: (inout MemberFigures) -> Void) -> MemberFigures {
    var members = MemberFigures()
    (members.voters, members.leader, members.version) = (3, "n1", "2.0")
    members.peers = ["n2", "n3"].map { name in
        var peer = MemberFigures.Peer(name: name, url: "http://\(name).example:7071")
        (peer.version, peer.silence) = ("2.0", .milliseconds(50))
        return peer
    }
    change(&members)
    return members
}

private func gone(_ peer: inout MemberFigures.Peer, _ answer: MemberFigures.Answer) {
    (peer.answer, peer.silence) = (answer, minute)
}

@Suite struct FindingTests {
    /// Measurements and the findings that they must produce.
    private static let cases: [(figures: any Judged, codes: [Finding.Code])] = [
        (MemoryFigures(used: 79, warning: 80, limit: 100, isFull: false), []),
        (MemoryFigures(used: 80, warning: 80, limit: 100, isFull: false), [.memoryLow]),
        (MemoryFigures(used: 90, warning: 80, limit: 100, isFull: true), [.memoryFull]),
        (DescriptorFigures(open: 79, limit: 100, connections: 7, mostConnections: 9), []),
        (DescriptorFigures(open: 80, limit: 100, connections: 7, mostConnections: 9), [.descriptorsLow]),
        (DescriptorFigures(open: 9, limit: 100, connections: 8, mostConnections: 9), [.descriptorsLow]),
        (disk { ($0.syncs, $0.took) = (1_000, .seconds(20)) }, []),
        // A single pause slows down only a few syncs.
        (disk { ($0.syncs, $0.slowSyncs, $0.took) = (9, 3, .seconds(20)) }, []),
        (disk { ($0.syncs, $0.slowSyncs, $0.took) = (10, 9, .seconds(5)) }, [.diskSlow]),
        (disk { $0.isStalled = true }, [.diskStalled]),
        (disk { $0.shortage = (1 << 20, 99 << 20) }, [.diskFull]),
        (ClockFigures(correction: .zero), []),
        (ClockFigures(correction: .seconds(-7_200)), [.clockWrong]),
        (PauseFigures(length: .milliseconds(900), ended: .seconds(1)), []),
        (PauseFigures(length: .seconds(3), ended: .seconds(5)), [.nodePaused]),
        (PauseFigures(length: .seconds(3), ended: .seconds(90)), []),
        (CertificateFigures(file: "n1.crt", end: ago(day * -30), warningTime: ago(day * -16)), []),
        (CertificateFigures(file: "n1", end: ago(day * -2), warningTime: ago(day * 12)), [.certificateEnds]),
        (CertificateFigures(file: "n1", end: ago(day), warningTime: ago(day * 15)), [.certificateEnds]),
        (
            CertificateFigures(.authority, file: "ca.crt", end: ago(day * -5), warningTime: ago(day * 9)),
            [.certificateEnds]
        ),
        (CertificateFigures(.crl, file: "ca", end: ago(day * -2), warningTime: ago(day * -1)), []),
        (CertificateFigures(.crl, file: "ca", end: ago(day * -2), warningTime: ago(day)), [.certificateEnds]),
        (IgnoredCRLFigures(reason: "the CRL in ca.crt is ignored"), [.certificateInvalid]),
        (InvalidCertificateFigures(reason: "n1.crt has expired", isInUse: false), [.certificateInvalid]),
        (backup(nil, age: minute), []),
        (backup(nil, age: minute * 60), [.backupOverdue]),
        (backup("permission denied", age: minute), [.backupFailed]),
        (refusals(["no_leader": 9]), []),
        (refusals(["no_leader": 9, "overloaded": 4]), [.clientsRefused]),
        (WatcherFigures(behind: 2, open: 3, for: .seconds(9)), []),
        (WatcherFigures(behind: 2, open: 3, for: .seconds(10)), [.watchersBehind]),
        (leaders(3), []), (leaders(4), [.leaderChanges]),
        (line(), []), (line(.there), [.linkCut]), (line(.back), [.linkCut]),
        (line(trip: 149), []), (line(trip: 150), [.linkSlow]),
        (line(carries: 2 << 20), []), (line(carries: 1 << 18), [.linkThin]),
        (NameFigures(of: "n2", place: "n2:1", took: .milliseconds(9), isFound: true), []),
        (NameFigures(of: "n2", place: "n2:1", took: .seconds(4), isFound: true), [.nameSlow]),
        (NameFigures(of: "n2", place: "n2:1", took: .zero, isFound: false), [.nameNotFound]),
        (FaultFigures([]), []), (FaultFigures(["pause of n2"]), [.faultsAct]),
        (lock(minute, .seconds(29)), []), (lock(.seconds(29), minute), []),
        (lock(minute, minute), [.lockHeld]),
        (QueueFigures(name: "q", count: 79, limit: 100, growth: (70, minute)), []),
        (QueueFigures(name: "q", count: 80, limit: 100, growth: nil), [.queueFull]),
        (QueueFigures(name: "q", count: 500, limit: 9_999, growth: (100, .seconds(19))), []),
        (QueueFigures(name: "q", count: 500, limit: 9_999, growth: (100, minute)), [.queueGrows]),
        (tasks(2, completed: 0), []), (tasks(3, completed: 13), []), (tasks(3, completed: 2), [.tasksFail]),
        (ScheduleFigures(name: "s", due: ago(.seconds(29)), task: nil), []),
        (ScheduleFigures(name: "s", due: ago(minute), task: "t-1"), [.scheduleLate]),
        (key(999, of: 999, bytes: 9), []), (key(1_000, of: 2_001, bytes: 9), []),
        (key(1_000, of: 2_000, bytes: 9), [.hotKey]), (key(10, of: 99, bytes: 1 << 20), [.bigValues]),
        (StandingFigures.withoutVote("its disk is new"), [.noVote]),
        (StandingFigures.behind(peer: "n2", entries: 5, nil), [.nodeBehind]),
        (members { _ in }, []),
        (members { $0.leader = nil }, []),
        (members { ($0.leader, $0.leaderless) = (nil, minute) }, [.noLeader]),
        (members { $0.peers[0].version = "1.0" }, [.versionsDiffer]),
        (members { $0.peers[0].lostDatagrams = minute }, [.datagramsLost]),
        // A short silence may be transient.
        (members { $0.peers[0].answer = .none }, []),
        (
            OutOfServiceFigures(code: "node_diverged", reason: "it differs", advice: "wipe", directory: "/d"),
            [.nodeDiverged]
        ),
        (consistency { $0.age = minute * 30 }, []),
        (consistency { $0.age = day }, [.stateUnverified]),
        (
            consistency { ($0.mismatchIndex, $0.digests) = (LogIndex(7), [("n1", 1), ("n2", 2)]) },
            [.replicasDiverged]
        ),
        (members { gone(&$0.peers[0], .none) }, [.nodeSilent]),
        (members { gone(&$0.peers[0], .foreignHistory) }, [.foreignHistory]),
        (
            BackupFigures(
                place: "/backups", interval: minute, failure: nil, age: minute, uptime: day,
                retentionFailure: "AccessDenied"), [.backupRetentionFailed]
        ),
        (ForeignCallerFigures(url: "http://n4:1"), [.foreignHistory]),
        (members { gone(&$0.peers[0], .stranger) }, [.wrongNode]),
        (members { gone(&$0.peers[0], .unreachable("refused")) }, [.nodeDown]),
        (
            members {
                gone(&$0.peers[0], .none); $0.peers[0].isHeardByOthers = true
            }, [.linkCut]
        ),
        (
            members {
                gone(&$0.peers[0], .none); gone(&$0.peers[1], .unreachable("refused"))
            },
            [.noQuorum, .nodeSilent, .nodeDown]
        ),
        (
            members {
                $0.hasVote = false; $0.peers[0].hasVote = false
            }, [.noQuorum]
        ),
    ]

    @Test func `follow from figures`() {
        for (figures, codes) in Self.cases {
            let found = figures.findings(by: witness)
            #expect(found.map(\.code) == codes.map(\.rawValue), "\(figures)")
            for finding in found {
                #expect(!finding.effect.isEmpty && !finding.next.isEmpty, "\(finding.code)")
                #expect(finding.detail.first != " " && !finding.detail.contains("  "), "\(finding.detail)")
            }
        }
        let caused = Set(Self.cases.flatMap(\.codes))
        #expect(Finding.Code.allCases.filter { !caused.contains($0) } == [])
    }

    @Test func `are told the worst first, and once`() {
        let found = Self.cases.flatMap { $0.figures.findings(by: witness) }
        let ranked = Finding.ranked(found + found)
        #expect(ranked.first?.code == "no_quorum")
        #expect(zip(ranked, ranked.dropFirst()).allSatisfy { $0.severity <= $1.severity })
        #expect(Finding.ranked(ranked) == ranked)
        let ends = [line(.there).findings(by: witness)[0], line(.back).findings(by: witness)[0]]
        #expect(Finding.ranked(ends).count == 1)
    }

    @Test func `leave out what follows from a node's absence`() {
        let members = members { gone(&$0.peers[0], .none) }
        let behind = StandingFigures.behind(peer: "n2", entries: 5, nil).findings(by: witness)
        let other = StandingFigures.behind(peer: "n3", entries: 5, nil).findings(by: witness)
        #expect(members.relevant(behind + other) == other)
        #expect(members.unknown.count == 1)
    }

    @Test func `go from node to node as JSON`() {
        let report = Report(
            of: "n1", Self.cases.flatMap { $0.figures.findings(by: witness) }, unknown: ["n2 did not answer"])
        var json = JSONWriter()
        json.beginObject()
        report.write(to: &json)
        json.endObject()
        #expect(Report(parsing: json.take()) == report)
        #expect(Report(parsing: Array("{}".utf8)) == nil)
        let later = #"{"node":"n2","findings":[{"code":"new","severity":"worse","detail":"It is."},7]}"#
        let read = Report(parsing: Array(later.utf8))
        #expect(read?.findings.map(\.code) == ["new"])
        #expect(read?.findings.first?.severity == .notice)
    }

    @Test func `are commands that a shell takes as they are meant`() {
        #expect(quoted("deploy/a-1.b") == "deploy/a-1.b")
        #expect(quoted("it's $(me)") == #"'it'\''s $(me)'"#)
        #expect(quoted("") == "''")
    }
}
