/**
 * Tells the simulation's event loop what the apiservers write, so that it knows when it may skip time. A
 * write is
 *
 * - routine if it only renews a Lease of the cluster's own, or records a round of compaction;
 * - a disturbance if a failure detector may have to react to it;
 * - otherwise a change, which polling loops must see.
 */
import { termRecordOf } from '../../../lib/api/coordination/leader-term.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import type { Lease } from '../../../lib/api/types.ts'
import type { EventLoop } from '../../../lib/platform/sim/event-loop.ts'
import { decodeTextFile } from '../../../lib/platform/encoding/text-encoding.ts'
import type { StoreClient, TxnRequest } from '../../../store/client/index.ts'

const ownLease =
  /^\/registry\/leases\/(kube-node-lease\/|kube-system\/(kube-controller-manager$|kube-scheduler$|apiserver-))/
const nodeOrItsLease = /^\/registry\/(?:minions|leases\/kube-node-lease)\/(.+)/
/**
 * The keys of objects that can make the apiserver refuse a heartbeat, such as webhooks and roles, and of
 * those that each apiserver restores periodically, such as the `kubernetes` Service.
 */
const heartbeatRules =
  /^\/registry\/((mutating|validating)|clusterrole|role(binding)?s\/kube-|flowschemas|prioritylevel|namespaces\/(kube-|default$)|(services\/\w+|endpointslices)\/default\/kubernetes$)/

export class ChangeObserver {
  readonly #loop: EventLoop
  readonly #nodes: ReadonlySet<string>
  /** The holder and term of each of the cluster's own Leases, by key. */
  readonly #holders = new Map<string, string>()

  /** @param nodes the names of the nodes that have a kubelet */
  constructor(loop: EventLoop, nodes: readonly string[]) {
    this.#loop = loop
    this.#nodes = new Set(nodes)
  }

  /**
   * Instruments an apiserver's store client in place, so that its writes are reported. Returns the same
   * client.
   */
  observe(store: StoreClient): StoreClient {
    const txn = store.txn.bind(store)
    store.txn = (request, ...rest) => {
      const response = txn(request, ...rest)
      // After an error, the write may still have been applied.
      response.then(
        ({ succeeded }) => succeeded && this.#note(request),
        () => this.#note(request),
      )
      return response
    }
    return store
  }

  #note({ success }: TxnRequest): void {
    for (const operation of success) {
      if (operation.type !== 'put' && operation.type !== 'delete') continue
      const effect = this.#effectOf(
        decodeTextFile(operation.key),
        operation.type === 'put' ? operation.value : undefined,
      )
      if (effect === 'disturbance') this.#loop.noteDisturbance()
      else if (effect === 'change') this.#loop.noteChange()
    }
  }

  /** `value` is undefined for a deletion. */
  #effectOf(key: string, value: Uint8Array | undefined): 'routine' | 'change' | 'disturbance' {
    if (key === 'compact_rev_key') return 'routine'
    const [, node] = nodeOrItsLease.exec(key) ?? []
    // A node without a simulated kubelet gets its heartbeats from the test, which can stop at any time.
    if (node !== undefined && (!this.#nodes.has(node) || value === undefined)) return 'disturbance'
    if (!ownLease.test(key)) return heartbeatRules.test(key) ? 'disturbance' : 'change'
    const lease = value && trusted<Lease>(JSON.parse(decodeTextFile(value)))
    const holder = `${lease?.spec?.holderIdentity} ${termRecordOf(lease)?.id}`
    if (this.#holders.get(key) === holder) return 'routine'
    if (lease) this.#holders.set(key, holder)
    else this.#holders.delete(key)
    return 'disturbance'
  }
}
