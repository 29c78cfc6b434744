import CLISupport
import Glibc
import ParleyClient
import Platform
import Store
import Text

/// A resource as a file declares it.
struct Resource {
    let id: ResourceID
    let settings: Tree
    let location: Location
    let owner: String?

    func failure(_ message: String, field: String = "") -> CommandFailure {
        (settings.location(of: field) ?? location).failure("\(id): \(message)")
    }
}

/// One YAML document or JSON object.
struct Document {
    private(set) var namespace: String
    private(set) var owner: String?
    private(set) var resources: [Resource] = []
    /// The resources that the document wants deleted. They have no settings.
    private(set) var removed: [Resource] = []
    let namesNamespace: Bool
    let location: Location

    /// `namespace` applies if the document names none.
    init(_ tree: Tree, namespace: String) throws {
        self.namespace = namespace
        location = tree.location
        namesNamespace = tree["namespace"] != nil
        let fields: [String] = ["owner", "removed"] + Kind.allCases.map(\.section)
        for member in try tree.mapping("a document") where !fields.contains(member.name) {
            throw member.unknown(in: "the document", among: fields)
        }
        if let value = tree["owner"] {
            guard !value.isNull, let name = value.text, Access.isValidName(name) else {
                throw value.location.failure("'owner' must be a name like a user's, such as platform-repo")
            }
            owner = name
        }
        if let value = tree["namespace"] { try select(value) }
        guard Namespace.isValidName(self.namespace) else {
            throw (tree["namespace"] ?? tree).location.failure("a namespace name \(Namespace.nameRule)")
        }
        for kind in Kind.allCases where kind != .namespace {
            for member in try tree[kind.section]?.mapping("'\(kind.section)'") ?? [] { try add(kind, member) }
        }
        for member in try tree["removed"]?.mapping("'removed'") ?? [] { try remove(member) }
    }

    var keys: [Resource] { resources.filter { $0.id.kind == .key } }
    var hasKeys: Bool { (resources + removed).contains { $0.id.kind == .key } }

    private mutating func remove(_ member: Tree.Member) throws {
        let kinds: [Kind] = Kind.allCases.filter(\.isPrunable)
        guard let kind = kinds.first(where: { $0.section == member.name }) else {
            throw member.unknown(in: "'removed'", among: kinds.map(\.section))
        }
        guard owner != nil else { throw member.location.failure("'removed' needs an 'owner'") }
        for name in try Schema.list(.text).convert(member.value, "'\(member.name)'").elements {
            guard let text = name.text, !text.isEmpty else {
                throw name.location.failure("the \(kind)'s name is empty")
            }
            let id: ResourceID = ResourceID(kind, text, in: namespace)
            removed.append(Resource(id: id, settings: .null, location: name.location, owner: owner))
        }
    }

    /// A name only refers to a namespace, and a mapping declares it.
    private mutating func select(_ tree: Tree) throws {
        guard let name = (tree["name"] ?? tree).text, !(tree["name"] ?? tree).isNull else {
            throw tree.location.failure("'namespace' must be a name, or a mapping that has a 'name'")
        }
        namespace = name
        guard tree.text == nil else { return }
        try add(
            .namespace, Tree.Member(name: name, value: tree.setting("name", to: nil), location: tree.location)
        )
    }

    private mutating func add(_ kind: Kind, _ member: Tree.Member) throws {
        guard !member.name.isEmpty else { throw member.location.failure("the \(kind)'s name is empty") }
        let id: ResourceID = ResourceID(kind, member.name, in: namespace)
        var settings: Tree = try kind.schema.convert(member.value, "\(id)")
        if let grants = settings["grants"] {
            settings = settings.setting("grants", to: Tree(.list(try grants.elements.map(qualify))))
        }
        let resource: Resource = Resource(id: id, settings: settings, location: member.location, owner: owner)
        if id == .administrator || kind == .key && member.name.hasPrefix(KeyRecord.prefix) {
            throw resource.failure("the name is reserved")
        }
        if settings["suspended"]?.text == "false" {
            throw resource.failure("only parley user resume lifts a suspension", field: "suspended")
        }
        try ServerRules.validate(resource)
        resources.append(resource)
    }

    /// Puts a grant into the document's namespace, unless it names one.
    private func qualify(_ grant: Tree) throws -> Tree {
        guard namespace != Namespace.defaultName, let value = grant["resource"], let resource = value.text,
            !GrantPattern.hasNamespace(resource)
        else { return grant }
        guard !GrantPattern.isClusterWide(resource) else {
            throw value.location.failure(GrantPattern.clusterWideAdvice)
        }
        let qualified: Tree.Member = Tree.Member(
            name: "resource", value: Tree(.string("\(namespace)/\(resource)")), location: value.location)
        return Tree(.mapping([qualified] + grant.setting("resource", to: nil).members), at: grant.location)
    }
}

extension ResourceID {
    static let administrator: ResourceID = ResourceID(.role, AccessRole.administrator)
}

