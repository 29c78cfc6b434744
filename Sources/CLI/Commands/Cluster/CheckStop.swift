import ArgumentParser
import CLISupport
import ParleyClient
import Platform
import Primitives

struct CheckStop: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "check-stop", abstract: "Check that every namespace keeps its quorum without a member.",
        discussion: """
            Exits with 0 if the member may be stopped, with 4 if a namespace or shard would have no quorum, \
            and with 5 if the cluster is unavailable. It reserves nothing, so stop one member at a time.
            """)
    private static let retryInterval: Instant.TimeAmount = .milliseconds(500)

    @Argument(help: "The member's name.") var name: String
    @Option(help: ArgumentHelp("How long to wait until it is safe. (default: 0s)", valueName: "time"))
    var wait: DurationArgument?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var client: ClusterClient<CurlTransport> = try connection.client()
        let request: ParleyRequest = ParleyRequest(
            "GET", ParleyRequest.path("/members", name) + "/check-stop")
        let deadline: Instant = Clock.now() + (wait?.span ?? .zero)
        while true {
            do throws(ClientError) {
                return printResponse(try client.sendChecked(request).body)
            } catch {
                let mayWait: Bool = Clock.now() < deadline
                switch error {
                case .refused(let problem) where problem.code == "unsafe_stop":
                    guard !mayWait else { break }
                    if connection.json { printResponse(problem.body) }
                    throw CommandFailure(.preconditionFailed, "\(error)")
                case .unavailable where mayWait: break
                default: throw CommandFailure(error)
                }
            }
            CurrentThread.sleep(for: Self.retryInterval)
        }
    }
}
