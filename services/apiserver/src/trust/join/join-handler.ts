import { readFileSync } from "node:fs";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import {
  CA_PATH,
  type ClusterFacts,
  HOST_RENEW_PATH,
  type HostProof,
  JOIN_PATH,
  type JoinAnswer,
  type JoinRequest,
  MOVE_PATH,
  NODE_AUTHORITY_FILE,
  NODE_CA_PATH,
  RENEW_PATH,
  FIRST_STORAGE_FORMAT,
  STORAGE_FORMAT,
  type SignedIdentities,
  hostIdOf,
  includesHost,
  isSignedByHost,
  parseRequest,
  readAdmittedHosts,
  readSharedFolder,
} from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { HOST_ID, type User, nodeNameOfUser } from "../../request/user.ts";
import type { ApiserverConfig } from "../../config.ts";
import { parseBody } from "../../http/body.ts";
import { type Route, get, post } from "../../http/routes.ts";
import { type Request, sendBytes, sendJson } from "../../http/exchange.ts";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import { JoinAdmission, type JoinAdmissionParts, type Sign } from "./admission.ts";
import type { Joiner } from "./decide.ts";
import { type HostRecord, freshHosts, revocationReason } from "../../auth/node/host-records.ts";
import { issueNode } from "./issue.ts";
import { parseHostRenewal, parseJoinRequest, parseMove, parseRenewal } from "./parse.ts";
import { checkIdentity } from "./reserved.ts";

export interface JoinParts extends JoinAdmissionParts {
  readonly config: Pick<
    ApiserverConfig,
    "pkiDir" | "clusterName" | "apiServers" | "serviceCidr" | "podCidr" | "nodePortRange"
  >;
  readonly pipeline: RequestPipeline;
  readonly log: Logger;
}

/** Handles join requests from new machines, which have no certificate yet, and certificate renewals from nodes. */
export class JoinHandler {
  private readonly parts: JoinParts;
  private readonly admission: JoinAdmission;

  constructor(parts: JoinParts) {
    this.parts = parts;
    this.admission = new JoinAdmission(parts);
  }

  routes(): Route[] {
    const { pkiDir } = this.parts.config;
    return [
      certificate(CA_PATH, join(pkiDir, "ca.crt")),
      certificate(NODE_CA_PATH, join(pkiDir, `${NODE_AUTHORITY_FILE}.crt`)),
      post(JOIN_PATH, "public", async ({ body, request, response, signal }) => {
        const parsed = parseJoinRequest(parseBody(await body(), "application/json"));
        sendJson(response, 200, await this.join(parsed, sourceOf(request), signal));
      }),
      post(RENEW_PATH, "public", async ({ body, caller, response }) => {
        const parsed = parseBody(await body(), "application/json");
        sendJson(response, 200, await this.renew(caller.user, parsed));
      }),
      post(HOST_RENEW_PATH, "public", async ({ body, response }) => {
        const parsed = parseHostRenewal(parseBody(await body(), "application/json"));
        sendJson(response, 200, await this.renewHost(parsed.name, parsed));
      }),
      post(MOVE_PATH, "public", async ({ body, request, response }) => {
        const parsed = parseHostRenewal(parseBody(await body(), "application/json"));
        sendJson(response, 200, await this.move(parsed.name, parsed, sourceOf(request)));
      }),
    ];
  }

  private async join(request: JoinRequest, source: string, signal: AbortSignal): Promise<JoinAnswer> {
    const { role, name, address, replace } = request;
    const { clock, config, log } = this.parts;
    const host = await parseRequest(request.host);
    if (host.cn !== name)
      throw new TriremeError("BadRequest", `the certificate request is for "${host.cn}", not "${name}"`);
    const joiner: Joiner = { role, name, address, source, replace, hostId: hostIdOf(host.publicKey) };
    const sign: Sign = async () => {
      if (request.storageFormat < FIRST_STORAGE_FORMAT)
        throw new TriremeError(
          "Conflict",
          `${role} "${name}" runs Trireme 0.4.0 or earlier: install the cluster's release`,
        );
      checkNoRotation(config.pkiDir);
      if (role === "node") return issueNode(config.pkiDir, joiner, request, clock.now());
      if (request.storageFormat < STORAGE_FORMAT) throw olderRelease(name);
      return { certificates: {}, bus: {} };
    };
    const { grants, signed } = await this.admission.admit(request.token, joiner, sign, signal);
    const facts = await this.facts();
    // A rotation may have started in the meantime, and its keys are in the shared directory.
    checkNoRotation(config.pkiDir);
    log.info("machine joined", { host: name, role, address, hostId: joiner.hostId });
    return {
      ...facts,
      ...signed,
      ...(grants.replace === undefined ? {} : { replace: grants.replace }),
      ...(role === "server" ? { shared: readSharedFolder(config.pkiDir) } : {}),
    };
  }

