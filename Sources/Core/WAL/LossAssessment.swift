// Compares a recovered log with its recorded extents. The rules are in WAL.docc/LogFormat.md.

import Consensus
import Primitives

/// Evidence that a log has lost durable data, which no crash can cause.
public struct LogLoss: Sendable, Equatable {
    /// The evidence, for the operator.
    public let reason: String
    /// False if the records may all be there, although the log can no longer show it.
    public let isCertain: Bool
}

/// The newest segment as recovery has found it, and the extents that describe it.
struct LossAssessment {
    let directory: String
    let segment: Segment
    /// The segment's size at its creation.
    let capacity: Int
    /// Where its valid records end.
    let end: Int
    let trailer: LogExtent?
    /// The newest extent in the extent file.
    let recorded: LogExtent?

    var loss: LogLoss? {
        let path: String = segment.file.path
        if let recorded, recorded.sequence > segment.sequence {
            let name: String = hexadecimal(recorded.sequence, digits: 16)
            return LogLoss(reason: "the log segment \(directory)/\(name).log is missing", isCertain: true)
        }
        let isNamed: Bool = recorded?.sequence == segment.sequence
        let durableEnd: Int = max(trailer?.durableEnd ?? 0, isNamed ? recorded?.durableEnd ?? 0 : 0)
        if segment.size < capacity {
            return LogLoss(
                reason: "the log segment \(path) shrank from \(capacity) to \(segment.size) bytes",
                isCertain: end < durableEnd)
        }
        if end < durableEnd {
            return LogLoss(
                reason: "the log segment \(path) is damaged at offset \(end), but was synced up to offset "
                    + "\(durableEnd)", isCertain: true)
        }
        // After a rollback, release 0.5.0 writes records over the trailer.
        if isNamed, trailer == nil, end <= segment.size - LogExtent.trailerBytes {
            return LogLoss(reason: "the end of the log segment \(path) is damaged", isCertain: false)
        }
        if trailer != nil, recorded == nil {
            return LogLoss(
                reason: "\(ExtentWriter.path(beside: directory)) is missing or damaged", isCertain: false)
        }
        return nil
    }

    /// The last position of the newest batch, if the log lacks it. That batch was either torn or has been
    /// damaged since, and only the peers can tell which.
    func lostTail(of log: LogTerms) -> LogPosition? {
        guard let last = trailer?.promise.last, last.index >= log.base.index, !log.contains(last) else {
            return nil
        }
        return last
    }

    /// Adds the newest batch's term and vote to `state`. They may have been sent, and are harmless otherwise.
    func promised(beyond state: HardState) -> HardState {
        guard let promise = trailer?.promise,
            promise.term > state.term || (promise.term == state.term && state.vote == nil)
        else { return state }
        return HardState(term: promise.term, vote: promise.vote, commit: state.commit)
    }
}
