import JSON
import Primitives
import Testing

@testable import Diagnostics

private let reporter = ReportingNode(
    node: "n1", url: "http://n1.example:7071", time: WallTime(milliseconds: 1_800_000_000_000))
private let minute = Instant.TimeAmount.seconds(60)
private let day = Instant.TimeAmount.seconds(86_400)

private func ago(_ span: Instant.TimeAmount) -> WallTime { reporter.ago(span) }

private func disk(_ change: (inout DiskStats) -> Void) -> DiskStats {
    var disk = DiskStats(directory: "/data")
    change(&disk)
    return disk
}

private func namespace(_ change: (inout NamespaceStats) -> Void) -> NamespaceStats {
    var stats = NamespaceStats(name: "orders", requestedReplicas: 3)
    stats.voters = ["n1", "n2", "n3"]
    change(&stats)
    return stats
}

private func placement(_ change: (inout PlacementStats) -> Void) -> PlacementStats {
    var stats = PlacementStats()
    change(&stats)
    return stats
}

private func consistency(_ change: (inout ConsistencyStats) -> Void) -> ConsistencyStats {
    var stats = ConsistencyStats()
    change(&stats)
    return stats
}

private func refusals(_ counts: [String: Int]) -> RejectionStats { RejectionStats(counts: counts) }

private func leaders(_ changes: Int) -> LeaderStats {
    LeaderStats(
        changes: (0..<changes).map { minute * $0 }, causes: ["leader_disconnected": 3, "transfer": 1])
}

private func line(
    _ cut: LinkStats.BlockedDirection? = nil, trip: Int = 1, carries: Int? = nil
) -> LinkStats {
    LinkStats(
        to: "n2", at: "n2.example", blocked: cut, roundTrip: .milliseconds(trip), bytesPerSecond: carries)
}

private func lock(_ held: Instant.TimeAmount, _ waited: Instant.TimeAmount) -> LockStats {
    LockStats(name: "deploy", holder: "alice", held: held, waiters: 2, waited: waited)
}

private func tasks(_ failures: Int, completed: Int) -> TaskStats {
    TaskStats(
        kind: "thumb", failures: failures, tasks: 1, completed: completed, first: ago(minute), last: "t-5",
        reason: "no such picture")
}

private func backup(_ failure: String?, age: Instant.TimeAmount) -> BackupStats {
    BackupStats(destination: "/backups", interval: minute, failure: failure, age: age, uptime: day)
}

private func lagging(by lag: Instant.TimeAmount, uptime: Instant.TimeAmount) -> BackupStats {
    BackupStats(destination: "/b", interval: minute * 60, failure: nil, age: minute, uptime: uptime, lag: lag)
}

private func key(_ writes: Int, of all: Int, bytes: Int) -> KeyStats {
    KeyStats(key: "a", writes: writes, total: all, bytes: bytes, span: .seconds(20))
}

private func members(_ change: (inout MembershipStats) -> Void) -> MembershipStats {
    var members = MembershipStats()
    (members.voters, members.leader, members.version) = (3, "n1", "2.0")
    members.peers = ["n2", "n3"].map { name in
        var peer = MembershipStats.Peer(name: name, url: "http://\(name).example:7071")
        (peer.version, peer.silence) = ("2.0", .milliseconds(50))
        return peer
    }
    change(&members)
    return members
}

private func gone(_ peer: inout MembershipStats.Peer, _ response: MembershipStats.QueryResult) {
    (peer.queryResult, peer.silence) = (response, minute)
}

