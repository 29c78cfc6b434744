import Primitives
import Testing

@testable import Store

/// A simple reference model of a job, based on linear search.
private struct NaiveJob {
    struct Claim {
        var token: UInt64
        var worker: String
        var request: RequestID
        /// The claim's deadline.
        var end: Int64
    }
    struct Part {
        var claims: [Claim] = []
        var wasTried = false
        var failures: UInt32 = 0
        var result: (token: UInt64, bytes: [UInt8])?
        /// The time since which the part has had exactly one claim.
        var soleSince: Int64 = 0
        /// The time of the part's oldest current claim.
        var since: Int64 = 0
    }

    var new: NewJob
    var parts: [Part]
    var state = "running"
    var finishedAt: Int64?

    var done: Int { parts.count { $0.result != nil } }

    mutating func finish(_ state: String, at now: Int64) {
        self.state = state
        finishedAt = now
    }

    mutating func endSeat(_ index: Int, on part: Int, hasFailed: Bool, isFinal: Bool = false, at now: Int64) {
        parts[part].claims.remove(at: index)
        parts[part].soleSince = now
        guard state == "running" else { return }
        if hasFailed { parts[part].failures += 1 }
        let isLast = parts[part].failures >= new.maximumAttempts && parts[part].claims.isEmpty
        if isFinal || hasFailed && isLast { finish("failed", at: now) }
    }
}

/// Applies random commands to a store and the model, and compares them after each.
private struct JobTrial {
    var store = TimedStore()
    var jobs: [JobID: NaiveJob] = [:]
    var random: TestRandom
    var tokens: [(id: JobID, part: UInt32, token: UInt64)] = []
    var requests: [RequestID] = []
    var greatest: UInt64 = 0
    var forgotten = 0
    /// Counts each kind of event, to verify that the test exercises it.
    var seen: [String: Int] = [:]

    static let long: Int64 = 3_000_000

    init(seed: UInt64) { random = TestRandom(seed: seed) }

    mutating func step() {
        switch random.below(100) {
        case 0..<5: begin()
        case 5..<48: claim()
        case 48..<68: useToken { CompletePart($0, part: $1, token: $2, $3, [UInt8(truncatingIfNeeded: $2)]) }
        case 68..<73:
            useToken { id, part, token, _ in
                FailPart(id, part: part, token: token, reason: [1], isFinal: false)
            }
        case 73:
            useToken { id, part, token, _ in
                FailPart(id, part: part, token: token, reason: [], isFinal: true)
            }
        case 74..<77: useToken { id, part, token, _ in ReleasePart(id, part: part, token: token) }
        case 77..<82: useToken { id, part, token, _ in HeartbeatPart(id, part: part, token: token) }
        case 82: cancel()
        case 83..<85: abandon()
        default: pass(Int64(10 + random.below(30) * 10))
        }
    }

    private mutating func anyJob() -> JobID? {
        let known = Array(jobs.keys.sorted().suffix(4))
        return known.isEmpty ? nil : known[random.below(known.count)]
    }

    mutating func pass(_ time: Int64) {
        let end = store.now + time
        while true {
            var next: (id: JobID, part: Int, claim: Int, end: Int64, token: UInt64)?
            for (id, job) in jobs {
                for (part, record) in job.parts.enumerated() {
                    for (index, claim) in record.claims.enumerated() where claim.end <= end {
                        if let next, (next.end, next.token) < (claim.end, claim.token) { continue }
                        next = (id, part, index, claim.end, claim.token)
                    }
                }
            }
            guard let next else { break }
            jobs[next.id]?.endSeat(next.claim, on: next.part, hasFailed: true, at: next.end)
            seen["timed out", default: 0] += 1
        }
        store.advance(time)
        // Only a long interval makes the store remove finished jobs.
        if time >= Self.long { compare() }
    }

