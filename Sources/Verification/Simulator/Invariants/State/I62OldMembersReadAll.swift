import Primitives

/// While any member runs the first release, the log contains nothing that only later releases can read. The
/// only such entry that a replica proposes by itself is a time rewind.
final class OldMembersReadAll: Invariant {
    static let name = "I62"
    static let promise = "Nothing is committed that a member can't read."
    let facts: FactKinds = [.fault, .grown]
    private var hasOldMember = false

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .fault(.oldRelease, _): hasOldMember = true
        case .grown(_, var index, let last) where hasOldMember:
            while index <= last {
                try demand(
                    chronicle.store.applied(at: index)?.coordination?.turnsBack != true,
                    "entry \(index) rewinds the log's time, which the first release can't read")
                index = index.next
            }
        default: break
        }
    }
}
