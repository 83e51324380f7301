/**
 * Adds crash points to a backend: at each batch, at the start and end of each checkpoint, and at each
 * database creation or removal.
 */
import type { CrashPoints } from '../lib/platform/sim/index.ts'
import type { Backend, BackendHost } from './backend/backend.ts'

export function crashingHost(host: BackendHost, points: CrashPoints): BackendHost {
  return {
    open: async (database, events) => {
      if (!points.allows(`open ${database}`)) return new Promise(() => {})
      return crashingBackend(await host.open(database, events), { points, database })
    },
    list: () => host.list(),
    remove: async (database) => {
      if (points.allows(`remove ${database}`)) await host.remove(database)
    },
  }
}

function crashingBackend(
  backend: Backend,
  { points, database }: { readonly points: CrashPoints; readonly database: string },
): Backend {
  return {
    get: (key) => backend.get(key),
    write: (batch) => {
      const isRemoval = batch.length > 0 && batch.every(({ value }) => value === undefined)
      if (points.allows(`${isRemoval ? 'removal from' : 'batch to'} ${database}`)) backend.write(batch)
    },
    checkpoint: (done) => {
      if (!points.allows(`checkpoint of ${database}`)) return
      backend.checkpoint((error) => {
        if (points.allows(`checkpointed ${database}`)) done(error)
      })
    },
    compactRange: (range, done) => backend.compactRange(range, done),
    openSnapshot: () => backend.openSnapshot(),
    scan: (range) => backend.scan(range),
    status: () => backend.status(),
    close: () => (points.isDown ? Promise.resolve() : backend.close()),
  }
}
