package import Store
import Synchronization

/// Shows the root replica's users and tokens to all event loops, and collects the tokens that they accept.
/// Replicas read it when they meet a credential, so a login wakes none of them.
package final class SharedAccess: Sendable {
    private let latest: Mutex<Access?> = Mutex(nil)
    private let used: Mutex<Set<String>> = Mutex([])

    /// Nil until the root replica has published its state.
    package var root: Access? {
        get { latest.withLock { $0 } }
        set { latest.withLock { $0 = newValue } }
    }

    package func recordUse(ofToken id: String) {
        used.withLock { if $0.count < Store.Limits.tokens { $0.insert(id) } }
    }

    package func takeUsedTokens() -> Set<String> { used.withLock { exchange(&$0, with: []) } }
}
