/** Creates ConfigMaps continuously, and records which writes were acknowledged and when. */
import { configMaps } from '../../lib/api/core/config-map.ts'
import type { ComponentClient } from '../../lib/client/index.ts'

const intervalMs = 100
const inFlightMax = 50

export class WriteLoad {
  readonly acknowledged: { readonly name: string; readonly startMs: number; readonly endMs: number }[] = []
  readonly #inFlight = new Set<Promise<unknown>>()
  #timer: NodeJS.Timeout | undefined
  #count = 0

  /** A write does not wait for the previous one, so one stalled request hides no recovery. */
  start(client: () => ComponentClient): void {
    this.#timer = setInterval(() => {
      if (this.#inFlight.size >= inFlightMax) return
      const name = `load-${this.#count++}`
      const startMs = performance.now()
      const write = client()
        .resource(configMaps, 'default')
        .create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
        .then(
          () => this.acknowledged.push({ name, startMs, endMs: performance.now() }),
          () => {},
        )
        .finally(() => this.#inFlight.delete(write))
      this.#inFlight.add(write)
    }, intervalMs)
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all(this.#inFlight)
  }

  /** The time from `faultMs` to the first acknowledgement of a write that started after it. */
  resumedAfterMs(faultMs: number): number | undefined {
    const first = this.acknowledged.find(({ startMs }) => startMs > faultMs)
    return first && Math.round(first.endMs - faultMs)
  }

  /** The acknowledged writes that the cluster does not have. @throws if nothing was acknowledged */
  async lost(client: ComponentClient): Promise<readonly string[]> {
    const names = this.acknowledged.map(({ name }) => name)
    if (names.length === 0) throw new Error('no write was acknowledged')
    const { items } = await client.resource(configMaps, 'default').list()
    const stored = new Set(items.map(({ metadata }) => metadata.name))
    return names.filter((name) => !stored.has(name))
  }
}
