import API
import Clocks
import Consensus
import HTTP
import HTTPServer
import JSON
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import WatchProtocol
import Watches
import Wire

extension NodeLoop {
    /// Puts a message in line for a peer.
    func send(_ message: PeerMessage, to peer: NodeID) {
        node.send(message, to: peer, at: now, wall: wall)
    }

    func post(_ envelope: Envelope) {
        noteForwards(envelope)
        if faults != nil, !passesFaults(envelope) { return }
        transmit(envelope)
    }

    /// Hands a batch to the transport.
    func transmit(_ envelope: Envelope) {
        var envelope = envelope
        envelope.clock = clocks.departure(at: wall)
        let body = envelope.encode()
        metrics.peerBytes(body.count)
        guard let member = roster.member(envelope.to) else { return }
        let url = member.url + "/peer/messages" + (remarks.isEmpty ? "" : "?" + remarks)
        if !peers.post(.send(peer: member.id, batch: envelope.batch, url: url, body: body)) {
            step(.peerFailed(member.id, batch: envelope.batch, reached: false))
        }
    }

    private func noteForwards(_ envelope: Envelope) {
        for case .forward(let forward) in envelope.messages {
            metrics.forwarded(forward.commands.count)
            if !writeTimes.isEmpty { writeTimes.noteForward(forward, at: Clock.now()) }
        }
    }

    func answer(_ request: PeerRequestID, _ envelope: Envelope, wantsJSON: Bool) {
        noteForwards(envelope)
        var envelope = envelope
        // What does not pass may yet go in a request of its own; the answer then is as if there were nothing.
        if faults != nil, !envelope.messages.isEmpty, !passesFaults(envelope) { envelope.messages = [] }
        if !envelope.messages.isEmpty { envelope.clock = clocks.departure(at: wall) }
        var response = Response(status: 204)
        if wantsJSON {
            response = Response(
                status: 200, contentType: "application/json", body: envelope.json.serialized(pretty: true))
        } else if !envelope.messages.isEmpty {
            response = Response(
                status: 200, contentType: "application/x-parley-frames", body: envelope.encode())
        }
        server.respond(to: ConnectionID(request), response, at: now, into: &inbound)
    }

    /// A request under `/peer/`.
    func handlePeer(_ request: Request, on connection: ConnectionID) {
        let path = request.path
        if path.elementsEqual("/peer/messages".utf8) {
            guard request.method == .post else { return refusePeer(connection, .methodNotAllowed, "POST it") }
            return takeMessages(request, on: connection)
        }
        let snapshots = "/peer/snapshots/"
        if path.starts(with: snapshots.utf8), request.method == .get {
            let name = String(decoding: path.dropFirst(snapshots.utf8.count), as: UTF8.self)
            return servePart(request, name: name, connection)
        }
        if path.elementsEqual("/peer/faults".utf8), request.method == .post {
            return takeFaultOrder(request, on: connection)
        }
        if path.elementsEqual(Self.standingPath.utf8), request.method == .post {
            return tellStanding(request, on: connection)
        }
        if path.elementsEqual(Self.findingsPath.utf8), request.method == .post {
            return tellFindings(request, on: connection)
        }
        if path.elementsEqual(PeerKeyring.path.utf8) {
            return server.respond(to: connection, gate.keyring.respond(to: request), at: now, into: &inbound)
        }
        if path.elementsEqual(ClusterView.path.utf8), request.method == .get {
            return describeCluster(request, on: connection)
        }
        refusePeer(connection, .noSuchRoute, "peers use /peer/messages and /peer/snapshots/{index}-{term}")
    }

