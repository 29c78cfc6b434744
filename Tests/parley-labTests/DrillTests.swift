import Commands
import Linearizability
import ParleyClient
import Primitives
import Testing

@testable import parley_lab

@Suite struct DrillTests {
    private static let ms: Int64 = 1_000_000

    private func gap(_ responses: [Int64], from begun: Int64 = 100, undone: Int64 = 200) -> DrillGap {
        DrillGap(
            among: responses.map { $0 * Self.ms }, from: begun * Self.ms, undone: undone * Self.ms,
            to: 3_000 * Self.ms)
    }

    @Test func `the longest outage is measured from the last response before it`() {
        #expect(gap([10, 900, 950, 2_000, 2_100, 2_900], from: 1_000).milliseconds == 1_050)
        // Gaps before the fault do not count.
        #expect(gap([1, 990, 1_100, 2_000, 2_500, 2_990], from: 1_000).milliseconds == 900)
        #expect(gap([1, 990, 1_100, 2_000, 2_500, 2_990], from: 1_000, undone: 1_200).hasRecovered)
    }

    @Test func `a cluster that never responds again is reported as not recovered`() {
        #expect(gap([50, 90, 99]).milliseconds == 2_901)
        #expect(!gap([50, 90, 99]).hasRecovered)
        #expect(gap([]).milliseconds == 2_900)
        #expect(!gap([]).hasRecovered)
        // Responses after the end do not count, and a fault undone just before the end is inconclusive.
        #expect(!gap([50, 90, 99, 3_500]).hasRecovered)
        #expect(gap([50, 90, 99], undone: 2_900).hasRecovered)
    }

    private func cluster(_ count: Int) -> DrillCluster {
        let names = (1...count).map { "n\($0)" }
        return DrillCluster(
            nodes: names.map { .init(name: $0, endpoint: Endpoint("\($0):7071")!) }, voters: names)
    }

    private func request(_ kind: DrillKind, _ count: Int = 3) -> String {
        let call = cluster(count).fault(kind, leader: "n2", for: .seconds(5)).call
        return "\(call.method) \(call.target) " + String(decoding: call.body ?? [], as: UTF8.self)
    }

    @Test func `each drill is one request, whose effect ends automatically`() {
        #expect(request(.leaderLoss) == "POST /faults/nodes/n2/pause?for=5000ms ")
        #expect(request(.followerLoss) == "POST /faults/nodes/n1/pause?for=5000ms ")
        #expect(
            request(.partition) == #"POST /faults/partition?ttl=15000ms {"groups":[["n2"],["n1","n3"]]}"#)
        #expect(request(.partition, 5).hasSuffix(#"{"groups":[["n2","n1"],["n3","n4","n5"]]}"#))
        #expect(request(.oneWay) == #"POST /faults/partition?ttl=15000ms {"from":["n2"],"to":["n1"]}"#)
        #expect(request(.slowLinks) == #"PUT /faults/links/*/*?ttl=15000ms {"delay_ms":50}"#)
        #expect(request(.lossyLinks) == #"PUT /faults/links/*/*?ttl=15000ms {"drop":0.3}"#)
        #expect(request(.handOver) == "POST /leader/transfer?to=n1 ")
    }
}
