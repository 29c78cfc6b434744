/// Generates the operations of a measurement. `number` identifies a connection, also after it was reopened.
protocol RequestScript: AnyObject {
    var name: String { get }
    /// Enqueues the first request of an operation.
    func start(on connection: BenchConnection, number: Int)
    /// Checks a response that has a successful status.
    func handleResponse(on connection: BenchConnection, number: Int) -> ScriptOutcome
}

/// A script with a fixed number of operations.
protocol FiniteScript: RequestScript {
    var count: Int { get }
}

enum ScriptOutcome {
    case succeeded
    /// The script has enqueued another request of the same operation.
    case continued
    case failed(String)
}

extension RequestScript {
    func handleResponse(on connection: BenchConnection, number: Int) -> ScriptOutcome { .succeeded }
}

/// Repeats one operation of a workload.
final class OperationScript: RequestScript {
    private let operation: BenchOperation
    private var workload: Workload
    private let routes: BenchRoutes?

    init(_ operation: BenchOperation, _ workload: Workload, routes: BenchRoutes? = nil) {
        (self.operation, self.workload, self.routes) = (operation, workload, routes)
    }

    var name: String { operation.rawValue }

    func start(on connection: BenchConnection, number: Int) {
        workload.append(operation, target: connection.target, routes: routes, to: &connection.output)
    }

    func handleResponse(on connection: BenchConnection, number: Int) -> ScriptOutcome {
        if let routes, connection.parser.isRelayed {
            routes.learn(from: connection.target.endpoint, header: connection.parser.header)
        }
        return .succeeded
    }
}

/// Writes every key of a workload once, so that reads find a value.
final class LoadScript: FiniteScript {
    let name = "loading the keys"
    private var workload: Workload
    private var next = 0

    init(_ workload: Workload) { self.workload = workload }

    var count: Int { workload.keys }

    func start(on connection: BenchConnection, number: Int) {
        workload.appendPut(next, target: connection.target, to: &connection.output)
        next += 1
    }
}
