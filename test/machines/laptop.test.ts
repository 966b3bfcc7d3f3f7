/**
 * Goal: the local cluster reaches what its machine reaches, and leaves the machine as it was. Method: `tri up` on a
 * laptop with FORWARD DROP, a closed INPUT chain, a resolver on 127.0.0.53 and a VPN (laptop.ts).
 */
import { afterAll, beforeAll, expect, it } from "vitest";
import type { ClusterStatus } from "../e2e/cluster.ts";
import { eventually } from "../e2e/process.ts";
import {
  CLUSTER,
  LAPTOP_ADDRESS,
  LAPTOP_VPN_ADDRESS,
  LOGIN,
  LOOPBACK_PORT,
  Laptop,
  PROXY_PORT,
  ROUTER_ADDRESS,
  USER,
  WEB_ADDRESS,
} from "./laptop.ts";

const COMPOSE = `name: shop
services:
  web:
    image: nginx
    ports: ["8080:8080"]
`;

const DOCKER_CONFIG = {
  auths: { "https://index.docker.io/v1/": { auth: btoa(`${LOGIN.username}:${LOGIN.password}`) } },
  credHelpers: { "registry.example": "test" },
};

/** Like a keyring, it serves only its owner. */
const HELPER = `#!/bin/sh
[ "$(id -u) $1 $(cat)" = "${USER.uid} get registry.example" ] || exit 1
echo '{"Username": "${LOGIN.username}", "Secret": "${LOGIN.password}"}'
`;

/** The laptop's Docker network takes 172.30.0.0/23. */
const GATEWAY = "172.30.2.253";
const STATE = `/var/lib/trireme/${CLUSTER}`;
const FIND_CREDENTIALS = `find ${STATE} -maxdepth 3 -name docker-config.json`;

const SETTINGS = `
  nft --stateless list ruleset 2>/dev/null; iptables -S; ip rule
  sysctl net.ipv4 net.core 2>/dev/null | grep -v -E '\\.tri[0-9]+\\.'; cat /etc/resolv.conf /etc/hosts`;
const EVERYTHING = `${SETTINGS}
  ip -brief address; ip route show table all; ip netns list; ss -Hltun | sort; find /var/lib /run/netns 2>/dev/null | sort`;

const laptop = new Laptop();
let before: { settings: string; everything: string };

beforeAll(async () => {
  await laptop.start();
  await laptop.ok("cat >compose.yaml", COMPOSE);
  await laptop.ok(`mkdir ${USER.home}/{.docker,bin}`);
  await laptop.ok(`cat >${USER.home}/.docker/config.json`, JSON.stringify(DOCKER_CONFIG));
  await laptop.ok(`cd ${USER.home}/bin; cat >docker-credential-test; chmod +x docker-credential-test`, HELPER);
  before = { settings: await laptop.ok(SETTINGS), everything: await laptop.ok(EVERYTHING) };
});
afterAll(() => laptop.stop());

const inPod = (script: string): Promise<string> => laptop.ok(`tri exec web -- sh -c '${script}'`);
const get = (host: string): Promise<string> => inPod(`timeout 20 wget -q -O - http://${host}/`);

/** Returns those of the `HOST PORT` pairs to which the pod can connect. */
async function reachable(...targets: string[]): Promise<string[]> {
  const attempts = targets.map((target) => `{ nc -w 3 ${target} </dev/null >/dev/null && echo ${target}; } &`);
  return (await inPod(`${attempts.join(" ")} wait`)).split("\n").filter((line) => line !== "");
}

/** Starts a project with one service for each image, and waits until all run. */
function runImages(project: string, images: readonly string[], env = ""): Promise<string> {
  const services = Object.fromEntries(images.map((image, i) => [`${project}${i}`, { image }]));
  return laptop.ok(
    `cat >${project}.yaml; ${env} tri up -p ${project} -f ${project}.yaml`,
    JSON.stringify({ services }),
  );
}

it("pulls nginx by its short name, and serves it at the printed URL", async () => {
  const output = await laptop.ok("tri up -f compose.yaml");
  const url = /http:\/\/\S+/.exec(output)?.[0];
  expect(await eventually(`${url} responds`, () => laptop.ok(`curl -fsS -m 10 ${url}`))).toMatch(/^web-/);
  expect(await inPod("echo $VERSION")).toBe("pulled\n");
});

it("lets a pod reach the internet by name, the LAN and the VPN", async () => {
  expect(await get("www.example")).toBe(`hello ${LAPTOP_ADDRESS}`);
  expect(await get(ROUTER_ADDRESS)).toBe(`hello ${LAPTOP_ADDRESS}`);
  expect(await get("wiki.corp")).toBe(`hello ${LAPTOP_VPN_ADDRESS}`);
});

