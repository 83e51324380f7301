/**
 * A container's termination message: what it wrote to its termination file, or the tail of its log.
 * Source: Kubernetes `terminationMessagePolicy`: 4096 bytes of the file; 2048 bytes or 80 lines of log.
 */
import type { Files } from '../../../lib/platform/files.ts'
import { formatRecord, splitRecords } from '../../streaming/logs.ts'

const fileBytesMax = 4096
const logBytesMax = 2048
const logLinesMax = 80
/**
 * How much is read from the end of the log. It is enough for the last lines to be complete, although one log
 * record can have 16 KiB.
 */
const searchedBytesMax = 64 * 1024

export function readTerminationMessage(
  files: Files,
  options: { readonly path: string; readonly logPath: string | undefined },
): string {
  const own = new TextDecoder().decode(tail(files, options.path, fileBytesMax))
  if (own !== '' || options.logPath === undefined) return own
  const { records } = splitRecords(tail(files, options.logPath, searchedBytesMax))
  const plain = { hasTimestamps: false, sinceMs: undefined, isStart: true }
  const texts = records.slice(-logLinesMax).map((record) => formatRecord(record, plain) ?? '')
  return Buffer.from(texts.join('').slice(-logBytesMax), 'latin1').toString()
}

function tail(files: Files, path: string, lengthMax: number): Uint8Array {
  const stat = files.stat(path)
  if (stat?.type !== 'file' || stat.sizeBytes === 0) return new Uint8Array()
  const position = Math.max(0, stat.sizeBytes - lengthMax)
  return files.readBytes(path, { position, length: lengthMax })
}