    mutating func begin() {
        let count = 1 + random.below(8)
        var new = NewJob(.list((0..<count).map { [UInt8($0)] }))
        if random.below(2) == 0, let range = SplitRange(from: 0, to: Int64(count), size: 1) {
            new.parts = .range(range)
        }
        if random.below(3) == 0 { new.quorum = UInt32(1 + random.below(count)) }
        if random.below(4) == 0 { new.combination = .sum }
        new.maximumAttempts = UInt32(1 + random.below(4))
        new.timeout = Int64(50 + random.below(60) * 10)
        new.backupAfter = Int64(20 + random.below(20) * 10)
        let id = store.begin(new.parts) { $0 = new }
        jobs[id] = NaiveJob(new: new, parts: Array(repeating: .init(), count: count))
    }

    mutating func claim() {
        guard let id = anyJob(), var job = jobs[id] else { return }
        let (worker, request) = (["w", "v", "u"][random.below(3)], store.nextRequest())
        guard job.state == "running" else {
            let outcome = store.job(ClaimPart(id, worker: worker), id: request)
            #expect(outcome == .rejected(.job(.finished(id, job.state))))
            return
        }
        let isThere = store.keyspace.hasPart(of: id, for: worker)
        let claimed = store.claim(id, worker, id: request)
        #expect((claimed != nil) == isThere)
        let open =
            job.parts.firstIndex { !$0.wasTried }
            ?? job.parts.firstIndex { $0.result == nil && $0.claims.isEmpty }
        guard let claimed else {
            #expect(open == nil)
            // A claim that has lasted twice the backup time is certainly a straggler.
            let late = job.parts.contains { part in
                part.claims.count == 1 && part.claims[0].worker != worker
                    && store.now - part.soleSince > 2 * job.new.backupAfter
            }
            #expect(!late, "a straggler was not helped")
            return
        }
        let index = Int(claimed.part)
        #expect(claimed.token > greatest && claimed.failures == job.parts[index].failures)
        #expect(job.parts[index].result == nil, "a part that is done was handed out")
        greatest = claimed.token
        if let open {
            #expect(index == open && !claimed.isBackup)
        } else {
            let part = job.parts[index]
            #expect(claimed.isBackup && part.claims.count == 1 && part.claims[0].worker != worker)
            #expect(store.now - part.since >= job.new.backupAfter)
            seen["backed up", default: 0] += 1
        }
        job.parts[index].wasTried = true
        if job.parts[index].claims.isEmpty {
            (job.parts[index].since, job.parts[index].soleSince) = (store.now, store.now)
        }
        job.parts[index].claims.append(
            .init(
                token: claimed.token, worker: worker, request: request, end: store.now + job.new.timeout))
        jobs[id] = job
        tokens.append((id, claimed.part, claimed.token))
        requests.append(request)
    }

    /// Uses one of the newest tokens, valid or not.
    mutating func useToken(_ make: (JobID, UInt32, UInt64, ResultKind) -> any JobAction) {
        guard !tokens.isEmpty else { return }
        let (id, number, token) = tokens[tokens.count - 1 - random.below(min(10, tokens.count))]
        let kind = random.below(5) == 0 ? ResultKind.text : .number
        let command = make(id, number, token, kind)
        let outcome = store.job(command)
        guard var job = jobs[id] else {
            #expect(outcome == .rejected(.job(.notFound(id))))
            return
        }
        let index = Int(number)
        if let result = job.parts[index].result {
            if command is CompletePart, result.token == token {
                #expect(outcome == .coordinated(.job(.done(id, part: number))))
                seen["repeated", default: 0] += 1
            } else {
                #expect(outcome == .rejected(.job(.partDone(id, part: number))))
                seen["too late", default: 0] += 1
            }
            return
        }
        guard job.state == "running" else {
            #expect(outcome == .rejected(.job(.finished(id, job.state))))
            seen["called off", default: 0] += 1
            return
        }
        guard let claim = job.parts[index].claims.firstIndex(where: { $0.token == token }) else {
            #expect(outcome == .rejected(.job(.notHolder(id, part: number, token: token))))
            seen["refused", default: 0] += 1
            return
        }
        switch command {
        case let complete as CompletePart:
            if job.new.combination == .sum, kind != .number {
                #expect(outcome == .rejected(.job(.incompatibleResult(id, part: number, .sum, kind))))
                return
            }
            #expect(outcome == .coordinated(.job(.done(id, part: number))))
            job.parts[index].claims = []
            job.parts[index].result = (token, complete.result)
            if job.done >= Int(job.new.quorum) { job.finish("completed", at: store.now) }
        case let fail as FailPart:
            job.endSeat(claim, on: index, hasFailed: true, isFinal: fail.isFinal, at: store.now)
            guard case .coordinated(.job(.failed(_, _, let left))) = outcome else {
                Issue.record("a valid token was refused: \(outcome)")
                return
            }
            #expect((left == 0) == (job.state == "failed"))
        case is ReleasePart:
            job.endSeat(claim, on: index, hasFailed: false, at: store.now)
            #expect(outcome == .coordinated(.job(.released(id, part: number))))
        case is HeartbeatPart:
            job.parts[index].claims[claim].end = store.now + job.new.timeout
            #expect(outcome.isCoordination)
        default: Issue.record("not about a claim: \(command)")
        }
        jobs[id] = job
    }

