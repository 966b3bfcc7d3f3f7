/**
 * System calls of a sandbox: those of the pause program, and those that the OCI runtime and its Go and C libraries make
 * between loading the filter and executing the program. The runtime ignores names that the architecture does not have.
 */
const SYSCALLS = `
  pause ppoll wait4 waitid execve execveat exit exit_group restart_syscall
  rt_sigaction rt_sigprocmask rt_sigreturn rt_sigsuspend sigaltstack kill tgkill
  brk madvise mmap mprotect munmap
  arch_prctl futex rseq set_robust_list set_tid_address sched_getaffinity sched_yield
  clock_gettime clock_nanosleep gettimeofday nanosleep getrandom getrlimit prlimit64 setrlimit uname
  epoll_create1 epoll_ctl epoll_pwait epoll_wait eventfd2 pipe2
  close close_range dup3 fcntl lseek open openat openat2 pread64 read write writev
  access faccessat faccessat2 fstat fstatfs newfstatat stat statfs statx getdents64 readlink readlinkat
  chdir fchown getcwd getegid geteuid getgid getpid getppid gettid getuid
  capget capset prctl setgid setgroups setresgid setresuid setuid`;

/** All CLONE_NEW* flags of clone(2). */
const NAMESPACE_FLAGS = 0x7e020000;

/**
 * The seccomp profile of sandboxes, in the format of the OCI runtime specification. It is a subset of the runtime's
 * default profile. runc compiles the profile at each start, and the default one, with 350 system calls for three
 * architectures, takes a quarter of a sandbox's CPU time.
 */
export const SANDBOX_SECCOMP = JSON.stringify({
  defaultAction: "SCMP_ACT_ERRNO",
  syscalls: [
    { names: SYSCALLS.trim().split(/\s+/), action: "SCMP_ACT_ALLOW" },
    // Go may start a thread at any time. glibc uses clone only if clone3 returns ENOSYS.
    { names: ["clone3"], action: "SCMP_ACT_ERRNO", errnoRet: 38 },
    {
      names: ["clone"],
      action: "SCMP_ACT_ALLOW",
      args: [{ index: 0, value: NAMESPACE_FLAGS, valueTwo: 0, op: "SCMP_CMP_MASKED_EQ" }],
    },
  ],
});

/** Returns the path of {@link SANDBOX_SECCOMP} in a node's directory. */
export function sandboxSeccompFile(dir: string): string {
  return `${dir}/sandbox-seccomp.json`;
}