    private func takeMessages(_ request: Request, on connection: ConnectionID) {
        let isJSON = request.field("content-type")?.starts(with: "application/json".utf8) ?? false
        var envelope: Envelope
        do throws(WireError) {
            envelope = isJSON ? try Envelope(json: request.body) : try Envelope(decoding: request.body)
        } catch {
            return refusePeer(connection, isJSON ? .badJSON : .badRequest, error.description)
        }
        if gate.hasOnlyRestoreProof(request, from: server.visitor(of: connection)) {
            guard !isJSON, envelope.cluster == roster.cluster, envelope.to == roster.own,
                node.rejectsHistory(of: envelope)
            else { return rejectUnprovenPeer(on: connection) }
            return refuseForeignHistory(request, from: envelope.from, on: connection)
        }
        if discoveryWatch != nil { noteCaller(request, of: envelope.cluster, on: connection) }
        guard envelope.cluster == roster.cluster else {
            let detail = "this node belongs to cluster \(roster.cluster), the message to \(envelope.cluster)"
            return refusePeer(connection, .misdirectedHost, detail)
        }
        // The JSON form is written by hand, and names no history.
        if isJSON { envelope.history = node.replica.keyspace.history }
        // First, because ids mean nothing in another history: not even that the sender was removed.
        if envelope.to == roster.own, node.rejectsHistory(of: envelope) {
            return refuseForeignHistory(request, from: envelope.from, on: connection)
        }
        // To ask the node for the place would copy it.
        var place = node.links.firstIndex { $0.id == envelope.from }
        if place == nil, envelope.to == roster.own {
            guard !node.replica.hasRemoved(envelope.from) else {
                return refusePeer(connection, .misdirectedHost, "node \(envelope.from) \(Self.removal)")
            }
            if meet(envelope.from, at: request.fieldText("parley-peer-url")) {
                place = node.links.firstIndex { $0.id == envelope.from }
            }
        }
        guard envelope.to == roster.own, let place else {
            let detail =
                "the message is from node \(envelope.from) to node \(envelope.to); this is \(roster.own)"
            return refusePeer(connection, .misdirectedHost, detail)
        }
        guard envelope.group == .first else {
            return refusePeer(connection, .badRequest, "there is no group \(envelope.group)")
        }
        if request.query.elementsEqual(Self.goodbye.utf8) { noteRemoval(by: envelope.from) }
        let isNew = peerConnections[place].isEmpty
        if peerConnections[place].insert(connection).inserted {
            server.watch(connection)
            // These are the same in each request of a process, so the first on a connection is enough.
            note(advertised: request.field("parley-advertise"), by: envelope.from)
            levels.note(
                request.fieldText("parley-level"),
                version: request.fieldText("parley-version").flatMap { Self.isVersion($0) ? $0 : nil },
                of: place)
            room.planner.record(limit: request.fieldText("parley-memory-limit"), of: envelope.from)
            roster.announce(request.fieldText("parley-peer-url"), for: envelope.from)
            if isNew { greet(envelope.from) }
        }
        room.hear(request.query, from: envelope.from, at: now)
        copies.hear(request.query, from: envelope.from, at: now)
        if faults != nil, isLost(envelope) {
            return server.respond(to: connection, Response(status: 204), at: now, into: &inbound)
        }
        follow(envelope)
        step(.peerRequest(PeerRequestID(connection), envelope, wantsJSON: isJSON))
    }

    /// The header with the URL at which the sender thinks that nodes reach it.
    static let placeHeader = "Parley-Peer-Url"

    /// A peer was not reached, or somebody else was: its name may stand for another address by now, or it has
    /// moved.
    private func seek(_ peer: NodeID) {
        addresses.lookAgain(for: peer)
        if roster.turn(peer, at: now) != nil, let member = roster.member(peer) { look(for: member) }
    }

    /// From now on a peer is where the roster says.
    func look(for peer: Roster.Member) {
        // What is known of the old place would pass for the new one.
        _ = peers.post(.forget(peer.id))
        sharePeersWithKeyring()
        do throws(SystemError) {
            try addresses.seek(peer.id, at: peer.url)
        } catch {
            report(.warning("\(peer.name) can't be looked for at \(peer.url): \(error)"))
        }
    }

    /// What is told to clients must be short and plain.
    private static func isVersion(_ text: String) -> Bool {
        text.utf8.count <= 32 && text.utf8.allSatisfy { (33...126).contains($0) }
    }

    /// The header with the URL that clients are to be told of a node.
    static let advertisement = "Parley-Advertise"

    private func note(advertised url: ArraySlice<UInt8>?, by peer: NodeID) {
        let url = url.flatMap { Roster.isFitToTell($0) ? String(decoding: $0, as: UTF8.self) : nil }
        guard let known = roster.member(peer), known.advertised != url else { return }
        if isPlanted(.ignoresAdvertised) { return }
        roster.advertise(url, for: peer)
        if leaderHint?.name == known.name { leaderHint?.url = url ?? known.url }
    }

    /// Sends a request with nothing in it but what every request says. Each peer gets one when it comes:
    /// followers hardly ever talk to each other otherwise.
    func greet(_ peer: NodeID) { post(node.envelope([], 0, to: peer)) }

    /// Sends the gate's response, which reveals nothing about the cluster.
    func rejectUnprovenPeer(on connection: ConnectionID) {
        let response = api.problem(.unprovenPeer, context: AnswerContext(revision: .zero))
        server.respond(to: connection, response, at: now, into: &inbound)
    }

    func refusePeer(_ connection: ConnectionID, _ code: ProblemCode, _ detail: String) {
        let response = api.problem(code, detail: detail, context: context())
        server.respond(to: connection, response, at: now, into: &inbound)
    }

    /// What the transport reports.
    func take(_ news: PeerReport) {
        if case .answered(let peer, _, 403, _) = news { noteRejection(by: peer) }
        guard !hearsFindings(news), faults == nil || arrives(news), !hearsStanding(news) else { return }
        receive(news)
    }

