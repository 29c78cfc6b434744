// The steps that the node's algorithms take are written down, and streams are told of them.
import API
import Clocks
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol
import Watches

extension NodeLoop {
    /// Writes a step down.
    func tell(_ step: TransitionTrail.Step) {
        trail.note(step, time: wall, hybrid: clocks.departure(at: wall))
        streams.stir(.transitions)
    }

    /// Records a step of the replicated state, with the permission to read its subject.
    func record(_ step: CoordinationStep) {
        var record = TransitionTrail.Step(step)
        record.need =
            switch step {
            case .lease(let id, _): Need(.read, .leases, id)
            case .seat(let seat, _, _, _, _, _): Need(.read, seat.kind.things, seat.name)
            case .task(let id, _, _, _, _, _): needToRead(id)
            case .part: Need(.read, .jobs)
            case .member(let group, _, _, _, _): Need(.read, .groups, group)
            }
        tell(record)
    }

    /// The kind is looked up only if there are users. Without it, the step is for readers of all tasks.
    private func needToRead(_ task: TaskID) -> Need {
        let kind = node.replica.keyspace.access.isFounded ? node.replica.keyspace.task(task)?.kind : nil
        return kind.map { Need(.read, .tasks, $0) } ?? Need(.read, .tasks)
    }

    func follow(_ plan: TransitionPlan, on connection: ConnectionID) {
        let readable = ReadableTransitions(trail) { [unowned self] in reader(on: connection) }
        let source = LogSource(
            readable, plan.query, after: trail.place(after: plan.query.after), plan.format, api)
        begin(
            source, api.transitionStream(of: plan, context: context()), most: plan.most, wait: plan.wait,
            plan.traits, on: connection)
    }
}

extension TransitionTrail.Step {
    /// What a command did to a lease, or to somebody who wants to hold something.
    init(_ step: CoordinationStep) {
        switch step {
        case .lease(let id, let cause):
            self.init(
                .lease, of: id, from: cause == .granted ? .absent : .running,
                to: cause == .granted ? .running : .absent, cause)
        case .seat(let seat, let owner, let token, let from, let to, let cause):
            self.init(.seats[seat.kind] ?? .seat(seat.kind), of: seat.name, from: from, to: to, cause)
            if !owner.isEmpty { details.append(("owner", .text(owner))) }
            if token > 0 { details.append(("token", .number(token))) }
        case .task(let id, let worker, let token, let from, let to, let cause):
            self.init(.task, of: id.description, from: from, to: to, cause)
            if !worker.isEmpty { details.append(("worker", .text(worker))) }
            if token > 0 { details.append(("token", .number(token))) }
        case .part(let id, let part, let worker, let token, let from, let to, let cause):
            self.init(.job, of: "\(id)/\(part)", from: from, to: to, cause)
            details += [("worker", .text(worker)), ("token", .number(token))]
        case .member(let group, let member, let from, let to, let cause):
            self.init(.group, of: group, from: from, to: to, cause)
            details.append(("worker", .text(member.worker)))
            if member.generation > 0 { details.append(("generation", .number(member.generation))) }
        }
    }
}

extension AlgorithmSpecification {
    /// Made once: they are asked for with each step.
    static let seats = Dictionary(uniqueKeysWithValues: SeatKind.allCases.map { ($0, seat($0)) })
}
