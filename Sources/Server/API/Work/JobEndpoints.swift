// Job routes.

import HTTP
import Store

extension RouteEntry {
    static let jobs: [RouteEntry] = [
        route(.listJobs, .get, "/jobs", .read(.jobs), Parameter.freshness + [.limit, .cursor]),
        route(.beginJob, .post, "/jobs", .of(BeginJob.self), Parameter.fenced)
            .errors(.badJSON, .invalid),
        route(.getJob, .get, "/jobs/{job}", .read(.jobs), Parameter.freshness + [.wait])
            .errors(.jobNotFound),
        route(.cancelJob, .delete, "/jobs/{job}", .of(CancelJob.self), Parameter.fenced)
            .errors(.jobNotFound, .jobFinished),
        // This route must precede `/jobs/{job}/parts/{part}`, which would also match
        // `/jobs/{job}/parts/claim`.
        route(
            .claimPart, .post, "/jobs/{job}/parts/claim", .of(ClaimPart.self),
            [.worker, .wait] + Parameter.fenced
        )
        .errors(.jobNotFound, .jobFinished),
        route(
            .completePart, .post, "/jobs/{job}/parts/{part}", .of(CompletePart.self),
            [.token] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.badJSON, .jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone, .unsuitedResult),
        route(
            .heartbeatPart, .post, "/jobs/{job}/parts/{part}/heartbeat", .of(HeartbeatPart.self),
            [.token] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone),
        route(
            .failPart, .post, "/jobs/{job}/parts/{part}/fail", .of(FailPart.self),
            [.token, .final] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone),
        route(
            .releasePart, .post, "/jobs/{job}/parts/{part}/release", .of(ReleasePart.self),
            [.token] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.jobNotFound, .partNotFound, .notHolder, .jobFinished, .partDone),
    ]
}
