import ArgumentParser
import CLISupport
import Commands
import NodeSimulator
import Platform
import Primitives
import Simulator

/// Runs simulated clusters.
struct SimulateCommand: ParsableCommand {
    static let configuration = SimulateOptions.configuration

    @OptionGroup var options: SimulateOptions

    private var runs: SimulateOptions.Runs { options.runs }
    private var clusters: SimulateOptions.Clusters { options.clusters }
    private var failures: SimulateOptions.Failures { options.failures }
    private var runsNodes: Bool { NodeSimulation.Profile(rawValue: clusters.profile.rawValue) != nil }

    func run() throws {
        for (option, count) in [("--seeds", runs.seeds), ("--jobs", runs.jobs), ("--minutes", runs.minutes)]
        where count ?? 1 < 1 {
            throw CommandFailure.usage("\(option) must be at least 1")
        }
        let reduction = try reduction()
        try plant()
        if Profile(clusters.profile) == nil, clusters.nodes != nil || clusters.reduce != nil || failures.marks
        {
            throw CommandFailure.usage(
                "--nodes, --reduce and --marks don't apply to the \(clusters.profile.rawValue) profile")
        }
        let trial = SimulateTrial(
            name: clusters.profile, nodes: clusters.nodes, reduction: reduction,
            plant: clusters.plant,
            programs: runsNodes ? try .find(plant: clusters.plant) : nil)
        if failures.worker {
            return SimulateWorker(trial: trial, countsMarks: failures.marks).run(
                from: runs.from?.number ?? 0, count: runs.seeds ?? 1)
        }
        if let seed = runs.seed?.number {
            guard try SimulateOne(trial: trial, seed: seed, tries: failures.tries).run(trace: failures.trace)
            else { throw ExitCode(ExitStatus.failure.rawValue) }
            return
        }
        let first = runs.from?.number ?? Entropy.seed()
        var many = try SimulateMany(
            trial: trial, first: first, count: runs.seeds ?? (runs.minutes == nil ? 100 : Int.max),
            jobs: min(64, runs.jobs), minutes: runs.minutes, stopsAtFirst: failures.stopAtFirst,
            tries: failures.tries, showsMarks: failures.marks, twice: runs.twice)
        guard try many.run() else { throw ExitCode(ExitStatus.failure.rawValue) }
    }

    private func reduction() throws(CommandFailure) -> Reduction {
        guard let text = clusters.reduce else { return Reduction() }
        guard let reduction = Reduction(text) else { throw .usage("--reduce: cannot parse \(text)") }
        return reduction
    }

    private func plant() throws(CommandFailure) {
        guard let name = clusters.plant else { return }
        if runsNodes, name == NodeSimulation.ignoredSyncsBug { return }
        #if PARLEY_PLANTED
            if runsNodes, PlantedNodeBug(rawValue: name) != nil { return }
            guard let bug = PlantedBug.allCases.first(where: { "\($0)" == name }) else {
                throw .usage("--plant: there is no bug named \(name)")
            }
            PlantedBug.planted = bug
        #else
            throw .usage("--plant: this build has no planted bugs, so it cannot plant \(name)")
        #endif
    }
}

extension Profile {
    /// Converts a profile name. Returns nil for those that have no plan.
    init?(_ name: ProfileName) {
        switch name {
        case .lite: self = .lite
        case .std: self = .std
        case .members: self = .members
        case .scarce: self = .scarce
        case .wide: self = .wide
        case .long: self = .long
        case .lifecycle, .placement, .planner, .node, .fleet, .identity, .damage, .proxy, .messages, .shards:
            return nil
        }
    }
}

/// The settings used for every seed.
struct SimulateTrial {
    var name: ProfileName
    var nodes: Int?
    var reduction: Reduction
    var plant: String?
    /// Set for the profiles that run whole nodes.
    var programs: NodeSimulation.Programs?

    /// The simulation profile; nil for those that have no plan.
    var profile: Profile? { Profile(name) }

    func plan(_ seed: UInt64) -> Plan? {
        profile.map { Plan(seed: seed, profile: $0, nodes: nodes, reduction: reduction) }
    }

    /// Runs a profile that has no plan.
    func runProcesses(_ seed: UInt64, trace: ((String) -> Void)? = nil) -> RunResult {
        guard let programs, let profile = NodeSimulation.Profile(rawValue: name.rawValue) else {
            return PlannerSimulation(seed: seed, trace: trace).run()
        }
        return NodeSimulation.run(
            profile, seed: seed, programs: programs,
            trace: trace.map { print in { print("\(secondsText($0)) \($1)") } })
    }

    /// The command-line arguments for this trial.
    var arguments: [String] {
        var parts = ["--profile", name.rawValue]
        if let nodes { parts += ["--nodes", "\(nodes)"] }
        if !reduction.isEmpty { parts += ["--reduce", reduction.description] }
        if let plant { parts += ["--plant", plant] }
        return parts
    }

    /// Returns the command that reproduces a seed.
    func command(_ seed: UInt64) -> String {
        let parts = arguments.map { $0.contains(";") || $0.contains("=") ? "'\($0)'" : $0 }
        return "parley simulate --seed \(hex(seed)) " + parts.joined(separator: " ")
    }
}