    mutating func cancel() {
        guard let id = anyJob(), let job = jobs[id] else { return }
        let outcome = store.job(CancelJob(id))
        if ["completed", "failed"].contains(job.state) {
            #expect(outcome == .rejected(.job(.finished(id, job.state))))
        } else {
            #expect(outcome == .coordinated(.job(.cancelled(id))))
            if job.state == "running" { jobs[id]?.finish("cancelled", at: store.now) }
        }
    }

    mutating func abandon() {
        guard let request = requests.popLast() else { return }
        var isHeld = false
        for (id, job) in jobs {
            for (index, part) in job.parts.enumerated() {
                guard let claim = part.claims.firstIndex(where: { $0.request == request }) else { continue }
                jobs[id]?.endSeat(claim, on: index, hasFailed: false, at: store.now)
                isHeld = true
            }
        }
        #expect(store.apply(.abandon(request)) == .coordinated(.abandoned(isHeld)))
    }

    mutating func compare() {
        for (id, job) in jobs {
            guard let kept = store.keyspace.job(id) else {
                #expect((job.finishedAt ?? .max) <= store.now - Limits.finishedJobMilliseconds)
                jobs[id] = nil
                forgotten += 1
                continue
            }
            #expect(kept.status.name == job.state && Int(kept.done) == job.done, "\(id)")
            let results = store.results(id)
            for (index, part) in job.parts.enumerated() {
                #expect(results[UInt32(index)] == part.result?.bytes, "the first result stays")
            }
            if job.state == "running" {
                #expect(Int(kept.claimed) == job.parts.count { !$0.claims.isEmpty })
                #expect(Int(kept.claimed + kept.open + kept.done) == job.parts.count)
            }
            let age = store.now - (job.finishedAt ?? store.now)
            #expect(age < Limits.finishedJobMilliseconds * 9 / 8 + 10)
        }
        for step in store.steps {
            guard case .part(_, _, _, _, let from, let to, let cause) = step else { continue }
            #expect(cause.leads(from: from, to: to), "a step that is not specified: \(step)")
            seen["\(cause)", default: 0] += 1
        }
        store.steps = []
    }
}

@Suite struct JobModelTests {
    @Test(arguments: 1...4) func `jobs match a list-based model under random operations`(seed: UInt64) throws
    {
        var trial = JobTrial(seed: seed)
        for step in 0..<1_600 {
            trial.step()
            if step % 8 == 0 { trial.compare() }
            // Let finished jobs expire.
            if step % 200 == 199 { trial.pass(JobTrial.long) }
            if step % 40 == 0 {
                let isSame = try trial.store.restore()
                #expect(isSame)
            }
        }
        let wanted =
            ["backed up", "timed out", "repeated", "too late", "called off", "refused"]
            + PartCause.allCases.map { "\($0)" }
        for what in wanted { #expect(trial.seen[what, default: 0] > 0, "\(what) never happened") }
        #expect(trial.forgotten > 20)
        // Cancel the remaining jobs, and let all of them expire.
        for id in trial.jobs.keys.sorted() { trial.store.job(CancelJob(id)) }
        trial.store.advance(2 * Limits.finishedJobMilliseconds)
        #expect(trial.store.keyspace.coordination.resourceRowCount == 0, "something is left over")
        #expect(trial.store.keyspace.coordination.resourceBytes == 0 && trial.store.deadlines.isEmpty)
    }
}
