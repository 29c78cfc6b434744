import CLISupport
import ParleyClient
import Platform
import Primitives

/// Repeats an idempotent request while the cluster is unavailable, as during an election or a restart.
func retryingOutage<Value>(for timeout: Instant.TimeAmount, _ attempt: () throws(ClientError) -> Value)
    throws(CommandFailure) -> Value
{
    let interval: Instant.TimeAmount = .milliseconds(200)
    let deadline: Instant = Clock.now() + timeout
    while true {
        do throws(ClientError) { return try attempt() } catch {
            let failure: CommandFailure = CommandFailure(error)
            guard failure.code == .unavailable, Clock.now() < deadline else { throw failure }
            CurrentThread.sleep(for: interval)
        }
    }
}
