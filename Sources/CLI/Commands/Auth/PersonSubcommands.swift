import ArgumentParser
import CLISupport
import JSON
import ParleyClient

extension UserSubcommand {
    struct Suspend: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "suspend",
            abstract: "Stop a user's credentials, logins and schedules until it is resumed.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("POST", "/auth/users", item: name, "/suspend") }
    }

    struct Resume: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "resume", abstract: "End a user's suspension.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("POST", "/auth/users", item: name, "/resume") }
    }

    struct Relink: RequestCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "relink", abstract: "Give an issuer's user to a new subject, and revoke its tokens.")
        @Argument(help: "The user's name.") var name: String
        @Option(help: ArgumentHelp("The person's new claim sub, from its refused login.", valueName: "text"))
        var subject: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest {
            let json: [UInt8] = jsonObject { $0.field("subject", subject) }
            return .json("POST", ParleyRequest.path("/auth/users", name, "/relink"), json)
        }
    }
}
