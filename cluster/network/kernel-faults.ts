/**
 * What the faults of nodes and pods do in the kernel: rules in the nodes' namespaces, and signals to their
 * containers. Both outlive the supervisor, so a marker in `run/` tells the next command to undo them.
 */
import {
  groupWith,
  type HostFault,
  isPod,
  type Layout,
  namesIn,
  nodeOf,
  processesOf,
  sideOf,
} from '../../faults/hosts/host-fault.ts'
import { FaultRefused } from '../../faults/targets.ts'
import { readStoredPods, signalPods, type StoredPod } from '../../kubelet/stored-pods.ts'
import { mountInfoPath, unmountUnder } from '../../platform/mounts.ts'
import type { Platform } from '../../platform/platform.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../directory/location.ts'
import { runTool } from '../host/network-tools.ts'
import { findVirtualHost, insideVirtualHost } from '../rootless/virtual-host.ts'
import { PacketFaults } from './packet-faults.ts'

type Host = Pick<Platform, 'clock' | 'files' | 'log' | 'processes'>
type LocatedPod = StoredPod & { readonly node: string }

/** A pod's closed sockets keep its namespace alive, and would send their last segments after the restart. */
const eraseNetworkScript = `
  for link in $(ip -o link show type veth | sed -n 's/^[0-9]*: \\(veth[^@:]*\\).*/\\1/p'); do ip link del $link; done
  nft list tables | grep ' kube-proxy$' | sed 's/^/delete /' | nft -f -`

export class KernelFaults {
  readonly #host: Host
  readonly #found: FoundCluster
  readonly #packets: PacketFaults

  /** `found.cluster` is read at each use. */
  constructor(host: Host, found: FoundCluster) {
    this.#host = found.cluster.runtime.rootless ? insideVirtualHost(host, found.dir) : host
    this.#found = found
    this.#packets = new PacketFaults(host, found)
  }

  /** Whether any fault may be in the kernel. */
  get isMarked(): boolean {
    return this.#host.files.exists(this.#marker)
  }

  /** @throws FaultRefused */
  admit(fault: HostFault): HostFault {
    const uids = namesIn(fault)
      .filter(isPod)
      .map((name) => {
        const { uid, addresses, containers } = this.#podNamed(fault.kind, name)
        const attempted = `cannot ${fault.kind} ${name}`
        if (fault.kind === 'pause' && containers.length === 0)
          throw new FaultRefused('E_NOT_RUNNING', attempted, 'none of its containers is running')
        if (fault.kind !== 'pause' && addresses.length === 0)
          throw containers.length > 0
            ? new FaultRefused('E_USAGE', attempted, "it uses its node's network; cut the node instead")
            : new FaultRefused('E_NOT_RUNNING', attempted, 'it has no network')
        return [name, uid]
      })
    this.#host.files.write(this.#marker, '')
    return { ...fault, ...(uids.length > 0 && { podUids: Object.fromEntries(uids) }) }
  }

  /** Makes these the only faults in the nodes' rules. @throws CliError */
  async setRules(layout: Layout, faults: readonly HostFault[]): Promise<void> {
    if (!this.isMarked) return
    const silent = faults.map(({ target }) => target).filter(nodeOf)
    const partitionOf = (fault: HostFault) => ({
      processes: Object.fromEntries(layout.processes.map((name) => [name, sideOf(layout, fault, name)])),
      pods: Object.fromEntries(
        Object.entries(fault.podUids ?? {}).map(([pod, uid]) => [uid, groupWith(fault, pod)]),
      ),
      otherPods: fault.podUids && groupWith(fault, 'rest'),
    })
    await this.#packets.apply({
      silentNodes: silent.flatMap((name) => nodeOf(name) ?? []),
      silentProcesses: silent.flatMap((name) => processesOf(layout, name)),
      isolatedPods: faults.flatMap(({ kind, podUids = {} }) =>
        kind === 'cut' ? Object.values(podUids) : [],
      ),
      partitions: faults.filter(({ groups }) => groups).map(partitionOf),
      degraded: [],
    })
    if (faults.length === 0) this.#host.files.remove(this.#marker)
  }

  async freeze(fault: HostFault): Promise<void> {
    await signalPods(this.#host, this.#podsUnder(fault), 'SIGSTOP')
  }

  /** Thaws the pods of `fault`, or else all pods, unless one of the `remaining` faults has frozen them. */
  async thaw(fault: HostFault | undefined, remaining: readonly HostFault[]): Promise<void> {
    if (!this.isMarked) return
    const isFree = (pod: LocatedPod) => !remaining.some((one) => one.kind === 'pause' && covers(one, pod))
    await signalPods(this.#host, (fault ? this.#podsUnder(fault) : this.#pods()).filter(isFree), 'SIGCONT')
  }

  /** Undoes whatever a supervisor has left. */
  async clear(): Promise<void> {
    await this.thaw(undefined, [])
    await this.setRules({ processes: [], machines: [] }, [])
  }

  /** @throws FaultRefused */
  async killPod(name: string): Promise<boolean> {
    const pod = this.#podNamed('kill', name)
    await signalPods(this.#host, [pod], 'SIGKILL')
    return pod.containers.length > 0
  }

  /** Leaves a node as its kubelet would find it after a reboot. */
  async erase(fault: HostFault): Promise<void> {
    const { files, processes } = this.#host
    const node = nodeOf(fault.target) ?? ''
    await this.freeze(fault)
    await signalPods(this.#host, this.#podsUnder(fault), 'SIGKILL')
    await this.#runIn(node, ['sh'], eraseNetworkScript)
    const mountInfo = `${this.#processDirectory()}/mountinfo`
    const readText = (path: string) => files.readText(path === mountInfoPath ? mountInfo : path)
    for (const part of ['containers', 'pods', 'sandboxes'])
      await unmountUnder({ files: { ...files, readText }, processes }, `${this.#rootOf(node)}/${part}`)
  }

  /** A fault ends with its pod. A pause also ends once the kubelet has replaced the frozen containers. */
  hasEnded(fault: HostFault): boolean {
    const { files, processes } = this.#host
    const uid = fault.podUids?.[fault.target]
    if (uid === undefined) return false
    if (fault.kind !== 'pause')
      return !this.#nodes().some(({ node }) => files.exists(`${this.#rootOf(node)}/pods/${uid}`))
    const containers = this.#podsUnder(fault).flatMap((pod) => pod.containers)
    return !containers.some(({ pid }) => /[TtD]/.test(processes.find(pid)?.state ?? ''))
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

  #podsUnder(fault: HostFault): readonly LocatedPod[] {
    return this.#pods().filter((pod) => covers(fault, pod))
  }

  /** A node without power may still have a record of an earlier pod of that name. @throws FaultRefused */
  #podNamed(verb: string, target: string): LocatedPod {
    const named = this.#pods().filter(({ namespace, name }) => target === `pod/${namespace}/${name}`)
    const pod = named.findLast(({ containers }) => containers.length > 0) ?? named.at(-1)
    if (pod) return pod
    throw new FaultRefused(
      'E_NOT_RUNNING',
      `cannot ${verb} ${target}`,
      'no node on this host runs such a pod',
    )
  }

  /** That of a process which sees the nodes' mounts. */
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

function covers({ target, podUids }: HostFault, { uid, node }: LocatedPod): boolean {
  return nodeOf(target) === node || podUids?.[target] === uid
}
