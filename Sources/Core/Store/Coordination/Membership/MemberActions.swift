// The membership actions. Each returns the resulting member list.

package import Primitives

enum MemberActions {
    static let all: [any Action.Type] = [FoundMembers.self, ChangeMembers.self]
}

/// Records the initial members that the nodes were started with, once all of them support the member list.
package struct FoundMembers: Action {
    package static let code = ActionCode(52, 1)
    package var members: [ClusterMember] = []
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.list("members", &members)
    }

    package func needs(in _: Keyspace, by _: Judge) -> [Need]? {
        nil  // Only the leader proposes it.
    }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> ClusterMembers {
        if state.memberList.version == 0, let last = members.last {
            var list = state.memberList
            (list.all, list.lastNumber) = (members, last.id.rawValue)
            state.set(&list)
        }
        return state.memberList
    }
}

/// The desired state of one member.
package struct MemberWish: Fielded, Equatable {
    /// Whether the member must already exist, must be new, or may be either.
    package enum Presence: UInt8, WordValue { case either = 1, known, new }

    package var name = "", presence = Presence.either
    /// Nil keeps the current value.
    package var url: String?, part: MemberPart?
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("name", &name, .name.needed)
        try f.hidden(&presence)
        try f("peer_url", &url)
        try f("role", &part)
    }
}

/// Changes the cluster membership atomically.
package struct ChangeMembers: AuthorizedAction {
    package static let code = ActionCode(52, 2)
    package var wishes: [MemberWish] = []
    /// Whether members that are not listed are removed.
    package var isWhole = false
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.list("members", &wishes)
        try f.hidden(&isWhole)
    }

    package var permission: Need { Need(.admin, .cluster) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> ClusterMembers {
        var list = state.memberList
        do throws(MemberRefusal) {
            try change(&list)
        } catch { throw .coordination(.member(error)) }
        if list != state.memberList { state.set(&list) }
        return list
    }

    /// Applies the change to `list`, or throws if it is invalid.
    package func change(_ list: inout ClusterMembers) throws(MemberRefusal) {
        guard list.version > 0 else { throw .notYet }
        var named: Set<NodeID> = []
        for wish in wishes { named.insert(try list.take(wish)) }
        if isWhole {
            for place in list.all.indices where !named.contains(list.all[place].id) {
                list.all[place].part = .leaver
            }
        }
        let staying = list.staying
        guard staying.contains(where: { $0.part == .voter }) else { throw .noVoter }
        guard staying.count <= ClusterMembers.most else { throw .tooMany }
        for member in staying {
            if let other = staying.first(where: { $0.url == member.url && $0.id != member.id }) {
                throw .sameURL(member.url, of: other.name)
            }
        }
        let leavers = list.all.filter { $0.part == .leaver }
        let forgotten = Set(leavers.dropLast(ClusterMembers.mostLeavers).map(\.id))
        list.all.removeAll { forgotten.contains($0.id) }
    }
}

extension ClusterMembers {
    fileprivate mutating func take(_ wish: MemberWish) throws(MemberRefusal) -> NodeID {
        guard let place = all.firstIndex(where: { $0.name == wish.name && $0.part != .leaver }) else {
            guard wish.presence != .known, let url = wish.url else { throw .notFound(wish.name) }
            lastNumber += 1
            var member = ClusterMember(id: NodeID(lastNumber), name: wish.name, url: url)
            member.part = wish.part ?? .voter
            all.append(member)
            return member.id
        }
        guard wish.presence != .new else { throw .exists(wish.name) }
        if let url = wish.url { all[place].url = url }
        if let part = wish.part { all[place].part = part }
        return all[place].id
    }
}

extension Keyspace {
    fileprivate mutating func set(_ list: inout ClusterMembers) {
        list.version += 1
        coordination.set(RowKey(.members), list)
        memberList = list
    }

    /// Clears the member list, because the state is being restored into a new cluster.
    mutating func forgetMembers() {
        coordination.remove(RowKey(.members))
        memberList = ClusterMembers()
    }
}
