/**
 * firewalld locks its table against other processes, and its rules cannot match marks. It gets two policies in its
 * permanent configuration instead, which also survive its reloads. It accepts translated connections by itself.
 */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { replaceFileSync } from "@trireme/system";
import { POD_BRIDGE } from "../machine.ts";
import { runTool, tryTool } from "../tool.ts";
import { type ClusterTraffic, OPEN_PORTS } from "./marks.ts";

export const FIREWALLD_TABLE = "inet firewalld";

const SERVICE_FILE = "/etc/firewalld/services/trireme.xml";
const ZONE_FILE = "/etc/firewalld/zones/trireme.xml";
/** Names of the policies, by egress zone. */
const POLICIES = { HOST: "trireme-host", ANY: "trireme-pods" } as const;
const policyFile = (name: string): string => `/etc/firewalld/policies/${name}.xml`;
const FILES = [...Object.values(POLICIES).map(policyFile), SERVICE_FILE, ZONE_FILE];

/** Exit code of firewall-cmd for an interface without a zone. */
const NO_ZONE = 2;

/** A rich rule that accepts IPv4 packets. Its elements are in the order in which firewalld prints them. */
type RichRule = readonly string[];

function richRules({ listeners, machines, podCidr }: ClusterTraffic): Record<keyof typeof POLICIES, RichRule[]> {
  const from = (address: string, ...more: string[]): RichRule => [`source address="${address}"`, ...more];
  return {
    HOST: [
      ...[podCidr, ...machines].map((address) => from(address, 'service name="trireme"')),
      ...listeners.map(({ port, protocol }) => [`port port="${port}" protocol="${protocol}"`]),
    ],
    ANY: [from(podCidr)],
  };
}

function xml(root: string, attributes: string, lines: readonly string[]): string {
  const body = ["<description>Created by Trireme, and removed by tri uninstall.</description>", ...lines];
  const header = '<?xml version="1.0" encoding="utf-8"?>';
  return `${header}\n<${root}${attributes}>\n${body.map((line) => `  ${line}\n`).join("")}</${root}>\n`;
}

/** Returns whether the file was written. */
function writeIfChanged(path: string, text: string): boolean {
  if (existsSync(path) && readFileSync(path, "utf8") === text) return false;
  replaceFileSync(path, text, { mode: 0o644 });
  return true;
}

function writePolicy(name: string, zone: string, rules: readonly RichRule[]): void {
  const lines = rules.map(
    (elements) => `<rule family="ipv4">${elements.map((one) => `<${one}/>`).join("")}<accept/></rule>`,
  );
  const zones = ['<ingress-zone name="ANY"/>', `<egress-zone name="${zone}"/>`];
  writeIfChanged(policyFile(name), xml("policy", ' priority="-84" target="CONTINUE"', [...zones, ...lines]));
}

/**
 * Binds the pods' bridge to a zone, because firewalld applies no policy between two interfaces that have none. Returns
 * whether the zone is new. A second zone for an interface would invalidate the whole configuration.
 */
async function createZone(): Promise<boolean> {
  if (existsSync(ZONE_FILE)) return false;
  const option = `--get-zone-of-interface=${POD_BRIDGE}`;
  const zone = await runTool("firewall-cmd", ["--permanent", option], "", (code) => code === 0 || code === NO_ZONE);
  return zone.trim() === "" && writeIfChanged(ZONE_FILE, xml("zone", "", [`<interface name="${POD_BRIDGE}"/>`]));
}

/** Updates the permanent and the runtime configuration of a running firewalld. */
export async function openFirewalld(traffic: ClusterTraffic): Promise<void> {
  const ports = OPEN_PORTS.map(({ port, protocol }) => `<port port="${port}" protocol="${protocol}"/>`);
  const isNew = [await createZone(), writeIfChanged(SERVICE_FILE, xml("service", "", ports))].includes(true);
  const rules = richRules(traffic);
  const zones = ["HOST", "ANY"] as const;
  for (const zone of zones) writePolicy(POLICIES[zone], zone, rules[zone]);
  // Only a reload creates policies. Later changes avoid it, because it discards the user's runtime configuration.
  if (isNew || !(await hasPolicies())) await runTool("firewall-cmd", ["--reload"]);
  else for (const zone of zones) await updatePolicy(POLICIES[zone], rules[zone]);
}

async function updatePolicy(name: string, rules: readonly RichRule[]): Promise<void> {
  const policy = `--policy=${name}`;
  const wanted = rules.map((elements) => `rule family="ipv4" ${elements.join(" ")} accept`);
  const present: string[] = (await runTool("firewall-cmd", [policy, "--list-rich-rules"])).match(/^rule .*/gm) ?? [];
  const changes = [
    wanted.filter((text) => !present.includes(text)).map((text) => `--add-rich-rule=${text}`),
    present.filter((text) => !wanted.includes(text)).map((text) => `--remove-rich-rule=${text}`),
  ];
  for (const options of changes) if (options.length > 0) await runTool("firewall-cmd", [policy, ...options]);
}

/** Whether firewalld has run on this machine since Trireme was installed. */
export function usesFirewalld(): boolean {
  return existsSync(SERVICE_FILE);
}

/** Whether the running firewalld has loaded Trireme's policies. */
export async function hasPolicies(): Promise<boolean> {
  const names = (await runTool("firewall-cmd", ["--get-policies"])).trim().split(/\s+/);
  return Object.values(POLICIES).every((name) => names.includes(name));
}

/** Removes Trireme's configuration, whether firewalld is running or not. */
export async function removeFromFirewalld(): Promise<void> {
  const present = FILES.filter((file) => existsSync(file));
  for (const file of present) rmSync(file);
  if (present.length > 0 && (await tryTool("firewall-cmd", ["--state"]))) await runTool("firewall-cmd", ["--reload"]);
}
