import CLISupport
import Testing

@testable import Apply

func manifest(_ text: String, file: String = "t.yaml") throws -> Manifest {
    var manifest: Manifest = try Manifest(paths: [], namespace: nil)
    try manifest.add(Array(text.utf8), file: file)
    return manifest
}

func yaml(_ text: String) throws -> Tree {
    var size: InputSize = InputSize()
    return try YAMLParser.parse(Array(text.utf8), file: "t.yaml", size: &size)[0]
}

/// Returns the message of the failure; empty if there is none.
func failure<Value>(of body: () throws -> Value) -> String {
    do {
        _ = try body()
        return ""
    } catch { return (error as? CommandFailure)?.message ?? "\(error)" }
}

@Suite struct ManifestTests {
    @Test(arguments: ["no", "010", "1.10", "1e3", "0x1F", "null", "~", "2026-01-02", "12:30", "True"])
    func `keys and their values arrive as typed`(text: String) throws {
        let key: Resource = try manifest("keys:\n  \(text): \(text)").resources[0]
        #expect(key.id.name == text)
        #expect(key.settings.text == text)
    }

    @Test func `a key's value can be empty`() throws {
        #expect(try manifest("keys: {a: ''}").resources[0].settings.text == "")
    }

    @Test func `a payload keeps its digits, and has only JSON's literals`() throws {
        let json: [UInt8] = try yaml("[no, 010, 1.10, '1', true, ~, 1e999, !!str 5]").json
        #expect(String(decoding: json, as: UTF8.self) == #"["no","010",1.10,"1",true,null,1e999,"5"]"#)
    }

    @Test(arguments: [
        ("owner: a\nqueus: {}", "2: unknown field 'queus' in the document; did you mean queues?"),
        ("users:\n  a:\n    password: x", "3: unknown field 'password' in user a; these files take no"),
        ("keys:\n  a: 1\n  'a': 2", "3: 'a' is a duplicate of line 2"),
        ("keys: {a: 1}\n---\nkeys: {a: 1}", "3: key a: it is a duplicate of t.yaml:1"),
        ("keys:\n  a: [1]", "2: key a must be text"),
        ("keys:\n  a: #fff", "2: key a has no value"),
        ("keys:\n  .apply:x: 1", "2: key .apply:x: the name is reserved"),
        ("queues:\n  q:\n    max_length: many", "3: 'max_length' must be a whole number"),
        ("queues:\n  q:\n    max_length: 0", "3: queue q: max_length must be from 1"),
        ("roles: {r: {grants: [{deny: null}]}}", "1: 'deny' must be true or false"),
        ("users:\n  a:\n    roles: admin", "3: 'roles' must be a list"),
        ("roles:\n  r:\n    grants:\n    - resource: kv\n      deny: no", "5: 'deny' must be true or false"),
        ("roles:\n  r:\n    grants:\n    - resource: kv\n      actions: [reed]", "5: role r: grants[0]"),
        ("schedules:\n  s:\n    task: {kind: k}\n    cron: never", "4: schedule s: cron"),
        ("namespace:\n  name: a\n  replicas: 2", "3: namespace a: replicas must be 1, 3 or 5"),
        ("owner: a\nnamespace:", "2: 'namespace' must be a name"),
        ("keys:\n\ta: 1", "2: invalid YAML"),
        ("keys:\n  a: !env HOME", "2: the tag !env is not supported"),
        ("keys: &a\n  b: *a", "2: the alias *a has no complete anchor"),
        ("removed: {roles: [r]}", "1: 'removed' needs an 'owner'"),
        ("owner: a\nremoved: {queues: [q]}", "2: unknown field 'queues' in 'removed'"),
        ("owner: a\nremoved: {topics: [t]}", "2: unknown field 'topics' in 'removed'"),
        ("owner: a\nremoved: {roles: r}", "2: 'roles' must be a list"),
        (
            "owner: a\nremoved: {keys: [k]}\n---\nkeys: {k: v}",
            "2: key k: it is removed here, but declared in"
        ),
        ("users: {u: {suspended: false}}", "1: user u: only parley user resume lifts"),
        ("# nothing\n---\n", "1: the file is empty"),
    ])
    func `bad input names its line`(text: String, expected: String) {
        let message: String = failure { try manifest(text) }
        #expect(message.hasPrefix("t.yaml:\(expected)"))
    }

    @Test func `JSON has lines, exact numbers and surrogate pairs`() throws {
        let keys: [Resource] = try manifest(#"{"keys":{"a":1.10,"b":"\ud83d\ude00"}}"#).resources
        #expect(keys.map(\.settings.text) == ["1.10", "😀"])
        for text in ["{\"keys\":{\n\"a\":1,\n\"a\":2}}", "{\"keys\":{\n\n\"a\":[]}}", "{\n\n\"kees\":{}}"] {
            let message: String = failure { try manifest(text, file: "t.json") }
            #expect(message.hasPrefix("t.json:3: "))
        }
    }

    @Test func `nesting and aliases are limited`() {
        let wide: String = (1...40).map { "a\($0): &a\($0) [*a\($0 - 1), *a\($0 - 1)]\n" }.joined()
        let deep: String = (1...70).map { "a\($0): &a\($0) [*a\($0 - 1)]\n" }.joined()
        let texts: [String] = [
            "a: &a0 x\n" + wide, "a: &a0 x\n" + deep, String(repeating: "[", count: 100_000),
        ]
        let messages: [String] = texts.map { text in failure { try manifest(text) } }
        #expect(messages[0].hasSuffix("with aliases expanded"))
        #expect(messages[1].hasSuffix("more than 64 deep"))
        #expect(messages[2].hasSuffix("more than 64 deep"))
    }

    @Test func `a merged mapping supplies the missing fields`() throws {
        #expect(try yaml("a: &a {p: 1, q: 2}\nb: {<<: *a, q: 3}")["b"]?.flow == "{q: 3, p: 1}")
    }

    @Test func `grants are relative to the namespace`() throws {
        let grants: [String] = ["'*'", "'kv:a/b'", "default/kv"].map { "{resource: \($0), actions: [read]}" }
        let text: String = "namespace: t\nroles: {r: {grants: [\(grants.joined(separator: ", "))]}}"
        let found: [Tree] = try manifest(text).resources[0].settings["grants"]?.elements ?? []
        #expect(found.compactMap { $0["resource"]?.text } == ["t/*", "t/kv:a/b", "default/kv"])
    }

    @Test func `written YAML reads back unchanged`() throws {
        let texts: [String] = [
            "", "no", "1.10", "null", "<<", "*", "a: b #c", "\"\\\r\n\t\0\u{85}\u{2028}\u{ffff}é😀",
            String(repeating: "k", count: 2_000),
        ]
        for text in texts {
            let inner: Tree = Tree.null.setting(text, to: Tree(.string(text)))
            let tree: Tree = Tree.null.setting("a", to: inner).setting("b", to: Tree(.list([inner])))
            #expect(try yaml(tree.block.joined(separator: "\n")).json == tree.json)
        }
    }

    @Test func `pruning needs an owner that declares something`() {
        let messages: [String] = ["keys: {a: 1}", "owner: o\nkeys: {}"].map { text in
            failure { try manifest(text).ownersToPrune() }
        }
        #expect(messages[0].contains("needs an 'owner'"))
        #expect(messages[1].contains("declares nothing"))
    }
}
