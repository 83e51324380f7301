/**
 * The troubles of the `isolation` layer: lasting failures of one kind, one object or one namespace, injected
 * into the controller-manager's requests.
 */
import type { Resource } from '../../../../lib/api/kind.ts'
import { trusted } from '../../../../lib/api/meta/json.ts'
import { forbidden, internalError, timeout } from '../../../../lib/api/meta/status.ts'
import type { ComponentClient, ApiObject, WatchOptions, WatchStream } from '../../../../lib/client/index.ts'
import { type Clock, sleep } from '../../../../lib/platform/clock.ts'
import { deadlinesMs } from '../../../../lib/platform/timeouts/liveness.ts'

/** With each of these, one kind cannot be read. */
export const kindTroubles = ['kind-hangs', 'kind-refuses', 'kind-is-forbidden'] as const
export const troubles = [
  ...kindTroubles,
  'kind-changes-version',
  'objects-keep-changing',
  'namespace-is-never-quiet',
  'admission-hangs',
  'many-unrelated-kinds',
] as const

export type Trouble = (typeof troubles)[number]

/** The namespace in which admission hangs, and in which other users delete in the foreground. */
export const troubledNamespace = 'troubled'
/**
 * The timeout of the broken kind's watches. It is short, because an open watch keeps working after its API
 * version is no longer served.
 */
const timeoutSeconds = 20
const writeMethods = new Set(['update', 'updateStatus', 'patch', 'delete'])

/** Stands between the controller-manager and the apiserver. It counts requests, and applies the trouble. */
export class TroubledApi {
  /** The requests so far, except those for Leases, Events and tokens. */
  requestCount = 0
  #trouble: Trouble | undefined
  readonly #clock: Clock
  readonly #user: ComponentClient
  /** The plural name of the kind that the `kindTroubles` affect. */
  readonly #brokenKind: string

  constructor(clock: Clock, user: ComponentClient, brokenKind: string) {
    this.#clock = clock
    this.#user = user
    this.#brokenKind = brokenKind
  }

  begin(trouble: Trouble): void {
    this.#trouble = trouble
  }

  wrap(client: ComponentClient): ComponentClient {
    return {
      ...client,
      read: (path, options) => {
        this.requestCount += 1
        return client.read(path, options)
      },
      resource: (resource, namespace) => {
        const inner = client.resource(resource, namespace)
        if (['leases', 'events', 'serviceaccounts'].includes(resource.resource)) return inner
        const methods = Object.entries(inner).map(([method, send]) => [
          method,
          async (...values: unknown[]) => {
            await this.#before(method, trusted(resource), namespace, values[0])
            if (method !== 'watch' || resource.resource !== this.#brokenKind) return await send(...values)
            return this.#silenced(await inner.watch({ ...trusted<WatchOptions>(values[0]), timeoutSeconds }))
          },
        ])
        return Object.fromEntries(methods)
      },
    }
  }

  async #before(
    method: string,
    resource: Resource,
    namespace: string | undefined,
    subject: unknown,
  ): Promise<void> {
    this.requestCount += 1
    const trouble = this.#trouble
    if (resource.resource === this.#brokenKind) {
      if (trouble === 'kind-refuses') throw internalError('the conversion webhook refuses connections')
      if (trouble === 'kind-is-forbidden') throw forbidden(resource, '', 'no role allows this')
      if (trouble === 'kind-hangs' && method !== 'watch') await this.#hang()
    }
    const isPodCreation = resource.resource === 'pods' && method === 'create'
    if (trouble === 'admission-hangs' && isPodCreation && namespace === troubledNamespace) await this.#hang()
    const isContested = ['pods', 'configmaps'].includes(resource.resource) && writeMethods.has(method)
    if (trouble === 'objects-keep-changing' && isContested) {
      // Another client wins every race for the object.
      const name = typeof subject === 'string' ? subject : String(trusted<ApiObject>(subject).metadata.name)
      const patch = { metadata: { annotations: { seen: String(this.requestCount) } } }
      await this.#user.resource(resource, namespace).patch(name, patch, { type: 'merge' })
    }
  }

  async #hang(): Promise<never> {
    await sleep(this.#clock, deadlinesMs.request)
    throw timeout('the webhook did not answer')
  }

  /**
   * Wraps a watch of the broken kind. During one of the `kindTroubles`, the watch stays open and delivers
   * nothing.
   */
  #silenced(stream: WatchStream<unknown>): WatchStream<unknown> {
    const ended = Promise.withResolvers<undefined>()
    return {
      ...stream,
      read: async () => {
        const event = await stream.read()
        return event && kindTroubles.some((each) => each === this.#trouble) ? await ended.promise : event
      },
      cancel: () => {
        stream.cancel()
        ended.resolve(undefined)
      },
    }
  }
}
