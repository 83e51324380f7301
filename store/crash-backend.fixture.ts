/** A backend whose effects are crash points: each batch, each checkpoint's begin and end, each generation made or removed. */
import type { CrashPoints } from '../platform/sim/index.ts'
import type { Backend, BackendHost } from './backend/backend.ts'

export function crashingHost(host: BackendHost, points: CrashPoints): BackendHost {
  return {
    open: async (generation, events) => {
      if (!points.allows(`open ${generation}`)) return new Promise(() => {})
      return crashingBackend(await host.open(generation, events), { points, generation })
    },
    list: () => host.list(),
    remove: async (generation) => {
      if (points.allows(`remove ${generation}`)) await host.remove(generation)
    },
  }
}

function crashingBackend(
  backend: Backend,
  { points, generation }: { readonly points: CrashPoints; readonly generation: string },
): Backend {
  return {
    get: (key) => backend.get(key),
    write: (batch) => {
      const isRemoval = batch.length > 0 && batch.every(({ value }) => value === undefined)
      if (points.allows(`${isRemoval ? 'removal from' : 'batch to'} ${generation}`)) backend.write(batch)
    },
    checkpoint: (done) => {
      if (!points.allows(`checkpoint of ${generation}`)) return
      backend.checkpoint((error) => {
        if (points.allows(`checkpointed ${generation}`)) done(error)
      })
    },
    compactRange: (range, done) => backend.compactRange(range, done),
    openSnapshot: () => backend.openSnapshot(),
    scan: (range) => backend.scan(range),
    status: () => backend.status(),
    close: () => (points.isDown ? Promise.resolve() : backend.close()),
  }
}