/// The contents of all input files, validated as far as that needs no cluster.
package struct Manifest {
    private static let extensions: [String] = [".yaml", ".yml", ".json"]
    /// Also ends a cycle of symbolic links.
    private static let maxDirectoryDepth: Int = 16

    private(set) var documents: [Document] = []
    private(set) var declared: [ResourceID: Resource] = [:]
    private(set) var removed: [ResourceID: Resource] = [:]
    private let namespace: String
    private var size: InputSize = InputSize()

    /// Reads files and directories; `-` is standard input. `namespace` is for documents that name none.
    package init(paths: [String], namespace: String?) throws {
        self.namespace = namespace ?? Namespace.defaultName
        // Neither the order nor the spelling of the paths may matter, so each file is known by its real one.
        var files: [String: String] = [:]
        for path in paths {
            let found: [String] = try Self.files(below: path, depth: 0) ?? [path]
            guard !found.isEmpty else {
                throw CommandFailure(.failure, "\(path) has no .yaml, .yml or .json files")
            }
            if paths.count > 1, found == [path], Self.fileType(of: path) == S_IFREG, !Self.isInput(path) {
                throw CommandFailure(
                    .failure, "\(path) is no .yaml, .yml or .json file: pass it alone, or its directory")
            }
            for file in found { files[Self.realPath(of: file)] = file }
        }
        for (_, file) in files.sorted(by: { $0.key < $1.key }) {
            try add(try Self.read(file), file: file == "-" ? "standard input" : file)
        }
    }

    /// Whether the meaning of a document depends on the namespace for those that name none.
    package var usesFallbackNamespace: Bool {
        documents.contains { document in
            !document.namesNamespace
                && (document.resources + document.removed).contains {
                    $0.id.kind == .role || !Kind.access.contains($0.id.kind)
                }
        }
    }

    var resources: [Resource] { documents.flatMap(\.resources) }

    mutating func add(_ text: [UInt8], file: String) throws {
        var trees: [Tree]
        if file.lowercased().hasSuffix(".json") || Tree.isJSON(text) {
            let tree: Tree = try JSONParser.parse(text, file: file, size: &size)
            trees = if case .list(let elements) = tree.content { elements } else { [tree] }
        } else {
            trees = try YAMLParser.parse(text, file: file, size: &size)
        }
        trees.removeAll { $0.isNull }
        // A generator that failed leaves an empty file, which must not pass for a wish to prune.
        guard !trees.isEmpty else { throw Location(file: file, line: 1).failure("the file is empty") }
        for tree in trees {
            let document: Document = try Document(tree, namespace: namespace)
            for resource in document.resources {
                if let first = declared.updateValue(resource, forKey: resource.id) {
                    throw resource.failure("it is a duplicate of \(first.location)")
                }
            }
            for resource in document.removed { removed[resource.id] = resource }
            for resource in document.resources + document.removed {
                guard let kept = declared[resource.id], let gone = removed[resource.id] else { continue }
                throw gone.failure("it is removed here, but declared in \(kept.location)")
            }
            documents.append(document)
        }
    }

    /// Returns the owners whose undeclared resources may be deleted.
    func ownersToPrune() throws -> Set<String> {
        let owners: Set<String> = Set((resources + removed.values).compactMap(\.owner))
        for document in documents {
            guard let owner = document.owner else {
                throw document.location.failure("--prune needs an 'owner' in each document")
            }
            guard owners.contains(owner) else {
                throw document.location.failure(
                    "'\(owner)' declares nothing, so --prune would delete everything")
            }
        }
        return owners
    }

    private static func isInput(_ name: String) -> Bool {
        extensions.contains { name.lowercased().hasSuffix($0) }
    }

    private static func fileType(of path: String) -> mode_t? {
        var status: stat = stat()
        return path != "-" && stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
    }

    private static func realPath(of path: String) -> String {
        guard path != "-", let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Returns nil if the path is not a directory.
    private static func files(below path: String, depth: Int) throws -> [String]? {
        guard fileType(of: path) == S_IFDIR else { return nil }
        guard depth <= maxDirectoryDepth else {
            throw CommandFailure(.failure, "\(path) is more than \(maxDirectoryDepth) directories deep")
        }
        let names: [String] = try withSystemErrors("cannot read \(path)") { () throws(SystemError) in
            try Files.list(path)
        }
        return try names.filter { !$0.hasPrefix(".") }.flatMap { name -> [String] in
            let child: String = path.hasSuffix("/") ? path + name : "\(path)/\(name)"
            return try files(below: child, depth: depth + 1) ?? (isInput(name) ? [child] : [])
        }
    }

    private static func read(_ path: String) throws -> [UInt8] {
        let text: [UInt8]? = try withSystemErrors("cannot read \(path)") {
            () throws(SystemError) -> [UInt8]? in
            if path == "-" { return try Terminal.readAll(STDIN_FILENO, limit: InputSize.maxBytes) }
            let file: Descriptor = try openInput(path)
            return try Terminal.readAll(file.number, limit: InputSize.maxBytes)
        }
        guard let text else {
            throw CommandFailure(.failure, "\(path) is larger than \(InputSize.maxBytes >> 20) MiB")
        }
        return utf8Text(text)
    }
}
