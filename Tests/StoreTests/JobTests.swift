import Primitives
import Testing

@testable import Store

extension TimedStore {
    @discardableResult mutating func job(_ command: any JobAction, id: RequestID? = nil) -> Outcome {
        apply(.act(command), id: id)
    }

    /// Starts a job with `count` parts, each with its index as payload, and returns its id.
    mutating func begin(_ count: UInt8, _ change: (inout NewJob) -> Void = { _ in }) -> JobID {
        begin(.list((0..<count).map { [$0] }), change)
    }

    mutating func begin(_ parts: NewJob.Parts, _ change: (inout NewJob) -> Void = { _ in }) -> JobID {
        var new = NewJob(parts)
        change(&new)
        guard case .coordinated(.job(.started(let id, _))) = job(BeginJob(new)) else {
            Issue.record("no job was begun")
            return JobID(0)
        }
        return id
    }

    mutating func claim(_ job: JobID, _ worker: String = "w", id: RequestID? = nil) -> ClaimedPart? {
        guard case .coordinated(.job(.claimed(let part))) = self.job(ClaimPart(job, worker: worker), id: id)
        else { return nil }
        return part
    }

    @discardableResult mutating func complete(_ part: ClaimedPart?, _ result: [UInt8] = [1]) -> Outcome {
        job(
            CompletePart(
                part?.job ?? JobID(0), part: part?.part ?? 0, token: part?.token ?? 0, .number, result))
    }

    func results(_ job: JobID) -> [UInt32: [UInt8]] {
        var results: [UInt32: [UInt8]] = [:]
        keyspace.forEachResult(of: job) { results[$0] = $1 }
        return results
    }
}

@Suite struct JobTests {
    private func rejection(_ outcome: Outcome) -> JobRejection? {
        guard case .rejected(.coordination(.job(let rejection))) = outcome else { return nil }
        return rejection
    }

