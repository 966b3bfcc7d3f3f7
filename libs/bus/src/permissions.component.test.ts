/**
 * Goal: no credential allows more than its component needs. Method: check the permission rules directly and against a
 * real nats-server.
 */
import { type NatsCluster, startNatsCluster } from "@trireme/fixtures";
import { type NatsConnection, connect } from "nats";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  ackSubject,
  controllersPermissions,
  dnsPermissions,
  eventSubject,
  heartbeatSubject,
  nodePermissions,
  podsOnNodeSubject,
  relayPermissions,
  sampleSubject,
  schedulerPermissions,
  subjectMatches,
} from "./index.ts";
import { NATS_TLS_NAME } from "./nats-bus.ts";
import { publicKeyOfSeed, signWithSeed } from "./nkeys.ts";

const core = (resource: string): string => eventSubject({ group: "", resource });
const ofNode = (node: string): string[] => [heartbeatSubject(node), sampleSubject(node), ackSubject("proxy", node)];
const SUBJECTS = [
  ...["pods", "services", "nodes", "secrets"].map(core),
  ...["n1", "n2"].flatMap((node) => [podsOnNodeSubject(node), ...ofNode(node)]),
  "_INBOX.x",
  "$SYS.REQ.SERVER.PING",
];
const among = (patterns: readonly string[]): string[] =>
  SUBJECTS.filter((subject) => patterns.some((pattern) => subjectMatches(pattern, subject))).toSorted();

describe("permissions per component", () => {
  it.each([
    ["a node", nodePermissions("n1"), ofNode("n1")],
    ["the DNS", dnsPermissions(), []],
    ["the scheduler", schedulerPermissions(), []],
    ["the controllers", controllersPermissions(), []],
    ["the relay", relayPermissions(), SUBJECTS.filter((one) => one.startsWith("tri.v1.event."))],
  ])("let %s publish under its own name only", (_, { pub }, own) => {
    expect(among(pub)).toEqual(own.toSorted());
  });

  it("grants the scheduler what it schedules by, and Secrets only to the garbage collector", () => {
    expect(among(schedulerPermissions().sub)).toEqual(["nodes", "pods", "services"].map(core));
    const others = [nodePermissions("n1"), dnsPermissions(), schedulerPermissions(), relayPermissions()];
    for (const { sub } of others) expect(among(sub)).not.toContain(core("secrets"));
  });
});

describe("a stolen node credential", () => {
  let nats: NatsCluster;
  let attacker: NatsConnection;
  const denied: string[] = [];

  beforeAll(async () => {
    nats = await startNatsCluster(1, 24_200);
    const { jwt, seed } = nats.credentials(nodePermissions("n1"));
    attacker = await connect({
      servers: [...nats.servers],
      authenticator: (nonce) => ({
        jwt,
        nkey: publicKeyOfSeed(seed),
        sig: signWithSeed(seed, Buffer.from(nonce ?? "")).toString("base64url"),
      }),
      // The library passes these options to node:tls; its type lacks `servername`.
      tls: { ...nats.tls, servername: NATS_TLS_NAME } as object,
      reconnect: false,
    });
    void (async () => {
      for await (const status of attacker.status()) {
        const context = status.permissionContext;
        if (context !== undefined) denied.push(`${context.operation} ${context.subject}`);
      }
    })();
  });
  afterAll(async () => {
    await attacker.close();
    await nats.stop();
  });

  it("is denied all subjects but its own, and nothing else is delivered", async () => {
    const all = nats.connect({ pub: [">"], sub: [">"] });
    const arrived: string[] = [];
    all.subscribe("tri.v1.>", (_, subject) => arrived.push(subject));
    all.subscribe("_INBOX.>", (_, subject) => arrived.push(subject));
    await expect.poll(() => all.status()).toBe("connected");
    await all.flush();
    const foreign = SUBJECTS.filter((subject) => !ofNode("n1").includes(subject));
    for (const subject of [...foreign, "tri.v1.>", ">"]) attacker.publish(subject, "forged");
    const streams = [">", "tri.v1.>", "_INBOX.>", podsOnNodeSubject("n2"), core("secrets"), core("configmaps")];
    for (const subject of streams) attacker.subscribe(subject, { callback: () => undefined });
    attacker.publish(heartbeatSubject("n1"), "own");
    await attacker.flush();
    await expect.poll(() => arrived.includes(heartbeatSubject("n1"))).toBe(true);
    expect(arrived).toEqual([heartbeatSubject("n1")]);
    await expect
      .poll(() => denied.filter((one) => one.startsWith("publish")).toSorted())
      .toEqual([...foreign, "tri.v1.>", ">"].map((subject) => `publish ${subject}`).toSorted());
    await expect
      .poll(() => new Set(denied.filter((one) => one.startsWith("subscription"))))
      .toEqual(new Set(streams.map((subject) => `subscription ${subject}`)));
    await all.close();
  });

  it("cannot trigger replies: receivers ignore the reply subject", async () => {
    const victim = nats.connect({ pub: [">"], sub: [">"] });
    const arrived: string[] = [];
    victim.subscribe(heartbeatSubject("n1"), () => arrived.push("heartbeat"));
    victim.subscribe(heartbeatSubject("n2"), () => arrived.push("reply"));
    await expect.poll(() => victim.status()).toBe("connected");
    await victim.flush();
    attacker.publish(heartbeatSubject("n1"), "own", { reply: heartbeatSubject("n2") });
    await attacker.flush();
    await expect.poll(() => arrived.length).toBeGreaterThan(0);
    await victim.flush();
    expect(arrived).toEqual(["heartbeat"]);
    // A request also needs an inbox subscription, which is denied.
    await expect(attacker.request(heartbeatSubject("n1"), "", { timeout: 500 })).rejects.toThrow();
    await victim.close();
  });
});
