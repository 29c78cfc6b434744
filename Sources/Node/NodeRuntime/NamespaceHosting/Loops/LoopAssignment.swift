/// Chooses the event loop for a new replica, so that the groups of a namespace use different cores.
enum LoopAssignment {
    struct Candidate: Equatable {
        let namespace: String
        /// Whether this node is meant to lead the group, which is more work than following.
        let leads: Bool
    }

    /// Returns an index of `loops`, which has the replicas of each loop. The first is the main one.
    static func loop(for new: Candidate, among loops: [[Candidate]]) -> Int {
        func load(_ index: Int) -> (Int, Int, Int, Int) {
            let replicas: [Candidate] = loops[index]
            return (
                replicas.count { $0.namespace == new.namespace }, replicas.count { $0 == new },
                replicas.count,
                index == 0 ? 1 : 0
            )
        }
        return usable(among: loops.count).min { load($0) < load($1) } ?? 0
    }

    /// Returns the loop for the namespace at this position among those that have a port.
    static func loop(forPort position: Int, among count: Int) -> Int {
        count - 1 - position % usable(among: count).count
    }

    /// The main loop also routes every request, which beside two others is a full share of the work.
    static func usable(among count: Int) -> Range<Int> { (count > 2 ? 1 : 0)..<count }
}
