// The faults that can be injected into a simulated cluster. A run's faults are generated before it begins, so
// that they can be printed and removed one at a time.

public import DiskSimulator
public import Primitives

/// The nodes that a fault affects.
public enum Target: Sendable, Equatable, CustomStringConvertible {
    /// The node with this index.
    case node(Int)
    /// The leader of the latest term when the fault begins, or the given node if there is no leader.
    case leader(otherwise: Int)
    /// The node whose index is the leader's plus this offset, wrapping around. Node 0 stands in for the
    /// leader if there is none.
    case follower(Int)
    /// Every node.
    case all
    /// Several nodes that form a majority: `count` consecutive ones, starting at index `from`.
    case several(from: Int, count: Int)

    /// As in `n3`, `the leader`, `all nodes`.
    public var description: String {
        switch self {
        case .node(let index): "n\(index + 1)"
        case .leader: "the leader"
        case .follower(let offset): "follower \(offset)"
        case .all: "all nodes"
        case .several(let from, let count): "\(count) nodes starting at n\(from + 1)"
        }
    }
}

/// The shape of a network partition.
public enum Partition: Sendable, Equatable, CustomStringConvertible {
    /// One node cannot send, cannot receive, or both.
    case isolate(Target, sends: Bool, hears: Bool)
    /// The nodes in the bit mask are cut off from the others. With `oneWay`, they can still receive.
    case halves(UInt64, oneWay: Bool)
    /// The nodes in the bit mask are cut off from the rest, except that the given bridge node reaches both
    /// sides.
    case bridge(Int, UInt64)
    /// Isolates two nodes, which can still reach each other: the target, and the node whose index is the
    /// target's plus this offset.
    case isolatePair(Target, Int)
    /// Only the link between two nodes is cut; with `oneWay`, in one direction.
    case pair(Int, Int, oneWay: Bool)
    /// The nodes form a ring, and each reaches only its nearest neighbours: just enough of them to form a
    /// majority with it.
    case ring

    /// As in `n3 cut off`, `n1 n2 | n3 n4 n5`.
    public var description: String {
        func list(_ mask: UInt64) -> String {
            (0..<64).filter { mask >> UInt64($0) & 1 == 1 }.map { "n\($0 + 1)" }.joined(separator: " ")
        }
        switch self {
        case .isolate(let target, true, true): return "\(target) cut off"
        case .isolate(let target, false, _): return "\(target) cannot receive"
        case .isolate(let target, true, _): return "\(target) cannot send"
        case .halves(let mask, let oneWay): return "\(list(mask)) \(oneWay ? "-/->" : "|") the others"
        case .bridge(let node, let mask): return "\(list(mask)) | n\(node + 1) reaches all | the others"
        case .isolatePair(let target, let offset):
            return "\(target) and the node at offset \(offset) | the others"
        case .pair(let a, let b, let oneWay): return "n\(a + 1) \(oneWay ? "-/->" : "|") n\(b + 1)"
        case .ring: return "each node reaches only its neighbours on a ring"
        }
    }
}

