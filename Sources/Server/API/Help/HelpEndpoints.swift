// Routes that describe the API.

import HTTP
import Store

extension RouteEntry {
    static let meta: [RouteEntry] = [
        route(.root, .get, "/", .anonymous),
        route(.help, .get, "/help", .anonymous),
        route(.helpTopic, .get, "/help/{topic}", .anonymous)
            .errors(.noSuchRoute),
        route(.problems, .get, "/problems", .anonymous),
        route(.problem, .get, "/problems/{code}", .anonymous)
            .errors(.noSuchRoute),
        route(.openAPI, .get, "/openapi.json", .anonymous),
        route(.version, .get, "/version", .anonymous),
        route(.info, .get, "/info", .authenticated),
    ]
}
