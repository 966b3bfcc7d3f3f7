import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CONFIGMAPS, type Resource } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import type { ConnectionGuard } from "@trireme/overload";
import {
  AUTHORITY_FILES,
  type HostEnvelope,
  type LiveIdentity,
  ROTATION_PATH,
  ROTATION_PHASES,
  type Rotation,
  type RotationRequest,
  type RotationStatus,
  SHARED_KEY_FILES,
  acceptsRotation,
  applyRotation,
  caFromPem,
  decryptForHost,
  publicKeyOf,
  readCa,
  readHostKey,
  readRotation,
  readTrusted,
  replacesKeysNow,
  rotationFileOf,
  sharedFolderOf,
  writePrivateFile,
} from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import type { SigningKeyFiles } from "../auth/tokens/signing-keys.ts";
import type { ProxyCertificate } from "../http/aggregation/proxy-certificate.ts";
import { parseBody } from "../http/body.ts";
import { sendJson } from "../http/exchange.ts";
import { type Route, get, post } from "../http/routes.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { APISERVER } from "../request/user.ts";
import type { BusAccess } from "./bus-access.ts";
import { authorizeServer } from "./server-access.ts";

/** ConfigMap in kube-public with the node CA, so that clients such as Prometheus can verify the agents' certificates. */
export const NODE_CA_CONFIGMAP = "trireme-node-ca";
/** ConfigMap in kube-system from which extension API servers read the CAs and client names to trust. */
export const EXTENSION_CONFIGMAP = "extension-apiserver-authentication";

/** The holders of keys and connections that a phase affects. */
interface RotationParts {
  readonly pipeline: RequestPipeline;
  readonly connections: ConnectionGuard;
  readonly tls: LiveIdentity;
  readonly certificate: ProxyCertificate;
  readonly tokenKeys: SigningKeyFiles;
  readonly busAccess: BusAccess;
}

/** This server's part in a rotation of the CAs. `tri cluster certs rotate` sends each phase to all servers. */
export class AuthorityRotation {
  /** The trusted certificates (PEM) of the cluster CA. */
  rootCa: string;
  private readonly pkiDir: string;
  private readonly log: Logger;
  private isApplying = false;

  constructor(pkiDir: string, log: Logger) {
    this.pkiDir = pkiDir;
    this.log = log;
    this.rootCa = readFileSync(join(pkiDir, "ca.crt"), "utf8");
  }

  /** The caller's certificate proves nothing if the old CA is stolen, so no response contains a secret. */
  routes({ pipeline, connections, tls, certificate, tokenKeys, busAccess }: RotationParts): Route[] {
    const { pkiDir } = this;
    return [
      get(ROTATION_PATH, authorizeServer, ({ response }) => {
        const stored = readRotation(pkiDir);
        const hostKey = publicKeyOf(readHostKey(pkiDir)).toString("base64");
        const unfinished = stored && { id: stored.id, phase: stored.phase };
        sendJson(response, 200, { hostKey, unfinished } satisfies RotationStatus);
      }),
      post(ROTATION_PATH, authorizeServer, async ({ body, request, response }) => {
        const { rotation, receipt } = parseRequest(parseBody(await body(), "application/json"), pkiDir);
        await this.apply(rotation);
        tls.reload();
        certificate.reset();
        if (replacesKeysNow(rotation)) {
          tokenKeys.reload();
          // A stream outlives the key that has signed its token.
          if (rotation.phase === "drop") connections.closeAllBut(request.socket);
          await busAccess.update();
        }
        await this.publish(pipeline);
        sendJson(response, 200, { receipt });
      }),
    ];
  }

  private async apply(rotation: Rotation): Promise<void> {
    const { pkiDir } = this;
    if (this.isApplying)
      throw new TriremeError("ServiceUnavailable", "a phase is still being applied", { fix: "try again" });
    const stored = readRotation(pkiDir);
    const ca = stored?.old.ca ?? readCa(sharedFolderOf(pkiDir), "ca").cert;
    if (!acceptsRotation(ca, stored, rotation)) return;
    writePrivateFile(rotationFileOf(pkiDir), JSON.stringify(rotation));
    this.isApplying = true;
    await applyRotation(pkiDir).finally(() => (this.isApplying = false));
    this.rootCa = readTrusted(pkiDir, "ca");
    this.log.info("applied phase of CA rotation", { id: rotation.id, phase: rotation.phase });
  }

  private async publish(pipeline: RequestPipeline): Promise<void> {
    const { rootCa } = this;
    for (const [namespace, name, data] of [
      ["kube-public", NODE_CA_CONFIGMAP, { "ca.crt": readTrusted(this.pkiDir, "node-ca") }],
      ["kube-system", EXTENSION_CONFIGMAP, { "client-ca-file": rootCa, "requestheader-client-ca-file": rootCa }],
    ] as const) {
      const target = { resource: CONFIGMAPS as Resource, namespace, name };
      const caller = { user: APISERVER, userAgent: "trireme-apiserver" };
      // The next start of a server creates a deleted ConfigMap from the current files.
      await ignoring("NotFound", pipeline.patch(caller, target, { type: "merge", body: { data } }));
    }
  }
}

/** Throws BadRequest unless the rotation can be applied: a stored one is applied at every start. */
function parseRequest(body: unknown, pkiDir: string): RotationRequest {
  try {
    const request = JSON.parse(decryptForHost(body as HostEnvelope, readHostKey(pkiDir))) as RotationRequest;
    const { all, next, old, phase } = request.rotation;
    if (!ROTATION_PHASES.includes(phase)) throw new Error(`unknown phase ${phase}`);
    for (const name of AUTHORITY_FILES) {
      caFromPem(next[name].cert, next[name].key);
      if (typeof old[name] !== "string") throw new Error(`old.${name} is missing`);
    }
    const missing = all && SHARED_KEY_FILES.find((name) => typeof all.files[name] !== "string");
    if (missing !== undefined) throw new Error(`${missing} is missing`);
    return request;
  } catch (cause) {
    throw new TriremeError("BadRequest", `invalid rotation: ${String(cause)}`, { cause });
  }
}
