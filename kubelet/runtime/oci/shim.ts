/**
 * The shim is a small per-container process that outlives the kubelet. As a subreaper, it becomes the
 * container's parent when `runc create` exits. It writes the container's output in the CRI log format,
 * which it rotates, and the exit code to a file that the kubelet watches for.
 *
 * It is written in core Perl, which Debian always installs and which, unlike a shell, can make raw system
 * calls. It also needs far less memory than Node; see docs/decisions/container-shim.md.
 *
 * The exit file is written once, atomically, after the last log line. If there is none, the container is
 * running or its shim was killed.
 */
import { containerLogBytesMax } from './container-logs.ts'

/** System calls that Perl has no built-in for, by architecture. */
const systemCalls: Readonly<Record<string, readonly number[]>> = {
  // prctl, setsid, clock_gettime, recvmsg
  amd64: [157, 112, 228, 47],
  arm64: [167, 157, 113, 212],
}

/** @throws Error on an unsupported architecture */
export function systemCallsOf(architecture: string): readonly number[] {
  const calls = systemCalls[architecture]
  if (calls === undefined) {
    throw new Error(
      `cannot run containers on ${architecture}: the supported architectures are ${Object.keys(systemCalls).join(', ')}; use --fake-nodes`,
    )
  }
  return calls
}

export interface ShimOptions {
  /** The path of a copy of `shim.pl`. */
  readonly program: string
  /** From `systemCallsOf`. */
  readonly systemCalls: readonly number[]
  readonly runtime: string
  readonly runtimeRoot: string
  readonly bundle: string
  readonly id: string
  readonly log: string
  readonly exitFile: string
  /** A FIFO to read the container's standard input from, or none. */
  readonly stdin: string | undefined
  /** Allocate a pty for stdin, stdout and stderr. */
  readonly hasTty: boolean
}

/** The command line that starts a shim; it prints `ok <pid> <shim pid>` once the container is created. */
export function shimArguments(options: ShimOptions): readonly string[] {
  const { program, runtime, runtimeRoot, bundle, id, log, exitFile, stdin, hasTty } = options
  const numbers = [containerLogBytesMax, ...options.systemCalls].map(String)
  return [
    program,
    runtime,
    runtimeRoot,
    bundle,
    id,
    log,
    exitFile,
    stdin ?? '',
    hasTty ? 'tty' : '',
    ...numbers,
  ]
}

/** The contents of an exit file. */
export interface ShimExit {
  readonly exitCode: number
  readonly finishedAtMs: number
}

/** Reads an exit file: `<code> <nanoseconds since the epoch>`. */
export function parseExit(text: string): ShimExit | undefined {
  const match = /^(\d+) (\d+)$/.exec(text.trim())
  if (match?.[1] === undefined || match[2] === undefined) return undefined
  return { exitCode: Number(match[1]), finishedAtMs: Number(BigInt(match[2]) / 1_000_000n) }
}

/** Extracts the cause from runc's log and formats it as containerd does. */
export function createFailure(output: string): string {
  const reasons = [...output.matchAll(/msg="((?:[^"\\]|\\.)*)"/g)].map(
    (match) => match[1]?.replaceAll('\\"', '"') ?? '',
  )
  return `OCI runtime create failed: ${reasons.at(-1) ?? output.trim()}`
}
