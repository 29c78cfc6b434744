import Store
import Watches

/// Finds the watchers of a key. Those with equal ranges share an entry, so that removing one is cheap.
struct WatcherIndex {
    private var index = RangeIndex()
    private var numbers: [KeyRange: UInt32] = [:]
    private var groups: [[ObjectIdentifier: Watcher]] = []
    private var freeNumbers: [UInt32] = []

    var isEmpty: Bool { numbers.isEmpty }
    var all: [Watcher] { groups.flatMap(\.values) }

    mutating func insert(_ watcher: Watcher) {
        let number = numbers[watcher.range] ?? freeNumbers.popLast() ?? UInt32(groups.count)
        if number == groups.count { groups.append([:]) }
        if numbers.updateValue(number, forKey: watcher.range) == nil {
            index.insert(watcher.range, .init(group: number))
        }
        groups[Int(number)][ObjectIdentifier(watcher)] = watcher
    }

    mutating func remove(_ watcher: Watcher) {
        guard let number = numbers[watcher.range] else { return }
        groups[Int(number)][ObjectIdentifier(watcher)] = nil
        guard groups[Int(number)].isEmpty else { return }
        (numbers[watcher.range], groups[Int(number)]) = (nil, [:])
        index.remove(watcher.range, .init(group: number))
        freeNumbers.append(number)
    }

    func forEach(watching key: [UInt8], _ body: (Watcher) -> Void) {
        index.forEach(key) { groups[Int($0.group)].values.forEach(body) }
    }
}
