import Primitives
import Testing

@testable import Store

@Suite struct ShardMoveTests {
    private static let shard: ShardID = ShardID(9)

    private func step(
        _ step: ChangeShard.Step, epoch: UInt64 = 1, _ configure: (inout ChangeShard) -> Void = { _ in }
    ) -> ChangeShard {
        var change: ChangeShard = ChangeShard(step, of: Self.shard, epoch: epoch)
        configure(&change)
        return change
    }

    @Test(arguments: [false, true]) func `a move keeps every write, across restarts`(isOwn: Bool) throws {
        var (source, destination): (ShardGroup, ShardGroup) = (ShardGroup(), ShardGroup())
        let address: ShardID? = isOwn ? nil : Self.shard
        if !isOwn { try source.run(step(.create, epoch: 0)) }
        source.term = Term(5)
        source.put("a", to: address)
        let frozen: Keyspace = source[Self.shard] ?? source.state.ownStore

        #expect(try destination.run(step(.begin)))
        for (index, chunk) in frozen.checkpoint().chunks(ofAtMost: 100).enumerated() {
            let next: ChangeShard = step(.receive) { ($0.position, $0.bytes) = (UInt64(index * 100), chunk) }
            #expect(try destination.run(next) && destination.run(next))
        }
        #expect(try destination.run(step(.load)))

        var commands: [[UInt8]] = [source.command(ShardGroup.put("b"), to: address)]
        source.put("b", to: address)
        let seal: ChangeShard = step(.seal) { $0.isOwn = isOwn }
        // The log of an own store includes its seal.
        if isOwn { commands.append(source.command(.act(seal), to: .carrier)) }
        #expect(try source.run(seal))
        #expect(try !source.run(step(.cancel) { $0.isOwn = isOwn }))
        #expect(source.put("lost", to: address) == false)

        let sealed: Keyspace = try #require(source[Self.shard])
        let activation: ChangeShard = step(.activate) { $0.position = sealed.fingerprint }
        #expect(try !destination.run(activation))
        #expect(destination.put("early", to: Self.shard) == false)
        let follow: ChangeShard = step(.follow) {
            $0.position = frozen.appliedIndex.next.rawValue
            $0.entries = commands.map { command in ShardEntry { ($0.term, $0.command) = (Term(5), command) } }
        }
        #expect(try destination.run(follow) && destination.run(follow) && destination.run(activation))
        #expect(destination[Self.shard]?.digest == sealed.digest)

        destination.put("c", to: Self.shard)
        #expect(destination[Self.shard]?.text() == "a=1 b=1 c=1")
        #expect(destination[Self.shard]?.appliedTerm == Term(6))
        #expect(try source.run(step(.drop, epoch: 0)))
        #expect(source.state.countInGroup == 0 && source.phase(of: Self.shard) == .gone)
        #expect(try !destination.run(step(.begin) { $0.attempt = 7 }))
    }

    @Test func `a cancelled move is never sealed`() throws {
        var source: ShardGroup = ShardGroup()
        try source.run(step(.create, epoch: 0))
        #expect(try source.run(step(.cancel)))
        #expect(try !source.run(step(.seal)))
        #expect(source.put("a", to: Self.shard) == true)
        #expect(try source.run(step(.seal, epoch: 2)))
    }
}
