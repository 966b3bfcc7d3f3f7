/** Validation of resource.k8s.io. CEL selectors are not compiled, since no component evaluates them. */
import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, printer, text } from "../../behavior/column.ts";
import { immutable, validateAnnotations, validateLabels } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../../values/names.ts";
import { validateDriverName } from "../core/volumes/driver-validation.ts";
import { DEVICECLASSES, RESOURCECLAIMS, RESOURCECLAIMTEMPLATES, RESOURCESLICES } from "./resources.ts";
import type {
  Device,
  DeviceClass,
  DeviceConfiguration,
  DeviceResourceClaim,
  DeviceSelector,
  ExactDeviceRequest,
  ResourceClaimSpec,
  ResourceClaimTemplate,
  ResourceSlice,
} from "./schema.ts";

function defaultResourceClaim({ spec }: DeviceResourceClaim): void {
  defaultClaimSpec(spec);
}

/** A request is for one device by default. */
function defaultClaimSpec(spec: ResourceClaimSpec): void {
  for (const { exactly, firstAvailable = [] } of spec.devices?.requests ?? []) {
    for (const request of exactly === undefined ? firstAvailable : [exactly, ...firstAvailable]) {
      request.allocationMode ||= "ExactCount";
      if (request.allocationMode === "ExactCount") request.count ||= 1;
    }
  }
}

function defaultResourceClaimTemplate({ spec }: ResourceClaimTemplate): void {
  defaultClaimSpec((spec.spec ??= {}));
}

function defaultResourceSlice({ spec }: ResourceSlice): void {
  if (spec?.pool) spec.pool.generation ??= 0;
}

/** Kubernetes' limit for selectors, requests, constraints, configurations, and the attributes of a device. */
const MAX_ITEMS = 32;
const MAX_SUBREQUESTS = 8;
const MAX_DEVICES = 128;
const MAX_CONSUMERS = 256;
/** Maximum length of a CEL expression, and of opaque parameters as JSON. */
const MAX_TEXT_LENGTH = 10 * 1024;
const MAX_ATTRIBUTE_LENGTH = 64;
const IDENTIFIER = /^[A-Za-z_]\w{0,31}$/;

/** Checks the length of a list, and returns its items with their paths. */
function itemsOf<T>(list: readonly T[] = [], path: string, limit: number, problems: Problems): [T, string][] {
  if (list.length <= limit) return list.map((item, index) => [item, `${path}[${index}]`]);
  problems.tooMany(path, list.length, limit);
  return [];
}

/** Like {@link itemsOf}, for items whose names must be unique DNS labels. */
function namedItemsOf<T extends { name: string }>(
  list: readonly T[] | undefined,
  path: string,
  limit: number,
  problems: Problems,
): [T, string][] {
  const items = itemsOf(list, path, limit, problems);
  const names = new Set<string>();
  for (const [{ name }, at] of items) {
    if (!name) continue;
    problems.each(`${at}.name`, name, dnsLabelProblems(name));
    if (names.has(name)) problems.duplicate(at, name);
    names.add(name);
  }
  return items;
}

function validateSelectors(selectors: DeviceSelector[] | undefined, path: string, problems: Problems): void {
  for (const [{ cel }, at] of itemsOf(selectors, `${path}.selectors`, MAX_ITEMS, problems)) {
    if (cel === undefined) problems.required(`${at}.cel`);
    else if (cel.expression?.length > MAX_TEXT_LENGTH) problems.tooLong(`${at}.cel.expression`, MAX_TEXT_LENGTH);
  }
}

function validateConfiguration({ opaque }: DeviceConfiguration, path: string, problems: Problems): void {
  if (opaque === undefined) return problems.required(`${path}.opaque`);
  validateDriverName(opaque.driver, `${path}.opaque.driver`, problems);
  if (JSON.stringify(opaque.parameters ?? {}).length > MAX_TEXT_LENGTH) {
    problems.tooLong(`${path}.opaque.parameters`, MAX_TEXT_LENGTH);
  }
}

/** Validates the name of an attribute or capacity: a C identifier, optionally after `<domain>/`. */
function validateAttributeName(name: string, path: string, problems: Problems): void {
  const slash = name.indexOf("/");
  if (slash >= 0) problems.each(path, name, dnsSubdomainProblems(name.slice(0, slash).toLowerCase()));
  if (!IDENTIFIER.test(name.slice(slash + 1))) {
    problems.invalid(path, name, "must be a valid C identifier of at most 32 characters, with an optional domain");
  }
}

