/**
 * The protocol-independent client connection of exec and attach: input, output and a final status.
 * Implemented by `web-socket-streams.ts` and `spdy-streams.ts`.
 *
 * Source: Kubernetes' "remotecommand" subprotocols v1 to v5 (KEP-4006).
 */

export type OutputName = 'stdout' | 'stderr'

export type CommandInput =
  | { readonly kind: 'stdin'; readonly bytes: Uint8Array }
  | { readonly kind: 'stdin-end' }
  | { readonly kind: 'resize'; readonly width: number; readonly height: number }

export interface CommandStreams {
  send(name: OutputName, bytes: Uint8Array): Promise<void>
  /** Sends the final status. Call it once, after all output. */
  finish(ending: StreamedExit): Promise<void>
  /** Returns undefined when the client disconnects. Only one read may be pending. */
  read(): Promise<CommandInput | undefined>
  /** Ends the connection. Idempotent. */
  close(): Promise<void>
}

/** The streams that the request's query enables. */
export interface WantedStreams {
  readonly stdin: boolean
  readonly stdout: boolean
  readonly stderr: boolean
  readonly tty: boolean
}

export type StreamedExit =
  { readonly kind: 'exited'; readonly code: number } | { readonly kind: 'failed'; readonly message: string }

/** Parses a boolean query parameter as the apiserver does: true if present and neither "false" nor "0". */
export function isEnabled(query: URLSearchParams, name: string): boolean {
  const value = query.get(name)
  return value !== null && value.toLowerCase() !== 'false' && value !== '0'
}

/** Accepts both the kubelet's names and the apiserver's. With a TTY there is no separate stderr. */
export function wantedStreams(query: URLSearchParams): WantedStreams {
  const tty = isEnabled(query, 'tty')
  return {
    stdin: isEnabled(query, 'input') || isEnabled(query, 'stdin'),
    stdout: isEnabled(query, 'output') || isEnabled(query, 'stdout'),
    stderr: (isEnabled(query, 'error') || isEnabled(query, 'stderr')) && !tty,
    tty,
  }
}

/** Encodes the result as a Status, for v4 and later. A non-zero exit is a failure that includes the code. */
export function resultAsStatus(ending: StreamedExit): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(statusOf(ending)))
}

/** Encodes the result for v1 to v3: a message on failure, and nothing on success. */
export function resultAsText(ending: StreamedExit): Uint8Array {
  if (ending.kind === 'failed') return new TextEncoder().encode(ending.message)
  if (ending.code === 0) return new Uint8Array()
  return new TextEncoder().encode(exitText(ending.code))
}

function exitText(code: number): string {
  return `command terminated with non-zero exit code: exit status ${code}`
}

function statusOf(ending: StreamedExit): unknown {
  const head = { kind: 'Status', apiVersion: 'v1', metadata: {} }
  if (ending.kind === 'failed')
    return { ...head, status: 'Failure', message: ending.message, reason: 'InternalError', code: 500 }
  if (ending.code === 0) return { ...head, status: 'Success' }
  return {
    ...head,
    status: 'Failure',
    message: exitText(ending.code),
    reason: 'NonZeroExitCode',
    details: { causes: [{ reason: 'ExitCode', message: String(ending.code) }] },
  }
}

/** The size in a resize message, `{"Width":80,"Height":24}`. */
export function parseTerminalSize(payload: Uint8Array): CommandInput {
  const text = new TextDecoder().decode(payload)
  const [, width = '80'] = /"Width":(\d+)/.exec(text) ?? []
  const [, height = '24'] = /"Height":(\d+)/.exec(text) ?? []
  return { kind: 'resize', width: Number(width), height: Number(height) }
}
