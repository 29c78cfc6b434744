public import Primitives

/// The parts removed from a run's ``Plan`` in the search for the smallest run that still fails. A reduction
/// can be passed on the command line.
public struct Reduction: Sendable, Equatable, CustomStringConvertible {
    /// The numbers of the removed faults.
    public var faults: [Int] = []
    /// The numbers of the removed clients.
    public var clients: [Int] = []
    /// The knob groups that are reset to their defaults.
    public var knobs: [Knobs.Group] = []
    /// Whether the network's constant background faults, such as random loss and duplication, are disabled.
    public var plainNetwork = false
    /// The shortened duration of the fault injection phase; nil to keep the planned duration.
    public var safety: Instant.TimeAmount?

    /// Creates a reduction that removes nothing.
    public init() {}

    /// Whether nothing is removed.
    public var isEmpty: Bool { self == Reduction() }

    /// The command-line format, as in `faults=1,4-7;knobs=log;until=2500ms`.
    public var description: String {
        var parts: [String] = []
        if !faults.isEmpty { parts.append("faults=" + Self.ranges(faults)) }
        if !clients.isEmpty { parts.append("clients=" + Self.ranges(clients)) }
        if !knobs.isEmpty { parts.append("knobs=" + knobs.map(\.rawValue).joined(separator: ",")) }
        if plainNetwork { parts.append("network=plain") }
        if let safety { parts.append("until=\(safety.milliseconds)ms") }
        return parts.joined(separator: ";")
    }

    /// Parses ``description``. Returns nil if the text is malformed.
    public init?(_ text: String) {
        for part in text.split(separator: ";") {
            let halves = part.split(separator: "=", maxSplits: 1)
            guard halves.count == 2 else { return nil }
            let value = String(halves[1])
            switch halves[0] {
            case "faults":
                guard let numbers = Self.numbers(value) else { return nil }
                faults = numbers
            case "clients":
                guard let numbers = Self.numbers(value) else { return nil }
                clients = numbers
            case "knobs":
                let groups = value.split(separator: ",").map { Knobs.Group(rawValue: String($0)) }
                guard !groups.contains(nil) else { return nil }
                knobs = groups.compactMap(\.self)
            case "network":
                guard value == "plain" else { return nil }
                plainNetwork = true
            case "until":
                guard value.hasSuffix("ms"), let count = Int(value.dropLast(2)), count >= 0 else {
                    return nil
                }
                safety = .milliseconds(count)
            default: return nil
            }
        }
    }

    private static func ranges(_ numbers: [Int]) -> String {
        var parts: [String] = []
        var index = 0
        while index < numbers.count {
            var end = index
            while end + 1 < numbers.count, numbers[end + 1] == numbers[end] + 1 { end += 1 }
            parts.append(end > index ? "\(numbers[index])-\(numbers[end])" : "\(numbers[index])")
            index = end + 1
        }
        return parts.joined(separator: ",")
    }

    private static func numbers(_ text: String) -> [Int]? {
        var result: [Int] = []
        for part in text.split(separator: ",") {
            let bounds = part.split(separator: "-").map { Int($0) }
            guard (1...2).contains(bounds.count), let first = bounds[0], let last = bounds[bounds.count - 1],
                first <= last, last - first < 1 << 20
            else { return nil }
            result += first...last
        }
        return result.sorted()
    }

    func apply(to plan: inout Plan) {
        plan.faults.removeAll { faults.contains($0.number) }
        plan.clients.removeAll { clients.contains($0.number) }
        for group in knobs { plan.knobs.reset(group) }
        if plainNetwork { plan.network = NetworkPlan() }
        if let safety {
            plan.safety = min(plan.safety, safety)
            plan.faults.removeAll { $0.at.nanoseconds >= plan.safety.nanoseconds }
        }
    }
}
