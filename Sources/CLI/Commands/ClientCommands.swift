package import ArgumentParser
import Bench

/// Every command that is no node, as `parley --help` groups them.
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
        name: "Order of events", subcommands: [ClockVerb.self]),
    CommandGroup(
        name: "Cluster",
        subcommands: [
            DoctorVerb.self, StatusCommand.self, Members.self, LeaderCommand.self, Transfer.self,
            GossipVerb.self, VerifyVerb.self,
            SpecVerb.self, TransitionsVerb.self,
        ]),
    CommandGroup(
        name: "Who may do what",
        subcommands: [
            LoginVerb.self, LogoutVerb.self, AuthVerb.self, UserVerb.self, RoleVerb.self, TokenVerb.self,
            LimitVerb.self, QuotaVerb.self, AuditVerb.self,
        ]),
    CommandGroup(
        name: "Messages and news",
        subcommands: [
            SendVerb.self, SentVerb.self, InboxVerb.self, ParticipantCommands.self,
            BroadcastVerb.self, EventsVerb.self,
        ]),
    CommandGroup(
        name: "Measuring and trying",
        subcommands: [
            FaultVerb.self, DrillCommand.self, benchCommand, CheckCommand.self, SimulateCommand.self,
            ExploreCommand.self,
        ]),
]
