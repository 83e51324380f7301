/** Simulated nodes, and the rules that connect their containers to the pods in the log. */
import { nodes } from '../../../../lib/api/core/node.ts'
import { isPodTerminal } from '../../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../../lib/api/core/pod.ts'
import { asKind } from '../../../../lib/api/meta/as-kind.ts'
import type { Pod } from '../../../../lib/api/persisted.ts'
import type { ObjectChange, ObjectLog } from '../../../../lib/client/model/object-log.ts'
import { simulatedPodCidrOf } from '../../../../cluster/library/simulated/components.ts'
import { createFakeNodeHost, type FakeNodeHost } from '../../../../kubelet/index.ts'
import type { ContainerOwner, ContainerRecord } from '../../../../kubelet/runtime/oci-runtime.ts'
import { unless } from '../../../checkers/invariants/invariant.ts'
import { deepEqual } from '../../../../lib/api/meta/json.ts'
import { flakyCommand } from '../../../workloads/variants/pods.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import type { UnmetCondition, Simulation } from '../../run/simulation.ts'
import type { ModelProxy } from './model-proxy.ts'

export class FakeNodeContainers {
  readonly hosts = new Map<string, FakeNodeHost>()
  readonly #simulation: Simulation
  readonly #objects: ObjectLog
  /** Every container that was ever started, in its latest known state. */
  readonly #started = new Map<string, ContainerRecord>()
  /** Containers whose image changed while they ran. They restart even if the change is reverted. */
  readonly #outdated = new Set<string>()

  /** A container takes `terminateMs` to exit after SIGTERM. */
  constructor(simulation: Simulation, objects: ObjectLog, terminateMs: number, proxy?: ModelProxy) {
    const { world } = simulation
    this.#simulation = simulation
    this.#objects = objects
    for (const name of planeNames.nodes) {
      // Containers survive a restart of the kubelet.
      const hardware = world.startProcess({
        name: `${name}-hardware`,
        machine: world.machine(`${name}-hardware`),
      })
      const host = createFakeNodeHost(hardware.platform, { podCidr: simulatedPodCidrOf(name), terminateMs })
      this.hosts.set(name, host)
      const create = host.runtime.create.bind(host.runtime)
      host.runtime.create = (spec) => {
        simulation.fire('creating-container', name)
        this.#check(sandboxProblem(host, spec.owner))
        const unprotected = proxy?.startProblem(spec.owner)
        if (unprotected) simulation.violate('network policies', unprotected)
        return create(spec)
      }
      makeProbesFlaky(host)
      host.runtime.subscribe((podUid) => this.#check(this.#checkStarts(name, host, podUid)))
    }
    objects.onChangeOf(pods, (change) => {
      simulation.background('containers', this.#noteImageChanges(change))
      this.#check(this.#checkEnd(change))
    })
  }

  async killContainer(pod: Pod): Promise<void> {
    const runtime = this.hosts.get(pod.spec.nodeName ?? '')?.runtime
    const running = (await runtime?.list(pod.metadata.uid))?.findLast(({ state }) => state === 'running')
    if (running) await runtime?.kill(running.id, 'SIGKILL')
  }

  reboot(name: string): void {
    const restart = this.#simulation.slots.get(name)?.takeDown('kill')
    this.hosts.get(name)?.crash()
    if (restart) this.#simulation.outside.clock.setTimer(300, restart)
  }

  /** Describes a difference between what runs and what the pods report. */
  async findMismatch(): Promise<UnmetCondition> {
    for (const [name, host] of this.hosts) {
      if (!this.#objects.get(nodes, name)) return `${name} has not registered`
      const running = (await host.runtime.list()).filter(({ state }) => state === 'running')
      const reported = this.#objects.list(pods).flatMap(({ metadata, spec, status }) => {
        const statuses = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])]
        return spec.nodeName === name
          ? statuses
              .filter(({ state }) => state?.running)
              .map((each) => `${metadata.name}/${each.name}/${each.containerID?.replace('skedia://', '')}`)
          : []
      })
      const found = running
        .map((each) => `${each.podName}/${each.containerName}/${each.id}`)
        .sort()
        .join(' ')
      const expected = reported.sort().join(' ')
      if (found !== expected) return `${name} runs [${found}], but its pods report [${expected}]`
    }
    return undefined
  }

  #check(find: Promise<UnmetCondition>): void {
    const report = (problem: UnmetCondition): void => {
      if (problem !== undefined) this.#simulation.violate('containers', problem)
    }
    this.#simulation.background('containers', find.then(report))
  }

  async #noteImageChanges({ before, after }: ObjectChange): Promise<void> {
    if (!before || !after) return
    const old = asKind('Pod', before).spec
    const next = asKind('Pod', after).spec
    const changed = next.containers.filter(({ image }, index) => image !== old.containers[index]?.image)
    if (!changed?.length) return
    const records = (await this.hosts.get(next.nodeName ?? '')?.runtime.list(after.metadata.uid)) ?? []
    for (const { id, containerName, state } of records)
      if (state !== 'exited' && changed.some(({ name }) => name === containerName)) this.#outdated.add(id)
  }

  async #checkStarts(node: string, host: FakeNodeHost, podUid: string | undefined): Promise<UnmetCondition> {
    const records = (await host.runtime.list(podUid)).filter(({ state }) => state !== 'created')
    const fresh = records.filter(({ id }) => !this.#started.has(id))
    for (const record of records) this.#started.set(record.id, record)
    for (const record of fresh) {
      const { podNamespace, podName, containerName } = record
      const versions = this.#objects.states(pods, `${podNamespace}/${podName}`, 0)
      const pod = versions.findLast((each) => each?.metadata.uid === record.podUid)
      const others = [...this.#started.values()].filter(
        (each) => each.podUid === record.podUid && each.id !== record.id,
      )
      const problem =
        pod?.spec.nodeName === node ? startProblem(pod, record, others, this.#outdated) : 'on another node'
      if (problem) return `container ${containerName} of pod ${podName} was started ${problem}`
    }
    return undefined
  }

  /** Checks that a kubelet reports the end of a pod only after the pod's containers have exited. */
  async #checkEnd({ key, before, after, causes }: ObjectChange): Promise<UnmetCondition> {
    const isEnd = before && (!after || isPodTerminal(asKind('Pod', after)))
    if (!isEnd || causes.length === 0 || causes.some(({ origin }) => origin.author !== 'kubelet'))
      return undefined
    const records = await this.hosts
      .get(asKind('Pod', before).spec.nodeName ?? '')
      ?.runtime.list(before.metadata.uid)
    const running = records?.find(({ state }) => state === 'running')
    return (
      running &&
      `pod ${key} was ${after ? 'reported as finished' : 'removed'} while its container ${running.containerName} runs`
    )
  }
}

