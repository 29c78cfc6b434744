// Routes that each node serves itself: messages, events, clocks, faults, cluster status and probes.

import HTTP
import Store

extension RouteEntry {
    static let nodes: [RouteEntry] = [
        route(.snapshotState, .post, "/state/snapshot", .read(.participants), [.timeout])
            .errors(.contentTooLarge),
        route(
            .state, .get, "/state", .read(.cluster),
            Parameter.freshness + [.node, .watch, .from, .after, .max, .wait]
        )
        .parameter(.wait, .streamDuration)
        .parameter(.after, .streamPosition)
        .errors(.memberNotFound, .compacted, .tooManyWatchers),
        route(.sendMessage, .post, "/messages", .write(.participants, .recipients), Parameter.sending)
            .parameter(.wait, .init(.choice(["ack"])))
            .parameter(.ttl, .init(.duration(1...Int64(Store.Limits.messageMilliseconds))))
            .parameter(.key, .init(.text(bytes: 1...IdempotencyKey.maxBytes)))
            .errors(.badJSON, .invalid, .participantNotFound, .queueFull),
        route(.sendMessageTo, .post, "/messages/{name}", .write(.participants), Parameter.sending)
            .parameter(.wait, .init(.choice(["ack"])))
            .parameter(.ttl, .init(.duration(1...Int64(Store.Limits.messageMilliseconds))))
            .parameter(.key, .init(.text(bytes: 1...IdempotencyKey.maxBytes)))
            .errors(.participantNotFound, .invalid, .queueFull),
        route(.showMessage, .get, "/messages/{name}", .authenticated)
            .errors(.messageNotFound),
        route(
            .broadcast, .post, "/broadcast", .write(.participants),
            [.abstraction, .channel, .from] + Parameter.routing
        )
        .errors(.queueFull),
        route(
            .readInbox, .get, "/inbox/{participant}", .acquire(.participants),
            [.wait, .max, .channel, .ack, .timeout]
        )
        .parameter(.wait, .cappedWait)
        .parameter(.max, .init(.count(upTo: 1_000), default: "10"))
        .errors(.participantNotFound),
        route(
            .streamInbox, .get, "/inbox/{participant}/stream", .acquire(.participants),
            [.wait, .max, .channel, .ack]
        )
        .parameter(.wait, .streamDuration)
        .errors(.participantNotFound, .tooManyWatchers),
        route(
            .acknowledgeInbox, .post, "/inbox/{participant}/ack", .acquire(.participants),
            [.id, .upto, .channel, .timeout]
        )
        .errors(.participantNotFound),
        route(.publishEvent, .post, "/events/{name}", .write(.events), [.ttl, .scope, .timeout])
            .parameter(.ttl, .init(.duration(1...86_400_000), default: "1h")),
        route(
            .listEvents, .get, "/events", .watch(.events, .parameter(.topic)),
            [.topic, .from, .after, .max, .wait]
        )
        .parameter(.wait, .streamDuration)
        .parameter(.after, .init(.anyText))
        .errors(.compacted, .tooManyWatchers),
        route(.showEvent, .get, "/events/{name}", .read(.events, .some))
            .errors(.eventNotFound),
        route(.specifications, .get, "/spec", .anonymous),
        route(.specification, .get, "/spec/{algorithm}", .anonymous)
            .errors(.noSuchRoute),
        route(
            .transitions, .get, "/transitions", .read(.cluster),
            [.algorithm, .subject, .from, .after, .max, .wait]
        )
        .parameter(.wait, .streamDuration)
        .parameter(.after, .streamPosition)
        .errors(.compacted, .tooManyWatchers),
        route(.gossip, .get, "/gossip", .read(.cluster)),
        route(.detector, .get, "/detector", .read(.cluster)),
        route(.clock, .get, "/clock", .read(.cluster)),
        route(.clockNow, .get, "/clock/now", .read(.cluster), [.uncertainty]),
        route(.clockSkew, .get, "/clock/skew", .read(.cluster)),
        route(.tickClock, .post, "/clock/tick", .write(.cluster), [.timeout]),
        route(.observeClock, .post, "/clock/observe", .write(.cluster), [.timeout])
            .errors(.badJSON, .invalid),
        route(.compareClocks, .post, "/clock/compare", .authenticated, [.timeout])
            .errors(.badJSON, .invalid),
        route(.listFaults, .get, "/faults", .read(.cluster))
            .errors(.featureDisabled),
        route(.setLinkFault, .put, "/faults/links/{from}/{to}", .admin(.cluster), [.ttl, .timeout])
            .parameter(.ttl, .init(.duration(1...600_000)))
            .errors(.badJSON, .invalid, .featureDisabled, .memberNotFound, .tooManyFaults),
        route(.partition, .post, "/faults/partition", .admin(.cluster), [.ttl, .timeout])
            .parameter(.ttl, .init(.duration(1...600_000)))
            .errors(.badJSON, .invalid, .featureDisabled, .memberNotFound, .tooManyFaults),
        route(.pauseNode, .post, "/faults/nodes/{node}/pause", .admin(.cluster), [.for, .timeout])
            .errors(.featureDisabled, .memberNotFound, .invalid, .tooManyFaults),
        route(
            .slowDisk, .post, "/faults/nodes/{node}/disk", .admin(.cluster), [.delay, .ttl, .timeout]
        )
        .parameter(.ttl, .init(.duration(1...600_000), .requiredButUndeclared))
        .parameter(.delay, .init(.duration(1...10_000), .requiredButUndeclared))
        .errors(.featureDisabled, .memberNotFound, .invalid, .tooManyFaults),
        route(.healFaults, .delete, "/faults", .admin(.cluster), [.timeout])
            .errors(.featureDisabled),
        route(.healFault, .delete, "/faults/{id}", .admin(.cluster), [.timeout])
            .errors(.featureDisabled, .faultNotFound),
        route(.doctor, .get, "/doctor", .read(.cluster)),
        route(.cluster, .get, "/cluster", .read(.cluster), Parameter.freshness),
        route(.members, .get, "/members", .read(.cluster), Parameter.freshness),
        route(.member, .get, "/members/{name}", .read(.cluster), Parameter.freshness)
            .errors(.memberNotFound),
        route(.leader, .get, "/leader", .read(.cluster), Parameter.freshness + [.here]),
        route(
            .transferLeadership, .post, "/leader/transfer", .admin(.cluster),
            [.to, .wait] + Parameter.routing
        )
        .parameter(.wait, .init(.timeout))
        .errors(.memberNotFound, .transferRefused),
        route(.raft, .get, "/raft", .read(.cluster), Parameter.freshness),
        route(.raftLog, .get, "/raft/log", .admin(.cluster), [.from, .limit])
            .parameter(.from, .startPosition),
        route(.raftTransitions, .get, "/raft/transitions", .read(.cluster), [.limit, .wait])
            .parameter(.wait, .cappedWait),
    ]

    static let probes: [RouteEntry] = [
        route(.livez, .get, "/livez", .anonymous, [.verbose, .exclude]),
        route(.livezCheck, .get, "/livez/{check}", .anonymous)
            .errors(.noSuchRoute),
        route(.readyz, .get, "/readyz", .anonymous, [.verbose, .exclude]),
        route(.readyzCheck, .get, "/readyz/{check}", .anonymous)
            .errors(.noSuchRoute),
        route(.startupz, .get, "/startupz", .anonymous, [.verbose, .exclude]),
        route(.startupzCheck, .get, "/startupz/{check}", .anonymous)
            .errors(.noSuchRoute),
        route(.health, .get, "/health", .anonymous, [.full]),
        route(.metrics, .get, "/metrics", .anonymous),
        route(.metricsHistory, .get, "/metrics/history", .authenticated),
        route(.clusterMetrics, .get, "/metrics/cluster", .read(.cluster)),
        route(.workMetrics, .get, "/metrics/work", .authenticated, Parameter.freshness),
    ]
}
