import Testing

@testable import Apply

@Suite struct OwnershipTests {
    /// Returns the difference, or the error.
    private func result(_ text: String, ownedBy owner: String?, differs: Bool, adopts: Bool = false) -> String
    {
        var details: [String] = []
        let message: String = failure {
            let files: Manifest = try manifest(text)
            let resource: Resource = files.resources[0]
            let change: Change? = differs ? Change(resource.id, clearing: "x") : nil
            let ownership: Ownership = try Ownership(files, adopts: adopts)
            details = try ownership.authorize(change, of: resource, ownedBy: owner)?.details ?? []
        }
        return message + details.joined(separator: ", ")
    }

    @Test(arguments: [
        "users: {u: {}}", "keys: {k: v}", "queues: {q: {}}", "topics: {t: {}}", "namespace: {name: n}",
    ])
    func `only its owner changes a resource`(text: String) {
        let owned: String = "owner: a\n\(text)"
        #expect(result(owned, ownedBy: "a", differs: true) == "- x")
        #expect(result(owned, ownedBy: "b", differs: false).contains("belongs to 'b'"))
        #expect(result(owned, ownedBy: nil, differs: true).contains("has no owner"))
        #expect(result(owned, ownedBy: "b", differs: false, adopts: true) == "- owner: b, + owner: a")
        #expect(result(text, ownedBy: nil, differs: true) == "- x")
        #expect(result(text, ownedBy: "b", differs: false) == "")
        #expect(result(text, ownedBy: "b", differs: true).contains("belongs to 'b'"))
        #expect(result(text, ownedBy: "b", differs: true, adopts: true).contains("needs an 'owner'"))
    }

    @Test func `an equal resource needs an adoption only if it can be pruned`() {
        #expect(result("owner: a\nusers: {u: {}}", ownedBy: nil, differs: false).contains("--adopt"))
        #expect(result("owner: a\nqueues: {q: {}}", ownedBy: nil, differs: false) == "")
    }

    @Test func `without pruning, only an owner's removed resources are deleted`() throws {
        let files: Manifest = try manifest("owner: a\nusers: {kept: {}}\nremoved: {users: [gone]}")
        let cases: [(name: String, owner: String)] = [
            ("kept", "a"), ("gone", "a"), ("gone", "b"), ("other", "a"),
        ]
        for prunes in [false, true] {
            let ownership: Ownership = try Ownership(files, prunes: prunes)
            let deleted: [Bool] = cases.map { ownership.deletes(ResourceID(.user, $0.name), of: $0.owner) }
            #expect(deleted == [false, true, false, prunes])
        }
    }

    private func cascades(ofIssuer settings: String, ann: String = "") throws -> [String] {
        let cluster: String = """
            issuers: {i: {url: 'https://localhost', audience: a}}
            bindings: {b: {issuer: i, user: ci, claims: {sub: s}}}
            limits: {ann: {watches: 1}}
            """
        var before: [ResourceID: Tree] = try manifest(cluster).declared.mapValues(\.settings)
        before[ResourceID(.user, "ann")] = try yaml("{issuer: i, \(ann)}")
        let files: Manifest = try manifest("issuers: {i: {\(settings)}}")
        var finder: CascadeFinder = CascadeFinder(before: before, manifest: files)
        finder.tokens = try yaml("[{user: ann}, {user: ci, binding: b}, {user: ci}]").elements
        finder.schedules = ["ann": [ResourceID(.schedule, "s")]]
        return try finder.cascades(of: Change(updating: ResourceID(.issuer, "i"))).map(\.text)
    }

    @Test func `another URL deletes an issuer's users, unless the old one stays an alias`() throws {
        let moved: String = "url: 'https://localhost/', audience: a"
        #expect(
            try cascades(ofIssuer: moved) == [
                "deletes the user ann", "deletes the limit ann", "stops the schedule s", "revokes 1 token",
                "revokes 1 login",
            ])
        #expect(try cascades(ofIssuer: moved + ", aliases: ['https://localhost']") == [])
        #expect(
            failure { try cascades(ofIssuer: moved, ann: "suspended_at: now") }.contains("suspended user ann")
        )
    }
}
