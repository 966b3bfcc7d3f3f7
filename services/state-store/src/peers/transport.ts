import { type PeerCertificate, checkServerIdentity } from "node:tls";
import {
  type Server,
  type ServerDuplexStream,
  type ServerReadableStream,
  type ServerUnaryCall,
  type sendUnaryData,
  status,
} from "@grpc/grpc-js";
import { type Clock, TriremeError, errorFrom } from "@trireme/base";
import type { MemberInfo } from "@trireme/mvcc";
import {
  type AskRequest,
  type AskResponse,
  type ConnectRequest,
  type ConnectResponse,
  type Hello,
  PeerServiceService,
  type ReplaceMember,
  type SendSnapshotRequest,
  type SendSnapshotResponse,
} from "@trireme/proto/trireme/raft/v1/raft";
import type { Message, SnapMessage } from "@trireme/raft";
import { NATS_ROUTES_GROUP, certificateOfCall } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { serverError } from "../errors.ts";
import type { PeerMetrics } from "../metrics.ts";
import type { SnapshotSink } from "../snapshot/incoming.ts";
import type { TlsFiles } from "../tls.ts";
import { type Cluster, hex, peerAddressOf, splitHostPort } from "./cluster.ts";
import { bytesOf, fromWire } from "./codec.ts";
import { type DurablePoint, DurablePoints, isBefore } from "./durable-points.ts";
import { PeerLink, REMOVED_TEXT, REPLACED_TEXT } from "./link.ts";
import { type PeerRequest, type PeerRequestHandler, type PeerResponse, toErrorResponse } from "./requests.ts";
import { sendSnapshot } from "./snapshot-stream.ts";

/** Callbacks for the transport's incoming messages and connection events. */
export interface PeerHandler {
  /** Handles a message from an authenticated member. */
  receive(message: Message): void;
  /** Called when messages recently sent to the member may have been lost. */
  connectionLost(id: bigint): void;
  /** Called when the member refuses connections, which means that its process is down. */
  processDown(id: bigint): void;
  /** Starts receiving a snapshot. */
  openSnapshot(message: SnapMessage): Promise<SnapshotSink>;
  /** Reports the result of sending a snapshot to `id`. */
  snapshotSent(id: bigint, ok: boolean): void;
  /** Returns the path of the snapshot file for `message`, or undefined if it does not exist. */
  snapshotFile(message: SnapMessage): string | undefined;
  /** Called when a peer reports that this member has been removed from the cluster. */
  removedBy(peer: bigint): void;
}

/** Delay before disconnecting from a removed member, so that it can still see its removal commit. */
const REMOVED_LINGER_MS = 1000;

interface Peer {
  readonly link: PeerLink;
  /** The peer's address. A new address needs a new connection. */
  readonly address: string;
}

/** All connections between this member and its peers. */
export class PeerTransport {
  /** Set when this member is damaged. It then sends and receives no Raft message. */
  isSilent = false;
  private readonly cluster: Cluster;
  private readonly tls: TlsFiles;
  private readonly log: Logger;
  private readonly handler: PeerHandler;
  private readonly hello: Hello;
  private readonly clock: Clock;
  private readonly metrics: PeerMetrics;
  private readonly peers = new Map<bigint, Peer>();
  /** Streams opened by peers. */
  private readonly accepted = new Map<ServerDuplexStream<ConnectRequest, ConnectResponse>, bigint>();
  private readonly lingering = new Map<NodeJS.Timeout, PeerLink>();
  private readonly durable = new DurablePoints();
  /** The state of this member's files when it started. */
  private readonly recovered: DurablePoint;
  /** The peers whose record of this member agrees with {@link recovered}. */
  private readonly agreeing = new Set<bigint>();
  /** True until each peer has responded or failed once. */
  private isStarting = true;
  private readonly onDamaged: (cause: string) => void;
  private readonly mayBeMember: (name: string) => boolean;
  private readonly onReconfigured: () => void;
  private handleRequest: PeerRequestHandler = () => Promise.reject(serverError("stopped"));

  constructor(options: {
    cluster: Cluster;
    tls: TlsFiles;
    log: Logger;
    clock: Clock;
    metrics: PeerMetrics;
    handler: PeerHandler;
    recovered: DurablePoint;
    /** Called when a peer proves that this member's files are outdated. Must set {@link isSilent}. */
    onDamaged: (cause: string) => void;
    /** Whether to accept a peer of this name whose ID the local state lacks. */
    mayBeMember: (name: string) => boolean;
    onReconfigured: () => void;
  }) {
    this.onReconfigured = options.onReconfigured;
    this.mayBeMember = options.mayBeMember;
    this.recovered = options.recovered;
    this.onDamaged = options.onDamaged;
    this.cluster = options.cluster;
    this.tls = options.tls;
    this.log = options.log;
    this.clock = options.clock;
    this.metrics = options.metrics;
    this.handler = options.handler;
    const { self, id, name, peerUrls } = this.cluster;
    this.hello = { clusterId: id, memberId: self, name, peerUrls: [...peerUrls] };
  }

