/** A node's proxy as its kubelet sees it: it enforces each change of a NetworkPolicy after a fixed delay. */
import { isPodTerminal } from '../../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../../lib/api/core/pod.ts'
import { networkPolicies } from '../../../../lib/api/networking/network-policy.ts'
import { selectingPolicies } from '../../../../lib/api/networking/selecting-policies.ts'
import type { NetworkPolicy } from '../../../../lib/api/persisted.ts'
import { keyOf, objectKey } from '../../../../lib/client/index.ts'
import type { ObjectLog } from '../../../../lib/client/model/object-log.ts'
import type { ContainerOwner } from '../../../../kubelet/runtime/oci-runtime.ts'
import type { Address } from '../../../../lib/platform/network.ts'
import { listenForKubelet } from '../../../../addons/proxy/policy-port.ts'
import type { UnmetCondition, Simulation } from '../../run/simulation.ts'

/** How long a policy takes to be enforced. It is longer than a pod takes to start. */
const delayMs = 700

/** One model serves all nodes, because their pods have different addresses. */
export class ModelProxy {
  readonly address: Address = { host: 'proxy', port: 10_271 }
  readonly #simulation: Simulation
  readonly #objects: ObjectLog

  constructor(simulation: Simulation, objects: ObjectLog) {
    this.#simulation = simulation
    this.#objects = objects
  }

  start(): void {
    const { world } = this.#simulation
    const { platform } = world.startProcess({ name: 'proxy', machine: world.machine(this.address.host) })
    const listening = listenForKubelet(platform.network, this.address, {
      enforcedFor: (ip) => {
        // Skip finished pods, which keep their address in their status.
        const pod = this.#objects.list(pods).find((each) => each.status.podIP === ip && !isPodTerminal(each))
        return pod && selectingPolicies(this.#enforced(), pod.metadata)
      },
      areCurrent: async () =>
        this.#objects.list(networkPolicies).every((each) => this.#enforced().includes(each)),
    })
    this.#simulation.background('proxy', listening)
  }

  /**
   * Checks that a container starts only after every NetworkPolicy that is older than its pod is enforced. No
   * stale cache excuses an earlier start.
   */
  startProblem({ podNamespace, podName, podUid }: ContainerOwner): UnmetCondition {
    const key = objectKey(podNamespace, podName)
    const creation = this.#objects.history(pods, key).find(({ after }) => after?.metadata.uid === podUid)
    const missing = this.#objects
      .list(networkPolicies, podNamespace, creation?.revision ?? 0)
      .filter((policy) => selectingPolicies([policy], creation?.after?.metadata ?? {}) !== '')
      .filter((policy) => this.#objects.get(networkPolicies, keyOf(policy)) === policy)
      .find((policy) => !this.#enforced().some((each) => isSameSpec(each, policy)))
    return missing && `Pod ${key} was started before the older NetworkPolicy ${keyOf(missing)} was enforced`
  }

  #enforced(): readonly NetworkPolicy[] {
    const revision = this.#objects.revisionAt(this.#simulation.world.nowMs - delayMs)
    return this.#objects.list(networkPolicies, undefined, revision)
  }
}

function isSameSpec({ metadata: one }: NetworkPolicy, { metadata: other }: NetworkPolicy): boolean {
  return one.uid === other.uid && one.generation === other.generation
}
