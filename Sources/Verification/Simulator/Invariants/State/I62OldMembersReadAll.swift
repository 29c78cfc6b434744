import Primitives

/// As long as a member runs the first release, the log holds nothing that only later ones can read. Of that,
/// a replica proposes by itself only that the log's time turns back.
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
                    "entry \(index) turns the log's time back, which the first release can't read")
                index = index.next
            }
        default: break
        }
    }
}
