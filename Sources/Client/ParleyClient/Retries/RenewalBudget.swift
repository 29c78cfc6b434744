/// Divides the time until a lease expires among the attempts to renew it.
///
/// A paused node looks like a slow cluster. Equal shares would all be too short for a slow write, so each
/// attempt gets most of the time that is left, and the rest is enough for a healthy node.
enum RenewalBudget {
    /// With a long TTL, this limits how long a paused node hides a broken lock or a cancelled task.
    static let maxAttempt: Duration = .seconds(10)
    /// Limits how long a blocking renewal keeps its caller from handling signals.
    static let maxBlockingCall: Duration = .seconds(15)

    static func attemptTimeout(remaining: Duration) -> Duration { min(remaining * 2 / 3, maxAttempt) }
}