function makeProbesFlaky({ runtime }: FakeNodeHost): void {
  const exec = runtime.exec.bind(runtime)
  const failsNext = new Set<string>()
  runtime.exec = async (id, command, options) => {
    const result = await exec(id, command, options)
    if (!deepEqual(command, flakyCommand)) return result
    if (failsNext.delete(id)) return { ...result, exitCode: 1 }
    failsNext.add(id)
    return result
  }
}

async function sandboxProblem(
  host: FakeNodeHost,
  { podUid, podName }: ContainerOwner,
): Promise<UnmetCondition> {
  const sandboxes = await host.network.list()
  return unless(
    sandboxes.some((sandbox) => sandbox.podUid === podUid && sandbox.isReady),
    `a container of pod ${podName} was created without a live sandbox`,
  )
}

/** `others` are the containers that the pod has had before. */
function startProblem(
  { spec }: Pod,
  record: ContainerRecord,
  others: readonly ContainerRecord[],
  outdated: ReadonlySet<string>,
): UnmetCondition {
  const earlier = others.filter(({ containerName }) => containerName === record.containerName)
  const inits = spec.initContainers ?? []
  const index = inits.findIndex(({ name }) => name === record.containerName)
  const isDone = (init: (typeof inits)[number]): boolean =>
    others.some(
      (each) => each.containerName === init.name && (init.restartPolicy === 'Always' || each.exitCode === 0),
    )
  const { restartPolicy = spec.restartPolicy, restartPolicyRules = [] } =
    spec.containers.find(({ name }) => name === record.containerName) ?? {}
  // A changed image restarts a container under any policy, and a new sandbox repeats the init containers.
  const isFinal = (each: ContainerRecord): boolean =>
    each.specHash === record.specHash &&
    !outdated.has(each.id) &&
    !restartPolicyRules.some(({ exitCodes }) => exitCodes?.values?.includes(each.exitCode ?? 0)) &&
    (restartPolicy === 'Never' || (restartPolicy === 'OnFailure' && each.exitCode === 0))
  const last = earlier.at(-1)
  return (
    unless(
      earlier.every(({ state }) => state === 'exited'),
      'while it is running',
    ) ??
    unless(
      inits.slice(0, index === -1 ? undefined : index).every(isDone),
      'before its init containers had finished',
    ) ??
    unless(index !== -1 || !last || !isFinal(last), `again, against the restart policy ${restartPolicy}`)
  )
}