/// A fault or an operator action.
public enum FaultAction: Sendable, Equatable {
    /// Kills the process; the kernel's page cache survives. The node restarts when the fault ends.
    case kill(Target)
    /// Cuts the power; unsynced data is lost, kept, torn or garbled. The node restarts when the fault ends.
    case powerCut(Target)
    /// Lets `operations` disk operations complete, then kills the process (or cuts the power) during the next
    /// one.
    case crashAtOperation(Target, operations: Int, power: Bool)
    /// Pauses the process. Incoming messages keep queuing in its sockets.
    case pause(Target)
    /// Stalls the log thread, while the event loop keeps running.
    case stallDisk(Target)
    /// Stalls the event loop, while the log and checkpoint threads keep running.
    case stallLoop(Target)
    /// Multiplies the disk's latency by `factor`.
    case slowDisk(Target, factor: Int)
    /// Limits the disk's free space to `left` bytes.
    case diskFull(Target, left: Int)
    /// Lets `skipping` applicable disk operations succeed, then fails the next one with this fault.
    case diskError(Target, DiskFault, skipping: Int)
    /// Silently damages durable data.
    case damage(Target, Damage)
    /// Steps the wall clock. If the fault has a duration, the step is undone at its end; otherwise it is
    /// permanent.
    case stepWallClock(Target, milliseconds: Int)
    /// Makes the monotonic clock run fast by this many parts per million, or slow if negative.
    case drift(Target, millionths: Int)
    /// An operator asks a node to transfer leadership to a given node, or to the most up-to-date one.
    case transfer(to: Int?, asking: Target)
    /// Links are cut.
    case partition(Partition)
    /// Links are repeatedly cut and restored.
    case flapping(Partition, period: Instant.TimeAmount)
    /// Holds back all messages from one node to another, and delivers them together when the fault ends.
    case clog(from: Int, to: Int)
    /// All connections between two nodes break.
    case reset(Int, Int)
    /// Messages are lost at this rate per million.
    case loss(perMillion: Int)
    /// All messages are delayed by about this much.
    case delay(Instant.TimeAmount)
    /// Clients can't reach this node; the other nodes can.
    case partitionClients(Target)
    /// Requests between nodes are delivered a second time after this delay.
    case duplicateRequests(after: Instant.TimeAmount)
    /// Clients send requests `factor` times as often, all to one node if a target is given. With `impatient`,
    /// they use a short timeout.
    case loadSpike(factor: Int, impatient: Bool, Target?)
    /// The disk is lost. The node restarts with an empty one when the fault ends.
    case loseDisk(Target)
    /// Takes a copy of the disk when the fault begins, and rolls the disk back to that copy when the fault
    /// ends.
    case restoreOldDisk(Target)
    /// Two machines lose power and try to start with each other's disks. They get their own disks back when
    /// the fault ends.
    case swapDisks(Int, Int)
    /// Limits the machine's bandwidth to `rate` bytes per second in each direction.
    case lowBandwidth(Target, rate: Int)
    /// Limits the machine's free memory to `left` bytes.
    case lowMemory(Target, left: Int)
    /// A member runs a release with this format level, which the cluster can't exceed until the fault ends.
    case oldRelease(FormatLevel)

    /// The kinds of damage to durable data.
    public enum Damage: String, Sendable {
        /// A bit flips anywhere in any file of the log.
        case rotLog
        /// A bit flips in the last records of the log.
        case rotLogTail
        /// The last records of the log become zeros, as if they had never been written.
        case eraseLogTail
        /// The newest segment's file ends before its last records.
        case cutLog
        /// A file of the log disappears.
        case loseLogFile
        /// A bit flips in a checkpoint.
        case rotCheckpoint
        /// A bit flips in the newest checkpoint.
        case rotNewestCheckpoint
        /// The next write to the log lands at the wrong position on disk.
        case misdirectedWrite
        /// The next write to the log never reaches the disk.
        case lostWrite
        /// A sector of a checkpoint becomes unreadable.
        case unreadableCheckpoint
        /// The next read of the log returns one flipped bit.
        case flippedRead

        /// Whether a starting node cannot detect the damage by itself.
        var isSilent: Bool {
            switch self {
            case .misdirectedWrite, .lostWrite, .flippedRead: true
            default: false
            }
        }

        /// Whether the damage occurs between a crash and the next start.
        var needsRestart: Bool { [.rotLogTail, .eraseLogTail, .cutLog, .loseLogFile].contains(self) }
    }
}

