// Task, worker and schedule routes.

import HTTP
import Store

extension RouteEntry {
    static let tasks: [RouteEntry] = [
        route(
            .listTasks, .get, "/tasks", .read(.tasks, .parameter(.kind)),
            Parameter.freshness + [.state, .kind, .limit, .cursor]),
        route(.addTask, .post, "/tasks", .of(AddTask.self, .some), Parameter.fenced)
            .errors(.badJSON, .invalid, .taskNotFound, .circularDependency),
        // These routes must precede `/tasks/{task}`, which would also match them.
        route(.watchTasks, .get, "/tasks/watch", .watch(.tasks), [.subject, .from, .after, .max, .wait])
            .parameter(.wait, .streamDuration)
            .parameter(.after, .streamPosition)
            .errors(.compacted, .tooManyWatchers),
        route(
            .countTasks, .get, "/tasks/counts", .read(.tasks, .some),
            Parameter.freshness + [.limit, .cursor]),
        route(
            .claimTasks, .post, "/tasks/claim", .of(ClaimTasks.self, .some),
            [.worker, .kinds, .max, .wait] + Parameter.fenced
        )
        .parameter(.max, .init(.count(upTo: Store.Limits.taskClaims), default: "1")),
        route(
            .retryTasks, .post, "/tasks/retry", .of(RetryFailedTasks.self, .parameter(.kind)),
            [.kind, .since, .cursor] + Parameter.fenced
        )
        .parameter(.since, .init(.instant)),
        route(
            .cancelTasks, .post, "/tasks/cancel", .of(CancelTasks.self, .parameter(.kind)),
            [.kind, .state, .all, .cursor] + Parameter.fenced),
        route(.getTask, .get, "/tasks/{task}", .read(.tasks, .task), Parameter.freshness + [.wait])
            .errors(.taskNotFound),
        route(.cancelTask, .delete, "/tasks/{task}", .of(CancelTask.self, .task), Parameter.fenced)
            .errors(.taskNotFound, .taskFinished),
        route(.retryTask, .post, "/tasks/{task}/retry", .of(RetryTask.self, .task), Parameter.fenced)
            .errors(.taskNotFound, .taskNotRetryable),
        route(
            .heartbeatTask, .post, "/tasks/{task}/heartbeat", .of(HeartbeatTask.self, .task),
            [.token] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        route(
            .progressTask, .post, "/tasks/{task}/progress", .of(ReportTaskProgress.self, .task),
            [.token] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        route(
            .completeTask, .post, "/tasks/{task}/complete", .of(CompleteTask.self, .task),
            [.token] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        route(
            .failTask, .post, "/tasks/{task}/fail", .of(FailTask.self, .task),
            [.token, .final] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        route(
            .releaseTask, .post, "/tasks/{task}/release", .of(ReleaseTask.self, .task),
            [.token] + Parameter.fenced
        )
        .parameter(.token, .claimToken)
        .errors(.taskNotFound, .notHolder),
        route(
            .listWorkers, .get, "/workers", .read(.workers, .some), Parameter.freshness + [.limit, .cursor]),
        route(
            .registerWorker, .put, "/workers/{worker}", .of(RegisterWorker.self),
            [.ttl, .capacity, .labels, .passive, .hold, .onDisconnect]
                + Parameter.fenced
        )
        .parameter(.ttl, .init(.duration(1...Store.Limits.queueMilliseconds), default: "30s")),
        route(
            .removeWorker, .delete, "/workers/{worker}", .of(RemoveWorker.self), [.force] + Parameter.fenced
        )
        .errors(.workerNotFound),
        route(
            .listSchedules, .get, "/schedules", .read(.schedules), Parameter.freshness + [.limit, .cursor]),
        route(.putSchedule, .put, "/schedules/{schedule}", .of(PutSchedule.self), Parameter.fenced)
            .errors(.badJSON, .invalid, .neverFires),
        route(.getSchedule, .get, "/schedules/{schedule}", .read(.schedules), Parameter.freshness)
            .errors(.scheduleNotFound),
        route(.deleteSchedule, .delete, "/schedules/{schedule}", .of(DeleteSchedule.self), Parameter.fenced)
            .errors(.scheduleNotFound),
        route(.pauseSchedule, .post, "/schedules/{schedule}/pause", .of(PauseSchedule.self), Parameter.fenced)
            .errors(.scheduleNotFound),
        route(
            .resumeSchedule, .post, "/schedules/{schedule}/resume", .of(PauseSchedule.self), Parameter.fenced
        )
        .errors(.scheduleNotFound),
        route(
            .triggerSchedule, .post, "/schedules/{schedule}/trigger", .of(TriggerSchedule.self),
            Parameter.fenced
        )
        .errors(.scheduleNotFound),
    ]
}
