package import ArgumentParser
import Bench

/// The client commands, in the groups of `parley --help`.
package let clientCommands: [CommandGroup] = [
    CommandGroup(
        name: "Keys and values",
        subcommands: [
            Put.self, Get.self, Delete.self, List.self, Diff.self, TransactionCommand.self,
            Watch.self, Import.self, Export.self,
        ]),
    CommandGroup(
        name: "Coordination",
        subcommands: [
            LockVerb.self, ElectVerb.self, SemaphoreVerb.self, LeaseCommands.self, QueueVerb.self,
            BarrierVerb.self, GroupCommands.self, JobVerb.self,
        ]),
    CommandGroup(
        name: "Work", subcommands: [WorkerVerb.self, TaskVerb.self, ScheduleVerb.self]),
    CommandGroup(
        name: "Clocks", subcommands: [ClockVerb.self]),
    CommandGroup(
        name: "Cluster",
        subcommands: [
            DoctorVerb.self, StatusCommand.self, Members.self, LeaderCommand.self, Transfer.self,
            GossipVerb.self, VerifyVerb.self,
            SpecVerb.self, TransitionsVerb.self,
        ]),
    CommandGroup(
        name: "Access control",
        subcommands: [
            LoginVerb.self, LogoutVerb.self, AuthVerb.self, UserVerb.self, RoleVerb.self, TokenVerb.self,
            LimitVerb.self, QuotaVerb.self, AuditVerb.self,
        ]),
    CommandGroup(
        name: "Messages and events",
        subcommands: [
            SendVerb.self, SentVerb.self, InboxVerb.self, ParticipantCommands.self,
            BroadcastVerb.self, EventsVerb.self,
        ]),
    CommandGroup(
        name: "Testing and benchmarking",
        subcommands: [
            FaultVerb.self, DrillCommand.self, benchCommand, CheckCommand.self, SimulateCommand.self,
            ExploreCommand.self,
        ]),
]
