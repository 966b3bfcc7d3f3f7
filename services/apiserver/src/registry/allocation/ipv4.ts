import { formatIpv4, ipv4Number, parseIpv4 } from "@trireme/api";
import { TriremeError } from "@trireme/base";

export interface Block {
  readonly first: number;
  readonly size: number;
}

/** Parses a dotted IPv4 address to a number. */
export function parseAddress(text: string): number | undefined {
  const address = parseIpv4(text);
  return address === undefined ? undefined : ipv4Number(address);
}

/** Parses `10.96.0.0/16`. */
export function parseBlock(text: string): Block {
  const [address = "", bits = ""] = text.split("/");
  const first = parseAddress(address);
  const length = /^\d{1,2}$/.test(bits) ? Number(bits) : Number.NaN;
  const size = 2 ** (32 - length);
  if (first === undefined || !(length >= 8 && length <= 30) || first % size !== 0) {
    throw new TriremeError("BadRequest", `"${text}" is not an IPv4 block such as 10.96.0.0/16`);
  }
  return { first, size };
}

/** Formats a block as `10.96.0.0/16`. */
export function formatBlock({ first, size }: Block): string {
  return `${formatIpv4(first)}/${32 - Math.log2(size)}`;
}
