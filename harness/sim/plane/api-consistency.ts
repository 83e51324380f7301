/**
 * Writes ConfigMaps through one apiserver, reads them through the other, and compares each response with what
 * the store applied. A list must be the state at its resourceVersion and as fresh as requested, an update
 * must replace exactly the version that it names, and a reflector must get every change once and in order.
 * Source: Kubernetes' "API Concepts".
 */
import { configMaps } from '../../../api/core/config-map.ts'
import { ApiError } from '../../../api/meta/status.ts'
import type { ConfigMap } from '../../../api/types.ts'
import {
  type ApiClient,
  type ListOptions,
  type ListResult,
  type ResourceClient,
  runReflector,
  type WatchEvent,
} from '../../../client/index.ts'
import { DeadlineExceeded } from '../../../platform/clock.ts'
import { NetworkError } from '../../../platform/network.ts'
import { pick, type Random } from '../../../platform/random.ts'
import type { Problem, Simulation } from '../simulation.ts'
import type { ObjectChange, ObjectLog } from './object-log.ts'

const namespace = 'default'
const names = ['probe-a', 'probe-b', 'probe-c']
const pauseMs = 150
const call = { timeoutMs: 500 }

type Client = ResourceClient<ConfigMap>

const revisionOf = ({ metadata }: ConfigMap): number => Number(metadata.resourceVersion)
const describe = ({ metadata, data }: ConfigMap, revision: number): string =>
  `${metadata.name}=${data?.['serial'] ?? ''}@${revision}`

export class ApiConsistency {
  readonly #simulation: Simulation
  readonly #random: Random
  readonly #clients: readonly Client[]
  readonly #changes: ObjectChange<ConfigMap>[] = []
  /** The revision that each client's reflector has reached. */
  readonly #reflected = new Map<Client, number>()
  /** As last read, so often out of date. */
  #known: readonly ConfigMap[] = []
  #serial = 0

