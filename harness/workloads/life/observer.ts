/** The oracles' access to a cluster: reading its state, and waiting for a condition. */
import { pods } from '../../../lib/api/core/pod.ts'
import type { Resource } from '../../../lib/api/kind.ts'
import { isAlreadyExists } from '../../../lib/api/meta/status.ts'
import type { Persisted, Pod } from '../../../lib/api/persisted.ts'
import type { ApiObject, ResourceClient } from '../../../lib/client/index.ts'
import { type ClusterFile, readClusterFile } from '../../../cluster/definition/cluster-file.ts'
import { defined, messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import type { ContainerShell, LifeMachine, LifeSite } from './machine.ts'

export type LifeOracleName =
  | 'no difference'
  | 'nothing left over'
  | 'nothing lost'
  | 'commands are true'
  | 'one store'
  | 'status is true'
  | 'the advice works'

export class LifeViolation extends Error {
  readonly oracle: LifeOracleName
  constructor(oracle: LifeOracleName, message: string) {
    super(`${oracle}: ${message}`)
    this.oracle = oracle
  }
}

/** The default deadline: longer than the kubelet's sync period, and than a failed pod's backoff. */
const patienceMs = 150_000
const pollMs = 100
const notableMs = 2_000

export class LifeObserver<M extends LifeMachine = LifeMachine> {
  readonly site: LifeSite<M>
  readonly #log: (line: string) => void

  constructor(site: LifeSite<M>, log: (line: string) => void) {
    this.#log = log
    this.site = site
  }

  /** The machine on which the user runs commands. */
  get machine(): M {
    const { machines } = this.site
    return defined((machines.length > 1 && this.controlPlane[0]) || machines[0], 'a machine')
  }

  /** The machines that belong to the cluster. A machine that lost power early in its `join` does not. */
  get enrolled(): readonly M[] {
    return this.site.machines.filter((machine) => this.definitionOf(machine))
  }

  get controlPlane(): readonly M[] {
    return this.site.machines.filter((machine) => this.definitionOf(machine)?.token !== undefined)
  }

  get cluster(): ClusterFile {
    return defined(this.definitionOf(this.machine), 'cluster.json')
  }

  definitionOf({ platform, root, dir }: LifeMachine): ClusterFile | undefined {
    return readClusterFile(platform.files, root + dir)
  }

  get nodes(): readonly string[] {
    return this.cluster.network?.nodes.map(({ node }) => node) ?? []
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.machine.platform.clock, delayMs)
  }

  /** A client for the resource, in the namespace `default` if the resource has namespaces. */
  all<T extends ApiObject>(resource: Resource<T>): ResourceClient<T, Persisted<T>> {
    return this.machine.api().resource(resource, resource.namespaced ? 'default' : undefined)
  }

  /** Creates the object unless it exists, as an earlier attempt may have succeeded without a response. */
  async create<T extends ApiObject>(resource: Resource<T>, object: T): Promise<void> {
    await this.all(resource)
      .create(object)
      .catch((error: unknown) => (isAlreadyExists(error) ? undefined : Promise.reject(error)))
  }

  pod(name: string): Promise<Pod> {
    return this.all(pods).get(name)
  }

  /** @throws Error unless the pod's status says that the container runs */
  async shell(podName: string, containerName = 'main'): Promise<ContainerShell> {
    const { status } = await this.pod(podName)
    const found = status.containerStatuses?.find(({ name }) => name === containerName)
    if (!found?.state?.running)
      throw new Error(
        `${podName}/${containerName} is ${status.phase}: ${JSON.stringify(found?.state ?? status)}`,
      )
    return this.machine.shell(found.containerID?.replace(/^.*\/\//, '') ?? '')
  }

  /** Waits until `check` neither throws nor returns a problem. @throws LifeViolation */
  async eventually(
    oracle: LifeOracleName,
    what: string,
    check: () => Promise<string | false | undefined | void>,
    withinMs = patienceMs,
    everyMs?: number,
  ): Promise<void> {
    const { clock } = this.machine.platform
    const startMs = clock.monotonicMs()
    for (let round = 1; ; round += 1) {
      const problem = await check().catch((error: unknown) => {
        if (error instanceof LifeViolation) throw error
        return messageOf(error)
      })
      const waitedMs = clock.monotonicMs() - startMs
      if (!problem && waitedMs > notableMs) this.#log(`waited ${Math.round(waitedMs / 1000)} s for ${what}`)
      if (!problem) return
      if (waitedMs > withinMs)
        throw new LifeViolation(oracle, `waited ${withinMs / 1000} s for ${what}: ${problem}`)
      await this.sleep(everyMs ?? pollMs * Math.min(round, this.site.isTimeVirtual ? 30 : 5))
    }
  }
}

/** Describes a difference as a problem for `eventually`. Undefined if the values are equal. */
export function differs(found: unknown, wanted: unknown): string | undefined {
  const one = JSON.stringify(found)?.slice(0, 100_000)
  const other = JSON.stringify(wanted)?.slice(0, 100_000)
  return one === other ? undefined : `found ${one?.slice(0, 300)} instead of ${other?.slice(0, 300)}`
}
