import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type NatsSigner, dnsPermissions, nodePermissions, signUser } from "@trireme/bus";
import { TriremeError } from "@trireme/base";
import {
  BUS_CLAIMS_SECONDS,
  type IdentityRequests,
  NODE_AUTHORITY_FILE,
  type NodeIdentity,
  type ParsedRequest,
  type SignedIdentities,
  nodeIdentities,
  parseRequest,
  readCa,
  readTrusted,
  sharedFolderOf,
  sign,
} from "@trireme/pki";

export interface NodeHost {
  readonly name: string;
  readonly address: string;
  readonly hostId: string;
}

/**
 * Issues a node's certificates and NATS credentials. Throws Forbidden if a CSR contains a name, group or address that
 * does not belong to the node (attack A24).
 */
export async function issueNode(
  pkiDir: string,
  host: NodeHost,
  requests: IdentityRequests,
  nowMs: number,
): Promise<SignedIdentities> {
  const shared = sharedFolderOf(pkiDir);
  const wanted = nodeIdentities(host.name, host.address);
  checkFiles(host, Object.keys(requests.certificates), wanted);
  const ca = readCa(shared, NODE_AUTHORITY_FILE);
  const certificates: Record<string, string> = {};
  for (const identity of wanted) {
    const text = requests.certificates[identity.file];
    if (text === undefined) continue;
    const request = await parseRequest(text);
    checkRequest(host, request, identity);
    const { cn, o, sans } = identity;
    const subject = { ca, cn, o, ou: host.hostId, sans, server: true, client: true };
    certificates[identity.file] = await sign(subject, request.publicKey);
  }
  const { account } = JSON.parse(readFileSync(join(shared, "bus.json"), "utf8")) as { account: NatsSigner };
  const bus: Record<string, string> = {};
  const expires = Math.floor(nowMs / 1000) + BUS_CLAIMS_SECONDS;
  for (const [file, publicKey] of Object.entries(requests.bus)) {
    const claims = { name: `${file}:${host.name}`, expires, ...busPermissions(file, host.name) };
    bus[file] = signUser(claims, publicKey, account, nowMs);
  }
  return { certificates, bus, ca: readTrusted(pkiDir, "ca") };
}

function busPermissions(file: string, node: string): ReturnType<typeof nodePermissions> {
  if (file === "node") return nodePermissions(node);
  if (file === "dns") return dnsPermissions();
  throw new TriremeError(
    "Forbidden",
    `node "${node}" may not request the NATS user "${file}": only "node" and "dns" are allowed`,
  );
}

function checkFiles(host: NodeHost, files: readonly string[], wanted: readonly NodeIdentity[]): void {
  const other = files.find((file) => !wanted.some((identity) => identity.file === file));
  if (other === undefined) return;
  throw new TriremeError("Forbidden", `node "${host.name}" may not request the certificate "${other}"`);
}

/** Throws Forbidden if a CSR does not match the node's identity. */
function checkRequest(host: NodeHost, request: ParsedRequest, identity: NodeIdentity): void {
  const refuse = (what: string, requested: string, allowed: string): never => {
    throw new TriremeError(
      "Forbidden",
      `node "${host.name}" requested a certificate with the ${what} "${requested}"; only "${allowed}" is allowed`,
    );
  };
  if (request.cn !== identity.cn) refuse("name", request.cn, identity.cn);
  const group = request.o.find((one) => one !== identity.o);
  if (group !== undefined) refuse("group", group, identity.o);
  const san = request.sans.find((one) => !identity.sans.includes(one));
  if (san !== undefined) refuse("address or host name", san, identity.sans.join(", "));
}
