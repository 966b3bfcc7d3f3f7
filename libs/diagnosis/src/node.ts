import { type Node, findCondition } from "@trireme/api";
import { IMAGES_MISSING, ADDRESS_HOLDER, diskCommand } from "@trireme/contracts";
import { type Diagnosis, type Fix, healthy, problem } from "./diagnosis.ts";
import { sh } from "./fixes.ts";

export function uncordon(node: string): Fix {
  return { description: `Allow new pods on ${node}`, command: sh`tri node uncordon ${node}`, isComplete: true };
}

export function recoverNode(node: string): Fix {
  const description = "Only if the machine is lost: continue without it. Data that only it has returns to a backup";
  return { description, command: sh`tri node recover ${node}` };
}

export function diagnoseNode(node: Node): Diagnosis {
  const { name } = node.metadata;
  const ready = findCondition(node.status, "Ready");
  if (ready?.status !== "True") {
    const message = ready?.status === "False" ? `is not ready: ${ready.message}` : "has stopped sending heartbeats";
    const fixes = [
      { description: `Check ${name}, on the machine itself`, command: "tri doctor" },
      { description: "Or, in a local cluster, start it", command: sh`tri local start ${name}` },
      recoverNode(name),
    ];
    return problem(node, message, { fixes });
  }
  const pressure = node.status?.conditions?.find(
    ({ type, status }) => type !== "Ready" && type !== ADDRESS_HOLDER && status === "True",
  );
  if (pressure !== undefined) {
    const fixes = [
      pressure.type === "DiskPressure" || pressure.type === IMAGES_MISSING
        ? { description: "See what fills the disk", command: diskCommand(name) }
        : { description: "Find the pods that use the most", command: "tri top pods -A" },
    ];
    return problem(node, `reports ${pressure.type}: ${pressure.message}`, { fixes });
  }
  return node.spec?.unschedulable
    ? problem(node, "is cordoned", { fixes: [uncordon(name)] })
    : healthy(node, "is ready");
}
