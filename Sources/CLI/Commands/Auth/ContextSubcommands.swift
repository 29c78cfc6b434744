import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct ContextSubcommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "context", abstract: "Save the endpoints, TLS files and login of each cluster.",
        discussion: """
              parley context create prod --endpoints https://10.0.0.1:7071
              parley context use prod
              parley context list

            Commands use the current context unless --endpoints or PARLEY_ENDPOINTS is set, and another \
            one with --context or PARLEY_CONTEXT. parley login stores its token in the context. The files \
            are in ~/.config/parley, or below XDG_CONFIG_HOME.
            """,
        subcommands: [List.self, Show.self, Create.self, Change.self, Use.self, Delete.self],
        defaultSubcommand: List.self)

    private static var store: ContextStore { ContextStore(.process) }

    struct List: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list", abstract: "List the contexts.")
        @Flag(help: "Print JSON.") var json: Bool = false

        func run() throws {
            let current: String? = try store.currentName()
            let contexts: [ClientContext] = try store.names().map(store.load)
            if json {
                return printResponse(
                    JSONValue.object([.init("items", .array(contexts.map { $0.json(current: current) }))])
                        .serialized())
            }
            guard !contexts.isEmpty else { return Terminal.line("no contexts") }
            let rows: [[String]] = contexts.map { context in
                [
                    context.name, context.name == current ? "yes" : "no", context.settings[.endpoints],
                    context.settings[.ns],
                ].map { Terminal.printable(($0 ?? "-").rawBytes) }
            }
            Terminal.write(
                Terminal.table([["CONTEXT", "CURRENT", "ENDPOINTS", "NAMESPACE"]] + rows), to: STDOUT_FILENO)
        }
    }

    struct Show: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "show", abstract: "Show a context, and the token file that it uses.",
            aliases: ["current"])
        @Argument(help: "The context. (default: the current one)") var name: String?
        @Flag(help: .hidden) var json: Bool = false

        func run() throws {
            let current: String? = try store.currentName()
            guard let name = name ?? current else {
                throw CommandFailure(.notFound, "there is no current context")
            }
            printResponse(try store.load(name).json(current: current).serialized())
        }
    }

    struct Settings: ParsableArguments {
        @Argument(help: "The context.") var name: String
        @Option(help: ArgumentHelp("The nodes to try, in order.", valueName: "url,…")) var endpoints: String?
        @Option(help: ArgumentHelp("The namespace.", valueName: "name")) var ns: String?
        @Option(
            help: ArgumentHelp(
                "The token to use without a login. It is never overwritten.", valueName: "file"))
        var tokenFile: String?
        @OptionGroup var encryption: TLSOptions
        @Option(help: Fingerprint.help) var caFingerprint: Fingerprint?

        func save() throws(CommandFailure) {
            var context: ClientContext =
                try store.names().contains(name) ? store.load(name) : store.blank(name)
            if let endpoints { context.settings[.endpoints] = endpoints }
            if let ns { context.settings[.ns] = ns.isEmpty ? nil : ns }
            let files: [ClientContext.Setting: String?] = [
                .ca: encryption.ca, .clientCert: encryption.clientCert, .clientKey: encryption.clientKey,
                .tokenFile: tokenFile,
            ]
            for case (let setting, let path?) in files {
                guard path.isEmpty || access(path, R_OK) == 0 else {
                    throw .usage("--\(setting.rawValue): cannot read \(Terminal.printable(path.rawBytes))")
                }
                context.settings[setting] = path.isEmpty ? nil : absolutePath(path)
            }
            guard let urls = context.settings[.endpoints] else {
                throw .usage("a new context needs --endpoints")
            }
            _ = try Environment { _ in nil }.endpoints(urls, namespace: context.settings[.ns])
            if let caFingerprint {
                guard encryption.ca == nil else { throw .usage("use either --ca or --ca-fingerprint") }
                try context.fetchAuthorities(
                    pinned: [caFingerprint.text], within: try Environment.process.requestTimeout(nil))
            }
            try store.save(context)
            Terminal.line(
                try store.currentName() == name
                    ? "saved" : "saved; select it with: parley context use \(name)")
        }
    }

    struct Create: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "create", abstract: "Create a context.")
        @OptionGroup var settings: Settings

        func run() throws {
            guard try !store.names().contains(settings.name) else {
                throw CommandFailure(
                    .preconditionFailed, "'\(settings.name)' already exists: use set to change it")
            }
            try settings.save()
        }
    }

    struct Change: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "set", abstract: "Create or change a context; an empty value removes a setting.")
        @OptionGroup var settings: Settings

        func run() throws { try settings.save() }
    }

    struct Use: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "use", abstract: "Make a context the current one.")
        @Argument(help: "The context.") var name: String?
        @Flag(help: "Use no context.") var none: Bool = false

        func run() throws {
            guard (name == nil) == none else { throw ValidationError("specify either a <name> or --none") }
            try store.setCurrent(name.map(store.load)?.name)
            Terminal.line("using \(name ?? "no context")")
            for variable in ["PARLEY_CONTEXT", "PARLEY_ENDPOINTS"]
            where name != nil && Environment.process[variable] != nil {
                Terminal.write(
                    "parley: warning: \(variable) is set, and takes precedence\n", to: STDERR_FILENO)
            }
        }
    }

    struct Delete: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a context and its login.")
        @Argument(help: "The context.") var name: String

        func run() throws {
            Terminal.line(
                try store.delete(name).map { "deleted; the first administrator's token is now in \($0)" }
                    ?? "deleted")
        }
    }
}

extension ClientContext {
    fileprivate func json(current: String?) -> JSONValue {
        let members: [JSONValue.Member] = Setting.allCases.compactMap { setting in
            (setting == .tokenFile ? tokenFile : settings[setting]).map {
                JSONValue.Member(setting.rawValue, .string($0))
            }
        }
        return .object([.init("name", .string(name)), .init("current", .bool(name == current))] + members)
    }
}