function validateDeviceClass({ spec }: DeviceClass, problems: Problems): void {
  validateSelectors(spec.selectors, "spec", problems);
  for (const [config, at] of itemsOf(spec.config, "spec.config", MAX_ITEMS, problems)) {
    validateConfiguration(config, at, problems);
  }
}

function validateRequest(request: ExactDeviceRequest, path: string, problems: Problems): void {
  const { deviceClassName: name, allocationMode, count = 0 } = request;
  if (name) problems.each(`${path}.deviceClassName`, name, dnsSubdomainProblems(name));
  validateSelectors(request.selectors, path, problems);
  if (allocationMode === "All" && count !== 0) {
    problems.invalid(`${path}.count`, count, "must not be specified when allocationMode is 'All'");
  } else if (count < 0) problems.invalid(`${path}.count`, count, "must be greater than zero");
}

/** Validates the requests of a claim. Returns the names by which other fields can refer to them. */
function validateRequests({ devices }: ResourceClaimSpec, path: string, problems: Problems): Set<string> {
  const names = new Set<string>();
  for (const [request, at] of namedItemsOf(devices?.requests, `${path}.requests`, MAX_ITEMS, problems)) {
    const { name, exactly, firstAvailable = [] } = request;
    names.add(name);
    const rule = "exactly one of `exactly` or `firstAvailable` is required";
    if (exactly === undefined && firstAvailable.length === 0) problems.required(at, rule);
    else if (exactly !== undefined && firstAvailable.length > 0) problems.invalid(at, null, rule);
    if (exactly !== undefined) validateRequest(exactly, `${at}.exactly`, problems);
    for (const [option, optionAt] of namedItemsOf(firstAvailable, `${at}.firstAvailable`, MAX_SUBREQUESTS, problems)) {
      names.add(`${name}/${option.name}`);
      validateRequest(option, optionAt, problems);
    }
  }
  return names;
}

function validateClaimSpec(spec: ResourceClaimSpec, path: string, problems: Problems): void {
  const names = validateRequests(spec, path, problems);
  const validateReferences = (requests: string[] | undefined, of: string): void => {
    for (const [name, at] of itemsOf(requests, `${of}.requests`, MAX_ITEMS, problems)) {
      if (!names.has(name)) problems.invalid(at, name, "must be the name of a request or subrequest in the claim");
    }
  };
  for (const [constraint, at] of itemsOf(spec.devices?.constraints, `${path}.constraints`, MAX_ITEMS, problems)) {
    validateReferences(constraint.requests, at);
    const key = constraint.distinctAttribute === undefined ? "matchAttribute" : "distinctAttribute";
    const name = constraint[key];
    if (name === undefined) problems.required(`${at}.${key}`);
    else if (name.includes("/")) validateAttributeName(name, `${at}.${key}`, problems);
    else problems.invalid(`${at}.${key}`, name, "must include a domain");
  }
  for (const [config, at] of itemsOf(spec.devices?.config, `${path}.config`, MAX_ITEMS, problems)) {
    validateReferences(config.requests, at);
    validateConfiguration(config, at, problems);
  }
}

function validateResourceClaim({ spec, status }: DeviceResourceClaim, problems: Problems): void {
  validateClaimSpec(spec, "spec.devices", problems);
  const consumers = itemsOf(status?.reservedFor, "status.reservedFor", MAX_CONSUMERS, problems);
  if (consumers.length > 0 && status?.allocation === undefined) {
    problems.forbidden("status.reservedFor", "may not be specified when `allocated` is not set");
  }
}

/** An allocation can be added and removed, but not changed. */
function validateResourceClaimUpdate(next: DeviceResourceClaim, old: DeviceResourceClaim, to: Problems): void {
  immutable("spec", next.spec, old.spec, to);
  const allocation = next.status?.allocation;
  const before = old.status?.allocation;
  if (allocation !== undefined && before !== undefined) immutable("status.allocation", allocation, before, to);
}

function validateResourceClaimTemplate({ spec }: ResourceClaimTemplate, problems: Problems): void {
  validateLabels(spec.metadata?.labels, "spec.metadata.labels", problems);
  validateAnnotations(spec.metadata?.annotations, "spec.metadata.annotations", problems);
  validateClaimSpec(spec.spec, "spec.spec.devices", problems);
}

