import { TriremeError } from "@trireme/base";
import { contextSettings, loadKubeconfig } from "@trireme/client";
import type { Identity } from "./credentials.ts";

/** Connection settings from a kubeconfig's current context. */
export type KubeconfigAccess = Identity & {
  readonly ca: Buffer;
  /** Host of the REST API. */
  readonly host: string;
  /** Port of the REST API. */
  readonly port: number;
  readonly namespace: string;
};

/** Reads the current context of a kubeconfig, with certificates and tokens from inline data or files. */
export function readKubeconfig(path: string): KubeconfigAccess {
  const { tls, token, ...address } = contextSettings(loadKubeconfig([path]));
  const invalid = (what: string): TriremeError => new TriremeError("BadRequest", `${path}: ${what}`);
  if (tls.ca === undefined) throw invalid("the cluster has no certificate-authority");
  const access = { ...address, ca: Buffer.from(tls.ca) };
  if (tls.cert && tls.key) return { ...access, cert: Buffer.from(tls.cert), key: Buffer.from(tls.key) };
  if (token === undefined) throw invalid("the user has neither a client certificate nor a token");
  return { ...access, token };
}