@Suite struct FindingTests {
    /// Measurements and the findings that they must produce.
    private static let cases: [(figures: any DiagnosticCheck, codes: [Finding.Code])] = [
        (MemoryStats(used: 79, warning: 80, limit: 100, isFull: false), []),
        (MemoryStats(used: 80, warning: 80, limit: 100, isFull: false), [.memoryLow]),
        (MemoryStats(used: 90, warning: 80, limit: 100, isFull: true), [.memoryFull]),
        (DescriptorStats(open: 79, limit: 100, connections: 7, maxConnections: 9), []),
        (DescriptorStats(open: 80, limit: 100, connections: 7, maxConnections: 9), [.descriptorsLow]),
        (DescriptorStats(open: 9, limit: 100, connections: 8, maxConnections: 9), [.descriptorsLow]),
        (disk { ($0.syncs, $0.totalSyncTime) = (1_000, .seconds(20)) }, []),
        // A single pause slows down only a few syncs.
        (disk { ($0.syncs, $0.slowSyncs, $0.totalSyncTime) = (9, 3, .seconds(20)) }, []),
        (disk { ($0.syncs, $0.slowSyncs, $0.totalSyncTime) = (10, 9, .seconds(5)) }, [.diskSlow]),
        (disk { $0.isStalled = true }, [.diskStalled]),
        (disk { $0.shortage = (1 << 20, 99 << 20) }, [.diskFull]),
        (ClockStats(correction: .zero), []),
        (ClockStats(correction: .seconds(-7_200)), [.clockWrong]),
        (PauseStats(length: .milliseconds(900), ended: .seconds(1)), []),
        (PauseStats(length: .seconds(3), ended: .seconds(5)), [.nodePaused]),
        (PauseStats(length: .seconds(3), ended: .seconds(90)), []),
        (FlappingStats(node: "n4", outages: 2), []),
        (FlappingStats(node: "n4", outages: 3), [.nodeFlapping]),
        (distantLink(150), []),
        (distantLink(300), [.linkSlow]),
        (StarvationStats(delays: 50, total: .seconds(12)), [.nodeStarved]),
        (CertificateStats(file: "n1.crt", expiry: ago(day * -30), warningTime: ago(day * -16)), []),
        (CertificateStats(file: "n1", expiry: ago(day * -2), warningTime: ago(day * 12)), [.certificateEnds]),
        (CertificateStats(file: "n1", expiry: ago(day), warningTime: ago(day * 15)), [.certificateEnds]),
        (
            CertificateStats(.authority, file: "ca.crt", expiry: ago(day * -5), warningTime: ago(day * 9)),
            [.certificateEnds]
        ),
        (CertificateStats(.crl, file: "ca", expiry: ago(day * -2), warningTime: ago(day * -1)), []),
        (
            CertificateStats(.crl, file: "ca", expiry: ago(day * -2), warningTime: ago(day)),
            [.certificateEnds]
        ),
        (ClusterCertificateStats(authorities: ["a"], failure: nil, expiry: ago(day * -20)), []),
        (
            ClusterCertificateStats(authorities: ["a", "b"], failure: "empty", expiry: ago(day * -9)),
            [.certificateInvalid, .secretRotating]
        ),
        (IgnoredCRLStats(reason: "the CRL in ca.crt is ignored"), [.certificateInvalid]),
        (InvalidCertificateStats(reason: "n1.crt has expired", isInUse: false), [.certificateInvalid]),
        (backup(nil, age: minute), []),
        (backup(nil, age: minute * 60), [.backupOverdue]),
        (backup("permission denied", age: minute), [.backupFailed]),
        (OverloadStats(namespace: "shop", user: "ann", address: nil), [.overloaded]),
        (refusals(["no_leader": 9]), []),
        (refusals(["no_leader": 9, "overloaded": 4]), [.clientsRefused]),
        (WatcherStats(behind: 2, open: 3, for: .seconds(9)), []),
        (WatcherStats(behind: 2, open: 3, for: .seconds(10)), [.watchersBehind]),
        (leaders(3), []), (leaders(4), [.leaderChanges]),
        (line(), []), (line(.outbound), [.linkCut]), (line(.inbound), [.linkCut]),
        (line(trip: 149), []), (line(trip: 150), [.linkSlow]),
        (line(carries: 2 << 20), []), (line(carries: 1 << 18), [.linkThin]),
        (DNSStats(of: "n2", authority: "n2:1", elapsed: .milliseconds(9), isResolved: true), []),
        (DNSStats(of: "n2", authority: "n2:1", elapsed: .seconds(4), isResolved: true), [.nameSlow]),
        (DNSStats(of: "n2", authority: "n2:1", elapsed: .zero, isResolved: false), [.nameNotFound]),
        (FaultStats([]), []), (FaultStats(["pause of n2"]), [.faultsAct]),
        (lock(minute, .seconds(29)), []), (lock(.seconds(29), minute), []),
        (LockDelayStats(delays: "locks wait"), [.locksDelayed]),
        (lock(minute, minute), [.lockHeld]),
        (QueueStats(name: "q", count: 79, limit: 100, growth: (70, minute)), []),
        (QueueStats(name: "q", count: 80, limit: 100, growth: nil), [.queueFull]),
        (QueueStats(name: "q", count: 500, limit: 9_999, growth: (100, .seconds(19))), []),
        (QueueStats(name: "q", count: 500, limit: 9_999, growth: (100, minute)), [.queueGrows]),
        (SubscriberStats(topic: "t", name: "s", lag: 9, oldest: ago(minute), hasGap: false), []),
        (SubscriberStats(topic: "t", name: "s", lag: 0, oldest: nil, hasGap: true), [.subscriberBehind]),
        (
            SubscriberStats(topic: "t", name: "s", lag: 1, oldest: ago(.seconds(600)), hasGap: false),
            [.subscriberBehind]
        ),
        (tasks(2, completed: 0), []), (tasks(3, completed: 13), []), (tasks(3, completed: 2), [.tasksFail]),
        (ScheduleStats(name: "s", due: ago(.seconds(29)), task: nil), []),
        (ScheduleStats(name: "s", due: ago(minute), task: "t-1"), [.scheduleLate]),
        (UnauthorizedScheduleStats(name: "s", owner: "ann"), [.scheduleLate]),
        (key(999, of: 999, bytes: 9), []), (key(1_000, of: 2_001, bytes: 9), []),
        (key(1_000, of: 2_000, bytes: 9), [.hotKey]), (key(10, of: 99, bytes: 1 << 20), [.bigValues]),
        (ReplicaStats.withoutVote("its disk is new"), [.noVote]),
        (ReplicaStats.behind(peer: "n2", entries: 5, nil), [.nodeBehind]),
        (members { _ in }, []),
        (members { $0.leader = nil }, []),
        (members { ($0.leader, $0.leaderless) = (nil, minute) }, [.noLeader]),
        (members { $0.peers[0].version = "1.0" }, [.versionsDiffer]),
        (members { $0.peers[0].lostDatagrams = minute }, [.datagramsLost]),
        (AuditLogStats(lost: 0), []),
        (AuditLogStats(lost: 1), [.auditRecordsLost]),
        // A short silence may be transient.
        (members { $0.peers[0].queryResult = .none }, []),
        (
            OutOfServiceStats(code: "node_diverged", reason: "it differs", advice: "wipe", directory: "/d"),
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
            BackupStats(
                destination: "/backups", interval: minute, failure: nil, age: minute, uptime: day,
                retentionFailure: "AccessDenied"), [.backupRetentionFailed]
        ),
        (lagging(by: minute * 3, uptime: day), []),
        (lagging(by: minute * 5, uptime: day), [.backupOverdue]),
        (lagging(by: day, uptime: minute), []),
        (BackupSettingStats(difference: "has other recipients"), [.backupSettingDiffers]),
        (BackupSettingStats(unreported: ["app"]), [.backupOverdue]),
        (SharedLocationStats(destination: "/b", histories: []), []),
        (SharedLocationStats(destination: "/b", histories: ["5f"]), [.backupLocationShared]),
        (placement { _ in }, []),
        (placement { $0.isPaused = true }, [.placementBlocked]),
        (placement { $0.suspendsRepairs = true }, [.placementBlocked]),
        (placement { $0.stalledDrains = ["n4"] }, [.placementBlocked]),
        (zones("a", "a", "b"), [.sharedZone]),
        (zones("eu/a", "eu/a/r2", "eu/b"), [.sharedZone]),
        (zones("a", "a", "b", "c"), [.sharedZone]),
        (zones("eu/a", "eu/b", "eu/c"), []),
        (zones("a", "a", "a"), []),
        (
            NamespaceSizeStats(name: "orders", maxBytes: 1 << 20, usedBytes: 1 << 20, rejectsWrites: true),
            [.namespaceFull]
        ),
        (namespace { _ in }, []),
        (namespace { $0.unreachable = ["n3"] }, [.namespaceDegraded]),
        (namespace { $0.unreachable = ["n2", "n3"] }, [.namespaceUnavailable]),
        (namespace { $0.hasNoLeader = true }, [.namespaceUnavailable]),
        (namespace { $0.voters = ["n1", "n2"] }, [.namespaceDegraded]),
        (namespace { $0.joining = ["n4"] }, []),
        (namespace { ($0.joining, $0.changeDuration) = (["n4"], minute) }, [.namespaceDegraded]),
        (
            namespace { ($0.voters, $0.joining, $0.changeDuration) = ([], ["n4"], minute) },
            [.namespaceUnavailable]
        ),
        (namespace { $0.localFailure = ("it is damaged", "/data/groups/2-1") }, [.namespaceDegraded]),
        (IssuerStats(issuer: "k8s", failure: "status 503"), [.issuerUnavailable]),
        (IssuerQuotaStats(issuer: "ci", users: 90, active: 90, quota: 100), [.issuerFull]),
        (IssuerQuotaStats(issuer: "ci", users: 89, active: 89, quota: 100), []),
        (ExposureStats(addresses: [":7071"], .servesAnyone), [.insecureAllowed]),
        (ExposureStats(addresses: [":7071"], .servesPlainText), [.insecureAllowed]),
        (ExposureStats(addresses: [":7071"], .servesUsers), [.insecureAllowed]),
        (ExposureStats(addresses: [":7071"], .servesNobody), [.localOnly]),
        (UnpublishedDNSStats(address: ":8600"), [.dnsUnpublished]),
        (ServiceStats(name: "web", instances: 2, critical: 1), []),
        (ServiceStats(name: "web", instances: 2, critical: 2), [.serviceDown]),
        (HealthCheckStats(isBlocked: false, delay: .seconds(1)), []),
        (HealthCheckStats(isBlocked: true, delay: .seconds(5)), [.checksBlocked, .checksLate]),
        (ForeignCallerStats(url: "http://n4:1"), [.foreignHistory]),
        (
            NamespacePortStats(api: "etcd", namespace: "k8s", problem: .unplaced),
            [.portUnavailable]
        ),
        (members { gone(&$0.peers[0], .wrongNode) }, [.wrongNode]),
        (members { gone(&$0.peers[0], .rejected(status: 403)) }, [.wrongNode]),
        (members { $0.peers[0].queryResult = .rejected(status: 403) }, []),
        (members { gone(&$0.peers[0], .unreachable("refused")) }, [.nodeDown]),
        (
            members {
                gone(&$0.peers[0], .none); $0.peers[0].isReachableByOthers = true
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

    @Test func `a node without a quorum does not blame the peers that reject its credentials`() {
        let stats = members {
            for index in $0.peers.indices { gone(&$0.peers[index], .rejected(status: 403)) }
        }
        let details = stats.findings(by: reporter).map(\.detail)
        #expect(details.count == 3 && details[0].contains("n2 and n3 reject its credentials"))
        #expect(details.dropFirst().allSatisfy { $0.hasSuffix("peer secret of n1.") })
    }

    @Test func `a node that requires a cluster key names the peers without one`() {
        var stats = members { ($0.leader, $0.requiresClusterKey) = (nil, true) }
        // Earlier releases do not report whether they have a key.
        #expect(stats.findings(by: reporter).isEmpty)
        for index in stats.peers.indices { stats.peers[index].hasClusterKey = false }
        let findings = stats.findings(by: reporter)
        #expect(findings.map(\.severity) == [.critical])
        #expect(findings.allSatisfy { $0.detail.contains("n2 and n3, which have none") })
        stats.requiresClusterKey = false
        #expect(stats.findings(by: reporter).isEmpty)
    }

    @Test func `no lag is stated for a peer that has acknowledged nothing`() {
        let findings = ReplicaStats.unacknowledged(peer: "n2").findings(by: reporter)
        #expect(findings.map(\.code) == ["node_behind"])
        #expect(findings.flatMap(\.evidence).map(\.value) == [.null, .null])
    }

    @Test func `a node that is left over from before a restore is not advised to start its peers`() {
        let stats = members { for index in $0.peers.indices { gone(&$0.peers[index], .wrongNode) } }
        let findings = stats.findings(by: reporter)
        #expect(findings[0].detail.contains("a different node responds at the URLs of n2 and n3"))
        #expect(!findings[0].next.contains("systemctl"))
        #expect(
            findings.count == 3 && findings.dropFirst().allSatisfy { $0.detail.contains("--cluster-name") })
    }

    @Test func `stats produce the expected findings, covering every finding code`() {
        for (stats, codes) in Self.cases {
            let found = stats.findings(by: reporter)
            #expect(found.map(\.code) == codes.map(\.rawValue), "\(stats)")
            for finding in found {
                #expect(!finding.effect.isEmpty && !finding.next.isEmpty, "\(finding.code)")
                #expect(finding.detail.first != " " && !finding.detail.contains("  "), "\(finding.detail)")
            }
        }
        let caused = Set(Self.cases.flatMap(\.codes))
        #expect(Finding.Code.allCases.filter { !caused.contains($0) } == [])
    }

    @Test func `findings are ranked by severity and deduplicated`() {
        let found = Self.cases.flatMap { $0.figures.findings(by: reporter) }
        let ranked = Finding.ranked(found + found)
        #expect(ranked.first?.code == "no_quorum")
        #expect(zip(ranked, ranked.dropFirst()).allSatisfy { $0.severity <= $1.severity })
        #expect(Finding.ranked(ranked) == ranked)
        let ends = [line(.outbound).findings(by: reporter)[0], line(.inbound).findings(by: reporter)[0]]
        #expect(Finding.ranked(ends).count == 1)
    }

    @Test func `findings caused by an absent node are omitted`() {
        let members = members { gone(&$0.peers[0], .none) }
        let behind = ReplicaStats.behind(peer: "n2", entries: 5, nil).findings(by: reporter)
        let other = ReplicaStats.behind(peer: "n3", entries: 5, nil).findings(by: reporter)
        #expect(members.relevant(behind + other) == other)
        #expect(members.unknown.count == 1)
    }

    @Test func `a report round-trips through JSON and tolerates unknown codes`() {
        let report = Report(
            of: "n1", Self.cases.flatMap { $0.figures.findings(by: reporter) }, unknown: ["n2 did not answer"]
        )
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

    @Test func `arguments in suggested commands are shell-quoted`() {
        #expect(shellQuoted("deploy/a-1.b") == "deploy/a-1.b")
        #expect(shellQuoted("it's $(me)") == #"'it'\''s $(me)'"#)
        #expect(shellQuoted("") == "''")
    }
}

private func zones(_ zones: String...) -> ZoneStats {
    var stats = ZoneStats(zones: zones)
    stats.add("orders", voterZones: zones)
    return stats
}

private func distantLink(_ milliseconds: Int) -> LinkStats {
    LinkStats(
        to: "n2", at: "n2", blocked: nil, roundTrip: .milliseconds(milliseconds), bytesPerSecond: nil,
        fastestRoundTrip: .milliseconds(150))
}
