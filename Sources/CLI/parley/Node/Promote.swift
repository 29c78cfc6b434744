import ArgumentParser
import Backups
import CLISupport
import Glibc
import Primitives

struct Promote: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "promote", abstract: "Make a standby site take over, and stop the old site.",
        discussion: """
              parley promote s3://my-bucket/parley

            The standby's nodes run parley serve --standby. This command needs only their location, and \
            returns when they serve. An old site that still runs copies its last writes and exits. If the \
            command is interrupted, run it again.
            """)

    @Argument(help: "The directory or bucket of --backup-to.") var location: String
    @Option(help: ArgumentHelp("The standby site, if several follow the location.", valueName: "name"))
    var clusterName: String?
    @Option(
        help: ArgumentHelp("Confirm the standby's history, if several may be current.", valueName: "id"))
    var history: String?
    @Flag(help: "Continue although writes may be missing, or a namespace will not serve at once.")
    var allowLoss: Bool = false

    func run() throws {
        Terminal.continuesOnBrokenPipe = true
        var promotion: Promotion
        do {
            promotion = try Promotion(location) { Environment.process[$0]?.trimmingWhitespace() }
        } catch { throw CommandFailure.usage("\(error)") }
        promotion.clusterName = clusterName
        promotion.history = try history.map { try HistoryID(argument: $0, of: "--history") }
        promotion.allowsLoss = allowLoss
        let result: Promotion.Outcome?
        do {
            result = try promotion.run(onProgress: { Terminal.line(Terminal.printable(Array($0.utf8))) })
        } catch {
            throw CommandFailure(.failure, Terminal.printable(Array("\(error)".utf8)))
        }
        guard let outcome = result else { return }
        Terminal.line(
            "\(Terminal.printable(Array(outcome.clusterName.utf8))) is serving; "
                + (outcome.hasOldSiteStopped && outcome.warnings.isEmpty
                    ? "the old site has stopped, and no write is missing"
                    : "no write before \(outcome.completeUntil.rfc3339) is missing"))
        let unconfirmed: String =
            "the old site has not confirmed that it has stopped: if it runs without access to the location, "
            + "stop it by hand"
        for warning in outcome.warnings + (outcome.hasOldSiteStopped ? [] : [unconfirmed]) {
            Terminal.write("parley: warning: \(Terminal.printable(Array(warning.utf8)))\n", to: STDERR_FILENO)
        }
    }
}

extension HistoryID {
    init(argument: String, of option: String) throws(CommandFailure) {
        guard let number = UInt64(argument, radix: 16) else {
            throw .usage("\(option) takes an ID that parley backup list shows, such as 5f1c0e9a7b3d2c41")
        }
        self.init(number)
    }
}
