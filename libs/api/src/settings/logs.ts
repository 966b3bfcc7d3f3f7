import type { Setting } from "./setting.ts";

function amount(max: number, fallback: number, help: string): Setting<number> {
  const parse = (text: string) => (/^\d{1,9}$/.test(text) && Number(text) <= max ? Number(text) : undefined);
  return { default: fallback, help, format: `an integer from 0 to ${max}`, parse };
}

export const LOGS_KEEP_DAYS = amount(365, 7, "How long nodes keep post-mortems and the logs of ended containers.");

export const LOGS_KEEP_MEBIBYTES = amount(1024 * 1024, 1024, "Disk space per node for the logs of ended containers.");
