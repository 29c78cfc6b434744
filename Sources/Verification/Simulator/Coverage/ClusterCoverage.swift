import Consensus
import Primitives
import Replication

extension CoverageMark {
    static let cluster: [CoverageMark: String] = [
        .transferSucceeded: "leadership transferred",
        .transferTimedOut: "leadership transfer timed out",
        .transferToLagging: "leadership transfer to a node whose log is behind",
        .transferWithUncommitted: "leadership transfer with uncommitted entries",
        .transferNotLeader: "transfer requested from a node that is not the leader",
        .transferSuperseded: "leadership transfer superseded by another transfer",
        .transferToItself: "transfer to the current leader",
        .transferEndedBySteppingDown: "leader stepped down during a transfer",
        .transferTargetDied: "transfer target crashed",
        .writeDuringTransfer: "write arrived during a leadership transfer",
        .pausedLeaderDeposed: "paused leader resumed and saw a later term",
        .pausedLeaderGoesOn: "paused leader resumed and kept its leadership",
        .pausedLongerThanElection: "node paused for longer than an election takes",
        .wallBackOnLeader: "leader's wall clock stepped back",
        .wallFarAhead:
            "leader's wall clock was more than an hour ahead of the store's latest command timestamp",
        .wholeClusterDown: "all nodes down at the same time",
        .wholeClusterBack: "leader elected after all nodes had been down",
        .majorityDown: "majority of nodes down at the same time",
        .crashSoonAfterStart: "node crashed within a second of starting",
        .crashLoop: "node crashed three times within ten seconds",
        .leaderDied: "leader crashed",
        .leaderRestartedUnnoticed: "leader restarted and was re-elected before any other node became leader",
        .requestLost: "peer request lost",
        .answerLostOnTheWay: "peer response lost",
        .requestDoubled: "peer request duplicated",
        .requestTimedOut: "peer request timed out",
        .connectionBroken: "peer connection broke",
        .peerGone: "node detected that a peer's connections closed",
        .healedWithoutLeader: "cluster had no leader when fault injection ended",
        .healedWithTwoLeaders: "two nodes were in the leader role when fault injection ended",
        .nodeDownAtHealing: "a node was down when fault injection ended",
        .quietTerm: "leader committed only its initial no-op entry",
        .manyTerms: "run with twenty or more terms",
        .oneTerm: "run with a single term",
    ]
}