function validateResourceClaimTemplateUpdate(
  next: ResourceClaimTemplate,
  old: ResourceClaimTemplate,
  problems: Problems,
): void {
  immutable("spec", next.spec, old.spec, problems);
}

function validateDevice({ attributes = {}, capacity = {} }: Device, path: string, problems: Problems): void {
  const total = Object.keys(attributes).length + Object.keys(capacity).length;
  if (total > MAX_ITEMS) {
    return problems.invalid(path, total, `the total number of attributes and capacities must not exceed ${MAX_ITEMS}`);
  }
  for (const name of Object.keys(capacity)) validateAttributeName(name, `${path}.capacity[${name}]`, problems);
  for (const [name, attribute] of Object.entries(attributes)) {
    const at = `${path}.attributes[${name}]`;
    validateAttributeName(name, at, problems);
    if (Object.keys(attribute).length !== 1) problems.invalid(at, attribute, "exactly one value must be specified");
    for (const key of ["string", "version"] as const) {
      if ((attribute[key] ?? "").length > MAX_ATTRIBUTE_LENGTH) problems.tooLong(`${at}.${key}`, MAX_ATTRIBUTE_LENGTH);
    }
  }
}

function validateResourceSlice({ spec }: ResourceSlice, problems: Problems): void {
  if (!spec) return;
  const { pool, nodeName, nodeSelector, allNodes, perDeviceNodeSelection } = spec;
  validateDriverName(spec.driver, "spec.driver", problems);
  if (pool?.name) problems.each("spec.pool.name", pool.name, pool.name.split("/").flatMap(dnsSubdomainProblems));
  if (pool?.generation < 0) {
    problems.invalid("spec.pool.generation", pool.generation, "must be greater than or equal to zero");
  }
  if (pool?.resourceSliceCount <= 0) {
    problems.invalid("spec.pool.resourceSliceCount", pool.resourceSliceCount, "must be greater than zero");
  }
  if (nodeName) problems.each("spec.nodeName", nodeName, dnsSubdomainProblems(nodeName));
  const selections = [nodeName, nodeSelector, allNodes, perDeviceNodeSelection].filter(Boolean).length;
  const rule = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
  if (selections === 0) problems.required("spec", rule);
  else if (selections > 1) problems.invalid("spec", null, rule);
  for (const [device, at] of namedItemsOf(spec.devices, "spec.devices", MAX_DEVICES, problems)) {
    validateDevice(device, at, problems);
  }
}

function validateResourceSliceUpdate({ spec }: ResourceSlice, { spec: old }: ResourceSlice, to: Problems): void {
  immutable("spec.pool.name", spec?.pool?.name, old.pool.name, to);
  for (const key of ["driver", "nodeName"] as const) immutable(`spec.${key}`, spec?.[key], old[key], to);
}

const resourceClaimPrinter = printer<DeviceResourceClaim>([
  NAME,
  text("State", "Whether the claim is pending, allocated, reserved or deleted.", stateOf),
  AGE,
]);

function stateOf({ metadata, status }: DeviceResourceClaim): string {
  const states = metadata.deletionTimestamp === undefined ? [] : ["deleted"];
  if (status?.allocation !== undefined) states.push("allocated", ...(status.reservedFor?.length ? ["reserved"] : []));
  return states.join(",") || "pending";
}

const resourceSlicePrinter = printer<ResourceSlice>([
  NAME,
  text("Node", "Node that has the devices.", ({ spec }: ResourceSlice) => spec.nodeName ?? ""),
  text("Driver", "Driver of the devices.", ({ spec }: ResourceSlice) => spec.driver),
  text("Pool", "Pool of the devices.", ({ spec }: ResourceSlice) => spec.pool.name),
  AGE,
]);

export const RESOURCE_BEHAVIORS = [
  behavior(DEVICECLASSES, { validate: validateDeviceClass }),
  behavior(RESOURCECLAIMS, {
    defaults: defaultResourceClaim,
    validate: validateResourceClaim,
    validateUpdate: validateResourceClaimUpdate,
    printer: resourceClaimPrinter,
  }),
  behavior(RESOURCECLAIMTEMPLATES, {
    defaults: defaultResourceClaimTemplate,
    validate: validateResourceClaimTemplate,
    validateUpdate: validateResourceClaimTemplateUpdate,
  }),
  behavior(RESOURCESLICES, {
    defaults: defaultResourceSlice,
    validate: validateResourceSlice,
    validateUpdate: validateResourceSliceUpdate,
    printer: resourceSlicePrinter,
  }),
];
