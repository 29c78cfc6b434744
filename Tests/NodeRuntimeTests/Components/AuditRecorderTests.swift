import API
import HTTP
import Store
import Testing

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct AuditRecorderTests {
    private let harness: ComponentHarness

    init() throws {
        harness = try ComponentHarness()
    }

    private var records: [AuditRecord] { harness.main.auditTrail.newest(AuditQuery(), limit: 10) }

    private func respond(_ method: HTTP.Method, with response: Response) throws {
        let (_, handle) = try harness.request(method, "/kv/a", body: method == .put ? "v" : "")
        harness.base.responder.send(handle, response)
    }

    @Test func `changes and rejections are recorded, and successful reads are not`() throws {
        try respond(.get, with: Response(status: 200))
        #expect(records.isEmpty)
        try respond(.put, with: Response(status: 201))
        try respond(
            .get,
            with: harness.base.responder.api.problem(
                .permissionDenied, context: harness.core.responseContext()))
        #expect(Set(records.map(\.status)) == [201, 403])
        #expect(records.allSatisfy { $0.address == "127.0.0.1" })
    }

    @Test func `a write whose client disconnects is recorded once`() throws {
        let (_, handle) = try harness.request(.put, "/kv/a", body: "v")
        harness.base.auditor.recordDisconnect(of: handle)
        harness.base.auditor.recordDisconnect(of: handle)
        #expect(records.count == 1)
    }
}
