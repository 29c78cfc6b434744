import Primitives
import Testing

@testable import ReplicaRuntime

@Suite struct MemberLevelsTests {
    @Test func `the common format level is the minimum, once every member has reported`() {
        var levels = MemberLevels(own: FormatLevel(3), peers: 2)
        #expect(levels.common == nil)
        levels.record("4", of: 0)
        #expect(levels.common == nil)
        levels.record("2", of: 1)
        #expect(levels.common == FormatLevel(2))
        levels.record("7", of: 1)
        #expect(levels.common == FormatLevel(3))
        // A new process may run another release.
        levels.forget(1)
        #expect(levels.common == nil)
    }

    @Test(arguments: [nil, "", "two", "-1", "65536"])
    func `a missing or invalid announcement counts as the first format level`(said announcement: String?) {
        var levels = MemberLevels(own: .newest, peers: 1)
        levels.record(announcement, of: 0)
        #expect(levels.common == .first)
    }

    @Test func `a single node's common format level is its own`() {
        #expect(MemberLevels(own: .newest, peers: 0).common == .newest)
    }

    @Test func `a namespace follows the level of the root group`() {
        var levels: MemberLevels = MemberLevels(own: .newest, peers: 1)
        #expect(levels.next(after: .namespaces, root: .newest) == .newest)
        #expect(levels.next(after: .namespaces, root: nil) == nil)
        levels.record("\(FormatLevel.newest)", of: 0)
        #expect(levels.next(after: .namespaces, root: nil) == .newest)
        #expect(levels.next(after: .namespaces, root: .namespaces) == nil)
        #expect(levels.next(after: .first, root: .namespaces) == .namespaces)
    }
}
