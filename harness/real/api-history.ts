/**
 * Records the requests for ConfigMaps as a history of registers, which can be saved and checked like the
 * history of a store. An object's value is its resourceVersion.
 */
import { configMaps } from '../../lib/api/core/config-map.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { ConfigMap } from '../../lib/api/types.ts'
import type { ApiBackend, Collection, ApiWrite } from '../../lib/client/model/api-backend.ts'
import type { ObjectChange, ObjectLog } from '../../lib/client/model/object-log.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { type KeyEntry, type HistoryOperation, steps, type Transaction } from '../history/history.ts'

type Call = Pick<HistoryOperation, 'client' | 'callMs' | 'returnMs'>
type Recorded = Omit<HistoryOperation, 'id'>

export class ApiHistory {
  readonly #clock: Clock
  readonly #reads: Recorded[] = []
  readonly #writes = new Map<ApiWrite, Call & { readonly response?: unknown }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Only consistent reads are recorded. Lists and watches have checks of their own. */
  recording(backend: ApiBackend, client: string): ApiBackend {
    const now = () => this.#clock.monotonicMs()
    return {
      ...backend,
      get: async (collection, name, options) => {
        const key = `${collection.namespace}/${name}`
        const callMs = now()
        const note = (found: readonly KeyEntry[]): void => {
          if (!isConfigMap(collection) || options.resourceVersion) return
          const call = { client, callMs, returnMs: now() }
          this.#reads.push(completed(call, steps({ type: 'get', key }), found))
        }
        const response = await backend.get(collection, name, options).catch((error: unknown) => {
          if (isNotFound(error)) note([])
          throw error
        })
        note([entryOf(key, versionOf(response))])
        return response
      },
      write: async (write) => {
        const callMs = now()
        if (isConfigMap(write)) this.#writes.set(write, { client, callMs, returnMs: callMs })
        const response = await backend.write(write)
        if (isConfigMap(write)) this.#writes.set(write, { client, callMs, returnMs: now(), response })
        return response
      },
    }
  }

  /**
   * Matches each change in the store with the request that made it. A change that no single response
   * accounts for, such as a controller's, is entered as a write with an unknown outcome.
   */
  operations(log: ObjectLog): readonly HistoryOperation[] {
    const writes = log
      .changesOf(configMaps)
      .map((change) => ({ ...this.#writeOf(change), hint: change.revision }))
    return [...this.#reads, ...writes]
      .sort((one, other) => one.callMs - other.callMs)
      .map((operation, id) => ({ id, ...operation }))
  }

  #writeOf({ key, revision, before, after, causes, atMs }: ObjectChange<ConfigMap>): Recorded {
    const step = after
      ? ({ type: 'put', key, value: `${revision}`, isBlind: true } as const)
      : ({ type: 'delete', key } as const)
    const calls = causes.map((write) => this.#writes.get(write))
    const [call] = calls
    const isAcknowledged =
      call?.response !== undefined && (!after || versionOf(call.response) === `${revision}`)
    if (calls.length > 1 || !isAcknowledged) {
      const callMs = Math.min(...(calls.length > 0 ? calls : [undefined]).map((one) => one?.callMs ?? 0))
      const outcome = { type: 'unknown', code: 'not acknowledged' } as const
      return { client: call?.client ?? 'others', callMs, returnMs: atMs, request: steps(step), outcome }
    }
    const expected = causes[0]?.verb === 'update' ? versionOf(causes[0].body) : ''
    const request = { ...steps(step), guards: expected ? [{ key, value: expected }] : [] }
    return completed(call, request, after ? [] : [entryOf(key, versionOf(before))])
  }
}

function completed(
  { client, callMs, returnMs }: Call,
  request: Transaction,
  found: readonly KeyEntry[],
): Recorded {
  const outcome = { type: 'ok', revision: 0, succeeded: true, results: [found] } as const
  return { client, callMs, returnMs, request, outcome }
}

function isConfigMap({ kind }: Collection): boolean {
  return kind.storagePath === configMaps.storagePath
}

function versionOf(object: unknown): string {
  const version = valueAt(object, ['metadata', 'resourceVersion'])
  return typeof version === 'string' ? version : ''
}

function entryOf(key: string, value: string): KeyEntry {
  return { key, value, createRevision: 0, modRevision: Number(value), version: 0 }
}
