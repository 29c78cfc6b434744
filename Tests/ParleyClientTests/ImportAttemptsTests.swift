import Testing

@testable import Commands
@testable import ParleyClient

@Suite struct ImportAttemptsTests {
    private func report(_ codes: [Int: String]) -> ImportReport {
        ImportReport(applied: 0, failures: codes.map { (line: $0.key, reason: $0.value) }, codes: codes)
    }

    @Test func `a line stays unknown until an attempt decides it`() {
        var attempts: ImportAttempts = ImportAttempts(lineCount: 3)
        attempts.record(report([2: "outcome_unknown", 3: "no_leader"]))
        #expect(attempts.unknown == [2])
        attempts.record(report([1: "outcome_unknown", 2: "no_leader", 3: "no_leader"]))
        #expect(attempts.unknown == [2])
        #expect(attempts.failures.keys.sorted() == [2, 3])
        attempts.recordLostResponse()
        #expect(attempts.unknown == [2, 3])
        attempts.record(report([3: "quota_exceeded"]))
        #expect(attempts.unknown.isEmpty && !attempts.isShareFull)
        #expect(attempts.failures.keys.sorted() == [3])
    }
}
