import type { Value } from "../value.ts";

/** The signals 1 to 31 of Linux on amd64 and arm64, as in signal(7). */
const NAMES =
  `HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU
URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS`.split(/\s/);
/** The range of glibc, which Docker uses too. */
const REAL_TIME: Readonly<Record<string, number>> = { RTMIN: 34, RTMAX: 64 };

/** Returns the number of a signal such as `SIGINT`, `int`, `2` or `SIGRTMIN+3`. */
export function signalNumber(value: Value): number {
  const name = value.text.toUpperCase().replace(/^SIG/, "");
  const [, base, offset = 0] = /^(RTMIN|RTMAX)([+-]\d+)?$/.exec(name) ?? [];
  const number = base ? REAL_TIME[base]! + Number(offset) : NAMES.indexOf(name) + 1 || Number(name);
  const isValid = Number.isInteger(number) && number >= 1 && number <= REAL_TIME["RTMAX"]!;
  return isValid ? number : value.invalid("a signal such as SIGINT");
}
