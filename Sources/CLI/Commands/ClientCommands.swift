package import ArgumentParser
import Bench

/// The commands on keys.
package let keyCommands: [any ParsableCommand.Type] = [
    Put.self, Get.self, Delete.self, List.self, CountSubcommand.self, IncrementSubcommand.self,
    HistorySubcommand.self, CompactSubcommand.self, Diff.self, TransactionCommand.self, Watch.self,
    Import.self, Export.self,
]

/// The other client commands, in the groups of `parley --help`.
package func clientCommands(namespaces: any ParsableCommand.Type) -> [CommandGroup] {
    [
        CommandGroup(
            name: "Coordination",
            subcommands: [
                LockSubcommand.self, ElectSubcommand.self, SemaphoreSubcommand.self, LeaseCommands.self,
                QueueSubcommand.self, TopicSubcommand.self,
                BarrierSubcommand.self, GroupCommands.self, JobSubcommand.self, ServiceSubcommand.self,
            ]),
        CommandGroup(
            name: "Work", subcommands: [WorkerSubcommand.self, TaskSubcommand.self, ScheduleSubcommand.self]),
        CommandGroup(
            name: "Clocks", subcommands: [ClockSubcommand.self]),
        CommandGroup(
            name: "Cluster",
            subcommands: [
                DoctorSubcommand.self, TopSubcommand.self, StatusCommand.self, Members.self,
                namespaces, PlacementSubcommand.self,
                LeaderCommand.self, Transfer.self,
                GossipSubcommand.self, VerifySubcommand.self,
                SpecSubcommand.self, TransitionsSubcommand.self,
            ]),
        CommandGroup(
            name: "Access control",
            subcommands: [
                SecretSubcommand.self, AuthoritySubcommand.self,
                ContextSubcommand.self, LoginSubcommand.self, LogoutSubcommand.self, AuthSubcommand.self,
                UserSubcommand.self,
                RoleSubcommand.self, TokenSubcommand.self, IssuerSubcommand.self, BindingSubcommand.self,
                RateLimitSubcommand.self, QuotaSubcommand.self, AuditSubcommand.self,
            ]),
        CommandGroup(
            name: "Messages and events",
            subcommands: [
                SendSubcommand.self, SentSubcommand.self, InboxSubcommand.self, ParticipantCommands.self,
                BroadcastSubcommand.self, EventsSubcommand.self,
            ]),
        CommandGroup(
            name: "Testing and benchmarking",
            subcommands: [
                FaultSubcommand.self, DrillCommand.self, benchCommand, CheckCommand.self,
                SimulateCommand.self,
                ExploreCommand.self,
            ]),
    ]
}
