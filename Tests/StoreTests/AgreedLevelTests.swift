import Primitives
import Testing

@testable import Store

@Suite struct AgreedLevelTests {
    @Test func `a new store equals one that an entry has raised to the newest level`() throws {
        var (new, raised) = (Keyspace(), Keyspace(level: .first))
        #expect(try raised.restored().agreedLevel == .first)
        #expect(try new.restored().agreedLevel == .newest)
        new.apply(.coordinate(.agree(.newest)))
        raised.apply(.coordinate(.agree(.newest)))
        // The log's chain begins after the entry that raises the level.
        new.coordination.remove(RowKey(.logChain))
        #expect(new.digest == raised.digest)
    }

    @Test func `the agreed format level rises, never falls, and survives a checkpoint`() throws {
        var keyspace = Keyspace(level: .first)
        #expect(keyspace.agreedLevel == .first)
        let (revision, digest) = (keyspace.revision, keyspace.digest)
        #expect(
            keyspace.apply(.coordinate(.agree(FormatLevel(2)))) == .coordinated(.agreedLevel(FormatLevel(2))))
        #expect(
            keyspace.apply(.coordinate(.agree(.first))) == .coordinated(.agreedLevel(FormatLevel(2))))
        #expect(keyspace.agreedLevel == FormatLevel(2))
        #expect(keyspace.revision == revision)
        #expect(keyspace.digest != digest)
        #expect(try keyspace.restored().agreedLevel == FormatLevel(2))
    }

    @Test func `format level zero is rejected as malformed`() {
        var keyspace = Keyspace(level: .first)
        #expect(keyspace.apply(.coordinate(.agree(FormatLevel(0)))) == .rejected(.malformedCommand))
        #expect(keyspace.agreedLevel == .first)
    }
}
