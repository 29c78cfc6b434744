import Primitives
import Replication
import Testing

@Suite struct HistoryEnvelopeTests {
    private func envelope(_ level: FormatLevel, _ stamp: HistoryStamp, _ unapplied: HistoryID?) -> Envelope {
        var envelope = Envelope(
            cluster: ClusterID(7), from: NodeID(1), to: NodeID(2), incarnation: 3, batch: 4,
            messages: [.transfer(to: NodeID(2))])
        (envelope.level, envelope.history, envelope.unappliedHistoryID) = (level, stamp, unapplied)
        return envelope
    }

    @Test(
        arguments: [
            HistoryStamp(), HistoryStamp(origin: 5), HistoryStamp(id: HistoryID(6), since: LogIndex(3)),
            HistoryStamp(origin: .max, id: HistoryID(.max), since: LogIndex(1 << 40)),
        ], [nil, HistoryID(.max)])
    func `a batch carries the history stamp`(stamp: HistoryStamp, unapplied: HistoryID?) throws {
        let sent = envelope(.oldestServed, stamp, unapplied)
        #expect(try Envelope(decoding: sent.encode()) == sent)
        #expect(HistoryStamp(stamp.description) == stamp)
    }

    @Test(arguments: ["", "1-2", "1-2-3-4", "1-x-3", "10000000000000000-1-1"])
    func `a malformed stamp is rejected`(text: String) {
        #expect(HistoryStamp(text) == nil)
    }
}
