// Routes that suspend a person, or follow it to a new subject.

import HTTP
import JSON
import Store

extension RouteEntry {
    static let people: [RouteEntry] = [
        suspension("suspendUser", "/auth/users/{user}/suspend", isSuspended: true),
        suspension("resumeUser", "/auth/users/{user}/resume", isSuspended: false),
        write(
            "relinkUser", .post, "/auth/users/{user}/relink", .of(RelinkUser.self),
            render: { (reply: Reply<RelinkUser>) in
                .json { json in
                    json.field("name", reply.output.name)
                    json.field("subject", reply.action.subject)
                }
            }
        ) { api, request throws(Problem) in
            var action: RelinkUser = RelinkUser()
            action.user = try api.resourceName("user", request)
            action.subject = try AuthRequestBody(request, api, ["subject"])
                .required("subject", maxBytes: BoundUser.maxSubjectBytes)
            return action
        }
        .readingBody()
        .errors(.badJSON, .invalid, .userNotFound, .noAdministrator, .lastAdministrator),
    ]

    private static func suspension(_ name: String, _ pattern: String, isSuspended: Bool) -> RouteEntry {
        write(
            name, .post, pattern, .of(SuspendUser.self),
            render: { (reply: Reply<SuspendUser>) in
                .json { json in
                    json.field("name", reply.output.name)
                    json.field("suspended", isSuspended)
                }
            }
        ) { api, request throws(Problem) in
            var action: SuspendUser = SuspendUser()
            action.user = try api.resourceName("user", request)
            action.isSuspended = isSuspended
            return action
        }
        .errors(.userNotFound, .noAdministrator, .lastAdministrator)
    }
}
