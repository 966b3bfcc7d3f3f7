import type { IPAddress, ServiceCIDR } from "../kinds.ts";
import type { Problems } from "./field-error.ts";
import { NOT_A_CIDR, isCidr, validateIp } from "./ip.ts";
import { immutable } from "./metadata.ts";

/** A ServiceCIDR has at most one CIDR per IP family. */
const CIDRS_MAX = 2;

export function validateServiceCidr({ spec }: ServiceCIDR, problems: Problems): void {
  const { cidrs = [] } = spec ?? {};
  if (cidrs.length === 0) problems.required("spec.cidrs", "at least one CIDR required");
  if (cidrs.length > CIDRS_MAX) problems.invalid("spec.cidrs", cidrs, "may only hold up to 2 values");
  for (const [index, cidr] of cidrs.entries()) {
    if (!isCidr(cidr)) problems.invalid(`spec.cidrs[${index}]`, cidr, NOT_A_CIDR);
  }
  const families = new Set(cidrs.map((cidr) => cidr.includes(":")));
  if (cidrs.length === CIDRS_MAX && families.size < CIDRS_MAX) {
    const example = "i.e 192.168.0.0/24 and 2001:db8::/64";
    problems.invalid("spec.cidrs", cidrs, `may specify no more than one IP for each IP family, ${example}`);
  }
}

export function validateServiceCidrUpdate({ spec }: ServiceCIDR, { spec: old }: ServiceCIDR, to: Problems): void {
  immutable("spec.cidrs", spec.cidrs, old.cidrs, to);
}

export function validateIpAddress({ metadata }: IPAddress, problems: Problems): void {
  if (metadata.name) validateIp(metadata.name, "metadata.name", problems);
}

export function validateIpAddressUpdate({ spec }: IPAddress, { spec: old }: IPAddress, problems: Problems): void {
  immutable("spec.parentRef", spec?.parentRef, old?.parentRef, problems);
}
