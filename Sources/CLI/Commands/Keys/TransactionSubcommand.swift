import ArgumentParser
import CLISupport
import ParleyClient
import Platform

struct TransactionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "txn",
        abstract: "Run a conditional transaction on several keys.",
        discussion: """
            The transaction is the JSON body of POST /txn, given as an argument, in a file or on standard \
            input (-). The response is printed unchanged.

              parley txn '{"if": [{"key":"a","value":"10"}],
                "then": [{"put":{"key":"a","value":"5"}},{"incr":{"key":"b","by":5}}],
                "else": [{"get":{"key":"a"}}]}'

            Exits with 4 if the conditions fail and there is no else, or if a fencing token is not \
            current. Exits with 5 if the cluster is unavailable or the outcome is unknown.
            """)

    @Argument(help: "The transaction or its file; - for standard input.") var transaction: String
    @Flag(help: "Show the result without applying any change.") var dryRun = false
    @OptionGroup(title: "Fences") var fences: FenceOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    /// The maximum size of a request body.
    private static let limit = 2 << 20

    func run() throws {
        var client = try connection.client()
        let input: JSONInput = try JSONInput(transaction, limit: Self.limit)
        let response = try input.namingLine { () throws(ClientError) in
            try client.transact(input.bytes, isDryRun: dryRun, fences: fences.list)
        }
        printResponse(response.body)
    }

}
