/**
 * Certificate authorities and certificates: EC P-256, SHA-256, PEM.
 *
 * Callers must:
 *
 * - keep CA keys off hosts that only need certificates;
 * - write keys only with {@link writePrivateFile} or {@link writeKeyPair};
 * - create a separate key for each identity.
 *
 * ```ts
 * const ca = await createCa("trireme cluster CA");
 * const pair = await issue({ ca, cn: "system:node:node1", o: "system:nodes", sans: ["10.0.0.4"], server: true, client:
 * true });
 * writeKeyPair(dir, "node", pair);                          // node.key, node.crt
 * ```
 */
export {
  BACKDATE_MS,
  type Ca,
  type CertRequest,
  type KeyPair,
  type ParsedRequest,
  caFromPem,
  createCa,
  createRequest,
  createSigningKey,
  fingerprintOf,
  isOfOldRelease,
  issue,
  parseRequest,
  publicKeyOf,
  resign,
  resignWithAddress,
  sign,
  validityOf,
} from "./ca.ts";
export { mkdirPrivate, readCa, readKeyPair, writeKeyPair, writeChanged, writePrivateFile } from "./files.ts";
export {
  SEALING_FILE,
  type SealingKey,
  type SealingRing,
  createSealingKey,
  createSealingRing,
  parseSealingRing,
  renderSealingRing,
  sealingKeyId,
  withSealingKeys,
  withoutSealingKeys,
} from "./sealing-ring.ts";
export {
  AUTHORITY_FILES,
  type HostIdentity,
  ROTATION_PATH,
  ROTATION_PHASES,
  type Rotation,
  type RotationPhase,
  type RotationRequest,
  type RotationStatus,
  SHARED_KEY_FILES,
  acceptsRotation,
  bundleOf,
  certificatesIn,
  includesHost,
  readAdmittedHosts,
  readRotation,
  readTrusted,
  replacesKeysNow,
  rotationFileOf,
} from "./rotation.ts";
export { applyRotation, createRotation, leavesIn, rotateFiles } from "./apply-rotation.ts";
export {
  type ServingCertificate,
  certifiesHost,
  coversHost,
  preferredCertificate,
  servingCertificate,
  servingPair,
} from "./serving-pair.ts";
export { type Renewal, type Validity, decideRenewal } from "./decide-renewal.ts";
export { VIRTUAL_IP_FILE, clientCertificatesOf, needsRenewal, readVirtualIp, renewKubeconfig } from "./renew.ts";
export { ClientFilter } from "./client-filter.ts";
export {
  type HostEnvelope,
  type HostProof,
  createHostProof,
  decryptForHost,
  encryptForHost,
  isSignedByHost,
  readHostId,
  readHostKey,
} from "./host-proof.ts";
export { LiveIdentity, type TlsFiles } from "./live-identity.ts";
export { CONNECTION_BOUNDS, TlsListener, type TlsListenerOptions } from "./tls-listener.ts";
export { type TlsCall, certificateOfCall, tlsPeerOf } from "./tls-peer.ts";
export { HANDSHAKE_TIMEOUT_MS, type ServingTls, createTlsServer, serveHostName } from "./tls-server.ts";
export { BUS_CLAIMS_SECONDS, type NodeIdentity, hostIdOf, nodeIdentities } from "./node-identities.ts";
export {
  CLIENT_AUTHORITIES_FILE,
  NODE_AUTHORITY,
  NODE_AUTHORITY_FILE,
  clientAuthoritiesOf,
  deriveNodeAuthority,
  ensureNodeAuthority,
  isOfNodeAuthority,
} from "./node-authority.ts";
export {
  APISERVER_NAME,
  GRPC_TO_ADDRESS,
  NATS_ROUTES_GROUP,
  ROUTE_CERTIFICATE,
  checkAgent,
  checkApiserver,
  checkApiserverName,
} from "./server-identity.ts";
export { readSharedFolder, sharedFolderOf, writeSharedFolder } from "./shared-folder.ts";
export {
  CA_PATH,
  type ClusterFacts,
  type HostData,
  type HostRole,
  type IdentityRequests,
  HOST_RENEW_PATH,
  MOVE_PATH,
  CRASHES_FORMAT,
  FIRST_STORAGE_FORMAT,
  HAND_OVER_FORMAT,
  REPLACEMENT_IMAGES_FORMAT,
  SAFEGUARDS_FORMAT,
  STORAGE_FORMAT,
  JOIN_PATH,
  type JoinAnswer,
  type JoinRequest,
  NODE_CA_PATH,
  RENEW_PATH,
  type ServerAddress,
  type SignedIdentities,
  TOKEN_SECRET_TYPE,
  type TokenData,
  hostRecordName,
  serverOlderThan,
  tokenSecretName,
} from "./join-messages.ts";
export { createJoinToken, formatJoinToken, joinSecretHash, parseJoinToken } from "./join-token.ts";
