import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { type Resource, SECRETS, type Secret } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import {
  BACKUP_SECRET,
  type ClusterSettings,
  OFF_SITE_PATH,
  type OffSiteAccess,
  isPeerPath,
  ownersOnNode,
} from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { sendJson } from "../http/exchange.ts";
import { type Route, anyUser, post } from "../http/routes.ts";
import { type User, nodeNameOfUser } from "../request/user.ts";
import type { Grant } from "./gateway/gateway.ts";
import { type PasswordParts, namespacesIn, passwordOf, volumesIn } from "./passwords.ts";

/** An unused gateway is stopped. A running restic renews its lock every five minutes. */
const IDLE_MS = 10 * 60_000;

interface GrantsOptions extends PasswordParts {
  /** Starts the process of the gateway, and returns the other end of its channel. */
  readonly startGateway: (() => Socket) | undefined;
  readonly settings: () => ClusterSettings;
  readonly log: Logger;
}

/** The content of a token. With the root in it, a backup cannot continue in another repository. */
interface Claims {
  readonly user: User | "pruner";
  readonly claim: string;
  readonly root: string;
}

/** Decides on the access to the backup directory or bucket. A token is valid while its node has the volume. */
export class OffSiteGrants {
  private readonly options: GrantsOptions;
  private readonly key = randomBytes(32);
  private gateway: { readonly channel: Socket; readonly port: Promise<number> } | undefined;

  constructor(options: GrantsOptions) {
    this.options = options;
  }

  route(): Route {
    return post(OFF_SITE_PATH, anyUser, async ({ caller, query, response }) => {
      sendJson(response, 200, await this.open(caller.user, query.get("claim") ?? ""));
    });
  }

  /** Starts the gateway if necessary. Throws Forbidden unless `user` is a node with the volume of NAMESPACE/CLAIM. */
  async open(user: Claims["user"], claim: string): Promise<OffSiteAccess> {
    const claims = { user, claim, root: this.options.settings()["backup.repository"] };
    const { password, path } = await this.grantOf(claims);
    const text = Buffer.from(JSON.stringify(claims)).toString("base64url");
    if (this.gateway?.channel.destroyed !== false) this.gateway = this.start();
    this.gateway.channel.setTimeout(IDLE_MS);
    return { port: await this.gateway.port, token: this.signed(text), path, password };
  }

  stop(): void {
    this.gateway?.channel.destroy();
  }

  private async grantOf({ claim, root, user }: Claims): Promise<Grant> {
    const { objects, settings } = this.options;
    const path = `volumes/${claim}`;
    const access = user === "pruner" ? "prune" : await this.accessOf(user, claim);
    if (access === undefined || !isPeerPath(path))
      throw new TriremeError("Forbidden", "the caller is no node with the volume of this repository");
    if (root === "" || root !== settings()["backup.repository"])
      throw new TriremeError("Forbidden", "the cluster setting backup.repository has changed");
    const secret = objects.cached({ resource: SECRETS as Resource, ...BACKUP_SECRET })?.object as Secret | undefined;
    const entries = Object.entries(secret?.data ?? {});
    const credentials = Object.fromEntries(
      entries.map(([key, text]) => [key, Buffer.from(text, "base64").toString().trim()]),
    );
    // A claim has two names, and the path of a repository on a node three, so their passwords differ.
    return { root, credentials, path, password: await passwordOf(this.options, claim), access };
  }

  private async accessOf(user: User, claim: string): Promise<Grant["access"] | undefined> {
    const { cache, pipeline } = this.options;
    const node = nodeNameOfUser(user);
    if (node === undefined) return undefined;
    // Each node may list volumes, unless its certificate is revoked.
    await pipeline.access.authorizeAttributes({ user }, { group: "", verb: "list", resource: "persistentvolumes" });
    const owners = ownersOnNode(node, volumesIn(cache), namespacesIn(cache));
    if (owners.some((owner) => owner.claim === claim)) return "append";
    return owners.some(({ granted, sibling }) => granted === claim || sibling === claim) ? "read" : undefined;
  }

  /** Returns a token, which has the form of a login. */
  private signed(text: string): string {
    return `${text}:${createHmac("sha256", this.key).update(text).digest("hex")}`;
  }

  /** Returns null if the token is forged, or no longer valid. */
  private async resolve(token: string): Promise<Grant | null> {
    const text = token.split(":")[0]!;
    const given = Buffer.from(token);
    const expected = Buffer.from(this.signed(text));
    if (given.length !== expected.length || !timingSafeEqual(given, expected)) return null;
    return this.grantOf(JSON.parse(Buffer.from(text, "base64url").toString()) as Claims).catch((err: unknown) => {
      this.options.log.debug("access to backups refused", { err });
      return null;
    });
  }

  private start(): { channel: Socket; port: Promise<number> } {
    const { log, startGateway } = this.options;
    if (startGateway === undefined) throw new TriremeError("ServiceUnavailable", "this server has no backup gateway");
    const channel = startGateway().on("timeout", () => channel.destroy());
    const { promise: port, reject, resolve } = Promise.withResolvers<number>();
    const serve = async (): Promise<void> => {
      for await (const line of createInterface(channel)) {
        const message: unknown = JSON.parse(line);
        if (typeof message === "number") resolve(message);
        else if (typeof message === "string") channel.write(`${JSON.stringify(await this.resolve(message))}\n`);
        else throw new Error(line);
      }
    };
    channel.on("error", (err) => log.debug("channel of the backup gateway failed", { err }));
    channel.on("close", () => {
      const message = "the backup gateway did not start: see the server's log";
      reject(new TriremeError("ServiceUnavailable", message, { reason: "RepositoryUnusable" }));
    });
    serve()
      .catch((err: unknown) => log.warn("backup gateway failed", { err }))
      .finally(() => channel.destroy());
    return { channel, port };
  }
}
