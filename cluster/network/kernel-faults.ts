/**
 * Applies the faults of nodes and pods in the kernel, as rules in the nodes' namespaces, signals to their
 * containers, and changes to their disks. These effects outlive the supervisor, so a marker file in `run/`
 * tells the next command to undo them.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import {
  type ActiveFault,
  isInstant,
  type ParsedFault,
  type TargetedFault,
  targetsIn,
} from '../../lib/faults/active/active-fault.ts'
import type { InjectionOutcome, Outcomes, WatchedFault } from '../../lib/faults/active/active-faults.ts'
import { type FaultTarget, targetUidOf } from '../../lib/faults/active/fault-target.ts'
import {
  assertAllHandled,
  type WantedNetwork,
  type WantedState,
  wantedState,
} from '../../lib/faults/active/wanted-state.ts'
import { hasHarm } from '../../lib/faults/fault.ts'
import { PodRefused } from '../../lib/faults/refusal.ts'
import type { FaultWatch } from '../../lib/faults/witness.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { unreachable } from '../../lib/platform/assert.ts'
import {
  cpuTicksOf,
  readContainersOf,
  readStoredPods,
  recordPowerLoss,
  signalPods,
  type StoredContainer,
  type StoredPod,
  writeHeldPods,
} from '../../kubelet/state/stored-pods.ts'
import { mountInfoPath, unmountUnder } from '../../lib/platform/host/mounts.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { processLayoutOf } from '../definition/machines.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { runTool } from '../host/network-tools.ts'
import { findVirtualHost, insideVirtualHost } from './rootless/virtual-host.ts'
import { watchKernel } from './kernel-witnesses.ts'
import { PacketFaults } from './packet-faults.ts'
import { VolumeFaults } from './volume-faults.ts'

type Host = Pick<Platform, 'clock' | 'files' | 'log' | 'processes'>
/** The part of the wanted state that the supervisor does not apply itself. */
type WantedOfNodes = Omit<WantedState, 'processes' | 'cutLinks' | 'impairments' | 'isolated'>
type LocatedPod = StoredPod & { readonly node: string }

/**
 * Deletes the links of a node's pods, and its Service rules. A pod's closed sockets keep its namespace alive,
 * and would otherwise send their last segments after the restart.
 */
const eraseNetworkScript = `
  for link in $(ip -o link show type veth | sed -n 's/^[0-9]*: \\(veth[^@:]*\\).*/\\1/p'); do ip link del $link; done
  nft list tables | grep ' kube-proxy$' | sed 's/^/delete /' | nft -f -`

/** How long a fault waits for a container that the kubelet was already starting. */
const startTimeoutMs = 5_000
const pollMs = 20

const noFaults = wantedState({ processes: [], machines: [] }, [])

export class KernelFaults {
  /** The nodes whose disks a power cut has shut down. `settle` reboots them even if the change fails. */
  readonly shutDown = new Set<string>()
  readonly #host: Host
  readonly #found: FoundCluster
  readonly #packets: PacketFaults
  readonly #volumes: VolumeFaults
  #network: WantedNetwork = noFaults.network
  #hasFaults = false
  /** The rules could not be written, and must be tried again. */
  #isStale = false
  /** The frozen targets. Undefined until the first thaw, as a predecessor may have frozen any pod. */
  #frozen: readonly FaultTarget[] | undefined
  #erased: ReadonlySet<string> = new Set()
  #heldPods: ReadonlySet<string> = new Set()

  /** `found.cluster` is read at each use. */
  constructor(host: Host, found: FoundCluster) {
    this.#host = found.cluster.runtime.rootless ? insideVirtualHost(host, found.dir) : host
    this.#found = found
    this.#packets = new PacketFaults(this.#host, found)
    this.#volumes = new VolumeFaults(host, found)
  }

  /** Whether any fault may be in the kernel. */
  get isMarked(): boolean {
    return this.#host.files.exists(this.#marker)
  }

