/** Converts the keys with which a worker follows its queue. */
import { BACKLOG, BACKLOG_COMMAND } from "@trireme/contracts";
import type { WorkloadKind } from "../../conversion.ts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";

const SHELL = ["/bin/sh", "-c"];

/** Returns the metric for `backlog` and `per_replica` of `autoscale`, if they are set, and annotates the pod. */
export function backlogMetrics(context: Context, service: Service, options: Value, kind: WorkloadKind): object[] {
  const { key, name, note, pod, source } = service;
  const command = options.given("backlog");
  const share = options.given("per_replica");
  if (command === undefined) {
    share?.fail("it needs the key backlog", "add backlog, a command that prints the number of waiting jobs");
    return [];
  }
  if (share === undefined)
    return command.fail("it needs the key per_replica", "add per_replica, the number of waiting jobs for one replica");
  pod.annotations[BACKLOG_COMMAND] = JSON.stringify(wordsOf(command));
  if (context.isPortable)
    note("x-trireme.autoscale", "adapted", `other clusters need a metrics adapter for ${BACKLOG}`);
  if (source.given("stop_grace_period") === undefined) {
    const seconds = pod.spec.terminationGracePeriodSeconds;
    context.warnings.add(
      `a removed replica of ${key} has ${seconds} s to finish its job; set stop_grace_period to the longest job`,
    );
  }
  const object = {
    describedObject: { apiVersion: "apps/v1", kind, name },
    metric: { name: BACKLOG },
    target: { type: "AverageValue", averageValue: String(share.integer(1)) },
  };
  return [{ type: "Object", object }];
}

/** Accepts a shell line, a list of words, and the lists of a healthcheck's `test`. */
function wordsOf(command: Value): string[] {
  const written = command.type === "list" ? command.items.map(({ text }) => text) : ["CMD-SHELL", command.text];
  const [first] = written;
  const words = first === "CMD" || first === "CMD-SHELL" ? written.slice(1) : written;
  if (!words[0]) command.fail("the command is empty", "name a program that prints the number of waiting jobs");
  return first === "CMD-SHELL" ? [...SHELL, ...words] : words;
}
