package import NodeSettings
package import Store

extension NodeConfiguration {
    /// Returns why no API may propose the action, if it would disable authentication that the node keeps.
    package func refusal(ofDisabling action: any Action) -> String? {
        let disables: Bool =
            (action as? SetAccessEnabled)?.isEnabled == false || (action as? EditAccess)?.kind == .disable
        return disables && keepsAuthentication ? "a cluster with a secret keeps authentication enabled" : nil
    }
}
