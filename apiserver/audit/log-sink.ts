/**
 * Writes audit events to a file as JSON lines. When the file reaches its size limit it is rotated to a
 * timestamped name, and old backups are deleted:
 *
 *     audit.log   audit-2026-01-01T00-00-00.000.log   …
 *
 * Source: kube-apiserver's --audit-log-* flags; gopkg.in/natefinch/lumberjack.v2 for the file names.
 */
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { AuditSink } from './audit.ts'

export interface AuditLogOptions {
  readonly path: string
  /** The file size that triggers rotation. */
  readonly sizeMbMax: number
  /** The number of rotated files to keep. 0 keeps all. */
  readonly backupsMax: number
  /** How long to keep rotated files. 0 keeps them forever. */
  readonly ageDaysMax: number
}

/**
 * Matches the timestamp in the name of a rotated log, so that a file such as `audit-policy.yaml` is not
 * mistaken for one.
 */
const rotationTime = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$/
const dayMs = 24 * 3_600_000
const megabyte = 1024 * 1024

/** @throws FilesError if the log directory cannot be created */
export function createLogSink(
  { clock, files, log }: { readonly clock: Clock; readonly files: Files; readonly log: Log },
  options: AuditLogOptions,
): AuditSink {
  const { path } = options
  const at = path.lastIndexOf('/')
  const directory = path.slice(0, at) || '/'
  files.makeDirectory(directory)
  // Standard output, pipes and devices are never rotated.
  const { type = 'file', sizeBytes: present = 0 } = files.stat(path) ?? {}
  let sizeBytes = present
  const rotate = () => {
    const [, name = '', extension = ''] = /^(.*?)(\.[^.]*)?$/.exec(path.slice(at + 1)) ?? []
    const time = new Date(clock.wallMs()).toISOString().slice(0, -1).replaceAll(':', '-')
    files.rename(path, `${directory}/${name}-${time}${extension}`)
    sizeBytes = 0
    const rotated = files
      .list(directory)
      .filter((one) => one.startsWith(`${name}-`) && one.endsWith(extension))
      .filter((one) => rotationTime.test(one.slice(name.length + 1, one.length - extension.length)))
      .reverse()
    for (const [index, one] of rotated.entries()) {
      const ageMs = clock.wallMs() - (files.stat(`${directory}/${one}`)?.modifiedMs ?? 0)
      const isOld = options.ageDaysMax > 0 && ageMs > options.ageDaysMax * dayMs
      if (isOld || (options.backupsMax > 0 && index >= options.backupsMax))
        files.remove(`${directory}/${one}`)
    }
  }
  return {
    write: (event) => {
      const line = `${stringifyJson(event)}\n`
      try {
        const isFull = sizeBytes > 0 && sizeBytes + line.length > options.sizeMbMax * megabyte
        if (isFull && type === 'file') rotate()
        files.write(path, line, { append: true, mode: 0o600 })
        sizeBytes += line.length
      } catch (error) {
        log.error('failed to write audit event', { path, error: messageOf(error) })
      }
    },
    close: () => Promise.resolve(),
  }
}