it("resolves the laptop's names for a pod with dnsPolicy Default", async () => {
  const spec = { dnsPolicy: "Default", containers: [{ name: "c", image: "nginx" }] };
  await laptop.ok(
    "tri apply -f -",
    JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "plain" }, spec }),
  );
  const call = "tri exec -n default plain -- timeout 20 wget -q -O - http://wiki.corp/";
  expect(await eventually("the pod reaches a host by name", () => laptop.ok(call))).toBe(`hello ${LAPTOP_VPN_ADDRESS}`);
});

it("changes no rule or sysctl, and avoids the subnet of Docker's network", async () => {
  expect(await laptop.ok(SETTINGS)).toBe(before.settings);
  const { servers } = JSON.parse(await laptop.ok("tri status -o json")) as ClusterStatus;
  expect(servers[0]?.address).toBe("172.30.2.11");
});

it("keeps the laptop's loopback services from pods", async () => {
  expect(await laptop.ok(`curl -fsS 127.0.0.1:${LOOPBACK_PORT}`)).toBe("private");
  const hosts = [GATEWAY, LAPTOP_ADDRESS, "169.254.30.1", "169.254.30.2", "169.254.30.3", "169.254.30.255"];
  const targets = hosts.flatMap((host) => [`${host} ${LOOPBACK_PORT}`, `${host} ${PROXY_PORT}`]);
  expect(await reachable(...targets, `${WEB_ADDRESS} 80`)).toEqual([`${WEB_ADDRESS} 80`]);
});

it("lets no packet for the cluster's own ranges leave", async () => {
  const unused = ["10.244.200.1", "10.96.200.1", "172.30.2.99"];
  expect(await reachable(...unused.map((host) => `${host} 80`))).toEqual([]);
  // A server has no rules for Services.
  for (const host of unused) await laptop.run(`tri host exec server1 -- curl -m 2 ${host}`);
  expect(await laptop.packets("leaked")).toBe(0);
  // The counter works.
  await reachable("10.1.2.3 80");
  expect(await laptop.packets("leaked")).toBeGreaterThan(0);
});

it("pulls private images with the credentials and the helper of the user who invoked sudo", async () => {
  await runImages("private", ["acme/shop", "registry.example/acme/shop"]);
});

it("pulls through a proxy on the laptop's loopback interface, without restarting a container", async () => {
  const processOfPod = (): Promise<string> => inPod("cut -d \\  -f 22 /proc/1/stat");
  const started = await processOfPod();
  // No name server has this name.
  await runImages("proxied", ["proxied.example/library/shop"], `https_proxy=http://localhost:${PROXY_PORT}`);
  expect(await processOfPod()).toBe(started);
  const targets = [`${GATEWAY} ${PROXY_PORT}`, `${GATEWAY} ${LOOPBACK_PORT}`];
  expect(await reachable(...targets)).toEqual([targets[0]]);
});

it("reconnects after the uplink's process or a host was killed", async () => {
  const { pid } = JSON.parse(await laptop.ok(`cat ${STATE}/run/uplink.pid`)) as { pid: number };
  process.kill(pid, "SIGKILL");
  await laptop.ok("tri host kill server3; tri host start server3");
  await eventually("server3 reaches a host by name", () =>
    laptop.ok("tri host exec server3 -- curl -fsS -m 10 www.example"),
  );
});

it("sends nothing after --offline, until --online", async () => {
  await laptop.ok("cd /usr; tri up --offline");
  expect((await laptop.run("cd /usr; tri up")).stderr).toContain("the cluster stays offline");
  const received = await laptop.packets("received");
  await eventually("the pod runs commands", () => inPod("true"));
  expect(await reachable(`${WEB_ADDRESS} 80`, "other.example 80", `${GATEWAY} ${PROXY_PORT}`)).toEqual([]);
  expect(await laptop.packets("received")).toBe(received);
  expect(await laptop.ok(FIND_CREDENTIALS)).toBe("");
  await laptop.ok("cd /usr; tri up --online");
  expect(await get("www.example")).toBe(`hello ${LAPTOP_ADDRESS}`);
});

it("deletes the credentials at down", async () => {
  expect(await laptop.ok(FIND_CREDENTIALS)).not.toBe("");
  await laptop.ok("tri down --all");
  expect(await laptop.ok(FIND_CREDENTIALS)).toBe("");
});

it("starts again with another name server, and follows a change of resolv.conf", async () => {
  const useResolvConf = (file: string) => laptop.ok(`ln -sf ../run/systemd/resolve/${file} /etc/resolv.conf`);
  await useResolvConf("resolv.conf");
  await laptop.ok("tri up -f compose.yaml");
  await eventually("the pod reaches a host by name", () => get("www.example"));
  await expect(get("wiki.corp")).rejects.toThrow("bad address");
  await useResolvConf("stub-resolv.conf");
  await eventually("the pod resolves a name of the VPN", () => get("wiki.corp"));
});

it("leaves the laptop as it was after down --purge", async () => {
  await laptop.ok("tri down --purge");
  expect(await laptop.ok(EVERYTHING)).toBe(before.everything);
});
