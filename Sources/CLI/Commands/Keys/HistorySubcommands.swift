import ArgumentParser
import CLISupport
import JSON
import ParleyClient

struct HistorySubcommand: PagedListCommand, AcceptsRawBytes {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "history", abstract: "List the retained changes of a key.")
    static let table: Table = Table(
        noun: "change",
        columns: [("REVISION", "revision"), ("TIME", "time"), ("TYPE", "type"), ("VALUE", "value")])

    @Argument(help: "The key.") var key: String
    @OptionGroup var page: PageOptions
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() throws -> ParleyRequest {
        ParleyRequest("GET", ParleyRequest.keyPath(try keyBytes(key)), query: [("history", nil)])
    }
}

struct CompactSubcommand: RequestCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "compact", abstract: "Discard the history before a revision.")

    @Argument(help: "The oldest revision that stays readable.") var revision: UInt64?
    @Option(help: ArgumentHelp("Keep this many revisions instead.", valueName: "count")) var keep: UInt64?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard (revision == nil) != (keep == nil) else {
            throw ValidationError("specify either a <revision> or --keep")
        }
    }

    func request() -> ParleyRequest {
        ParleyRequest(
            "POST", "/compact",
            query: queryItems(("revision", revision?.description), ("keep", keep?.description)), body: [])
    }

    func show(_ response: ParleyResponse) {
        summarize(response) { $0.number("compact_revision").map { "compacted up to revision \($0)" } }
    }
}
