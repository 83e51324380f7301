/**
 * Audit events as lines of JSON in a file. A file that would grow beyond its bound is put aside under the
 * time of that moment, and old ones go:
 *
 *     audit.log   audit-2026-01-01T00-00-00.000.log   …
 *
 * Source: kube-apiserver's --audit-log-* flags; gopkg.in/natefinch/lumberjack.v2 for the names.
 */
import { stringifyJson } from '../../api/meta/json-text.ts'
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Files } from '../../platform/files.ts'
import type { Log } from '../../platform/log.ts'
import type { AuditSink } from './audit.ts'

export interface AuditLogOptions {
  readonly path: string
  /** Of one file, in MB. */
  readonly sizeMbMax: number
  /** Files put aside; 0: all stay. */
  readonly backupsMax: number
  /** Days that they stay; 0: for ever. */
  readonly ageDaysMax: number
}

const dayMs = 24 * 3_600_000
const megabyte = 1024 * 1024

/** Opens the log. @throws FilesError when the folder cannot be made */
export function createLogSink(
  { clock, files, log }: { readonly clock: Clock; readonly files: Files; readonly log: Log },
  options: AuditLogOptions,
): AuditSink {
  const { path } = options
  const at = path.lastIndexOf('/')
  const folder = path.slice(0, at) || '/'
  files.makeDirectory(folder)
  // Standard output, a pipe or a device is never put aside.
  const { type = 'file', sizeBytes: present = 0 } = files.stat(path) ?? {}
  let sizeBytes = present
  const rotate = () => {
    const [, name = '', extension = ''] = /^(.*?)(\.[^.]*)?$/.exec(path.slice(at + 1)) ?? []
    const time = new Date(clock.wallMs()).toISOString().slice(0, -1).replaceAll(':', '-')
    files.rename(path, `${folder}/${name}-${time}${extension}`)
    sizeBytes = 0
    const aside = files
      .list(folder)
      .filter((one) => one.startsWith(`${name}-`) && one.endsWith(extension))
      .reverse()
    for (const [index, one] of aside.entries()) {
      const ageMs = clock.wallMs() - (files.stat(`${folder}/${one}`)?.modifiedMs ?? 0)
      const isOld = options.ageDaysMax > 0 && ageMs > options.ageDaysMax * dayMs
      if (isOld || (options.backupsMax > 0 && index >= options.backupsMax)) files.remove(`${folder}/${one}`)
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
        log.error('an audit event could not be written', { path, error: messageOf(error) })
      }
    },
    close: () => Promise.resolve(),
  }
}
