/**
 * Runs commands in containers through the API, as `kubectl exec` does, with the protocol v5.channel.k8s.io.
 */
import type { ClusterInternals } from '../../../cluster/library/internals.ts'
import type { Status } from '../../../lib/api/types.ts'
import { withDeadline } from '../../../lib/platform/clock.ts'
import { readText } from '../../../lib/platform/connections/http-text.ts'
import { WebSocket } from '../../../lib/platform/connections/web-socket.ts'

const channels = { stdin: 0, stdout: 1, stderr: 2, status: 3 } as const
const stderrLengthMax = 2_000

export interface ExecRequest {
  readonly namespace: string
  readonly pod: string
  readonly container: string
  readonly command: readonly string[]
}

export interface ExecEnd {
  readonly exitCode: number
  /** The end of its standard error. */
  readonly stderr: string
}

export interface RunningExec {
  /** Writes one line to the command's standard input. */
  send(line: string): Promise<void>
  /** Rejects if the command could not start, or if the connection broke. */
  readonly ended: Promise<ExecEnd>
}

/** Runs a command to its end. @throws Error if it cannot start or times out, but not for its exit code */
export function execToEnd(
  internals: ClusterInternals,
  request: ExecRequest,
  { timeoutMs, signal: parent }: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
): Promise<ExecEnd & { readonly lines: readonly string[] }> {
  const attempted = `the command in ${request.pod}`
  return withDeadline({ clock: internals.platform.clock, timeoutMs, attempted, parent }, async (signal) => {
    const lines: string[] = []
    const { ended } = await startExec(internals, request, { signal, onLine: (line) => lines.push(line) })
    return { ...(await ended), lines }
  })
}

/** The command runs until it exits or `signal` aborts. `onLine` receives each line of its standard output. */
export async function startExec(
  internals: ClusterInternals,
  { namespace, pod, container, command }: ExecRequest,
  options: { readonly signal: AbortSignal; readonly hasStdin?: boolean; onLine(line: string): void },
): Promise<RunningExec> {
  const { signal, hasStdin = false, onLine } = options
  const query = new URLSearchParams({ container, stdin: `${hasStdin}`, stdout: 'true', stderr: 'true' })
  for (const word of command) query.append('command', word)
  const { status, body, connection } = await internals.send({
    method: 'GET',
    url: `/api/v1/namespaces/${namespace}/pods/${pod}/exec?${query}`,
    headers: {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': Buffer.alloc(16).toString('base64'),
      'sec-websocket-protocol': 'v5.channel.k8s.io',
    },
    signal,
    isAdmin: true,
  })
  if (connection === undefined)
    throw new Error(
      `cannot run a command in ${pod}: the API responded with ${status}: ${await readText(body)}`,
    )
  const socket = new WebSocket(connection, 'client')
  const cancel = (): void => socket.cancel()
  signal.addEventListener('abort', cancel)
  if (signal.aborted) cancel()
  const ended = follow(socket, onLine)
    .catch((error: unknown) => {
      signal.throwIfAborted()
      throw error
    })
    .finally(() => {
      signal.removeEventListener('abort', cancel)
      cancel()
    })
  return { send: (line) => socket.writeTo(channels.stdin, Buffer.from(`${line}\n`)), ended }
}

async function follow(socket: WebSocket, onLine: (line: string) => void): Promise<ExecEnd> {
  const decoder = new TextDecoder()
  let partial = ''
  let stderr = ''
  for (let message = await socket.read(); message; message = await socket.read()) {
    const payload = message.subarray(1)
    if (message[0] === channels.stdout) {
      const lines = (partial + decoder.decode(payload, { stream: true })).split('\n')
      partial = lines.pop() ?? ''
      for (const line of lines) onLine(line)
    } else if (message[0] === channels.stderr) {
      stderr = (stderr + Buffer.from(payload).toString()).slice(-stderrLengthMax)
    } else if (message[0] === channels.status) {
      if (partial !== '') onLine(partial)
      return { exitCode: exitCodeOf(JSON.parse(Buffer.from(payload).toString())), stderr: stderr.trim() }
    }
  }
  throw new Error('the connection to the container has ended')
}

/** @throws Error if the command did not start */
function exitCodeOf({ status, message, details }: Status): number {
  if (status === 'Success') return 0
  const cause = details?.causes?.find(({ reason }) => reason === 'ExitCode')
  if (cause === undefined) throw new Error(message)
  return Number(cause.message)
}
