/**
 * What exec and attach need of a client's connection, whichever protocol carries it: outputs, a status at the
 * end, and what the client sends. `web-socket-streams` and `spdy-streams` are its two bodies.
 *
 * Source: Kubernetes' "remotecommand" subprotocols v1 to v5 (KEP-4006).
 */

export type OutputName = 'stdout' | 'stderr'

/** What a client sends. */
export type CommandInput =
  | { readonly kind: 'stdin'; readonly bytes: Uint8Array }
  | { readonly kind: 'stdin-end' }
  | { readonly kind: 'resize'; readonly width: number; readonly height: number }

export interface CommandStreams {
  send(name: OutputName, bytes: Uint8Array): Promise<void>
  /** Tells how it ended. Once, after all output. */
  finish(ending: CommandEnding): Promise<void>
  /** Undefined when the client is gone. One read at a time. */
  read(): Promise<CommandInput | undefined>
  /** Ends the connection. Idempotent. */
  close(): Promise<void>
}

/** Which streams a client asked for, by the query of its request. */
export interface WantedStreams {
  readonly stdin: boolean
  readonly stdout: boolean
  readonly stderr: boolean
  readonly tty: boolean
}

export type CommandEnding =
  | { readonly kind: 'exited'; readonly code: number }
  | { readonly kind: 'failed'; readonly message: string }

/** A flag of a query as the API server's conversion reads it: there, and neither "false" nor "0". */
export function isAsked(query: URLSearchParams, name: string): boolean {
  const value = query.get(name)
  return value !== null && value.toLowerCase() !== 'false' && value !== '0'
}

/** What the query asks for; a terminal has no separate stderr. */
export function wantedStreams(query: URLSearchParams): WantedStreams {
  const tty = isAsked(query, 'tty')
  return {
    stdin: isAsked(query, 'stdin'),
    stdout: isAsked(query, 'stdout'),
    stderr: isAsked(query, 'stderr') && !tty,
    tty,
  }
}

/**
 * The ending as protocols from v4 on tell it: a Status; a non-zero exit is a failure that carries its code.
 */
export function endingAsStatus(ending: CommandEnding): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(statusOf(ending)))
}

/** The ending as older protocols tell it: words after a failure, nothing after a success. */
export function endingAsText(ending: CommandEnding): Uint8Array {
  if (ending.kind === 'failed') return new TextEncoder().encode(ending.message)
  if (ending.code === 0) return new Uint8Array()
  return new TextEncoder().encode(exitText(ending.code))
}

function exitText(code: number): string {
  return `command terminated with non-zero exit code: exit status ${code}`
}

function statusOf(ending: CommandEnding): unknown {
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
export function resizeOf(payload: Uint8Array): CommandInput {
  const text = new TextDecoder().decode(payload)
  const [, width = '80'] = /"Width":(\d+)/.exec(text) ?? []
  const [, height = '24'] = /"Height":(\d+)/.exec(text) ?? []
  return { kind: 'resize', width: Number(width), height: Number(height) }
}
