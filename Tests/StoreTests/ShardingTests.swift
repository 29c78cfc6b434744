import Primitives
import Testing

@testable import Store

@Suite struct ShardingTests {
    /// The values come from an independent implementation. A change would strand stored keys.
    @Test(arguments: [("a", 216), ("user42/cart", 159), ("größe", 250)])
    func `the hash is stable`(name: String, shard: Int) {
        #expect(Sharding { $0.count = 251 }.shard(of: Array(name.utf8)) == shard)
    }

    /// Clients are written against these values, which WriteAClient.md lists.
    @Test(arguments: [
        ("ann", [16, 16, 16]), ("ann/apples", [19, 16, 19]), ("ann/apples/red", [34, 16, 19]),
        ("/ann", [16, 27, 16]), ("größe", [24, 24, 24]),
    ])
    func `the hash matches the manual at each depth`(name: String, shards: [Int]) {
        let found: [Int] = (0...2).map { depth in
            Sharding { ($0.count, $0.depth) = (48, depth) }.shard(of: Array(name.utf8))
        }
        #expect(found == shards)
    }

    @Test(arguments: [2, 3, 16, 48]) func `similar names spread evenly`(count: Int) {
        var sizes = [Int](repeating: 0, count: count)
        let sharding = Sharding { $0.count = count }
        for number in 0..<count * 400 { sizes[sharding.shard(of: Array("user\(number)".utf8))] += 1 }
        #expect(sizes.allSatisfy { (320...480).contains($0) })
    }

    @Test(arguments: 0...2) func `a range has a shard only if all of its keys do`(depth: Int) {
        var random = SeededRandom(seed: UInt64(depth))
        let (sharding, alphabet) = (Sharding { ($0.count, $0.depth) = (64, depth) }, Array("./0a".utf8))
        func name() -> [UInt8] {
            (0...random.next(below: 5)).map { _ in alphabet[Int(random.next(below: 4))] }
        }
        let keys = (0..<300).map { _ in name() }
        var confined = 0
        for _ in 0..<300 {
            for range in [KeyRange.prefix(name()), .only(name()), KeyRange(start: name(), end: name())] {
                guard let shard = sharding.shard(of: range) else { continue }
                confined += 1
                #expect(keys.allSatisfy { !range.contains($0) || sharding.shard(of: $0) == shard })
            }
        }
        #expect(confined >= (depth == 0 ? 300 : 330))
    }
}
