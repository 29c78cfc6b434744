import ArgumentParser
import CLISupport
import JSON
import ParleyClient

struct IncrementSubcommand: RequestCommand, AcceptsRawBytes {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "increment", abstract: "Add to a key's number, and print the sum.",
        discussion: "A missing key counts as 0.")

    @Argument(help: "The key.") var key: String
    @Option(
        parsing: .unconditional, help: ArgumentHelp("The amount, which may be negative.", valueName: "number")
    ) var by: Int64 = 1
    @OptionGroup(title: "Fences") var fences: FenceOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() throws -> ParleyRequest {
        ParleyRequest(
            "POST", ParleyRequest.keyPath(try keyBytes(key)),
            query: queryItems(("op", "incr"), ("by", String(by)), ("fence", fences.list)), body: [])
    }

    func show(_ response: ParleyResponse) { summarize(response) { $0.text("value") } }
}

struct CountSubcommand: RequestCommand, AcceptsRawBytes {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "count", abstract: "Print the number of keys.")

    @Option(help: ArgumentHelp("Only keys with this prefix.", valueName: "text")) var prefix: String = ""
    @OptionGroup(title: "Connection") var connection: ClientOptions

    static func request(prefix: String) -> ParleyRequest {
        ParleyRequest("GET", "/kv", query: [("prefix", prefix), ("count", nil)])
    }

    func request() -> ParleyRequest { Self.request(prefix: prefix) }

    func show(_ response: ParleyResponse) { summarize(response) { $0.number("count")?.description } }
}
