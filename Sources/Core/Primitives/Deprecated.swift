// The public names of earlier releases. Programs that use ParleyClient can import this module.

/// The former name of ``SeededRandom``.
@available(*, deprecated, renamed: "SeededRandom")
public typealias SeededGenerator = SeededRandom

/// The former name of ``TimerHeap``.
@available(*, deprecated, renamed: "TimerHeap")
public typealias Agenda = TimerHeap

/// The former name of ``TimerWheel``.
@available(*, deprecated, renamed: "TimerWheel")
public typealias DeadlineWheel = TimerWheel

/// The former name of ``AddressOnlyMarker``.
@available(*, deprecated, renamed: "AddressOnlyMarker")
public typealias KeptInPlace = AddressOnlyMarker

extension Instant {
    /// The former name of ``TimeAmount``.
    @available(*, deprecated, renamed: "TimeAmount")
    public typealias Span = TimeAmount
}

extension WallTime {
    /// The former name of ``CalendarComponents``.
    @available(*, deprecated, renamed: "CalendarComponents")
    public typealias Civil = CalendarComponents
}

/// The former name of ``closestMatch(to:among:)``.
@available(*, deprecated, renamed: "closestMatch(to:among:)")
public func nearest(to name: String, among candidates: [String]) -> String? {
    closestMatch(to: name, among: candidates)
}
