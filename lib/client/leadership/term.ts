/** One period of leadership, as the leader's own work sees it. */
import type { TermId } from '../../api/coordination/leader-term.ts'
import type { Resource } from '../../api/kind.ts'
import type { Persisted } from '../../api/persisted.ts'
import type { Lease } from '../../api/types.ts'
import type { LeaseStep } from '../../trace/events.ts'
import type { ComponentClient, ApiObject, Fence, ResourceClient } from '../api-client.ts'

export interface LeaderTerm {
  /** Aborts when leadership is lost or released. */
  readonly signal: AbortSignal
  /**
   * A write that carries this fence is refused once another term has begun. Undefined if there is no Lease.
   */
  readonly fence: Fence | undefined
  /** The Lease as it was acquired. */
  readonly lease?: Lease | undefined
  /**
   * The monotonic time from which no predecessor can still be acting. Whatever cannot be fenced, such as a
   * call to a storage driver or a cloud, must wait until then.
   */
  readonly exclusiveFromMs: number
  /**
   * Runs `work` that cannot be fenced. If the renew deadline has passed, the call first waits for a
   * successful renewal. The term's `signal` aborts if the deadline passes during `work`.
   * @throws the error of `work`; the signal's reason
   */
  exclusively<T>(work: () => Promise<T>): Promise<T>
  /** Call this once the caches are filled. Until then a late renewal is expected, and raises no suspicion. */
  started(): void
}

/** The term of a replica that has no rival, and so needs no Lease. */
export function soleTerm(signal: AbortSignal): LeaderTerm {
  return { signal, fence: undefined, exclusiveFromMs: 0, exclusively: (work) => work(), started: () => {} }
}

/** Gives the API client the term for each request, and records whether the term's writes could be sent. */
export class TermFence implements Fence {
  readonly #id: TermId
  /** Whether the term is in the fenced mode. The value no longer changes after the term has ended. */
  isFenced: boolean
  readonly #onUnsupported: () => void
  readonly #onApplied: () => void
  readonly #record: (step: LeaseStep) => void
  readonly #outcomes = new Set<string>()
  #hasDelivered = false
  #hasFailed = false

  constructor(
    id: TermId,
    options: {
      readonly isFenced: boolean
      readonly onUnsupported: () => void
      readonly onApplied: () => void
      readonly record: (step: LeaseStep) => void
    },
  ) {
    this.#id = id
    this.#onApplied = options.onApplied
    this.#record = options.record
    this.isFenced = options.isFenced
    this.#onUnsupported = options.onUnsupported
  }

  get term(): TermId | undefined {
    return this.isFenced ? this.#id : undefined
  }

  report(outcome: Parameters<Fence['report']>[0]): void {
    if (outcome === 'unsupported') this.#onUnsupported()
    else if (outcome === 'delivered') this.#hasDelivered = true
    else this.#hasFailed = true
  }

  /** Records the term's first applied write and its first refused write in the trace. */
  settled(
    step: 'applied' | 'refused',
    { method, path }: { readonly method: string; readonly path: string },
  ): void {
    if (step === 'applied') this.#onApplied()
    if (this.#outcomes.has(step)) return
    this.#outcomes.add(step)
    this.#record({ step, request: `${method} ${path.split('?')[0]}` })
  }

  /** Whether writes were attempted since the last call, and none of them could even be sent. */
  takeIsBlocked(): boolean {
    const isBlocked = this.#hasFailed && !this.#hasDelivered
    this.#hasFailed = false
    this.#hasDelivered = false
    return isBlocked
  }
}

/**
 * Adds the fence to every call. Reads are not conditional on the term. They carry the fence because a
 * controller's first request of any kind may have to create its ServiceAccount, which is a write.
 */
export function fencedClient(client: ComponentClient, fenceOf: () => Fence | undefined): ComponentClient {
  return {
    read: (path, options) => client.read(path, { ...options, fence: fenceOf() }),
    raw: (request) => client.raw({ ...request, fence: fenceOf() }),
    close: () => client.close(),
    resource: <T extends ApiObject>(
      resource: Resource<T>,
      namespace?: string,
    ): ResourceClient<T, Persisted<T>> => {
      const inner = client.resource(resource, namespace)
      return {
        get: (name, options) => inner.get(name, { ...options, fence: fenceOf() }),
        list: (options) => inner.list({ ...options, fence: fenceOf() }),
        watch: (options) => inner.watch({ ...options, fence: fenceOf() }),
        getSubresource: (name, subresource, options) =>
          inner.getSubresource(name, subresource, { ...options, fence: fenceOf() }),
        create: (object, options) => inner.create(object, { ...options, fence: fenceOf() }),
        update: (object, options) => inner.update(object, { ...options, fence: fenceOf() }),
        updateStatus: (object, options) => inner.updateStatus(object, { ...options, fence: fenceOf() }),
        patch: (name, patch, options) => inner.patch(name, patch, { ...options, fence: fenceOf() }),
        delete: (name, options) => inner.delete(name, { ...options, fence: fenceOf() }),
        deleteCollection: (options) => inner.deleteCollection({ ...options, fence: fenceOf() }),
        createSubresource: (name, subresource, body, options) =>
          inner.createSubresource(name, subresource, body, { ...options, fence: fenceOf() }),
        updateSubresource: (name, subresource, body, options) =>
          inner.updateSubresource(name, subresource, body, { ...options, fence: fenceOf() }),
      }
    },
  }
}
