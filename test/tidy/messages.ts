import type { RepoFile, Violation } from "./repo.ts";

/** The files that may search a message, with the source of that text. */
export const READERS: Readonly<Record<string, string>> = {
  "libs/diagnosis/src/foreign-text.ts": "containerd, and Kubernetes' wording in statuses and events",
  "libs/grpc-client/src/transport.ts": "grpc-js",
  "libs/history/src/undo/run.ts": "Kubernetes' wording for an allocated address",
  "libs/machine/src/join/members.ts": "etcd's errors",
  "libs/notify/src/deliver.ts": "OpenSSL",
  "libs/store-client/src/errors.ts": "etcd's errors",
  "services/cli/src/admin/cluster/remote-output.ts": "ssh, and the output of a remote command",
  "services/cli/src/shared/doctor/webhooks.ts": "Kubernetes' wording for a failed webhook",
  "services/cli/src/shared/errors/classify.ts": "the kernel, Node and OpenSSL",
  "services/cli/src/kubectl/manifests/parse.ts": "the wording of field errors, mostly that of Kubernetes",
  "services/cli/src/kubectl/pods/exec.ts": "runc",
  "services/controllers/src/workloads/deployment/status.ts": "Kubernetes' wording for the end of a rollout",
  "services/node-agent/src/pods/images/image-collector.ts": "containerd",
  "services/node-agent/src/pods/images/pull-advice.ts": "containerd",
  "services/node-agent/src/runtime/direct-streams.ts": "containerd",
};

const SEARCH =
  /\b(?:message|summary)[?!]?\.(?:includes|startsWith|endsWith|match|matchAll|search)\(|\.(?:test|exec)\((?:[\w.?!]|\([\w.]*\))*\b(?:message|summary)(?: \?\? "")?\)/;

/** Reports sources of the product that branch on the text of a message. */
export function checkMessages({ path, text }: RepoFile): Violation[] {
  const isProduct = /^(?:libs|services)\/(?!fixtures\/)[^/]+\/src\/.*(?<!\.test)\.tsx?$/.test(path);
  const found = isProduct ? SEARCH.exec(text)?.[0] : undefined;
  if (found === undefined) return [];
  return [{ path, rule: "messages", message: `\`${found}\` searches a message; give its writer a reason or a field` }];
}