  setRequestHandler(handler: PeerRequestHandler): void {
    this.handleRequest = handler;
  }

  /** Updates the connections after a membership change: connects to new members and disconnects from removed ones. */
  reconfigure(): void {
    for (const [id, { link, address }] of this.peers) {
      const peer = this.cluster.peer(id);
      if (peer !== undefined && peerAddressOf(peer) === address) {
        link.update(peer);
        continue;
      }
      this.peers.delete(id);
      if (this.cluster.isRemoved(id)) {
        this.disconnectRemoved(id, link);
      } else {
        link.close();
        this.handler.connectionLost(id);
      }
    }
    for (const peer of this.cluster.peers()) if (!this.peers.has(peer.id)) this.peers.set(peer.id, this.connect(peer));
    this.onReconfigured();
  }

  private connect(member: MemberInfo): Peer {
    const link = new PeerLink({
      member,
      hello: this.hello,
      tls: this.tls,
      log: this.log,
      clock: this.clock,
      metrics: this.metrics,
      onBroken: () => this.handler.connectionLost(member.id),
      onDown: () => this.handler.processDown(member.id),
      onRemoved: () => this.handler.removedBy(member.id),
      onReplaced: () => this.onDamaged("the files are of an earlier member of this server"),
      onConnected: (response) => this.compare(member, response),
    });
    return { link, address: peerAddressOf(member) };
  }

  /** Checks the files against the first response of a peer. Later responses may include messages of this process. */
  private compare({ id, name }: MemberInfo, { durableTerm, durableIndex }: ConnectResponse): void {
    if (this.agreeing.has(id)) return;
    const { term, index } = this.recovered;
    if (isBefore(this.recovered, { term: Number(durableTerm), index: Number(durableIndex) })) {
      const seen = `${name} has seen term ${durableTerm} and entry ${durableIndex} on this member`;
      this.onDamaged(`the files are outdated: they end in term ${term} at entry ${index}, but ${seen}`);
    } else this.agreeing.add(id);
  }

  /** Whether Raft may receive messages from `sender`. Without them it cannot vote, acknowledge or be elected. */
  private admits(sender: bigint): boolean {
    if (this.isSilent || !this.agreeing.has(sender)) return false;
    this.isStarting &&= [...this.peers.values()].some(({ link }) => link.isFirstAttempt);
    return !this.isStarting;
  }

  /** Disconnects from a removed member after a delay, and reports the removal to it. */
  private disconnectRemoved(id: bigint, link: PeerLink): void {
    const timer = setTimeout(() => {
      this.lingering.delete(timer);
      link.close();
      this.durable.delete(id);
      this.agreeing.delete(id);
      // The member receives the reason when it connects again.
      for (const [stream, sender] of this.accepted) if (sender === id) reject(stream, "no longer a member");
    }, REMOVED_LINGER_MS);
    this.lingering.set(timer, link);
  }

  serve(server: Server): void {
    server.addService(PeerServiceService, {
      connect: (stream: ServerDuplexStream<ConnectRequest, ConnectResponse>) => this.accept(stream),
      sendSnapshot: (
        stream: ServerReadableStream<SendSnapshotRequest, SendSnapshotResponse>,
        respond: (error: { code: number; details: string } | null, value?: SendSnapshotResponse) => void,
      ) => {
        this.acceptSnapshot(stream).then(
          () => respond(null, {}),
          (thrown: unknown) => {
            const { code, message } = errorFrom(thrown);
            const forbidden = code === "Forbidden";
            respond({ code: forbidden ? status.PERMISSION_DENIED : status.FAILED_PRECONDITION, details: message });
          },
        );
      },
      ask: (call: ServerUnaryCall<AskRequest, AskResponse>, respond: sendUnaryData<AskResponse>) => {
        this.acceptRequest(call).then(
          (response) => respond(null, response),
          (error: unknown) => respond(null, toErrorResponse(error)),
        );
      },
    });
  }

  /** Sends messages, one batch per member. */
  send(messages: readonly Message[]): void {
    if (this.isSilent) return;
    for (const message of messages) {
      if (message.type === "snap") this.sendSnapshot(message);
      else this.peers.get(message.to)?.link.send(message);
    }
    for (const { link } of this.peers.values()) link.flush();
  }

