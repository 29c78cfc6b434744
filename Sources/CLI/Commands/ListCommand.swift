import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// The output options of a list.
struct TableOptions: ParsableArguments {
    @Flag(help: "Print a table even if standard output is not a terminal.") var table = false
}

/// A command that reads all pages of a list, and prints it as a table or as JSON.
protocol ListCommand: ClientCommand where Response == Listing {
    static var table: Table { get }

    var output: TableOptions { get }
    /// Replaces the table's columns, if they depend on the arguments.
    var columns: [(title: String, path: String)] { get }
    /// The limit of a list without pages, and the option that raises it.
    var maxItems: (count: Int, option: String)? { get }

    func request() throws -> ParleyRequest
    /// Returns the text below the table.
    func footer(of listing: Listing) -> String
}

extension ListCommand {
    var columns: [(title: String, path: String)] { Self.table.columns }
    var maxItems: (count: Int, option: String)? { nil }

    func footer(of listing: Listing) -> String { "" }

    func perform() throws -> Listing { try read(nil) }

    fileprivate func read(_ page: PageOptions?) throws -> Listing {
        let request: ParleyRequest = try request()
        return try withClient { try Listing(request, as: Self.table, page, from: &$0) }
    }

    func show(_ listing: Listing) {
        var table: Table = Self.table
        table.columns = columns
        if !connection.json, output.table || Terminal.isInteractive {
            table.print(listing)
            Terminal.write(footer(of: listing), to: STDOUT_FILENO)
        } else {
            printResponse(listing.json)
            if let next = listing.next {
                printWarning("the list continues: use --cursor \(next), or omit --limit")
            }
        }
        // A queue reports how many messages it has.
        if let maxItems, listing.items.count >= maxItems.count,
            listing["ready"]?.unsigned ?? .max > UInt64(listing.items.count)
        {
            let shown: String = formatCount(maxItems.count, table.noun)
            printWarning("only \(shown) shown, and more may exist: raise \(maxItems.option)")
        }
    }
}

/// The pagination options of a list.
struct PageOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The maximum number of items. (default: all)", valueName: "number")) var limit:
        Int?
    @Option(help: ArgumentHelp("Continue a list from this cursor.", valueName: "cursor")) var cursor: String?
}

/// A list with `--limit` and `--cursor`.
protocol PagedListCommand: ListCommand {
    var page: PageOptions { get }
}

extension PagedListCommand {
    func perform() throws -> Listing { try read(page) }
}

/// A command that shows the item that its argument names, and otherwise lists all items.
protocol ShowOrListCommand: ListCommand {
    var itemRequest: ParleyRequest? { get }

    func showItem(_ response: ParleyResponse)
}

extension ShowOrListCommand {
    func showItem(_ response: ParleyResponse) { printWithWarning(response) }

    func run() throws {
        if let itemRequest { showItem(try connection.send(itemRequest)) } else { try show(perform()) }
    }
}