/// Counts the rare states (coverage marks) that a run reaches in processes, clocks, leadership transfers and
/// the cluster as a whole.
final class ClusterCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [
        .started, .died, .stalled, .client, .event, .receivedPeerMessage, .transit, .phase, .turnEnded,
        .elected, .ended,
        .firstCommitted,
    ]
    private let coverage: CoverageCounts
    private var wallClocks: [Int: (wall: WallTime, life: Int)] = [:]
    private var pausedAt: [Int: (time: Instant, isLeader: Bool, term: Term)] = [:]
    private var resumed: [Int: Term] = [:]
    private var startedAt: [Int: Instant] = [:]
    private var deaths: [Int: [Instant]] = [:]
    private var crashedLeader: (node: Int, term: Term)?
    private var wereAllDown = false
    private var transfers: [Int: NodeID] = [:]
    private var commits = 0
    private var leaderTerm = Term.zero

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ observed: SimulationEvent, _ observations: ClusterObservations) {
        switch observed {
        case .started(let nodeIndex): startedAt[nodeIndex] = observations.time
        case .died(let nodeIndex, _): recordCrash(observations.nodes[nodeIndex], observations)
        case .stalled(let nodeIndex, let isPaused):
            recordPause(observations.nodes[nodeIndex], isPaused, observations)
        case .client(let nodeIndex, let effect): recordClientEffect(effect, observations.nodes[nodeIndex])
        case .event(let nodeIndex, let event): recordEvent(event, observations.nodes[nodeIndex], observations)
        case .transit(let transit, let fate): recordTransmission(transit, fate)
        case .phase(.liveness): recordHealing(observations)
        case .elected(let nodeIndex): recordElection(observations.nodes[nodeIndex])
        case .firstCommitted(_, let from, let upTo): commits += Int(upTo - from) + 1
        case .turnEnded(let nodeIndex): recordTurn(observations.nodes[nodeIndex])
        case .ended:
            let terms = observations.nodes.reduce(Term.zero) { max($0, $1.now.term) }
            coverage.hit(.manyTerms, if: terms.rawValue >= 20)
            coverage.hit(.oneTerm, if: terms.rawValue == 1)
        default: break
        }
    }

    private func recordCrash(_ node: NodeGhost, _ observations: ClusterObservations) {
        let now = observations.time
        coverage.hit(.crashSoonAfterStart, if: startedAt[node.index].map { now - $0 < .seconds(1) } ?? false)
        var recent = deaths[node.index, default: []].filter { now - $0 < .seconds(10) }
        recent.append(now)
        deaths[node.index] = recent
        coverage.hit(.crashLoop, if: recent.count == 3)
        (wallClocks[node.index], pausedAt[node.index], resumed[node.index]) = (nil, nil, nil)
        coverage.hit(.transferTargetDied, if: transfers.values.contains(node.id))
        transfers[node.index] = nil
        if node.now.role == .leader {
            coverage.hit(.leaderDied)
            crashedLeader = (node.index, node.now.term)
        }
        let alive = observations.nodes.count { $0.isAlive }
        coverage.hit(.majorityDown, if: alive * 2 < observations.nodes.count && alive > 0)
        if alive == 0 {
            coverage.hit(.wholeClusterDown)
            wereAllDown = true
        }
    }

    private func recordPause(_ node: NodeGhost, _ isPaused: Bool, _ observations: ClusterObservations) {
        if isPaused {
            pausedAt[node.index] = (observations.time, node.now.role == .leader, node.now.term)
        } else if let pause = pausedAt.removeValue(forKey: node.index) {
            coverage.hit(.pausedLongerThanElection, if: observations.time - pause.time > .seconds(1))
            if pause.isLeader { resumed[node.index] = pause.term }
        }
    }

    private func recordClientEffect(_ effect: ReplicaEffect, _ node: NodeGhost) {
        switch effect {
        case .transferEnded(_, let outcome):
            transfers[node.index] = nil
            switch outcome {
            case .newTerm: coverage.hit(.transferSucceeded)
            case .timedOut: coverage.hit(.transferTimedOut)
            case .notLeader: coverage.hit(.transferNotLeader)
            case .superseded: coverage.hit(.transferSuperseded)
            case .alreadyLeader: coverage.hit(.transferToItself)
            case .steppedDown: coverage.hit(.transferEndedBySteppingDown)
            case .noSuchVoter: break
            }
        case .transition(let transition):
            if transition.from == .leader, resumed.removeValue(forKey: node.index) != nil {
                coverage.hit(.pausedLeaderDeposed)
            }
        default: break
        }
    }

    private func recordEvent(_ event: NodeEvent, _ node: NodeGhost, _ observations: ClusterObservations) {
        switch event {
        case .transferLeadership(let target):
            guard node.now.role == .leader else { return }
            if let target, let other = observations.node(target) {
                transfers[node.index] = target
                coverage.hit(.transferToLagging, if: other.disk.log.last != node.now.last)
            }
            coverage.hit(.transferWithUncommitted, if: node.now.last.index > node.now.commit)
        case .write: coverage.hit(.writeDuringTransfer, if: node.now.transferTarget != nil)
        case .peerDisconnected: coverage.hit(.peerGone)
        default: break
        }
    }

    private func recordTransmission(_ transit: Transmission, _ fate: TransitFailure) {
        switch fate {
        case .lost: coverage.hit(transit.kind == .answer ? .answerLostOnTheWay : .requestLost)
        case .duplicated: coverage.hit(.requestDoubled)
        case .timedOut: coverage.hit(.requestTimedOut)
        case .broken: coverage.hit(.connectionBroken)
        }
    }

    private func recordHealing(_ observations: ClusterObservations) {
        let leaders = observations.nodes.count { $0.isAlive && $0.now.role == .leader }
        coverage.hit(.healedWithoutLeader, if: leaders == 0)
        coverage.hit(.healedWithTwoLeaders, if: leaders > 1)
        coverage.hit(.nodeDownAtHealing, if: observations.nodes.contains { !$0.isAlive })
    }

    private func recordElection(_ node: NodeGhost) {
        if let lastCrash = crashedLeader {
            let isSame = lastCrash.node == node.index && lastCrash.term.next == node.now.term
            coverage.hit(.leaderRestartedUnnoticed, if: isSame)
            crashedLeader = nil
        }
        if wereAllDown {
            coverage.hit(.wholeClusterBack)
            wereAllDown = false
        }
        coverage.hit(.quietTerm, if: leaderTerm > .zero && commits <= 1)
        (commits, leaderTerm) = (0, node.now.term)
    }

    private func recordTurn(_ node: NodeGhost) {
        guard node.now.role == .leader else {
            wallClocks[node.index] = nil
            return
        }
        if let last = wallClocks[node.index], last.life == node.incarnation {
            coverage.hit(.wallBackOnLeader, if: node.wall < last.wall)
        } else {
            let ahead = node.wall.milliseconds - node.now.state.lastTime.milliseconds
            coverage.hit(.wallFarAhead, if: node.now.state.lastTime.milliseconds > 0 && ahead > 3_600_000)
        }
        wallClocks[node.index] = (node.wall, node.incarnation)
        if resumed[node.index] == node.now.term, node.now.commit > node.before.commit {
            coverage.hit(.pausedLeaderGoesOn)
            resumed[node.index] = nil
        }
    }
}
