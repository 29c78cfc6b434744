import CSimulation
import Glibc
import Platform
package import Primitives
package import Simulator

/// The profiles that run unmodified `parley` processes in virtual time.
package enum NodeSimulation {
    package enum Profile: String {
        case node, lifecycle, placement, fleet, identity, damage, proxy, messages, shards
    }

    private enum LifecycleScenario: CaseIterable {
        case recovery, powerFailure, repeatedRestore
    }

    package struct Programs {
        let server: String
        let library: String
        let environment: [String]
        let ignoresSyncs: Bool

        /// `environment` has further `NAME=VALUE` entries for the simulated processes.
        package init(server: String, library: String, environment: [String], ignoresSyncs: Bool) {
            self.server = server
            self.library = library
            self.environment = environment
            self.ignoresSyncs = ignoresSyncs
        }
    }

    /// The bug that any build can plant: syncs of files have no effect shortly before a power failure.
    package static let ignoredSyncsBug: String = "ignoresSyncs"

    private static let descriptors: Int = 8_192

    package static func run(
        _ profile: Profile, seed: UInt64, programs: Programs, trace: ((Instant, String) -> Void)?
    ) -> RunResult {
        let scheduler: Scheduler = Scheduler(seed: seed, trace: trace)
        // TMPDIR may be too long for the path of a Unix socket.
        let directory: String = "\(P_tmpdir)/parley-simulation-" + hexadecimal(Entropy.seed(), digits: 16)
        var cluster: Cluster?
        _ = ProcessLimits.raiseDescriptorLimit(descriptors)
        simulation_pin(1)
        defer {
            cluster?.shutDown()
            try? Files.removeRecursively(directory)
            simulation_pin(0)
        }
        scheduler.run {
            try Files.createDirectory(directory)
            let created: Cluster = try Cluster(
                scheduler: scheduler, programs: programs, directory: directory, hasCPUQuota: profile != .proxy
            )
            cluster = created
            try await perform(profile, seed: seed, on: created)
        }
        scheduler.statistics.runs = 1
        scheduler.statistics.virtualTime = scheduler.now.nanoseconds
        return RunResult(
            violation: scheduler.violation, at: scheduler.now, hash: scheduler.hash,
            statistics: scheduler.statistics)
    }

    private static func perform(_ profile: Profile, seed: UInt64, on cluster: Cluster) async throws {
        // Scenarios take turns, so that a few consecutive seeds cover all of them.
        func select<Scenario>(_ all: [Scenario]) -> Scenario { all[Int(seed % UInt64(all.count))] }
        let procedures: Procedures = Procedures(cluster)
        cluster.hasNamespacePorts = profile == .node
        if profile == .fleet { cluster.spreadOverZones() }
        let proxyScenario: ProxyScenarios.Kind = select(ProxyScenarios.Kind.allCases)
        if profile == .proxy { ProxyScenarios.addProxy(for: proxyScenario, to: cluster) }
        try await procedures.install()
        switch profile {
        case .node: return try await runWorkloads(on: cluster, procedures: procedures)
        case .placement:
            try await PlacementScenarios(cluster).perform(select(PlacementScenarios.Kind.allCases))
        case .fleet:
            try await FleetScenarios(cluster, procedures).perform(select(FleetScenarios.Kind.all))
        case .proxy: try await ProxyScenarios(cluster, procedures).perform(proxyScenario)
        case .messages: try await runMessages(on: cluster, procedures: procedures)
        case .shards:
            return try await ShardScenarios(cluster, procedures).perform(
                select(ShardMoveWorkload.Kind.allCases))
        case .identity: try await runLogins(on: cluster)
        case .damage:
            try await DiskDamage(cluster).inject(select(DiskDamage.Kind.allCases), procedures: procedures)
        case .lifecycle:
            switch select(LifecycleScenario.allCases) {
            case .recovery: try await procedures.perform(.recovery)
            case .powerFailure: try await PowerFailure(cluster).inject()
            case .repeatedRestore: return try await RepeatedRestore(cluster).perform()
            }
        }
        try await procedures.awaitHealth()
    }

    private static func runLogins(on cluster: Cluster) async throws {
        let workload: IdentityWorkload = IdentityWorkload(cluster)
        try await workload.addIssuer()
        workload.start()
        for _ in 0..<cluster.scheduler.plan.number(in: 2...3) {
            try await cluster.scheduler.sleep(upTo: .seconds(5))
            try await Faults(cluster).injectOne()
        }
        workload.requestStop()
        try await workload.finish()
    }

    private static func runMessages(on cluster: Cluster, procedures: Procedures) async throws {
        let scheduler: Scheduler = cluster.scheduler
        let workloads: [Workload] = [
            InboxWorkload(cluster, .logged), InboxWorkload(cluster, .reliable),
            InboxWorkload(cluster, .stubborn),
            EventWorkload(cluster),
            BankWorkload(cluster), BroadcastWorkload(cluster), TopicWorkload(cluster),
        ]
        let first: Workload = scheduler.pickForPlan(workloads)
        let second: Workload = scheduler.pickForPlan(workloads.filter { $0 !== first })
        for workload in [first, second] { workload.start() }
        for _ in 0..<2 {
            try await scheduler.sleep(upTo: .seconds(3))
            if scheduler.plan.coinFlip() {
                try await Faults(cluster).injectOne(of: [
                    .crash, .outage, .pause, .isolation, .brokenLink, .clockStep,
                ])
            } else {
                try await procedures.perform(
                    scheduler.pickForPlan([.rollingRestart, .diskReplacement, .hostReplacement]))
            }
        }
        for workload in [first, second] { workload.requestStop() }
        for workload in [first, second] { try await workload.finish() }
    }

    private static func runWorkloads(on cluster: Cluster, procedures: Procedures) async throws {
        let scheduler: Scheduler = cluster.scheduler
        let journal: JournalWorkload = JournalWorkload(cluster)
        let optional: [Workload] = [
            RegisterWorkload(cluster), WatchWorkload(cluster, journal: journal), LockWorkload(cluster),
            RevocationWorkload(cluster), NamespaceWorkload(cluster), MixedWorkload(cluster),
            FloodWorkload(cluster), RestoreWorkload(cluster), CounterWorkload(cluster),
            TopicWorkload(cluster), BankWorkload(cluster), BroadcastWorkload(cluster),
        ]
        // Without some of the load, other states are reached, such as quiescent groups.
        let workloads: [Workload] = [journal] + optional.filter { _ in scheduler.plan.coinFlip() }
        for workload in workloads { workload.start() }
        for _ in 0..<scheduler.plan.number(in: 2...4) {
            try await scheduler.sleep(upTo: .seconds(3))
            if scheduler.plan.coinFlip() {
                try await Faults(cluster).injectOne()
            } else {
                try await procedures.perform(scheduler.pickForPlan(Procedures.Kind.allCases))
            }
        }
        // Not in every run, because a restart also clears the evidence of some bugs, such as a leaked lock.
        if scheduler.plan.coinFlip() { try await PowerFailure(cluster).inject() }
        try await procedures.awaitHealth()
        for workload in workloads.reversed() { workload.requestStop() }
        for workload in workloads { try await workload.finish() }
        if cluster.takesBackups {
            try await Restore(cluster, procedures: procedures).check(journal)
        } else {
            try await PlacementScenarios(cluster).deleteWhileNodeIsDown()
        }
        for machine in cluster.members { try await cluster.stop(machine) }
    }
}