    /// What the transport reports, if nothing comes between.
    func receive(_ news: PeerReport) {
        switch news {
        case .answered(let peer, let batch, let status, let body):
            guard status == 200 || status == 204 else {
                metrics.peerRefused()
                if tellsRemoval(status, body) {
                    noteRemoval(by: peer)
                } else if status == 421 || status == 403 {
                    // At another place it may be another node, or want another scheme.
                    seek(peer)
                }
                if status != 403, !isHistoryRejected(status, body, by: peer) {
                    warn(of: peer, "refused messages with status \(status)")
                }
                // It refuses whole batches, before the first message is looked at; but the transport may have
                // sent this one twice, and the first copy may have been taken.
                return step(.peerFailed(peer, batch: batch, reached: true))
            }
            let envelope = status == 200 ? try? Envelope(decoding: body) : nil
            if let envelope { follow(envelope) }
            step(.peerAnswered(peer, batch: batch, envelope))
        case .failed(let peer, let batch, let reason, let reached):
            // All of libcurl's reasons that have to do with TLS say so. Others show in the members' states.
            if reason.contains("SSL") { warn(of: peer, "can't be reached: \(reason)") }
            seek(peer)
            step(.peerFailed(peer, batch: batch, reached: reached))
        case .fetched(let id, let offset, let bytes, let isLast):
            step(.fetched(id: id, offset: offset, bytes: bytes, isLast: isLast))
        case .fetchFailed(let id, let reason):
            report(.warning("fetching a snapshot: \(reason)"))
            step(.fetchFailed(id: id))
        }
    }

    /// Tells what is wrong between this node and a peer; again only after a while.
    func warn(of peer: NodeID, _ trouble: String) {
        if let last = troubles[peer], last.text == trouble, now - last.toldAt < .seconds(30) { return }
        troubles[peer] = (trouble, now)
        report(.warning("\(name(of: peer)) \(trouble)"))
    }

    func name(of peer: NodeID) -> String { roster.name(of: peer) }
}

extension PeerRequestID {
    init(_ connection: ConnectionID) {
        self.init(UInt64(connection.slot) << 32 | UInt64(connection.generation))
    }
}

extension ConnectionID {
    init(_ request: PeerRequestID) {
        self.init(
            slot: UInt32(request.rawValue >> 32),
            generation: UInt32(truncatingIfNeeded: request.rawValue))
    }
}

// MARK: - Snapshots

extension NodeLoop {
    /// What a checkpoint is called in URLs.
    static func snapshotName(_ position: LogPosition) -> String { "\(position.index)-\(position.term)" }

    func fetch(_ id: UInt64, _ reference: SnapshotReference, from source: NodeID) {
        if faults != nil, !asks(source, in: id) { return }
        let url = roster.member(source).map { $0.url + "/peer/snapshots/" }
        guard let url,
            peers.post(
                .fetch(
                    id: id, peer: source, url: url + Self.snapshotName(reference.position), offset: 0,
                    limit: 1 << 40))
        else { return step(.fetchFailed(id: id)) }
    }

    /// A peer asks for a part of a checkpoint.
    private func servePart(_ request: Request, name: String, _ connection: ConnectionID) {
        if let outOfService { return refusePeer(connection, .outOfService, outOfService.reason) }
        let parts = name.split(separator: "-")
        guard parts.count == 2, let index = UInt64(parts[0]), let term = UInt64(parts[1]) else {
            return refusePeer(connection, .badRequest, "a snapshot is named {index}-{term}")
        }
        guard let range = ByteRange(request.fieldText("range")) else {
            return refusePeer(
                connection, .badRequest, "a snapshot is served in ranges: Range: bytes=FIRST-LAST")
        }
        checkpoints.deliver(
            .serve(
                PeerRequestID(connection), LogPosition(index: LogIndex(index), term: Term(term)),
                offset: range.first,
                count: range.count))
    }

    func answerPart(_ request: PeerRequestID, _ offset: UInt64, _ bytes: [UInt8]?, _ total: UInt64) {
        let connection = ConnectionID(request)
        guard let bytes else {
            return refusePeer(connection, .noSuchRoute, "there is no such snapshot, or it is damaged")
        }
        guard !bytes.isEmpty else {
            var response = Response(status: 416)
            response.setField("Content-Range", "bytes */\(total)")
            return server.respond(to: connection, response, at: now, into: &inbound)
        }
        var response = Response(status: 206, contentType: "application/octet-stream", body: bytes)
        response.setField("Content-Range", "bytes \(offset)-\(offset + UInt64(bytes.count) - 1)/\(total)")
        server.respond(to: connection, response, at: now, into: &inbound)
    }
}

/// A request for some bytes of a whole, as in `Range: bytes=0-1023` (RFC 9110, section 14.1.2).
struct ByteRange {
    /// The most that one answer carries.
    static let countLimit: UInt64 = 4 << 20
    let first: UInt64
    let count: UInt64

    init?(_ field: String?) {
        guard let field, field.hasPrefix("bytes="), let dash = field.firstIndex(of: "-"),
            !field.utf8.contains(UInt8(ascii: "+")),  // `UInt64` would take it for a sign.
            let first = UInt64(field[field.index(field.startIndex, offsetBy: 6)..<dash])
        else { return nil }
        self.first = first
        let end = field[field.index(after: dash)...]
        if end.isEmpty {
            count = Self.countLimit
        } else {
            guard let last = UInt64(end), last >= first else { return nil }
            count = min(last - first, Self.countLimit - 1) + 1
        }
    }
}
