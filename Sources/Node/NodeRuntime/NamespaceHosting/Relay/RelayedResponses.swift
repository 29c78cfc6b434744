// What the response to a relayed write proves about its outcome.

import HTTP
import JSON
import Primitives

extension Response {
    /// Whether a node, and not a proxy, has stated that it did not execute the request.
    func isRefusal(withBody json: JSONValue?) -> Bool {
        guard status >= 400 else { return false }
        if let applied = json?["applied"]?.string { return applied == "no" }
        // The body may not have arrived yet.
        return fieldText("Parley-Node") != nil && status != 500 && status != 504
    }

    /// Whether a replica's response is true even if an earlier attempt has been applied. Of the rejections,
    /// only the store's are, because only the store recognizes a repetition.
    var accountsForEarlierAttempts: Bool {
        if status < 300 || status == 500 || status == 504 { return true }
        return status < 500 && ![401, 403, 429].contains(status) && fieldText("Parley-Request-Id") != nil
    }

    mutating func identifyError(by id: RequestID) {
        guard status >= 400, fieldText("Parley-Request-Id") == nil else { return }
        addField("Parley-Request-Id", id.description)
    }
}