  /** Whether there is a connection to the member. */
  reaches(id: bigint): boolean {
    return this.connectedMs(id) !== undefined;
  }

  /** Whether there are connections both to and from the member. */
  isMutual(id: bigint): boolean {
    return this.reaches(id) && [...this.accepted.values()].includes(id);
  }

  /** Milliseconds since the connection to the member was established, or undefined if disconnected. */
  connectedMs(id: bigint): number | undefined {
    return this.peers.get(id)?.link.connectedMs;
  }

  /** Sends a unary request to a member. Rejects when it cannot be reached. */
  request(id: bigint, request: PeerRequest, timeoutMs: number): Promise<PeerResponse> {
    const peer = this.peers.get(id);
    return peer === undefined ? Promise.reject(serverError("noLeader")) : peer.link.request(request, timeoutMs);
  }

  close(): void {
    for (const { link } of this.peers.values()) link.close();
    this.peers.clear();
    for (const [timer, link] of this.lingering) {
      clearTimeout(timer);
      link.close();
    }
  }

  private async acceptRequest(call: ServerUnaryCall<AskRequest, AskResponse>): Promise<AskResponse> {
    const { hello, question } = call.request;
    // A joining or damaged member has no ID. Any peer certificate may list members or ping.
    if (question?.$case === "replaceMember") requireOwnCertificate(call, question.value);
    else if (question?.$case !== "listMembers" && question?.$case !== "ping") this.authenticate(call, hello);
    if (question === undefined) throw new TriremeError("BadRequest", "unsupported request from peer");
    return { answer: await this.handleRequest(question) };
  }

  private accept(stream: ServerDuplexStream<ConnectRequest, ConnectResponse>): void {
    let sender: bigint | undefined;
    let received: { inc(by: number): void } | undefined;
    stream.on("error", (error) => this.log.debug("stream from peer failed", { err: errorFrom(error) }));
    stream.on("end", () => stream.end());
    stream.on("close", () => this.accepted.delete(stream));
    stream.on("data", (request: ConnectRequest) => {
      let messages: Message[];
      try {
        if (sender === undefined) {
          sender = this.authenticate(stream, request.hello);
          this.accepted.set(stream, sender);
          this.peers.get(sender)?.link.skipBackoff();
          received = this.metrics.receivedBytes.series({ From: hex(sender) });
          const { term, index } = this.durable.of(sender);
          stream.write({ memberId: this.cluster.self, durableTerm: BigInt(term), durableIndex: BigInt(index) });
        }
        received?.inc(bytesOf(request.messages));
        messages = request.messages.map(fromWire);
      } catch (error) {
        if (sender !== undefined)
          this.log.warn("malformed message from peer, closing stream", { err: errorFrom(error) });
        reject(stream, errorFrom(error).message);
        return;
      }
      this.peers.get(sender)?.link.received();
      // Deliver outside the try block: a failed assertion in Raft is a local bug, not a malformed message.
      for (const message of messages) this.deliver(message, sender);
    });
  }

  private deliver(message: Message, sender: bigint): void {
    // In a forwarded request, `from` is the originating member, which may differ from the sender.
    if (message.to !== this.cluster.self || !this.cluster.has(message.from)) return;
    const forwarded = message.type === "prop" || message.type === "readIndex" || message.type === "transferLeader";
    if (message.from !== sender && !forwarded) return;
    this.durable.received(message);
    if (this.admits(sender)) this.handler.receive(message);
  }

  private async acceptSnapshot(stream: ServerReadableStream<SendSnapshotRequest, SendSnapshotResponse>): Promise<void> {
    let sink: SnapshotSink | undefined;
    try {
      for await (const piece of stream as AsyncIterable<SendSnapshotRequest>) {
        if (sink === undefined) {
          const sender = this.authenticate(stream, piece.hello);
          const message = piece.message === undefined ? undefined : fromWire(piece.message);
          if (message?.type !== "snap" || message.from !== sender)
            throw new Error("the first message of a snapshot stream must contain its metadata");
          if (!this.admits(sender)) throw new Error("the member is starting or damaged");
          sink = await this.handler.openSnapshot(message);
        }
        await sink.push(piece.data);
      }
      if (sink === undefined) throw new Error("empty snapshot stream");
      await sink.finish();
    } catch (error) {
      await sink?.abort();
      throw error;
    }
  }

  /** Returns the ID of the caller. Throws Forbidden unless its certificate identifies it as a peer of this cluster. */
  private authenticate(stream: Caller, hello: Hello | undefined): bigint {
    try {
      return this.identify(stream, hello);
    } catch (thrown) {
      const err = new TriremeError("Forbidden", errorFrom(thrown).message, { cause: thrown });
      this.log.warn("rejected connection from peer", { address: stream.getPeer(), err });
      throw err;
    }
  }

