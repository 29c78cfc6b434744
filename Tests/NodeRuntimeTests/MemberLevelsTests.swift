import Primitives
import Testing

@testable import ReplicaRuntime

@Suite struct MemberLevelsTests {
    @Test func `the common format level is the minimum, once every member has reported`() {
        var levels = MemberLevels(own: FormatLevel(6), peers: 2)
        #expect(levels.common == nil)
        levels.record(FormatLevel(7), of: 0)
        #expect(levels.common == nil)
        levels.record(FormatLevel(5), of: 1)
        #expect(levels.common == FormatLevel(5))
        levels.record(FormatLevel(8), of: 1)
        #expect(levels.common == FormatLevel(6))
        // A new process may run another release.
        levels.forget(1)
        #expect(levels.common == nil)
    }

    @Test func `a single node's common format level is its own`() {
        #expect(MemberLevels(own: .newest, peers: 0).common == .newest)
    }

    @Test func `a namespace follows the level of the root group`() {
        var levels: MemberLevels = MemberLevels(own: .newest, peers: 1)
        #expect(levels.next(after: .oldestServed, root: .newest) == .newest)
        #expect(levels.next(after: .oldestServed, root: nil) == nil)
        levels.record(.newest, of: 0)
        #expect(levels.next(after: .oldestServed, root: nil) == .newest)
        #expect(levels.next(after: .oldestServed, root: .oldestServed) == nil)
        #expect(levels.next(after: .first, root: .oldestServed) == .oldestServed)
    }
}
