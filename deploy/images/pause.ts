import { type Image, layerOf } from "./image.ts";

/** Load address of the single ELF segment, which holds both headers and code. */
const BASE = 0x400000n;
const HEADER_BYTES = 64;
const PROGRAM_HEADER_BYTES = 56;

/** Size of the sigaction struct stored after the headers (handler SIG_IGN, no flags, empty mask). */
const SIGACTION_BYTES = 32;
const SIG_IGN = 1n;

/**
 * Machine code per architecture. Ignores SIGCHLD, then calls pause(2) in a loop. In a pod with a shared process
 * namespace it inherits all orphans, and ignoring SIGCHLD makes the kernel reap them. As PID 1 it also ignores SIGTERM,
 * so the runtime has to kill it.
 */
const CODE: Readonly<Record<string, { readonly machine: number; readonly code: readonly number[] }>> = {
  // mov eax, 13 (rt_sigaction); mov edi, 17; mov esi, 0x400078; xor edx, edx; mov r10d, 8; syscall
  // loop: mov eax, 34 (pause); syscall; jmp loop
  x64: {
    machine: 62,
    code: [
      0xb8, 0x0d, 0, 0, 0, 0xbf, 0x11, 0, 0, 0, 0xbe, 0x78, 0x00, 0x40, 0x00, 0x31, 0xd2, 0x41, 0xba, 0x08, 0, 0, 0,
      0x0f, 0x05, 0xb8, 0x22, 0, 0, 0, 0x0f, 0x05, 0xeb, 0xf7,
    ],
  },
  // mov x8, 134 (rt_sigaction); mov x0, 17; mov x1, 0x400078; mov x2, 0; mov x3, 8; svc 0
  // loop: mov x0..x4, 0; mov x8, 73 (ppoll: arm64 has no pause); svc 0; b loop
  arm64: {
    machine: 183,
    code: [
      0xc8, 0x10, 0x80, 0xd2, 0x20, 0x02, 0x80, 0xd2, 0x01, 0x0f, 0x80, 0xd2, 0x01, 0x08, 0xa0, 0xf2, 0x02, 0x00, 0x80,
      0xd2, 0x03, 0x01, 0x80, 0xd2, 0x01, 0x00, 0x00, 0xd4, 0x00, 0x00, 0x80, 0xd2, 0x01, 0x00, 0x80, 0xd2, 0x02, 0x00,
      0x80, 0xd2, 0x03, 0x00, 0x80, 0xd2, 0x04, 0x00, 0x80, 0xd2, 0x28, 0x09, 0x80, 0xd2, 0x01, 0x00, 0x00, 0xd4, 0xf9,
      0xff, 0xff, 0x17,
    ],
  },
};

/** Returns an ELF executable that sleeps forever. It is hand-assembled so that the build needs no compiler. */
export function pauseBinary(arch: string): Buffer {
  const target = CODE[arch];
  if (target === undefined) throw new Error(`no pause program for ${arch}, only for ${Object.keys(CODE).join(", ")}`);
  const start = HEADER_BYTES + PROGRAM_HEADER_BYTES + SIGACTION_BYTES;
  const size = start + target.code.length;
  const elf = Buffer.alloc(size);
  // ELF header: magic, 64-bit, little-endian, version 1, then file type (executable) and target machine.
  elf.set([0x7f, 0x45, 0x4c, 0x46, 2, 1, 1]);
  elf.writeUInt16LE(2, 16);
  elf.writeUInt16LE(target.machine, 18);
  elf.writeUInt32LE(1, 20);
  elf.writeBigUInt64LE(BASE + BigInt(start), 24);
  elf.writeBigUInt64LE(BigInt(HEADER_BYTES), 32);
  elf.writeUInt16LE(HEADER_BYTES, 52);
  elf.writeUInt16LE(PROGRAM_HEADER_BYTES, 54);
  elf.writeUInt16LE(1, 56);
  // Program header: a single readable, executable segment that maps the whole file.
  elf.writeUInt32LE(1, 64);
  elf.writeUInt32LE(5, 68);
  elf.writeBigUInt64LE(BASE, 80);
  elf.writeBigUInt64LE(BASE, 88);
  elf.writeBigUInt64LE(BigInt(size), 96);
  elf.writeBigUInt64LE(BigInt(size), 104);
  elf.writeBigUInt64LE(0x1000n, 112);
  elf.writeBigUInt64LE(SIG_IGN, HEADER_BYTES + PROGRAM_HEADER_BYTES);
  elf.set(target.code, start);
  return elf;
}

/** Returns the pause image. The pause container holds a pod's Linux namespaces. */
export async function pauseImage(arch: string): Promise<Image> {
  return {
    name: "trireme.local/pause:1",
    layers: [await layerOf([{ type: "file", path: "pause", content: pauseBinary(arch), mode: 0o755 }])],
    config: { entrypoint: ["/pause"] },
  };
}