  private identify(stream: Caller, hello: Hello | undefined): bigint {
    if (hello === undefined) throw new Error("the first message from a peer must contain its identity");
    // Before the cluster ID: the members of the cluster that this one was restored from must stop, or they could form a quorum.
    if (this.cluster.isRemoved(hello.memberId)) {
      const hasSuccessor = this.cluster.members().some(({ peerUrls }) => peerUrls[0] === hello.peerUrls[0]);
      throw new Error(hasSuccessor ? REPLACED_TEXT : REMOVED_TEXT);
    }
    if (hello.clusterId !== this.cluster.id) throw new Error(`peer ${hello.name} belongs to another cluster`);
    if (hello.memberId === this.cluster.self) throw new Error(`peer ${hello.name} has the ID of this member`);
    const certificate = certificateOfCall(stream);
    const known = this.cluster.peer(hello.memberId);
    const peer = known ?? remoteOf(hello);
    const valid = certificate !== undefined && peer !== undefined && matchesMember(certificate, peer);
    // The certificate of an unknown peer must also match its advertised address, because this member will dial it.
    if (!valid || (known === undefined && !matchesAddress(certificate, peer))) {
      throw new Error(`certificate ${certificate?.subject.CN} is not valid for member ${hello.name}`);
    }
    if (known === undefined) {
      if (!this.mayBeMember(peer.name)) throw new Error(`peer ${peer.name} is not a server of this cluster`);
      this.log.info("peer is not in the local member list yet", { peer: hello.name, id: hex(hello.memberId) });
      this.cluster.addRemote(peer);
      this.reconfigure();
    }
    const actual = remoteOf(hello);
    if (actual !== undefined && matchesAddress(certificate, actual) && this.cluster.advertise(actual)) {
      this.log.info("peer has a new address", { peer: hello.name, address: peerAddressOf(actual) });
      this.reconfigure();
    }
    return peer.id;
  }

  private sendSnapshot(message: SnapMessage): void {
    const member = this.cluster.peer(message.to);
    const file = this.handler.snapshotFile(message);
    if (member === undefined || file === undefined) {
      this.log.warn("no snapshot available for peer", { peer: member?.name, index: message.snapshot.index });
      // Report asynchronously to avoid re-entering the caller's Ready loop.
      setImmediate(() => this.handler.snapshotSent(message.to, false));
      return;
    }
    this.log.info("sending snapshot", { peer: member.name, index: message.snapshot.index });
    sendSnapshot({ member, hello: this.hello, tls: this.tls, message, file }).then(
      () => {
        this.log.info("snapshot sent", { peer: member.name, index: message.snapshot.index });
        this.handler.snapshotSent(message.to, true);
      },
      (error: unknown) => {
        this.log.warn("failed to send snapshot", { peer: member.name, err: errorFrom(error) });
        this.handler.snapshotSent(message.to, false);
      },
    );
  }
}

/** The methods of a gRPC call that identify the caller. */
type Caller = Pick<ServerReadableStream<unknown, unknown>, "getAuthContext" | "getPeer">;

/** Whether the certificate matches the member's name, or its address if no name has been published yet. */
function matchesMember(certificate: PeerCertificate, member: MemberInfo): boolean {
  if (certificate.subject.O === NATS_ROUTES_GROUP) return false;
  return member.name === "" ? matchesAddress(certificate, member) : certificate.subject.CN === member.name;
}

/** Throws Forbidden unless the caller's certificate is valid for this name and address. */
function requireOwnCertificate(call: Caller, { name, peerUrl }: ReplaceMember): void {
  const certificate = certificateOfCall(call);
  const member = { id: 0n, name, peerUrls: [peerUrl], clientUrls: [] };
  if (name === "" || !certificate || !matchesMember(certificate, member) || !matchesAddress(certificate, member)) {
    throw serverError("permissionDenied");
  }
}

/** The member info that a peer reports about itself. */
function remoteOf({ memberId, name, peerUrls }: Hello): MemberInfo | undefined {
  return name === "" || peerUrls.length === 0 ? undefined : { id: memberId, name, peerUrls, clientUrls: [] };
}

function matchesAddress(certificate: PeerCertificate, member: MemberInfo): boolean {
  const [host] = splitHostPort(peerAddressOf(member));
  return checkServerIdentity(host, certificate) === undefined;
}

function reject(stream: ServerDuplexStream<ConnectRequest, ConnectResponse>, details: string): void {
  stream.emit("error", { code: status.PERMISSION_DENIED, details });
  stream.destroy();
}