    @Test func `each part goes to one worker, and the job completes with its last part`() {
        var store = TimedStore()
        let id = store.begin(3)
        let parts = [store.claim(id), store.claim(id, "v"), store.claim(id)].compactMap(\.self)
        #expect(parts.map(\.part) == [0, 1, 2] && parts.map(\.work) == [0, 1, 2].map { .payload([$0]) })
        #expect(parts[0].token < parts[1].token && parts[1].token < parts[2].token)
        #expect(store.claim(id) == nil && !store.keyspace.hasPart(of: id, for: "x"))
        for part in [2, 0, 1] {
            #expect(store.keyspace.job(id)?.isRunning == true)
            for result in [[UInt8(part) + 7], [99]] {
                #expect(
                    store.complete(parts[part], result) == .coordinated(.job(.done(id, part: UInt32(part)))))
            }
        }
        #expect(store.keyspace.job(id)?.status == .completed && store.changed.contains(.job(id)))
        #expect(store.results(id) == [0: [7], 1: [8], 2: [9]], "the first result of each stays")
        #expect(rejection(store.job(ClaimPart(id, worker: "w"))) == .finished(id, "completed"))
        #expect(rejection(store.job(CancelJob(id))) == .finished(id, "completed"))
        #expect(store.complete(parts[1]) == .coordinated(.job(.done(id, part: 1))), "also afterwards")
        #expect(rejection(store.job(HeartbeatPart(id, part: 1, token: 1))) == .partDone(id, part: 1))
    }

    @Test func `a straggler's part goes to a second worker, and the first result wins`() {
        var store = TimedStore()
        let id = store.begin(2)
        let (slow, other) = (store.claim(id), store.claim(id, "v"))
        store.advance(9_999)
        #expect(store.claim(id, "v") == nil)
        store.changed = []
        store.advance(1)
        #expect(store.changed == [.returnedParts(id)], "who waits may look again")
        #expect(store.claim(id, "w") == nil, "never one's own")
        let backup = store.claim(id, "v")
        #expect(backup?.part == 0 && backup?.isBackup == true && backup?.token != slow?.token)
        #expect(store.claim(id, "w") == nil, "the other one is younger than the time that was measured")
        store.advance(10_000)
        #expect(store.claim(id, "w")?.part == 1)
        #expect(store.claim(id, "u") == nil, "two at most have the same part")
        #expect(store.complete(backup, [5]) == .coordinated(.job(.done(id, part: 0))))
        #expect(rejection(store.complete(slow, [6])) == .partDone(id, part: 0))
        #expect(store.results(id) == [0: [5]])
        store.complete(other)
        #expect(store.keyspace.job(id)?.status == .completed)
        let steps = store.steps.compactMap { step in
            if case .part(_, let part, let worker, _, let from, let to, let cause) = step {
                "\(part) \(from)-\(to) \(cause) \(worker)"
            } else {
                nil
            }
        }
        #expect(
            steps == [
                "0 open-claimed claimed w", "1 open-claimed claimed v", "0 claimed-doubled backedUp v",
                "1 claimed-doubled backedUp w", "0 doubled-done completed v", "1 doubled-done completed v",
            ])
    }

    @Test func `a claim without heartbeats expires, and its part goes to another worker`() {
        var store = TimedStore()
        let id = store.begin(1) { ($0.timeout, $0.backupAfter) = (500, 60_000) }
        let old = store.claim(id)
        store.advance(400)
        let kept = store.job(HeartbeatPart(id, part: 0, token: old?.token ?? 0))
        #expect(
            kept
                == .coordinated(
                    .job(.extended(id, part: 0, deadline: WallTime(milliseconds: store.now + 500)))))
        store.advance(499)
        #expect(store.claim(id, "v") == nil)
        store.advance(1)
        let new = store.claim(id, "v")
        #expect(new?.part == 0 && new?.failures == 1 && new?.isBackup == false)
        for token in [old?.token ?? 0, 0, 99] {
            for command: any JobAction in [
                CompletePart(id, part: 0, token: token, .number, [1]),
                HeartbeatPart(id, part: 0, token: token), ReleasePart(id, part: 0, token: token),
                FailPart(id, part: 0, token: token, reason: [], isFinal: true),
            ] {
                #expect(rejection(store.job(command)) == .notHolder(id, part: 0, token: token))
            }
        }
        #expect(rejection(store.job(ReleasePart(id, part: 1, token: 1))) == .partNotFound(id, part: 1, of: 1))
        #expect(rejection(store.job(ReleasePart(JobID(99), part: 0, token: 1))) == .notFound(JobID(99)))
        store.complete(new)
        #expect(store.keyspace.job(id)?.status == .completed)
    }

    @Test func `a failed part is retried after untried parts, up to the attempt limit`() {
        var store = TimedStore()
        let id = store.begin(3) { $0.maximumAttempts = 2 }
        let first = store.claim(id)
        let reason = Array("no disk".utf8)
        func fail(_ part: ClaimedPart?, isFinal: Bool = false) -> any JobAction {
            FailPart(id, part: part?.part ?? 9, token: part?.token ?? 0, reason: reason, isFinal: isFinal)
        }
        #expect(store.job(fail(first)) == .coordinated(.job(.failed(id, part: 0, attemptsLeft: 1))))
        #expect(store.claim(id)?.part == 1)
        let returned = store.claim(id)
        #expect(returned?.part == 2)
        store.job(ReleasePart(id, part: 2, token: returned?.token ?? 0))
        let again = store.claim(id)
        #expect(again?.part == 0 && again?.failures == 1)
        #expect(store.claim(id)?.failures == 0, "what was given back has not failed")
        #expect(store.job(fail(again)) == .coordinated(.job(.failed(id, part: 0, attemptsLeft: 0))))
        let failure = JobFailure(part: 0, isTimeout: false, reason: reason)
        #expect(store.keyspace.job(id)?.status == .failed(failure))

        let other = store.begin(2)
        let part = store.claim(other)
        store.job(FailPart(other, part: 0, token: part?.token ?? 0, reason: reason, isFinal: true))
        #expect(store.keyspace.job(other)?.status == .failed(failure), "at once if that is final")
        let late = store.begin(1) { ($0.maximumAttempts, $0.timeout) = (1, 100) }
        _ = store.claim(late)
        store.advance(100)
        let timeout = JobFailure(part: 0, isTimeout: true, reason: [])
        #expect(store.keyspace.job(late)?.status == .failed(timeout))
    }

    @Test func `a job does not fail while a backup attempt is still running`() {
        var store = TimedStore()
        let id = store.begin(1) { ($0.maximumAttempts, $0.backupAfter) = (1, 100) }
        let slow = store.claim(id)
        store.advance(100)
        let backup = store.claim(id, "v")
        let failed = store.job(
            FailPart(id, part: 0, token: slow?.token ?? 0, reason: [], isFinal: false))
        #expect(failed == .coordinated(.job(.failed(id, part: 0, attemptsLeft: 1))))
        store.complete(backup)
        #expect(store.keyspace.job(id)?.status == .completed)
    }

    @Test func `reaching a job's quorum cancels its remaining parts`() {
        var store = TimedStore()
        let id = store.begin(5) { $0.quorum = 3 }
        let parts = (0..<4).map { _ in store.claim(id) }
        for part in parts[..<3] { store.complete(part) }
        #expect(store.keyspace.job(id)?.status == .completed)
        #expect(rejection(store.complete(parts[3])) == .finished(id, "completed"))
        #expect(store.results(id).count == 3)
        let other = store.begin(2)
        let part = store.claim(other)
        #expect(store.job(CancelJob(other)) == .coordinated(.job(.cancelled(other))))
        #expect(store.job(CancelJob(other)) == .coordinated(.job(.cancelled(other))))
        #expect(rejection(store.complete(part)) == .finished(other, "cancelled"))
    }

    @Test func `a result of an incompatible kind is rejected, and the part stays claimed`() {
        var store = TimedStore()
        let suited: [Combination: [ResultKind]] = [
            .sum: [.number], .min: [.number], .max: [.number], .merge: [.object],
            .concat: [.text, .array], .count: [.number, .text, .array, .object, .other],
        ]
        for combination in Combination.allCases {
            for kind in [ResultKind.number, .text, .array, .object, .other] {
                let id = store.begin(1) { $0.combination = combination }
                let token = store.claim(id)?.token ?? 0
                let outcome = store.job(CompletePart(id, part: 0, token: token, kind, [1]))
                if suited[combination, default: suited[.count] ?? []].contains(kind) {
                    #expect(outcome == .coordinated(.job(.done(id, part: 0))))
                } else {
                    #expect(rejection(outcome) == .incompatibleResult(id, part: 0, combination, kind))
                    #expect(store.keyspace.job(id)?.claimed == 1 && store.results(id).isEmpty)
                }
            }
        }
        let id = store.begin(2) { $0.combination = .concat }
        let parts = [store.claim(id), store.claim(id)].compactMap(\.self)
        store.job(CompletePart(id, part: 0, token: parts[0].token, .text, [1]))
        let mixed = store.job(CompletePart(id, part: 1, token: parts[1].token, .array, [1]))
        #expect(
            rejection(mixed) == .incompatibleResult(id, part: 1, .concat, .array),
            "texts and arrays don't mix")
    }

    @Test func `a result that exceeds the job's byte limit is rejected`() {
        var store = TimedStore()
        let long = [UInt8](repeating: 49, count: Limits.partResultBytes)
        let id = store.begin(100)
        var refused: JobRejection?
        while refused == nil, let part = store.claim(id) { refused = rejection(store.complete(part, long)) }
        #expect(refused == .tooLarge(id, Limits.jobBytes))
        #expect(store.keyspace.job(id)?.done == 63 && store.keyspace.job(id)?.claimed == 1)
    }

    @Test func `a range is split without gaps, even at the limits of Int64`() {
        func pieces(_ lower: Int64, _ upper: Int64, _ size: UInt64) -> [[Int64]] {
            guard let range = SplitRange(from: lower, to: upper, size: size) else { return [] }
            return (0..<UInt32(range.count)).map { [range.chunk($0).lower, range.chunk($0).upper] }
        }
        #expect(pieces(0, 10, 4) == [[0, 4], [4, 8], [8, 10]])
        #expect(pieces(-5, 1, 3) == [[-5, -2], [-2, 1]])
        #expect(pieces(7, 8, .max) == [[7, 8]])
        #expect(pieces(.min, .max, 1 << 63) == [[.min, 0], [0, .max]])
        #expect(pieces(3, 3, 1).isEmpty && pieces(4, 3, 1).isEmpty && pieces(0, 1, 0).isEmpty)
        var store = TimedStore()
        let id = store.begin(.range(SplitRange(from: 0, to: 1_000, size: 300)!))
        #expect(store.keyspace.job(id)?.count == 4)
        let rows = store.keyspace.coordination.resourceRowCount
        _ = (0..<3).map { _ in store.claim(id) }
        #expect(store.claim(id)?.work == .range(from: 900, to: 1_000))
        #expect(rows == 2, "parts that nobody has had need no rows")
    }

    @Test func `finished jobs are deleted after an hour, in bounded batches of rows`() throws {
        var store = TimedStore()
        let id = store.begin(.range(SplitRange(from: 0, to: 2_000, size: 1)!)) { $0.quorum = 1_200 }
        for _ in 0..<1_200 { store.complete(store.claim(id)) }
        _ = store.claim(id, id: nil)
        #expect(store.keyspace.job(id)?.status == .completed)
        store.advance(Limits.finishedJobMilliseconds)
        #expect(store.keyspace.job(id) != nil)
        var (maximum, count) = (0, store.keyspace.coordination.resourceRowCount)
        while store.nextDeadline != nil {
            store.advance(max(0, (store.nextDeadline ?? 0) - store.now))
            maximum = max(maximum, count - store.keyspace.coordination.resourceRowCount)
            count = store.keyspace.coordination.resourceRowCount
        }
        #expect(count == 0 && store.keyspace.coordination.resourceBytes == 0)
        #expect(maximum <= Limits.sweepCount + 5)
    }

    @Test func `abandoning a claim request makes its part claimable again`() {
        var store = TimedStore()
        let id = store.begin(1)
        let request = store.nextRequest()
        let part = store.claim(id, id: request)
        #expect(store.apply(.abandon(request)) == .coordinated(.abandoned(true)))
        #expect(store.apply(.abandon(request)) == .coordinated(.abandoned(false)))
        #expect(rejection(store.complete(part)) == .notHolder(id, part: 0, token: part?.token ?? 0))
        #expect(store.claim(id)?.failures == 0)
    }

    @Test func `job commands round-trip through their encoding, and invalid ones are rejected`() throws {
        var full = NewJob(.list([[1], [], [2, 3]]))
        (full.combination, full.quorum, full.maximumAttempts) = (.vote, 2, 9)
        func bad(_ parts: NewJob.Parts, _ change: (inout NewJob) -> Void = { _ in }) -> any JobAction {
            var new = NewJob(parts)
            change(&new)
            return BeginJob(new)
        }
        let range = try #require(SplitRange(from: -1, to: .max, size: 1 << 60))
        let many = try #require(SplitRange(from: 0, to: 10_001, size: 1))
        let id = JobID(7)
        let good: [any JobAction] = [
            BeginJob(full), BeginJob(NewJob(.range(range))), ClaimPart(id, worker: "w"),
            HeartbeatPart(id, part: 1, token: 2), CompletePart(id, part: 1, token: 2, .array, [3]),
            FailPart(id, part: 1, token: 2, reason: [3], isFinal: true), ReleasePart(id, part: 1, token: 2),
            CancelJob(id),
        ]
        let long = [UInt8](repeating: 0, count: Limits.jobPayloadBytes)
        let none: [any JobAction] = [
            bad(.list([])), bad(.range(many)), bad(.list([long, [1]])), bad(.list([[1]])) { $0.quorum = 2 },
            bad(.list([[1]])) { $0.quorum = 0 }, bad(.list([[1]])) { $0.timeout = 0 },
            bad(.list([[1]])) { $0.maximumAttempts = 0 }, ClaimPart(id, worker: ""),
            CompletePart(id, part: 1, token: 2, .array, long),
        ]
        for (index, command) in (good + none).enumerated() {
            var writer = ByteWriter()
            AnyAction(command).encode(into: &writer)
            var reader = ByteReader(writer.take())
            let read = try? CoordinationCommand(reading: &reader)
            #expect(read == (index < good.count ? .act(AnyAction(command)) : nil), "command \(index)")
        }
        #expect(JobID("j-12") == JobID(12))
        for text in ["j-", "j-012", "12", "t-1", "j--1", "j-99999999999999999999"] {
            #expect(JobID(text) == nil)
        }
    }
}
