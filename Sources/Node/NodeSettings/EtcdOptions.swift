package import Primitives
import Store

/// The settings that all etcd ports of a node share.
package struct EtcdOptions: Sendable {
    /// Both branches of a transaction may be full.
    package static let transactionOperationsRange: ClosedRange<Int> = 1...(RangeTransaction.maxSteps / 2)
    package static let requestBytesRange: ClosedRange<Int> = (1 << 10)...(10 << 20)
    private static let framingBytes: Int = 512 << 10

    package var maxTransactionOperations: Int = 128
    package var maxRequestBytes: Int = 3 << 19
    package var progressInterval: Instant.TimeAmount = .seconds(60)
    package var tokenTimeToLive: Instant.TimeAmount = .seconds(12 * 3_600)

    package init() {}

    /// As in etcd, a request that is a little too large is still read, and gets the error that clients match.
    package var maxMessageBytes: Int { maxRequestBytes + Self.framingBytes }
    /// Fits such a message in base 64.
    package var maxBodyBytes: Int { maxMessageBytes * 3 / 2 }
}
