import CSimulation
import Glibc
import Platform
package import Primitives
package import Simulator

/// The profile `node`: unmodified `parley` processes in virtual time.
package enum NodeSimulation {
    package struct Programs {
        let server: String
        let library: String
        let environment: [String]

        /// `environment` has further `NAME=VALUE` entries for the simulated processes.
        package init(server: String, library: String, environment: [String]) {
            self.server = server
            self.library = library
            self.environment = environment
        }
    }

    private static let descriptors: Int = 8_192

    package static func run(
        seed: UInt64, programs: Programs, trace: ((Instant, String) -> Void)?
    ) -> ProcessSimulation.Result {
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
            let created: Cluster = try Cluster(scheduler: scheduler, programs: programs, directory: directory)
            cluster = created
            try await scenario(created)
        }
        scheduler.statistics.runs = 1
        scheduler.statistics.virtualTime = scheduler.now.nanoseconds
        return ProcessSimulation.Result(
            violation: scheduler.violation, at: scheduler.now, hash: scheduler.hash,
            statistics: scheduler.statistics)
    }

    private static func scenario(_ cluster: Cluster) async throws {
        let scheduler: Scheduler = cluster.scheduler
        let procedures: Procedures = Procedures(cluster)
        try await procedures.install()
        let journal: JournalWorkload = JournalWorkload(cluster)
        let optional: [Workload] = [
            RegisterWorkload(cluster), WatchWorkload(cluster, journal: journal), LockWorkload(cluster),
            RevocationWorkload(cluster), NamespaceWorkload(cluster), MixedWorkload(cluster),
            FloodWorkload(cluster), RestoreWorkload(cluster),
        ]
        // Without some of the load, other states are reached, such as quiescent groups.
        let workloads: [Workload] = [journal] + optional.filter { _ in scheduler.plan.coinFlip() }
        for workload in workloads { workload.start() }
        for _ in 0..<scheduler.plan.number(in: 2...4) {
            try await scheduler.sleep(upTo: .seconds(3))
            if scheduler.plan.coinFlip() {
                try await Faults(cluster).injectOne()
            } else {
                try await procedures.performOne()
            }
        }
        try await procedures.awaitHealth()
        for workload in workloads.reversed() { workload.requestStop() }
        for workload in workloads { try await workload.finish() }
        if cluster.takesBackups { try await Restore(cluster, procedures: procedures).check(journal) }
        for machine in cluster.members { try await cluster.stop(machine) }
    }
}
