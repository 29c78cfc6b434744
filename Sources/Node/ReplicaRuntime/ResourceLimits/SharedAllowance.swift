import NodeServices
package import Replication

/// Makes the replicas of namespaces draw on one write allowance and one limit on pending writes. A single
/// replica can use all of either, and many together can use no more.
package final class SharedAllowance {
    private let account: ResourceAccount
    private let pendingLimit: Int
    /// The ledger's count of accepted bytes when this replica was last charged.
    private var chargedUpTo: Int
    /// What other replicas had accepted by then, since the allowance was renewed.
    private var charged: Int = 0
    private var granted: Int = 0

    init(account: ResourceAccount, pendingLimit: Int) {
        self.account = account
        self.pendingLimit = pendingLimit
        chargedUpTo = account.ledger.acceptedBytes
    }

    private var uncharged: Int { account.ledger.acceptedBytes - chargedUpTo }

    /// Whether other replicas have used so much of the allowance that it should be renewed.
    var isDepleted: Bool { granted > 0 && charged + uncharged > granted / 4 }

    func renew(bytes: Int) {
        granted = bytes
        charged = 0
        chargedUpTo = account.ledger.acceptedBytes
    }

    /// Runs a step that may accept writes, within what the other replicas have left.
    func meter(_ node: inout RaftNode, _ step: (inout RaftNode) -> Void) {
        let ledger: ResourceLedger = account.ledger
        let unused: Int = pendingLimit - (ledger.pendingBytes - account.pendingBytes)
        // Other event loops may accept writes during the step. Those are charged at the next one.
        let spent: Int = uncharged
        // A replica always has its own share, so that a busy neighbour can't lock it out.
        node.shareAllowance(spent: spent, pendingBytes: max(unused, pendingLimit / account.divisor))
        charged += spent
        let before: Int = node.replica.remainingAllowance
        step(&node)
        let accepted: Int = before - node.replica.remainingAllowance
        ledger.addAcceptedBytes(accepted)
        chargedUpTo += spent + accepted
        account.pendingBytes = node.replica.pendingWriteBytes
    }

    /// Gives back what the turn's completed writes and snapshot fetch had used.
    package func finishTurn(_ node: inout RaftNode) {
        if account.pendingBytes > 0 { account.pendingBytes = node.replica.pendingWriteBytes }
        if !node.isFetchingSnapshot, !account.ledger.fetches.isIdle {
            account.ledger.fetches.finish(for: account)
        }
    }
}
