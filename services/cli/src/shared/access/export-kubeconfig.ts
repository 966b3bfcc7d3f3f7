import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { isIP, isIPv6 } from "node:net";
import { PORTS, kubeconfigOf, readHostFile } from "@trireme/machine";
import { issue, readCa, readRotation, readTrusted, renewKubeconfig, sharedFolderOf } from "@trireme/pki";
import { requireReadableDataDir } from "../doctor/root.ts";
import { cliError } from "../errors/problem.ts";
import { virtualIpOfApi } from "./virtual-ip.ts";

/** Parses `HOST`, `HOST:PORT` or `https://HOST:PORT`. Pure. */
export function parseServer(text: string): { readonly host: string; readonly url: string } {
  const authority = isIPv6(text) ? `[${text}]` : text.replace(/^https:\/\//, "").replace(/\/$/, "");
  const [, name, port = PORTS.https] = /^(\[[\da-f:.]+\]|[\w.-]+)(?::(\d+))?$/i.exec(authority) ?? [];
  const url = `https://${name}:${port}`;
  if (name === undefined || !URL.canParse(url)) throw cliError("usage", `--server ${text}: must be HOST or HOST:PORT`);
  return { host: name.replace(/^\[|\]$/g, ""), url };
}

/**
 * Returns a self-contained administrator's kubeconfig with a new certificate, for use on another machine. Throws if the
 * API certificate of the server in `dir` is not valid for `server`.
 */
export async function exportKubeconfig(dir: string, server: string | undefined): Promise<string> {
  requireReadableDataDir(dir);
  const file = readHostFile(dir);
  if (file?.role !== "server") {
    throw cliError("usage", `${dir} is not the data directory of a server`, { fix: "run this command on a server" });
  }
  const { host, url } = parseServer(server ?? virtualIpOfApi(dir, file) ?? file.externalAddress ?? file.address);
  const serving = new X509Certificate(readFileSync(`${dir}/pki/apiserver.crt`));
  if ((isIP(host) ? serving.checkIP(host) : serving.checkHost(host)) === undefined) {
    throw cliError("usage", `the API certificate of server "${file.name}" is not valid for ${host}`, {
      fix: `add the name first: tri server --tls-san ${host} --install`,
    });
  }
  // During a rotation the new CA signs, so that the kubeconfig outlasts it.
  const ca = readRotation(`${dir}/pki`)?.next.ca ?? readCa(sharedFolderOf(`${dir}/pki`), "ca");
  const { cert, key } = await issue({ ca, cn: "admin", o: "system:masters", client: true });
  const trusted = readTrusted(`${dir}/pki`, "ca");
  return kubeconfigOf(file.cluster, url, { ca: Buffer.from(trusted), cert: Buffer.from(cert), key: Buffer.from(key) });
}

/** Replaces the key and the certificate in the `admin.kubeconfig` of the server in `dir`. */
export async function renewOnServer(dir: string): Promise<void> {
  requireReadableDataDir(dir);
  const path = `${dir}/admin.kubeconfig`;
  if (await renewKubeconfig(path, readCa(sharedFolderOf(`${dir}/pki`), "ca"), Date.now(), true)) return;
  throw cliError("invalid-kubeconfig", "the file has no administrator's certificate of this cluster", {
    place: path,
    fix: `write a new one: (umask 077; tri cluster kubeconfig --export > ${path})`,
  });
}
