/**
 * The memory backend, with each checkpoint saved as a file in the member's directory. The state then moves
 * with the directory when an operation copies, renames or deletes it, as LevelDB's does.
 */
import { messageOf } from '../../../../../lib/platform/assert.ts'
import type { Platform } from '../../../../../lib/platform/platform.ts'
import type { Backend, BackendHost, BackendWrite } from '../../../../../store/backend/backend.ts'
import { BackendError, MemoryBackendHost } from '../../../../../store/index.ts'

export function fileBackendHost(
  { clock, disk }: Pick<Platform, 'clock' | 'disk'>,
  directory: string,
): BackendHost {
  const pathOf = (database: string) => `${directory}/${database}/state`
  return {
    list: async () => disk.list(directory).filter((name) => disk.exists(pathOf(name))),
    remove: async (database) => disk.removeTree(directory, database),
    open: async (database, events) => {
      const path = pathOf(database)
      const backend = await new MemoryBackendHost({ clock }).open(database, events)
      // Keys and values in base64.
      const contents = new Map<string, string>(
        disk.exists(path) ? JSON.parse(Buffer.from(disk.readFile(path)).toString()) : [],
      )
      backend.write([...contents].map(([key, value]) => ({ key: bytesOf(key), value: bytesOf(value) })))
      const record = ({ key, value }: BackendWrite) =>
        value === undefined ? contents.delete(textOf(key)) : contents.set(textOf(key), textOf(value))
      const save = (bytes: Uint8Array): BackendError | undefined => {
        try {
          disk.replaceFile(path, bytes)
          return undefined
        } catch (error) {
          return new BackendError('no-space', messageOf(error))
        }
      }
      return {
        get: (key) => backend.get(key),
        write: (batch) => {
          batch.forEach(record)
          backend.write(batch)
        },
        checkpoint: (done) => {
          const bytes = Buffer.from(JSON.stringify([...contents]))
          backend.checkpoint((error) => done(error ?? save(bytes)))
        },
        compactRange: (range, done) => backend.compactRange(range, done),
        openSnapshot: () => backend.openSnapshot(),
        scan: (range) => backend.scan(range),
        status: () => backend.status(),
        close: () => backend.close(),
      } satisfies Backend
    },
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64')
}

function bytesOf(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, 'base64'))
}
