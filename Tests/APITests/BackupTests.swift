import HTTP
import Primitives
import Testing

@testable import API

@Suite struct `Backups` {
    private static let note = BackupInfo(
        id: BackupID(index: LogIndex(7), term: Term(2)), bytes: 1_000, revision: Revision(5),
        time: WallTime(milliseconds: 0), checksum: 0x0102_0304)

    private func head(_ fields: [String: String] = [:]) throws -> (response: HTTP.Response, bytes: Range<Int>)
    {
        let plan = try local("/snapshots/7-2", fields)
        guard case .backup(.fetch(let id, let part)) = plan.view else { throw Unexpected(.local(plan)) }
        #expect(id == Self.note.id)
        return api.head(
            of: Self.note, part, traits: plan.traits,
            context: ResponseContext(revision: Revision(9), term: Term(2), leader: nil))
    }

    @Test func `a full download has digest, location and revision headers`() throws {
        let (response, bytes) = try head()
        #expect(response.status == 200 && bytes == 0..<1_000)
        #expect(response.fieldText("Repr-Digest") == "crc32c=:AQIDBA==:")
        #expect(response.fieldText("Content-Location") == "/snapshots/7-2")
        #expect(response.fieldText("Parley-Revision") == "5")
    }

    @Test(
        arguments: [
            ("bytes=0-", 206, 0..<1_000), ("bytes=10-19", 206, 10..<20), ("bytes=999-5000", 206, 999..<1_000),
            ("bytes=1-18446744073709551615", 206, 1..<1_000), ("bytes=1000-", 416, 0..<0),
            ("bytes=20-10", 200, 0..<1_000), ("bytes=-5", 200, 0..<1_000), ("bytes=+1-", 200, 0..<1_000),
            ("bytes=1-2,4-5", 200, 0..<1_000), ("lines=1-2", 200, 0..<1_000),
        ])
    func `a single valid Range is served as 206, and a malformed one is ignored`(
        _ range: String, _ status: Int, _ wanted: Range<Int>
    ) throws {
        let (response, bytes) = try head(["Range": range])
        #expect(response.status == status && bytes == wanted)
        guard status == 206 else { return }
        let last = wanted.upperBound - 1
        #expect(response.fieldText("Content-Range") == "bytes \(wanted.lowerBound)-\(last)/1000")
    }

    @Test func `a mismatched If-Range returns the whole backup`() throws {
        let tag = try #require(try head().response.fieldText("ETag"))
        #expect(try head(["Range": "bytes=5-", "If-Range": tag]).bytes == 5..<1_000)
        #expect(try head(["Range": "bytes=5-", "If-Range": "\"other\""]).bytes == 0..<1_000)
    }

    @Test func `a backup request is linearizable unless it names a snapshot ID`() throws {
        #expect(try local("/snapshots/latest").freshness.level == .linearizable)
        #expect(try local("/snapshots", method: .post).freshness.level == .linearizable)
        #expect(try local("/snapshots/7-2").freshness.level != .linearizable)
        #expect(immediate(.get, "/snapshots/seven")?.code == "snapshot_not_found")
    }
}