  /** Each of `apis` talks to one apiserver. */
  constructor(simulation: Simulation, objects: ObjectLog, apis: readonly ApiClient[]) {
    this.#simulation = simulation
    this.#random = simulation.world.random.fork('api consistency')
    this.#clients = apis.map((api) => api.resource(configMaps, namespace))
    objects.onChange<ConfigMap>(`configmaps/${namespace}/`, (change) => this.#record(change))
  }

  /** Runs until `untilMs`, and then until a write and a read have succeeded in a row. */
  async run(untilMs: number): Promise<void> {
    for (const client of this.#clients) this.#simulation.background('API watches', this.#reflect(client))
    for (let isServed = false; !isServed || this.#simulation.world.nowMs < untilMs; ) {
      await this.#simulation.sleep(pauseMs)
      const writer = pick(this.#random, this.#clients)
      isServed = await succeeds(this.#write(writer))
      isServed =
        (await succeeds(this.#read(this.#clients.find((client) => client !== writer) ?? writer))) && isServed
    }
  }

  findLag(): Problem {
    const reached = Math.min(...this.#clients.map((client) => this.#reflected.get(client) ?? 0))
    return reached < this.#revision ? `a reflector is at revision ${reached} of ${this.#revision}` : undefined
  }

  get #revision(): number {
    return this.#changes.at(-1)?.revision ?? 1
  }

  #record(change: ObjectChange<ConfigMap>): void {
    const named = change.after?.data?.['replaces']
    const replaced = this.#changes.findLast(({ key }) => key === change.key)?.revision
    if (named !== undefined && Number(named) !== replaced)
      this.#simulation.violate(
        'API writes',
        `an update of ${change.key} named version ${named} and replaced ${replaced}`,
      )
    this.#changes.push(change)
  }

  async #write(client: Client): Promise<void> {
    const name = pick(this.#random, names)
    const known = this.#known.find(({ metadata }) => metadata.name === name)
    if (known && this.#random.int(4) === 0) return client.delete(name, call)
    this.#serial += 1
    const serial = String(this.#serial)
    const written = known
      ? await client.update({ ...known, data: { serial, replaces: String(revisionOf(known)) } }, call)
      : await client.create(
          { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data: { serial } },
          call,
        )
    if (
      !this.#changes.some(
        ({ revision, after }) => revision === revisionOf(written) && after?.data?.['serial'] === serial,
      )
    )
      this.#simulation.violate(
        'API writes',
        `${describe(written, revisionOf(written))} was acknowledged, and the store has no such write`,
      )
  }

  async #read(client: Client): Promise<void> {
    const now = this.#revision
    const earlier = this.#changes.at(-3)?.revision ?? now
    const [options, least] = pick<readonly [ListOptions, number]>(this.#random, [
      [{}, now],
      [{}, now],
      [{ limit: 3 }, now],
      [{ resourceVersion: String(now), resourceVersionMatch: 'NotOlderThan' }, now],
      [{ resourceVersion: String(earlier), resourceVersionMatch: 'Exact' }, earlier],
      [{ resourceVersion: '0' }, 0],
    ])
    let list = await client.list({ ...options, ...call })
    if (list.continue) {
      await succeeds(this.#write(client))
      const rest = await client.list({ continue: list.continue, ...call })
      list = { ...list, items: [...list.items, ...rest.items] }
    }
    this.#checkList(`a list with ${JSON.stringify(options)}`, list, least)
    if (options.resourceVersionMatch === 'Exact' && Number(list.resourceVersion) !== earlier)
      this.#simulation.violate(
        'API lists',
        `a list of exactly version ${earlier} has version ${list.resourceVersion}`,
      )
    this.#known = list.items
  }

  #checkList(what: string, { items, resourceVersion }: ListResult<ConfigMap>, least: number): void {
    const at = Number(resourceVersion)
    const newest = new Map(
      this.#changes.filter(({ revision }) => revision <= at).map((change) => [change.key, change]),
    )
    const expected = [...newest.values()]
      .flatMap(({ after, revision }) => (after ? [describe(after, revision)] : []))
      .sort()
      .join(' ')
    const found = items
      .map((item) => describe(item, revisionOf(item)))
      .sort()
      .join(' ')
    if (at < least)
      this.#simulation.violate(
        'API lists',
        `${what} has version ${at}, though ${least} was written before it began`,
      )
    else if (found !== expected)
      this.#simulation.violate(
        'API lists',
        `${what} has [${found}] at version ${at}, where the store had [${expected}]`,
      )
  }

  #reflect(client: Client): Promise<void> {
    let floor = 0
    const list: Client['list'] = (options) => {
      floor = this.#revision
      return client.list(options)
    }
    const target = {
      replace: (items: readonly ConfigMap[], resourceVersion: string): void => {
        this.#checkList("a reflector's list", { items, resourceVersion }, floor)
        this.#reflected.set(client, Number(resourceVersion))
      },
      apply: (event: WatchEvent<ConfigMap>): void => {
        this.#reflected.set(client, this.#checkEvent(event, this.#reflected.get(client) ?? 0))
      },
    }
    // Short watches, so that a run of seconds sees bookmarks and resumptions.
    const watch: Client['watch'] = (options) => client.watch({ ...options, timeoutSeconds: 3 })
    const resourceVersionOf = (object: ConfigMap): string => String(revisionOf(object))
    return runReflector(
      this.#simulation.outside,
      { name: 'probe', client: { list, watch }, selectors: {}, target, resourceVersionOf },
      new AbortController().signal,
    )
  }

  /** Returns the reflector's revision after the event. */
  #checkEvent(event: WatchEvent<ConfigMap>, reached: number): number {
    const next = this.#changes.find(({ revision }) => revision > reached)
    const due = next ? `${typeOf(next)} at ${next.revision}` : 'nothing'
    const at = event.type === 'BOOKMARK' ? Number(event.resourceVersion) : revisionOf(event.object)
    const found = `${event.type} at ${at}`
    const isRight =
      event.type === 'BOOKMARK'
        ? at >= reached && at < (next?.revision ?? Number.POSITIVE_INFINITY)
        : found === due
    if (!isRight)
      this.#simulation.violate(
        'API watches',
        `a reflector at version ${reached} got ${found}, expected ${due}`,
      )
    return at
  }
}

function typeOf({ before, after }: ObjectChange<ConfigMap>): string {
  if (!after) return 'DELETED'
  return before ? 'MODIFIED' : 'ADDED'
}

async function succeeds(request: Promise<void>): Promise<boolean> {
  try {
    await request
    return true
  } catch (error) {
    if (error instanceof ApiError || error instanceof NetworkError || error instanceof DeadlineExceeded)
      return false
    throw error
  }
}
