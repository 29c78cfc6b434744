import ArgumentParser
import CLISupport
import Commands
import NodeServices
import Platform
import Primitives

/// The program and its subcommands.
struct Parley: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "parley",
        abstract: "A replicated store and coordination service, driven over HTTP.",
        discussion: """
            Start a cluster on this machine to try it out:
              parley dev

            Run one node of a real cluster:
              parley serve --name n1 --listen 10.0.0.1:7071 --data-dir /data \\
                --secret-file secret --cluster n1=10.0.0.1:7071,n2=10.0.0.2:7071

            Use it from this command line or with curl:
              parley put config/db host=db1
              curl http://127.0.0.1:7071/kv/config/db

            Resources have the verbs list, show, create and delete. Common forms of etcdctl and consul also \
            work, such as ls, del and get KEY --prefix.

            Exit codes:
              0  success
              1  failure
              2  invalid usage
              3  not found
              4  a write's precondition failed
              5  the cluster is unavailable, or the outcome of a write or a check is unknown
            The exit code of a command run by lock, elect, semaphore or worker --once is passed on.
            """,
        version: parleyVersion, subcommands: [ReaperSubcommand.self],
        groupedSubcommands: [
            CommandGroup(
                name: "Nodes",
                subcommands: [
                    Serve.self, Dev.self, Certs.self, Backup.self, Restore.self, Promote.self,
                    RecoverCommand.self,
                ]),
            CommandGroup(name: "Keys and values", subcommands: keyCommands + [Revert.self]),
            CommandGroup(name: "Settings", subcommands: [ApplyCommand.self, ExportSettingsCommand.self]),
        ]
            + clientCommands(namespaces: NamespaceCommand.self))
}

@main
enum Main {
    static func main() {
        Terminal.reserveStandardStreams()
        // `serve` handles SIGHUP, which by default kills a process. Defer the signal now, because it could
        // arrive while the arguments are still being parsed.
        if CommandLine.arguments.dropFirst().first == "serve" { SignalSource.deferHangUp() }
        enableOutboundCertificateChecks(secretFile: Environment.process["PARLEY_SECRET_FILE"])
        Program.main(Parley.self, node: Serve.self)
    }
}