  /**
   * Guesses the `uid` of a pod or claim from the nodes' files. If several pods have had that name, the newest
   * is chosen.
   */
  guessUidOf(target: FaultTarget): string | undefined {
    if (target.kind === 'volume') return this.#volumes.soleVolumeOf(target)
    const named = this.#pods().filter(({ namespace, name }) => target.name === `pod/${namespace}/${name}`)
    return named.toSorted((one, other) => one.createdAtMs - other.createdAtMs).at(-1)?.uid
  }

  /** @throws FaultRefused */
  admit(fault: ParsedFault): void {
    const targets = targetsIn(fault)
    for (const target of targets) if (target.kind === 'pod') this.#admitPod(fault.kind, target)
    if (fault.kind === 'power-cut' || fault.kind === 'full-disk' || fault.kind === 'bit-flip')
      this.#volumes.admit(fault.kind, fault.target)
    if (!(fault.kind === 'kill' && isInstant(fault)) && targets.some(isInKernel))
      this.#host.files.write(this.#marker, '')
  }

  /** @throws CliError, FaultRefused */
  async apply({
    frozen,
    network,
    fullDisks,
    heldPods,
    nodesOff: _erasedBySettle,
    ...rest
  }: WantedOfNodes): Promise<void> {
    // A new field must also be checked in `#hasFaults`, and undone in `clear`.
    assertAllHandled(rest)
    this.#hasFaults =
      frozen.length + fullDisks.length + heldPods.size > 0 || !deepEqual(network, noFaults.network)
    if (!this.isMarked) return
    const added = frozen.filter((target) => !this.#frozen?.includes(target))
    this.#frozen &&= [...this.#frozen, ...added]
    // A hold keeps the kubelet from starting a pod's containers. A pod is held before it is frozen or killed,
    // and `settle` releases it after it has been thawed.
    this.#hold(new Set([...this.#heldPods, ...heldPods]))
    await this.#signalWithStarting(
      () => this.#podsUnder(added),
      'SIGSTOP',
      added.filter(({ kind }) => kind === 'pod'),
    )
    try {
      await this.#packets.apply(network, () => this.#pods())
      this.#network = network
      this.#isStale = false
    } catch (error) {
      this.#isStale = true
      // Fail only if this change affects the network faults. A broken firewall must not keep a process from
      // being killed or started.
      if (!deepEqual(network, this.#network)) throw error
      this.#host.log.warn('cannot write the rules of the injected faults', { error })
    }
    await this.#volumes.setFull(fullDisks)
  }

  /** See `FaultDriver.applyOnce`. */
  async applyOnce(begun: readonly TargetedFault[]): Promise<Outcomes> {
    const killed: LocatedPod[] = []
    const outcomeOf = async ({ kind, target }: TargetedFault): Promise<InjectionOutcome | 'hit nothing'> => {
      switch (kind) {
        case 'kill': {
          if (target.kind !== 'pod') return {}
          const pods = this.#podsUnder([target]).filter(({ containers }) => containers.length > 0)
          killed.push(...pods)
          return pods.length > 0 ? {} : 'hit nothing'
        }
        case 'bit-flip': {
          const evidence = await this.#volumes.flipBit(target)
          if (evidence === undefined) return 'hit nothing'
          // Kill the pods that use the volume, because most applications read their files only when they
          // start.
          killed.push(...this.#pods().filter(({ uid }) => this.#volumes.isUsedBy(target, uid)))
          return { evidence }
        }
        case 'power-cut':
        case 'full-disk':
          return { evidence: this.#volumes.evidenceOf(kind, target) }
        case 'power-off':
        case 'pause':
        case 'isolate':
        case 'drop':
        case 'delay':
          return {} // The wanted state has their whole effect.
        default:
          return unreachable(kind)
      }
    }
    const outcomes = new Map<number, InjectionOutcome | 'hit nothing'>()
    for (const fault of begun) outcomes.set(fault.id, await outcomeOf(fault))
    const held = begun
      .filter((fault) => fault.kind === 'kill' && !isInstant(fault))
      .map(({ target }) => target)
    const isKilled = ({ uid }: LocatedPod): boolean => killed.some((pod) => pod.uid === uid)
    if (killed.length > 0)
      await this.#signalWithStarting(() => this.#pods().filter(isKilled), 'SIGKILL', held)
    const cuts = begun
      .map((one) => (one.kind === 'power-cut' && 'node' in one.target ? one.target : undefined))
      .filter(isDefined)
    for (const { node } of cuts) this.shutDown.add(node)
    await Promise.all(cuts.map((target) => this.#volumes.cutPower(target)))
    return outcomes
  }

  async settle({ frozen, heldPods, nodesOff }: WantedOfNodes): Promise<void> {
    if (!this.isMarked) return
    const due = new Set([...nodesOff].filter((node) => !this.#erased.has(node)).concat(...this.shutDown))
    const former = this.#frozen
      ? this.#podsUnder(this.#frozen.filter((one) => !frozen.includes(one)))
      : this.#pods()
    await signalPods(
      this.#host,
      former.filter((pod) => !due.has(pod.node) && !frozen.some((one) => covers(one, pod))),
      'SIGCONT',
    )
    this.#frozen = frozen
    await Promise.all([...due].map((node) => this.#erase(node)))
    this.#erased = nodesOff
    try {
      this.#hold(heldPods)
      if (!this.#hasFaults && !this.#isStale) this.#host.files.remove(this.#marker)
    } catch (error) {
      // Only warn, because a fault must also end on a read-only disk. The next change tries again.
      this.#host.log.warn('cannot record that no fault is left', { error })
    }
  }

  /** See `FaultDriver.watch`. Undefined for a fault of processes alone. */
  watch(fault: WatchedFault): FaultWatch | undefined {
    const targets = targetsIn(fault)
    if (!targets.some(isInKernel)) return undefined
    return watchKernel(fault, {
      layout: processLayoutOf(this.#found.cluster),
      packets: this.#packets,
      volumes: this.#volumes,
      cpuTicks: () => cpuTicksOf(this.#host, this.#podsUnder(targets)),
      containerIds: () => this.#containersOf(targets).map(({ record }) => record.id),
      hasRunningContainer: () => this.#podsUnder(targets).some(({ containers }) => containers.length > 0),
    })
  }

  /** Undoes whatever a supervisor has left. @throws CliError */
  async clear(): Promise<void> {
    // Release the holds even without the marker. The marker is not synced, so a power cut can lose it and
    // keep a hold.
    this.#hold(new Set())
    if (!this.isMarked) return
    await signalPods(this.#host, this.#pods(), 'SIGCONT')
    await this.#volumes.setFull([])
    await this.#packets.apply(noFaults.network, () => [])
    this.#host.files.remove(this.#marker)
  }

  /**
   * Whether a fault has lost its target. A fault ends with its pod or volume, and a pause ends once the
   * kubelet has replaced the containers.
   */
  isGone(target: FaultTarget, { kind }: ActiveFault): boolean {
    const { files, processes } = this.#host
    if (target.kind !== 'pod') return target.kind === 'volume' && !this.#volumes.hasDisk(target)
    if (kind !== 'pause')
      return !this.#nodes().some(({ node }) => files.exists(`${this.#rootOf(node)}/pods/${target.uid}`))
    const containers = this.#podsUnder([target]).flatMap((pod) => pod.containers)
    return !containers.some(({ pid }) => /[TtD]/.test(processes.find(pid)?.state ?? ''))
  }

  #hold(uids: ReadonlySet<string>): void {
    for (const { node } of this.#nodes()) writeHeldPods(this.#host.files, this.#rootOf(node), [...uids])
    this.#heldPods = uids
  }

  /**
   * Signals the pods. The kubelet may have begun to start a container of a `held` pod before it saw the hold,
   * so this first waits for such containers to start.
   */
  async #signalWithStarting(
    readPods: () => readonly LocatedPod[],
    signal: 'SIGSTOP' | 'SIGKILL',
    held: readonly FaultTarget[],
  ): Promise<void> {
    const { clock } = this.#host
    const isStarting = (): boolean =>
      this.#containersOf(held).some(({ startedAtMs, end }) => startedAtMs === undefined && !end)
    const deadlineMs = clock.monotonicMs() + startTimeoutMs
    // The wait comes first, because `runc start` never returns for a container that has been stopped.
    while (isStarting() && clock.monotonicMs() < deadlineMs) await sleep(clock, pollMs)
    await signalPods(this.#host, readPods(), signal)
  }

  #admitPod(kind: ParsedFault['kind'], target: FaultTarget): void {
    const refusal = (found: string, code: PodRefused['code'] = 'E_NOT_RUNNING') =>
      new PodRefused(code, `cannot ${kind} ${target.name}`, found)
    const pod = this.#podsUnder([target]).at(-1)
    if (pod === undefined) throw refusal('no node on this host runs such a pod')
    if (kind === 'pause' && pod.containers.length === 0) throw refusal('none of its containers is running')
    if (!hasHarm(kind, 'partition', 'bad-network') || pod.addresses.length > 0) return
    if (pod.containers.length === 0) throw refusal('it has no network')
    throw refusal("it uses its node's network; name the node instead", 'E_USAGE')
  }

  /** Leaves a node as its kubelet would find it after a reboot. */
  async #erase(node: string): Promise<void> {
    const { files, processes } = this.#host
    const target = { kind: 'node', name: node, node } as const
    const wasCut = this.shutDown.delete(node)
    await signalPods(this.#host, this.#podsUnder([target]), 'SIGKILL')
    await this.#runIn(node, ['sh'], eraseNetworkScript)
    const mountInfo = `${this.#processDirectory()}/mountinfo`
    const readText = (path: string) => files.readText(path === mountInfoPath ? mountInfo : path)
    for (const part of ['containers', 'pods', 'sandboxes'])
      await unmountUnder({ files: { ...files, readText }, processes }, `${this.#rootOf(node)}/${part}`)
    // A disk that cannot be mounted is only logged. The kubelet tries it again for each pod that needs it,
    // and reports the failure there.
    const mountErrors = wasCut ? await this.#volumes.remount(target) : []
    for (const error of mountErrors)
      this.#host.log.warn('a node boots without one of its disks', { node, error })
    try {
      recordPowerLoss(files, this.#rootOf(node))
    } catch (error) {
      // Only warn, because a node must also be able to lose power while the host's disk is full.
      this.#host.log.warn('a node keeps its boot id and its /run', { node, error })
    }
  }

  get #marker(): string {
    return `${clusterPaths(this.#found.dir).run}/kernel-faults`
  }

  #nodes() {
    return this.#found.cluster.network?.nodes ?? []
  }

  #rootOf(node: string): string {
    return `${clusterPaths(this.#found.dir).nodes}/${node}`
  }

  #pods(): readonly LocatedPod[] {
    return this.#nodes().flatMap(({ node }) =>
      readStoredPods(this.#host, this.#rootOf(node)).map((pod) => ({ ...pod, node })),
    )
  }

  /** The containers of the targets that are pods. Other targets are ignored. */
  #containersOf(targets: readonly FaultTarget[]): readonly StoredContainer[] {
    const uids = targets.map(targetUidOf).filter(isDefined)
    if (uids.length === 0) return []
    return this.#nodes().flatMap(({ node }) => readContainersOf(this.#host.files, this.#rootOf(node), uids))
  }

  #podsUnder(targets: readonly FaultTarget[]): readonly LocatedPod[] {
    return targets.length === 0 ? [] : this.#pods().filter((pod) => targets.some((one) => covers(one, pod)))
  }

  /** The `/proc` directory of a process that sees the nodes' mounts. */
  #processDirectory(): string {
    return `/proc/${findVirtualHost(this.#host, this.#found.dir)?.pid ?? 'self'}`
  }

  /** After a reboot there is no namespace, and so nothing to change. */
  async #runIn(node: string, command: readonly string[], input: string): Promise<void> {
    const path = `/run/netns/${this.#nodes().find((one) => one.node === node)?.namespace}`
    if (this.#host.files.exists(`${this.#processDirectory()}/root${path}`))
      await runTool(this.#host, ['nsenter', `--net=${path}`, ...command], { input })
  }
}

function isInKernel({ kind }: FaultTarget): boolean {
  return !['process', 'rest', 'api'].includes(kind)
}

function covers(target: FaultTarget, { uid, node }: LocatedPod): boolean {
  return target.kind === 'pod' ? target.uid === uid : 'node' in target && target.node === node
}
