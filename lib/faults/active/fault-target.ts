/** The targets that a fault can hit, and the only parser of their names. Pure. */
import { FaultRefused } from '../refusal.ts'

/** `name` is the spelling that commands take and print. */
export type FaultTarget = { readonly name: string } & (
  | { readonly kind: 'process' }
  /** A node is a kubelet, a proxy and their pods. A local machine also has its part of the control plane. */
  | { readonly kind: 'machine' | 'node'; readonly node: string }
  /**
   * `uid` is the UID of the pod, or the name of the claim's PersistentVolume. An earlier or later object of
   * the same name has another `uid`, and so is not affected by the fault.
   */
  | { readonly kind: 'pod' | 'volume'; readonly uid?: string | undefined }
  /**
   * `rest` and `api` occur only in the groups of a partition. `partition` is the name by which `heal` refers
   * to a partition, such as `partition/1`.
   */
  | { readonly kind: 'rest' | 'api' | 'partition' }
)

export interface ProcessLayout {
  /** These include `supervisor`, which stands for the load balancer and the clients behind it. */
  readonly processes: readonly string[]
  /** Empty in a cluster without local machines. */
  readonly machines: readonly { readonly name: string; readonly processes: readonly string[] }[]
}

const processKinds = [
  ['m', 'store'],
  ['a', 'apiserver'],
  ['c', 'controller-manager'],
  ['s', 'scheduler'],
  ['n', 'kubelet'],
  ['p', 'proxy'],
  ['f', 'front'],
] as const

export type ProcessKind = (typeof processKinds)[number][1]

/** Undefined for a name that Skedia did not number, such as `supervisor` or that of a user's controller. */
export function processKindOf(name: string): ProcessKind | undefined {
  return /^.\d+$/.test(name) ? processKinds.find(([letter]) => letter === name[0])?.[1] : undefined
}

export function isOfKind(name: string, ...kinds: readonly ProcessKind[]): boolean {
  return kinds.some((kind) => kind === processKindOf(name))
}

export function isMember(process: string): boolean {
  return processKindOf(process) === 'store'
}

export function isOnNode(process: string): boolean {
  return isOfKind(process, 'kubelet', 'proxy')
}

/**
 * Describes a process. A kubelet is called a kubelet, because its name alone could also mean its node or
 * machine.
 */
export function describeProcess(name: string): string {
  return processKindOf(name) === 'kubelet' ? `the kubelet of ${name}` : name
}

/**
 * `n2` is a machine if the layout has one of that name, and otherwise the kubelet. The target need not exist.
 */
export function parseTarget(name: string, layout?: ProcessLayout): FaultTarget {
  if (layout?.machines.some((one) => one.name === name)) return { kind: 'machine', name, node: name }
  if (layout?.processes.includes(name)) return { kind: 'process', name }
  const [, prefix, rest = ''] = /^(\w+)\/(.+)$/.exec(name) ?? []
  const namespaced = rest.includes('/') ? rest : `default/${rest}`
  if (prefix === 'node') return { kind: 'node', name, node: rest }
  if (prefix === 'pod') return { kind: 'pod', name: `pod/${namespaced}` }
  if (prefix === 'pvc') return { kind: 'volume', name: `pvc/${namespaced}` }
  if (prefix === 'partition') return { kind: 'partition', name }
  return { kind: name === 'rest' || name === 'api' ? name : 'process', name }
}

/**
 * Turns a kubelet into its node, for the faults that cannot apply to a single process. Other targets are
 * unchanged.
 */
export function widened(target: FaultTarget): FaultTarget {
  const { kind, name } = target
  return kind === 'process' && processKindOf(name) === 'kubelet' ? { kind: 'node', name, node: name } : target
}

export function processesOf({ processes, machines }: ProcessLayout, target: FaultTarget): readonly string[] {
  if (target.kind === 'machine') return machines.find(({ name }) => name === target.name)?.processes ?? []
  if (target.kind !== 'node') return processes.filter((name) => name === target.name)
  return processes.filter((name) => isOnNode(name) && `n${name.slice(1)}` === target.node)
}

export function targetUidOf(target: FaultTarget): string | undefined {
  return 'uid' in target ? target.uid : undefined
}

/** Whether the target is a process, node or machine that the cluster does not have. */
export function isUnknown(layout: ProcessLayout, target: FaultTarget): boolean {
  return (target.kind === 'process' || 'node' in target) && processesOf(layout, target).length === 0
}

/** @throws FaultRefused */
export function requireKnown(layout: ProcessLayout, verb: string, target: FaultTarget): void {
  if (!isUnknown(layout, target)) return
  const nodes = layout.processes.filter((name) => processKindOf(name) === 'kubelet')
  const [what, names] = 'node' in target ? ['nodes', nodes] : ['processes', layout.processes]
  throw new FaultRefused(
    'E_NO_PROCESS',
    `cannot ${verb} ${target.name}`,
    `the ${what} are ${names.join(', ')}`,
  )
}
