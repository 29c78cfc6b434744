// Fences: fencing tokens that must be current for a write to be applied.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    /// Returns the fencing tokens that a write requires, from both the `Parley-Fence` header and the `fence`
    /// parameter.
    func fences(_ request: RequestContext) throws(Problem) -> [Fence] {
        let hasHeader = request.http.field("parley-fence") != nil
        guard hasHeader || request.parameters[.fence] != nil else { return [] }
        var fences: [Fence] = []
        for line in hasHeader ? request.http.fields(named: "parley-fence") : [] {
            fences += try Self.fences(line, separator: "=", source: ("header", "Parley-Fence"))
        }
        if let list = request.parameters[.fence] {
            fences += try Self.fences(list[...], separator: ":", source: ("parameter", "fence"))
        }
        guard fences.count <= Store.Limits.fenceCount else {
            throw Problem(
                .badRequest, "a write may have at most \(Store.Limits.fenceCount) fences, not \(fences.count)"
            )
        }
        return fences
    }

    /// Rejects fencing tokens on a request that writes nothing, where they would have no effect.
    func rejectFences(_ request: RequestContext, _ reason: String) throws(Problem) {
        if request.http.field("parley-fence") != nil {
            throw Problem(.badRequest, "\(reason) does not support Parley-Fence")
                .with("header", .text("Parley-Fence"))
        }
        if request.parameters[.fence] != nil {
            throw Problem(.badRequest, "\(reason) does not support the fence parameter").with(
                "parameter", .text("fence"))
        }
    }

    /// Parses a list of lock names with fencing tokens. Names are percent-encoded, so they cannot contain a
    /// separator. Election and semaphore names have a prefix, as in `elections/e`.
    private static func fences(
        _ list: ArraySlice<UInt8>, separator: Unicode.Scalar, source: (kind: String, name: String)
    ) throws(Problem) -> [Fence] {
        var fences: [Fence] = []
        for part in list.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false) {
            guard let fence = Fence(part, separator: UInt8(ascii: separator)) else {
                throw Problem(
                    .badRequest,
                    "\(source.name) must be a comma-separated list of name\(separator)token for a "
                        + "lock, elections/name\(separator)token or semaphores/name\(separator)token, "
                        + "with percent-encoded names, not '\(readable(part))'"
                ).with(source.kind, .text(source.name))
            }
            fences.append(fence)
            // Stop once the list exceeds the limit. The caller then rejects it as too long.
            if fences.count > Store.Limits.fenceCount { break }
        }
        return fences
    }

    /// Returns the error for a stale fencing token.
    static func problem(_ fence: Fence, current: UInt64?) -> Problem {
        let state = current.map { "its holder has token \($0)" } ?? "it has no holder"
        let problem = Problem(
            .fenceStale,
            "\(fence.lock.kind) '\(fence.lock.name)' is not held with token \(fence.token): \(state)"
        )
        .with("kind", .text("\(fence.lock.kind)")).with("name", .text(fence.lock.name))
        .with("token", .number(fence.token))
        return current.map { problem.with("current_token", .number($0)) } ?? problem
    }
}

extension Fence {
    /// Parses one lock name with its fencing token; returns nil if the text is invalid.
    fileprivate init?(_ text: ArraySlice<UInt8>, separator: UInt8) {
        var text = text
        while let first = text.first, first == 32 || first == 9 { text.removeFirst() }
        while let last = text.last, last == 32 || last == 9 { text.removeLast() }
        guard let middle = text.lastIndex(of: separator), let token = decimal(text[(middle + 1)...]),
            token > 0
        else { return nil }
        var name = text[..<middle]
        var kind = LockKind.lock
        if let slash = name.firstIndex(of: UInt8(ascii: "/")) {
            switch String(decoding: name[..<slash], as: UTF8.self) {
            case "locks": kind = .lock
            case "elections": kind = .election
            case "semaphores": kind = .semaphore
            default: return nil
            }
            name = name[(slash + 1)...]
        }
        guard !name.contains(UInt8(ascii: "/")), let bytes = PercentEncoding.decode(name),
            let decoded = String(validating: bytes, as: UTF8.self), Store.Limits.isValidName(decoded)
        else { return nil }
        self.init(LockID(kind, decoded), token: token)
    }
}
