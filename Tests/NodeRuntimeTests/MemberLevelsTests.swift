import Primitives
import Testing

@testable import NodeRuntime

@Suite struct MemberLevelsTests {
    @Test func `the least that anybody reads is what all read, once all are known`() {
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
    func `who says nothing that makes sense reads what the first releases read`(said announcement: String?) {
        var levels = MemberLevels(own: .newest, peers: 1)
        levels.record(announcement, of: 0)
        #expect(levels.common == .first)
    }

    @Test func `a node alone needs nobody`() {
        #expect(MemberLevels(own: .newest, peers: 0).common == .newest)
    }
}