  /** Renews a node's certificates. The node authenticates with its current certificate; the join checks apply. */
  private async renew(user: User, parsed: unknown): Promise<SignedIdentities & ClusterFacts> {
    const { cache, clock, config, reads, reserved } = this.parts;
    // The old CA may be stolen. Agents respond to this status with their host key.
    if (readAdmittedHosts(config.pkiDir) !== undefined)
      throw new TriremeError("Unauthorized", "during a rotation of all keys, a node must renew with its host key");
    const name = nodeNameOfUser(user);
    const hostId = user.extra?.[HOST_ID]?.[0];
    if (name === undefined || hostId === undefined) {
      throw new TriremeError("Forbidden", `User "${user.name}" is not a node of this cluster`);
    }
    const hosts = await freshHosts(cache, reads);
    const record = hosts.find((host) => host.name === name);
    const removed = revocationReason(cache, user);
    if (removed !== undefined || record === undefined) {
      throw new TriremeError(
        "Forbidden",
        `${removed ?? `node "${name}" is unknown`}; its certificates are not renewed`,
      );
    }
    checkIdentity(record, hosts, reserved);
    const signed = await issueNode(config.pkiDir, record, parseRenewal(parsed), clock.now());
    return { ...(await this.facts()), ...signed };
  }

  /** Renews the certificates of a node that authenticates with the host key in its record. */
  private async renewHost(name: string, proof: HostProof): Promise<SignedIdentities> {
    const { cache, clock, config, log, reads, reserved } = this.parts;
    const hosts = await freshHosts(cache, reads);
    const record = authenticateHost(config.pkiDir, hosts, name, proof);
    checkIdentity(record, hosts, reserved);
    const requests = parseRenewal(parseBody(Buffer.from(proof.message), "application/json"));
    const signed = await issueNode(config.pkiDir, record, requests, clock.now());
    log.info("node authenticated by its host key", { host: name });
    return signed;
  }

  /** Changes the address of a node that authenticates with the host key in its record, and issues its certificates. */
  private async move(name: string, proof: HostProof, source: string): Promise<JoinAnswer> {
    const { cache, clock, config, log, reads } = this.parts;
    const record = authenticateHost(config.pkiDir, await freshHosts(cache, reads), name, proof);
    const { address, ...requests } = parseMove(parseBody(Buffer.from(proof.message), "application/json"));
    const mover: Joiner = { ...record, address, source };
    const signed = await this.admission.move(mover, () => issueNode(config.pkiDir, mover, requests, clock.now()));
    log.info("node address recorded", { host: name, address, previous: record.address });
    return { ...(await this.facts()), ...signed };
  }

  private async facts(): Promise<ClusterFacts> {
    const { cache, config, reads } = this.parts;
    const servers = (await freshHosts(cache, reads)).filter((host) => host.role === "server");
    return {
      cluster: config.clusterName,
      servers: servers.map(({ name, address }) => ({ name, address })),
      serviceCidr: config.serviceCidr,
      podCidr: config.podCidr,
      nodePortRange: config.nodePortRange,
    };
  }
}

/** Returns the record of the machine that signed `proof`. Throws Unauthorized. */
function authenticateHost(pkiDir: string, hosts: readonly HostRecord[], name: string, proof: HostProof): HostRecord {
  const record = hosts.find((host) => host.name === name);
  const isAdmitted = record !== undefined && includesHost(readAdmittedHosts(pkiDir) ?? hosts, record);
  if (isAdmitted && isSignedByHost(proof, record.hostId)) return record;
  throw new TriremeError(
    "Unauthorized",
    "no machine of the cluster has this name and host key: a removed or replaced node has to join again",
  );
}

function checkNoRotation(pkiDir: string): void {
  if (readAdmittedHosts(pkiDir) === undefined) return;
  throw new TriremeError("Conflict", "no machine can join during a rotation of all keys", {
    fix: "finish it with tri cluster certs rotate, then create a new token",
  });
}

/** Serves a certificate without authentication. */
function certificate(path: string, file: string): Route {
  return get(path, "public", ({ response }) => {
    sendBytes(response, 200, readFileSync(file), "application/x-pem-file");
  });
}

function sourceOf(request: Request): string {
  const socket = "stream" in request ? request.stream.session?.socket : request.socket;
  return (socket?.remoteAddress ?? "").replace(/^::ffff:/, "");
}

function olderRelease(name: string): TriremeError {
  return new TriremeError(
    "Conflict",
    `server "${name}" runs an older release than the cluster and could not read its objects: update it first`,
  );
}
