import { type EnvVar, envNameProblems, toBase64 } from "@trireme/api";
import { markedNames } from "../load/stored-secrets.ts";
import { serviceName, sortedByKey } from "../names.ts";
import type { Value } from "../value.ts";
import { type Context, type Service, assign } from "./context.ts";
import { hostNamesOf } from "./host-names.ts";

const SECRET_NAME =
  /PASS(?:W|PHRASE|$|_)|SECRET|TOKEN|CREDENTIAL|PRIVATE|KEYS?$|(?:^|_)(?:KEY|PWD?|SALT|DSN|AUTH)(?:_|$)/i;
const SECRET_VALUE = /:\/\/[^/\s:]*:\S+@|password=/i;

export const isSecretVariable = (name: string, value: string): boolean =>
  (SECRET_NAME.test(name) && !/_(?:FILE|PATH)$/i.test(name)) || SECRET_VALUE.test(value);

/** Prevents Kubernetes from expanding `$(NAME)` and `$$` in a command or a variable. */
export const literal = (text: string): string => text.replaceAll(/\$(?=[$(])/g, "$$$$");

/** Returns a mapping of variables, sorted. A variable without a value inherits the project's, or is omitted. */
export function variablesOf(source: Value, key: string): [string, string][] {
  return sortedByKey(source.entries(key)).flatMap(([name, { origin, text, type }]): [string, string][] => {
    const value = type === "null" ? origin.scope.variables.get(name) : text;
    return value === undefined ? [] : [[name, value]];
  });
}

export const environmentSecret = (service: string): string => `${service}-environment`;

/** Converts a variable. A value that looks like a password goes into `data`, that of the service's Secret. */
export function variableOf(service: string, name: string, value: string, data: Record<string, string>): EnvVar {
  if (value === "") return { name };
  if (!isSecretVariable(name, value) || markedNames(value).length > 0) return { name, value: literal(value) };
  data[name] = toBase64(new TextEncoder().encode(value));
  return { name, valueFrom: { secretKeyRef: { name: environmentSecret(service), key: name } } };
}

export function convertEnvironment(context: Context, service: Service): void {
  const data: Record<string, string> = {};
  const env = variablesOf(service.source, "environment").flatMap(([name, written]): EnvVar[] => {
    if (!/^[\w.-]+$/.test(name) || envNameProblems(name).length > 0) return unusual(service, name, written);
    const value = context.isPortable ? withValidHosts(context, service, name, written) : written;
    return [variableOf(service.name, name, value, data)];
  });
  assign(service.container, { env });
  if (Object.keys(data).length === 0) return;
  context.add("Secret", environmentSecret(service.name), service, { data });
  service.pod.inputs.push(data);
}

/** Converts a variable whose name cannot be a key of a Secret. */
function unusual({ note }: Service, name: string, value: string): EnvVar[] {
  if (envNameProblems(name).length === 0) return [{ name, value: literal(value) }];
  note("environment", "ignored", `${JSON.stringify(name)} is not a valid name for a variable`);
  return [];
}

/** Replaces names such as `my_db`, which other clusters cannot resolve, where a variable clearly uses them as a host. */
function withValidHosts(context: Context, { note }: Service, variable: string, text: string): string {
  return text.replaceAll(/[\w.-]+/g, (word: string, at: number) => {
    if (serviceName(word) === word.toLowerCase()) return word;
    const before = text.slice(0, at);
    const after = text.slice(at + word.length);
    const isInUrl = /:\/\/(?:[^/]*@)?$/.test(before) || /^:\d+\b/.test(after);
    const isHost = word === text ? /HOST|SERVER|ADDR/i.test(variable) : isInUrl && !/^[^/,\s]*@/.test(after);
    const isKnown = (other: Service): boolean =>
      word.includes(".") ? other.key === word : hostNamesOf(context, other).has(word.toLowerCase());
    if (!isHost || ![...context.services.values()].some(isKnown)) return word;
    note("environment", "adapted", `${variable}: the host ${word} becomes ${serviceName(word)}`);
    return serviceName(word);
  });
}