extension FaultAction: CustomStringConvertible {
    /// A short description.
    public var description: String {
        switch self {
        case .kill(let target): "kill \(target)"
        case .powerCut(let target): "power cut of \(target)"
        case .crashAtOperation(let target, let count, let power):
            "\(power ? "power cut" : "kill") of \(target) after \(count) more disk operations"
        case .pause(let target): "pause \(target)"
        case .stallDisk(let target): "disk thread of \(target) stalls"
        case .stallLoop(let target): "event loop of \(target) stalls"
        case .slowDisk(let target, let factor): "disk of \(target) takes \(factor) times as long"
        case .diskFull(let target, let left): "disk of \(target) has only \(left) bytes free"
        case .diskError(let target, let fault, let skipping):
            "disk fault \(fault) on \(target) after \(skipping) disk operations"
        case .damage(let target, let damage): "disk damage \(damage) on \(target)"
        case .stepWallClock(let target, let amount): "wall clock of \(target) jumps by \(amount) ms"
        case .drift(let target, let amount): "clock of \(target) runs \(amount) ppm fast"
        case .transfer(let node, let requested):
            "ask \(requested) to transfer leadership to \(node.map { "n\($0 + 1)" } ?? "anyone")"
        case .partition(let partition): "partition: \(partition)"
        case .flapping(let partition, let period):
            "partition that flaps every \(period.milliseconds) ms: \(partition)"
        case .clog(let from, let to): "messages from n\(from + 1) to n\(to + 1) held back"
        case .reset(let a, let b): "connections between n\(a + 1) and n\(b + 1) break"
        case .loss(let rate): "\(rate) messages per million lost"
        case .delay(let span): "all messages delayed by about \(span.milliseconds) ms"
        case .partitionClients(let target): "clients cut off from \(target)"
        case .duplicateRequests(let span): "all requests duplicated after \(span.milliseconds) ms"
        case .loadSpike(let factor, let impatient, let target):
            "clients send requests \(target.map { "to \($0) " } ?? "")\(factor) times as often"
                + (impatient ? ", with a short timeout" : "")
        case .loseDisk(let target): "disk of \(target) lost"
        case .restoreOldDisk(let target):
            "disk of \(target) copied, and rolled back to the copy when the fault ends"
        case .swapDisks(let a, let b): "disks of n\(a + 1) and n\(b + 1) swapped"
        case .lowBandwidth(let target, let rate): "bandwidth of \(target) limited to \(rate) bytes per second"
        case .lowMemory(let target, let left): "memory of \(target) has only \(left) bytes free"
        case .oldRelease(let level): "a member runs a release of format level \(level)"
        }
    }

    /// The name under which the statistics count this fault.
    public var kind: String {
        switch self {
        case .kill(.all), .powerCut(.all), .kill(.several), .powerCut(.several): "mass crash"
        case .kill: "kill"
        case .powerCut: "power cut"
        case .crashAtOperation: "crash at disk operation"
        case .pause: "pause"
        case .stallDisk: "disk thread stall"
        case .stallLoop: "node loop stall"
        case .slowDisk: "slow disk"
        case .diskFull: "full disk"
        case .diskError: "disk error"
        case .damage: "damage"
        case .stepWallClock: "wall clock step"
        case .drift: "drift"
        case .transfer: "transfer"
        case .partition: "partition"
        case .flapping: "flapping"
        case .clog: "clog"
        case .reset: "reset"
        case .loss: "loss"
        case .delay: "delay"
        case .partitionClients: "clients cut off"
        case .duplicateRequests: "repeats"
        case .loadSpike: "rush"
        case .loseDisk: "lost disk"
        case .restoreOldDisk: "older copy"
        case .swapDisks: "swapped disks"
        case .lowBandwidth: "low bandwidth"
        case .lowMemory: "low memory"
        case .oldRelease: "old release"
        }
    }
}

/// A fault with its start time and duration in a run.
public struct PlannedFault: Sendable, Equatable, CustomStringConvertible {
    /// The fault's number in the original plan. It stays the same when the minimizer removes other faults.
    public var number: Int
    /// The start time.
    public var at: Instant
    /// The duration; zero if not applicable.
    public var duration: Instant.TimeAmount
    /// The fault to inject.
    public var action: FaultAction

    /// As in `[12] 3.250 s, for 1.500 s: pause the leader`.
    public var description: String {
        let durationText = duration > .zero ? ", for \(seconds(duration.nanoseconds)) s" : ""
        return "[\(number)] \(seconds(at.nanoseconds)) s\(durationText): \(action)"
    }
}

/// Formats nanoseconds as seconds with three decimal places.
func seconds(_ nanoseconds: Int64) -> String {
    let milliseconds = nanoseconds / 1_000_000
    let fraction = String(1000 + abs(milliseconds % 1000)).dropFirst()
    return "\(nanoseconds < 0 && milliseconds / 1000 == 0 ? "-" : "")\(milliseconds / 1000).\(fraction)"
}
