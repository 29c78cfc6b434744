import ArgumentParser
import CLISupport
import ParleyClient
import Platform
import Primitives

struct LeaseKeepAlive: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "keep-alive", abstract: "Renew an existing lease until this command is stopped.")
    private static let retryDelay: Instant.TimeAmount = .milliseconds(250)

    @Argument(help: "The lease.") var id: String
    @Flag(help: "Renew it only once.") var once: Bool = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var client: ClusterClient<CurlTransport> = try connection.client()
        var validUntil: Instant = Clock.now() + client.timeout
        while true {
            let start: Instant = Clock.now()
            do throws(ClientError) {
                let lease = try client.renewing(within: validUntil - start) { client throws(ClientError) in
                    try client.renew(lease: id, timeToLive: nil)
                }
                let text: String = "renewed for \(DurationArgument(lease.timeToLive).defaultValueDescription)"
                printResponse(connection.json ? lease.body : Array(text.utf8))
                if once { return }
                validUntil = start + lease.timeToLive
                CurrentThread.sleep(
                    for: max(
                        .zero, start + .milliseconds(Int(lease.timeToLive.milliseconds / 3)) - Clock.now()))
            } catch {
                if case .refused(let problem) = error, problem.status != 429 { throw CommandFailure(error) }
                guard Clock.now() + Self.retryDelay < validUntil else { throw CommandFailure(error) }
                CurrentThread.sleep(for: Self.retryDelay)
            }
        }
    }
}
