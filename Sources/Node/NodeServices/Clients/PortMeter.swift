import Admission
import Transport

/// Lets the rate limiter read the accounts of a port.
struct PortMeter: ConnectionMeter {
    let accounts: AccountTable
    /// False if calls charge their own bytes, because a gRPC connection can carry those of several users.
    let countsBytes: Bool

    func connections(of account: Int) -> Int { accounts[account].connections }
    func bytes(of account: Int) -> UInt64 { countsBytes ? accounts[account].bytes : 0 }
}
