/** Validates `--advertise-address` and what it implies for the other options of `up`. */
import { isMember, processKindOf } from '../../lib/faults/active/fault-target.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  type ClusterFile,
  type ClusterShape,
  type EtcdEngine,
  type MachineRole,
  processNumberOf,
  type RuntimeChoice,
} from '../definition/cluster-file.ts'
import type { PlanOptions } from '../definition/cluster-plan.ts'
import { hexDigestOf, withMachine } from '../definition/machine-list.ts'
import { machineSecret } from './machine-client.ts'
import { mtuAt } from '../network/overlay.ts'

interface MachineRequest
  extends Readonly<Partial<Record<Exclude<keyof ClusterShape, 'hasMachines'>, number | undefined>>> {
  readonly advertiseAddress?: string | undefined
  readonly ipFamily?: string | undefined
  readonly etcd?: EtcdEngine | undefined
}

/** Each machine runs at most one of each component, and all are numbered like the machine. */
export function machineShape(role: MachineRole, usesEtcd: boolean): ClusterShape {
  const isControlPlane = role === 'control-plane'
  return {
    members: Number(isControlPlane && !usesEtcd),
    apiservers: Number(isControlPlane),
    nodes: 1,
    fakeNodes: 0,
  }
}

/** Undefined for a cluster on one machine. @throws CliError */
export async function resolveMachine(
  platform: Platform,
  {
    requested,
    existing,
    runtime,
    dir,
    nodeName,
  }: {
    readonly requested: MachineRequest
    readonly existing: ClusterFile | undefined
    readonly runtime: RuntimeChoice
    readonly dir: string
    readonly nodeName: string | undefined
  },
): Promise<Pick<PlanOptions, 'machine' | 'registry' | 'shape'> | undefined> {
  const address = requested.advertiseAddress ?? existing?.machine?.address
  if (address === undefined) return undefined
  requireRootRuntime(runtime)
  if (requested.advertiseAddress === undefined && !(await isLocalAddress(platform, address)))
    throw new CliError({
      code: 'E_USAGE',
      message: `this machine no longer has its address ${address}`,
      fixes: [
        { command: 'ip -4 address', why: 'show its addresses' },
        { command: 'skedia up --advertise-address IP', why: 'tell the cluster the new one' },
      ],
    })
  await requireLocalAddress(platform, address)
  const shape = machineShape(
    existing?.machine?.role ?? 'control-plane',
    (requested.etcd ?? existing?.etcd) !== undefined,
  )
  if (
    (['members', 'apiservers', 'nodes', 'fakeNodes'] as const).some(
      (key) => (requested[key] ?? shape[key]) !== shape[key],
    )
  )
    throw refusal(
      'each machine runs one member, apiserver and node; join more machines instead',
      'skedia token --help',
    )
  const isDualStack = requested.ipFamily ? requested.ipFamily === 'dual' : existing?.network?.ipv6
  if (isDualStack) throw refusal('only IPv4 is supported', 'skedia up --ip-family ipv4')
  if (existing?.machine) {
    const { registry, machine } = existing
    if (registry.machines.some((one) => one.address === address && one.number !== machine.number))
      throw refusal(`${address} belongs to another machine of the cluster`, 'ip -4 address')
    return { machine: { ...machine, address }, registry, shape }
  }
  const extra = existing?.processes.find(
    ({ name }) => (isMember(name) || processKindOf(name) === 'kubelet') && processNumberOf(name) !== 1,
  )
  if (extra)
    throw refusal(
      'the first machine can keep only m1 and n1',
      `skedia ${extra.kind === 'store' ? 'member' : 'node'} remove ${extra.name}`,
    )
  const secretDigest = hexDigestOf(platform.crypto, machineSecret(platform, dir))
  const registry = withMachine(
    { version: 0, lastNumber: 0, machines: [] },
    { role: 'control-plane', address, secretDigest, nodeName },
  )
  return { machine: registry.machines[0], registry: { ...registry, joining: undefined }, shape }
}

/** @throws CliError */
export function requireRootRuntime(runtime: RuntimeChoice): void {
  if (runtime.kind !== 'runc' || runtime.rootless)
    throw refusal('it needs Linux, root and real containers', 'skedia doctor')
}

/** @throws CliError */
export async function requireLocalAddress(platform: Platform, address: string): Promise<void> {
  if (!(await isLocalAddress(platform, address)))
    throw refusal(
      `${address} is not an IPv4 address of one of this machine's network interfaces`,
      'ip -4 address',
    )
}

export async function isLocalAddress(platform: Platform, address: string): Promise<boolean> {
  return isMachineAddress(address) && (await mtuAt(platform, address)) !== undefined
}

/** A unicast IPv4 address outside the loopback range. */
export function isMachineAddress(text: string): boolean {
  const [first = 0, ...rest] = text.split('.').map(Number)
  return (
    /^[1-9]\d*(\.(0|[1-9]\d*)){3}$/.test(text) &&
    first !== 127 &&
    first < 224 &&
    rest.every((octet) => octet < 256)
  )
}

function refusal(found: string, command: string): CliError {
  return new CliError({
    code: 'E_USAGE',
    message: 'cannot run as a cluster of several machines',
    found,
    fixes: [{ command }],
  })
}
