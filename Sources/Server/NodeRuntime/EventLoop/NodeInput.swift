import Consensus
// What the node's threads say to each other. Only values cross; nobody shares state.
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication

/// What the other threads tell the node loop.
enum NodeInput: Sendable {
    /// Discovery has found a running cluster in which this empty node needs another identity.
    case clusterFound
    /// The disk thread has done something; writing and syncing took so long.
    case log(LogReport, took: Instant.Span)
    /// The checkpoint thread has done something.
    case checkpoint(CheckpointReport)
    /// It is done with so many parts of a snapshot.
    case partsTaken(Int)
    /// The node can't go on.
    case fatal(String)
    /// News of the peers.
    case peer(PeerReport)
    /// A peer takes datagrams at this address.
    case address(NodeID, SocketAddress)
    /// The name in a peer's URL was looked up.
    case name(NodeID, place: String, took: Instant.Span, isFound: Bool)
    /// A password was hashed.
    case password(PasswordResult)
    /// A long answer is made.
    case read(LongReadResult)
    /// A backup was read for a client.
    case backup(BackupReport)
    /// One of the backups that the node keeps was written, or why not.
    case keptBackup(KeptBackup?, failure: String?)
    /// Files with certificates or keys have changed.
    case secrets(SecretFiles.News)
    /// Changes since the last of them were copied, or why not.
    case keptChanges(upTo: LogIndex?, failure: String?)
    /// The file of who asked for what can't be written, can again, or was reopened.
    case audit(NodeNews)
    /// A frozen state was hashed; nil if that was aborted.
    case hashed(DigestRound, UInt64?)
}

extension Mailbox {
    /// Posts, and waits if the mailbox is full: for reports that must not be lost, towards a thread that
    /// always drains.
    func deliver(_ element: Element) {
        var pause = Instant.Span.microseconds(50)
        while !post(element) {
            CurrentThread.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(10))
        }
    }
}
