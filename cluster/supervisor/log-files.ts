/** The logs of a cluster's processes: one JSON line per event in `logs/<process>.log`. */
import { fieldOf } from '../../lib/api/meta/json.ts'
import { parseTime } from '../../lib/platform/clock.ts'
import type { Files } from '../../lib/platform/files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ProcessObservation } from './observation.ts'

/** A larger log is rotated to `<name>.log.1`. */
export const processLogBytesMax = 16 * 1024 * 1024

/**
 * Rotates oversized logs. A process keeps its file open for appending, so the file is copied and truncated,
 * as with logrotate's `copytruncate`. A line written between the two is lost.
 */
export function rotateLogs({ files, disk }: Pick<Platform, 'files' | 'disk'>, directory: string): void {
  for (const path of files.list(directory).map((name) => `${directory}/${name}`)) {
    const { sizeBytes = 0, mode = 0o600 } = files.stat(path) ?? {}
    if (!path.endsWith('.log') || sizeBytes <= processLogBytesMax) continue
    const position = Math.max(0, sizeBytes - 2 * processLogBytesMax)
    const bytes = files.readBytes(path, { position, length: sizeBytes - position })
    // Truncate before the copy is written, so that rotation works on a full disk.
    const file = disk.open(path)
    try {
      file.truncate(0)
    } finally {
      file.close()
    }
    files.remove(`${path}.1`)
    files.write(`${path}.1`, bytes, { mode })
  }
}

/** The last lines of a log, newest last; empty when there is none. */
export function lastLines(files: Files, path: string, count: number): readonly string[] {
  const stat = files.stat(path)
  if (stat === undefined || stat.sizeBytes === 0) return []
  const length = Math.min(stat.sizeBytes, 64 * 1024)
  const bytes = files.readBytes(path, { position: stat.sizeBytes - length, length })
  const lines = new TextDecoder()
    .decode(bytes)
    .split('\n')
    .filter((line) => line !== '')
  return lines.slice(-count)
}

/**
 * The last error near the end of a log, or else the last line with an `error` or `problem` field. Lines from
 * before `sinceMs` are ignored.
 */
export function lastFailure(
  files: Files,
  path: string,
  sinceMs = 0,
): Pick<ProcessObservation, 'lastError' | 'lastErrorCode'> {
  const lines = lastLines(files, path, 20)
    .map((line) => parseLogLine(line))
    .filter(isDefined)
    .filter((line) => (parseTime(line.time) ?? sinceMs) >= sinceMs)
  const last =
    lines.findLast((line) => line.level === 'error') ??
    lines.findLast((line) => line.error !== undefined || typeof line.fields['problem'] === 'string')
  const found = last?.fields['found'] ?? last?.fields['problem']
  const lastError = typeof found === 'string' ? found : (last?.error ?? last?.msg)
  return { lastError, lastErrorCode: last?.causeCode }
}

/** Formats a JSON log line as text. Other lines are returned unchanged. */
export function renderLogLine(line: string): string {
  const parsed = parseLogLine(line)
  if (parsed === undefined) return line
  const { time, level, msg, error, fields } = parsed
  const rest = Object.entries(fields).map(
    ([key, value]) => `${key}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  )
  const clock = time.slice(11, 23)
  return [clock, level.padEnd(5), msg, ...rest, ...(error === undefined ? [] : [`error=${error}`])].join(' ')
}

export interface ProcessLogLine {
  /** RFC 3339. */
  readonly time: string
  readonly level: string
  readonly msg: string
  readonly error: string | undefined
  /** The code of the underlying error, such as `E_WAL_CORRUPT`. */
  readonly causeCode?: string | undefined
  readonly fields: Readonly<Record<string, unknown>>
}

/** Undefined if the line is not in Skedia's log format. */
export function parseLogLine(line: string): ProcessLogLine | undefined {
  let parsed: unknown
  try {
    parsed = JSON.parse(line)
  } catch {
    return undefined
  }
  if (typeof parsed !== 'object' || parsed === null || !('msg' in parsed)) return undefined
  const {
    time,
    level,
    msg,
    error,
    component: _component,
    pid: _pid,
    ...fields
  } = Object.fromEntries(Object.entries(parsed))
  const causeCode = fields['causeCode'] ?? fieldOf(error, 'code')
  return {
    time: typeof time === 'string' ? time : '',
    level: typeof level === 'string' ? level : '',
    msg: String(msg),
    error: errorText(error),
    causeCode: typeof causeCode === 'string' ? causeCode : undefined,
    fields,
  }
}

function errorText(error: unknown): string | undefined {
  if (error === undefined || typeof error === 'string') return error
  if (typeof error === 'object' && error !== null && 'message' in error) return String(error.message)
  return JSON.stringify(error)
}
