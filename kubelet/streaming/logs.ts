/**
 * Converts CRI-format logs to the output of `kubectl logs`.
 *
 * A record is `<RFC 3339 time> <stdout|stderr> <F|P> <text>`, where P marks a partial line.
 * Source: CRI log format (KEP cri-log-format); kubelet `kuberuntime/logs`.
 */
import { parseTime } from '../../lib/platform/clock.ts'
import type { ByteSource } from '../../lib/platform/network.ts'
import type { OpenLog } from '../runtime/log-files.ts'
import type { ContainerRecord, OciRuntime } from '../runtime/oci-runtime.ts'

/** A source of logs: a runtime or `HostProcesses`. */
export interface LogReader extends Pick<OciRuntime, 'openLog'>, Partial<Pick<OciRuntime, 'subscribe'>> {
  state(id: string): Promise<Pick<ContainerRecord, 'state'> | undefined>
  /** Converts a line of a file that is not in the CRI format. */
  recordOf?(line: string): string
}

export interface LogOptions {
  readonly isFollowed: boolean
  readonly hasTimestamps: boolean
  readonly tailLines: number | undefined
  readonly limitBytes: number | undefined
  /** Wall clock milliseconds; older records are left out. */
  readonly sinceMs: number | undefined
  /** Selects one stream as it was written, for attach. Otherwise CRLF becomes LF, as with containerd. */
  readonly stream?: 'stdout' | 'stderr'
}

const readBytesMax = 256 * 1024

/** Returns the complete records and their size. A log need not be UTF-8, so each character is one byte. */
export function splitRecords(bytes: Uint8Array): {
  readonly records: readonly string[]
  readonly lengthBytes: number
} {
  const end = bytes.lastIndexOf(0x0a)
  if (end === -1) return { records: [], lengthBytes: 0 }
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, end).toString('latin1')
  return { records: text.split('\n'), lengthBytes: end + 1 }
}

/** Returns undefined if the record is filtered out. `isStart` is true if it begins a line. */
export function formatRecord(
  record: string,
  options: Pick<LogOptions, 'hasTimestamps' | 'sinceMs' | 'stream'> & { isStart: boolean },
): string | undefined {
  const [time = '', stream, tag] = record.split(' ', 3)
  if (stream === undefined || tag === undefined) return undefined
  if (options.sinceMs !== undefined && (parseTime(time) ?? 0) < options.sinceMs) return undefined
  const text = record.slice(time.length + stream.length + tag.length + 3)
  const head = options.hasTimestamps && options.isStart ? `${time} ` : ''
  if (tag.startsWith('P')) return head + text
  return `${head}${options.stream ? text : text.replace(/\r$/, '')}\n`
}

/** Where the last `lines` records begin, found from the end backwards. */
export function tailPosition(read: (position: number, length: number) => Uint8Array, lines: number): number {
  let sizeBytes = 0
  const starts: number[] = []
  for (;;) {
    const chunk = read(sizeBytes, readBytesMax)
    if (chunk.length === 0) break
    for (let at = chunk.indexOf(0x0a); at !== -1; at = chunk.indexOf(0x0a, at + 1)) {
      starts.push(sizeBytes + at + 1)
      if (starts.length > lines + 1) starts.shift()
    }
    sizeBytes += chunk.length
  }
  if (lines === 0) return sizeBytes
  return starts.length <= lines ? 0 : (starts[0] ?? 0)
}

/** Streams a container's log. With follow, the stream ends when the container exits. */
export class LogSource implements ByteSource {
  readonly #runtime: LogReader
  readonly #id: string
  readonly #options: LogOptions
  readonly #log: OpenLog
  readonly #exits: { close(): void } | undefined
  #position: number
  #leftBytes: number
  #isStart = true
  #isCancelled = false
  #wake: (() => void) | undefined
  #hasChanged = false

  /** Opens the log and finds the start offset. The log stays open until its end or `cancel`. */
  constructor(runtime: LogReader, id: string, options: LogOptions) {
    this.#runtime = runtime
    this.#id = id
    this.#options = options
    this.#leftBytes = options.limitBytes ?? Number.POSITIVE_INFINITY
    const onChange = options.isFollowed ? () => this.#onChange() : undefined
    this.#log = runtime.openLog(id, onChange)
    this.#exits = onChange && runtime.subscribe?.(onChange)
    this.#position =
      options.tailLines === undefined
        ? 0
        : tailPosition((position, length) => this.#log.read(position, length), options.tailLines)
  }

  async read(): Promise<Uint8Array | undefined> {
    while (!this.#isCancelled && this.#leftBytes > 0) {
      this.#hasChanged = false
      // Check the state before reading, so that no output from just before the exit is missed.
      const record = await this.#runtime.state(this.#id)
      const isOver = record === undefined || record.state === 'exited'
      const { chunk, hasRead } = this.#take()
      if (chunk.length > 0) return chunk
      if (hasRead) continue
      if (!this.#options.isFollowed || isOver) break
      if (!this.#hasChanged) await new Promise<void>((resolve) => (this.#wake = resolve))
    }
    this.cancel()
    return undefined
  }

  cancel(): void {
    this.#isCancelled = true
    this.#log.close()
    this.#exits?.close()
    this.#onChange()
  }

  #onChange(): void {
    this.#hasChanged = true
    const wake = this.#wake
    this.#wake = undefined
    wake?.()
  }

  #take(): { readonly chunk: Uint8Array; readonly hasRead: boolean } {
    // Check for a next file before reading, so that no output from just before a rotation is missed.
    const hasNext = this.#log.hasNext(this.#position)
    const bytes = this.#log.read(this.#position, readBytesMax)
    const { records, lengthBytes } = splitRecords(bytes)
    this.#position += lengthBytes
    if (hasNext && lengthBytes === 0) {
      this.#log.next()
      this.#position = 0
    }
    let text = ''
    for (const line of records) {
      const record = this.#runtime.recordOf?.(line) ?? line
      if (this.#options.stream && record.split(' ', 2)[1] !== this.#options.stream) continue
      text += formatRecord(record, { ...this.#options, isStart: this.#isStart }) ?? ''
      this.#isStart = record.split(' ', 3)[2]?.startsWith('P') !== true
    }
    const chunk = Buffer.from(text, 'latin1').subarray(0, Math.min(this.#leftBytes, Number.MAX_SAFE_INTEGER))
    this.#leftBytes -= chunk.length
    return { chunk, hasRead: lengthBytes > 0 || hasNext }
  }
}
